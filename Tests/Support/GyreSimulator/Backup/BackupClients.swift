import GyreBase
import GyreRedis

/// The Redis clients of `--workload backup`, and the replies that they received.
///
/// They transfer money, rename keys and move jobs between long lists in transactions. They also set keys that are never
/// reused, and delete them later.
final class BackupClients {
    /// A key that is set once, and perhaps deleted.
    struct Note {
        let began: Instant
        var setAt: Instant?
        var mayBeDeleted = false
        var deletedAt: Instant?
    }

    static let renamedCount = 3
    static let jobCount = 24
    static let lists = ["jobs:a", "jobs:b", "jobs:c"]
    private static let clientCount = 3
    /// When more than this many `Note` keys are waiting to be deleted, the oldest is deleted.
    private static let deletableNotesMax = 12
    /// One in this many notes is never deleted, so every later backup must contain it.
    private static let keptOdds = 3

    private unowned let world: SimWorld
    private var random: SeededRandom
    /// All notes, indexed by the number in their keys.
    private(set) var notes: [Note] = []
    private var deletableNotes: [Int] = []
    /// The time of each transfer's acknowledgment.
    private(set) var transfersAt: [Instant] = []
    private var burstEnds = Instant.start

    init(_ world: SimWorld, random: SeededRandom) {
        self.world = world
        self.random = random
    }

    static func noteKey(_ number: Int) -> String { "note:\(number)" }

    /// The two names between which a key is renamed.
    static func renamedKeys(_ number: Int) -> [String] { ["old:\(number)", "new:\(number)"] }

    private var now: Instant { self.world.queue.now }

    /// Creates the keys and jobs that the clients later rename and move.
    func createKeys() throws(Violation) {
        var commands = (0..<Self.renamedCount).map { "SET \(Self.renamedKeys($0)[0]) \($0)" }
        commands += (1...Self.jobCount).map { "RPUSH \(Self.lists[0]) \(BacklogHistory.padding)\($0)" }
        var replies: [Reply]?
        self.world.members[0].incarnation?.redis?.connect().send(["MULTI"] + commands + ["EXEC"]) { replies = $0 }
        try self.world.run(until: self.now.advanced(by: .seconds(30)), isDone: { replies != nil })
        guard replies?.last?.items?.allSatisfy({ $0.code == nil }) ?? false else {
            throw Violation("availability", "the first keys cannot be written: \(String(describing: replies?.last))")
        }
    }

    /// Starts the clients. They run until the world stops serving.
    func start() {
        for _ in 0..<Self.clientCount { self.sendRepeatedly() }
    }

    /// Runs additional clients for `span`. Each sends its next request as soon as it has a reply.
    func burst(for span: TimeSpan) {
        guard self.now >= self.burstEnds else { return }
        self.burstEnds = self.now.advanced(by: span)
        for client in 0..<Self.clientCount { self.sendDuringBurst(isNote: client > 0) }
    }

    private func sendRepeatedly() {
        let pause = TimeSpan(nanoseconds: self.random.within(1_000...4 * self.world.plan.thinkTime.nanoseconds))
        self.world.queue.schedule(
            .backup {
                guard self.world.isServing else { return }
                self.send(isNote: self.random.chance(1, in: 3)) {}
                self.sendRepeatedly()
            }, after: pause)
    }

    private func sendDuringBurst(isNote: Bool) {
        self.world.queue.schedule(
            .backup {
                guard self.world.isServing, self.now < self.burstEnds else { return }
                self.send(isNote: isNote) { self.sendDuringBurst(isNote: isNote) }
            }, after: .microseconds(200))
    }

    private func send(isNote: Bool, then: @escaping () -> Void) {
        let hosts = self.world.members.compactMap { $0.incarnation?.redis }
        guard let host = hosts.randomElement(using: &self.random) else { return }
        if isNote {
            let deletes = self.deletableNotes.count > Self.deletableNotesMax && self.random.chance(2, in: 3)
            return deletes ? self.deleteNote(at: host, then: then) : self.setNote(at: host, then: then)
        }
        switch self.random.below(8) {
        case 0..<3: self.transfer(at: host, then: then)
        case 3..<5:
            let keys = Self.renamedKeys(Int(self.random.below(UInt64(Self.renamedCount)))).shuffled(using: &self.random)
            host.connect().send(["RENAME \(keys[0]) \(keys[1])"]) { _ in then() }
        default:
            let lists = Self.lists.shuffled(using: &self.random)
            let isRename = self.random.chance(1, in: 8)
            let command = isRename ? "RENAMENX \(lists[0]) \(lists[1])" : "LMOVE \(lists[0]) \(lists[1]) LEFT RIGHT"
            host.connect().send([command]) { _ in then() }
        }
    }

    private func transfer(at host: SimRedisHost, then: @escaping () -> Void) {
        let accounts = Bank.accounts.shuffled(using: &self.random)
        let amount = self.random.within(1...1_000)
        var commands = ["MULTI", "DECRBY \(accounts[0]) \(amount)"]
        if self.random.chance(1, in: 2) {
            commands.append("INCRBY \(accounts[1]) \(amount)")
        } else {
            commands += [
                "HINCRBY \(Bank.ledger) sum \(amount)", "HSET \(Bank.ledger) last\(amount % 8) \(accounts[0])",
            ]
        }
        commands += Bank.twins.map { "INCR \($0)" } + ["EXEC"]
        host.connect().send(commands) { replies in
            if replies.last?.items != nil { self.transfersAt.append(self.now) }
            then()
        }
    }

    private func setNote(at host: SimRedisHost, then: @escaping () -> Void) {
        let number = self.notes.count
        self.notes.append(Note(began: self.now))
        host.connect().send(["SET \(Self.noteKey(number)) \(number)"]) { replies in
            if replies[0] == .ok {
                self.notes[number].setAt = self.now
                if !number.isMultiple(of: Self.keptOdds) { self.deletableNotes.append(number) }
            }
            then()
        }
    }

    private func deleteNote(at host: SimRedisHost, then: @escaping () -> Void) {
        let number = self.deletableNotes.removeFirst()
        self.notes[number].mayBeDeleted = true
        host.connect().send(["DEL \(Self.noteKey(number))"]) { replies in
            if replies[0] == .integer(1) { self.notes[number].deletedAt = self.now }
            then()
        }
    }
}
