import GyreBase
import GyreCausality
import GyreMessages
import GyreNode
import NIOCore

/// Several clients that compete for one key at about the same time, through any nodes. At most one of them may win.
struct Race {
    /// The goal of the race.
    enum Prize {
        /// Each client tries to create the key if it is absent.
        case first
        /// Each client tries to read the value and then delete it.
        case token
        /// One client deletes the value while another rewrites it, as a TTL extension does. The value must end up
        /// deleted.
        case removal
    }

    /// One client in a race.
    struct Runner {
        let node: Int
        let id: RequestID
        /// The context that the client has read. Once it is set, the client's next request is its write.
        var context: VersionVector?
        /// How many times the client renews its lock before it writes, as a long script does.
        var renewals = 0
        /// The node's incarnation at the time of the client's read. The client runs inside that process, and stops with
        /// it.
        var incarnation: UInt64 = 0
        var isOver = false
        /// Whether the client received a definite outcome.
        var isTold = false
    }

    let prize: Prize
    let name: ObjectName
    var runners: [Runner] = []
    /// Whether the runners may start. If they compete for an existing value, that value must be stored first.
    var isOpen: Bool
    /// The index of the winning runner.
    var winner: Int?
    /// The value of `SimWorld.lockedByFew` when the race began. It counts the locked writes made while most owners were
    /// considered dead.
    let lockedByFew: UInt64
}

extension SimWorld {
    /// The reserved connection number for responses to runners.
    static let raceConnection = UInt64.max - 1
    private static let raceTimeout = TimeSpan.seconds(1)

    /// Schedules the next race after a random delay.
    func scheduleRace() {
        let number = self.races.count
        let prize: Race.Prize = [.first, .token, .removal][Int(self.raceRandom.below(3))]
        guard
            let name = try? ObjectName(
                bucket: ByteBuffer(string: "races"), key: ByteBuffer(string: "r\(number)"))
        else { return }
        var race = Race(prize: prize, name: name, isOpen: prize == .first, lockedByFew: self.lockedByFew)
        let start = TimeSpan.milliseconds(self.raceRandom.within(50...800))
        // The runners start after the contested value is written. Most start together, and some a little later.
        let count = prize == .removal ? 2 : 2 + Int(self.raceRandom.below(4))
        for runner in 0..<count {
            let node = Int(self.raceRandom.below(UInt64(self.plan.machineCount)))
            race.runners.append(
                Race.Runner(node: node, id: RequestID(client: .max - UInt64(number), sequence: UInt64(runner + 1))))
            var delay = self.raceRandom.within(0...12_000)
            if runner > 1, self.raceRandom.chance(1, in: 3) { delay += self.raceRandom.within(0...4_000_000) }
            let lead = prize == .first ? Int64(0) : 3_000_000
            self.queue.schedule(
                .race(number, runner: runner),
                after: TimeSpan(nanoseconds: start.nanoseconds + (delay + lead) * 1_000))
        }
        self.races.append(race)
        if prize != .first { self.queue.schedule(.race(number, runner: -1), after: start) }
    }

    /// Sends a runner's next request. Runner -1 writes the contested value.
    func onRace(_ number: Int, _ runner: Int) throws(Violation) {
        let race = self.races[number]
        if number == self.races.count - 1, self.isServing, runner <= 0 { self.scheduleRace() }
        guard runner >= 0 else {
            let node = race.runners[0].node
            return try self.askRace(
                number, UInt64(race.runners.count), at: node,
                .put(
                    PutRequest(
                        id: RequestID(client: .max - UInt64(number), sequence: 0), name: race.name, seen: .overwrite,
                        value: ByteBuffer(string: "prize"), writes: .all, primaryWrites: .matching)))
        }
        // Skip the race if the value is not stored yet, because a late write would look like a value that reappeared.
        guard race.isOpen else { return }
        let id = race.runners[runner].id
        let node = race.runners[runner].node
        let request: ClientRequest
        if race.prize == .first {
            request = .put(
                PutRequest(
                    id: id, name: race.name, seen: .overwrite, value: ByteBuffer(string: "\(runner)"), ifAbsent: true))
        } else if race.runners[runner].context != nil,
            race.runners[runner].incarnation != self.nodes[node].incarnationNumber
        {
            return
        } else if race.runners[runner].renewals > 0 {
            self.races[number].runners[runner].renewals -= 1
            self.queue.schedule(.race(number, runner: runner), after: .milliseconds(500))
            return try self.feed(node, .renew(id))
        } else if let context = race.runners[runner].context {
            if race.prize == .removal, runner == 0 {
                request = .put(
                    PutRequest(
                        id: id, name: race.name, seen: .given(context), value: ByteBuffer(string: "prize")))
            } else {
                request = .delete(DeleteRequest(id: id, name: race.name, seen: .given(context)))
            }
        } else {
            request = .get(GetRequest(name: race.name, headOnly: true, lock: id))
        }
        try self.askRace(number, UInt64(runner), at: node, request)
    }

    private func askRace(
        _ number: Int, _ runner: UInt64, at node: Int, _ request: ClientRequest
    ) throws(Violation) {
        let address = ReplyAddress(connection: Self.raceConnection, request: UInt64(number) << 8 | runner)
        try self.feed(node, .client(address, request, timeout: Self.raceTimeout))
    }

    /// Handles the response to a runner, and checks it against the race's current state.
    func onRaceAnswer(_ response: ClientResponse, to address: ReplyAddress) throws(Violation) {
        let number = Int(address.request >> 8)
        let runner = Int(address.request & 0xFF)
        if runner == self.races[number].runners.count, case .stored = response { self.races[number].isOpen = true }
        guard runner < self.races[number].runners.count, !self.races[number].runners[runner].isOver else { return }
        let race = self.races[number]
        switch response {
        case .found(let record):
            guard let siblings = try? Siblings(encoded: record) else { return }
            self.races[number].runners[runner].context = siblings.context
            self.races[number].runners[runner].incarnation = self.nodes[race.runners[runner].node].incarnationNumber
            if self.raceRandom.chance(1, in: 3) { self.races[number].runners[runner].renewals = 10 }
            return self.queue.schedule(
                .race(number, runner: runner), after: .microseconds(self.raceRandom.within(1...50)))
        case .stored:
            self.races[number].runners[runner].isTold = true
            try self.onRaceWon(number, runner)
        case .notFound, .failed(.exists):
            self.races[number].runners[runner].isTold = true
            if race.winner != nil { self.mark(.raceDecided) }
        default: break
        }
        self.races[number].runners[runner].isOver = true
        if race.prize == .removal { try self.checkRemoved(self.races[number]) }
        try self.feed(race.runners[runner].node, .release(race.runners[runner].id))
    }

    private func onRaceWon(_ number: Int, _ runner: Int) throws(Violation) {
        let race = self.races[number]
        guard race.prize != .removal else { return }
        if let winner = race.winner, self.isDecidedOnce(since: race.lockedByFew) {
            throw Violation(
                "one winner",
                "two clients won the race for \(race.name.key) (\(race.prize)): client \(runner) at node "
                    + "\(race.runners[runner].node) and client \(winner) at node \(race.runners[winner].node)"
            )
        }
        self.races[number].winner = runner
    }

    /// Checks that the value is deleted once both runners have a definite outcome, whichever of them wrote first.
    private func checkRemoved(_ race: Race) throws(Violation) {
        guard race.runners.allSatisfy(\.isTold), self.isDecidedOnce(since: race.lockedByFew) else { return }
        var merged = Siblings()
        for machine in self.nodes { merged.merge(machine.disk.siblings(race.name)) }
        guard merged.versions.isEmpty else {
            throw Violation(
                "one winner", "\(race.name.key) was deleted, but a concurrent TTL extension brought it back")
        }
    }

    /// Whether locks have been exclusive since `SimWorld.lockedByFew` had the given value. If not, both sides of a
    /// network partition may have written, and their writes are merged later. The same happens if most owners are down
    /// and return after the others have continued without them.
    func isDecidedOnce(since lockedByFew: UInt64) -> Bool {
        guard self.lockedByFew == lockedByFew else { return false }
        return !self.plan.faults.contains(.network)
            || self.plan.everyReplicas.allSatisfy { self.plan.writes(at: $0) * 2 > min($0, self.members.count) }
    }

    private var lockedByFew: UInt64 {
        self.nodes.reduce(self.lockedByFewBefore) { $0 + ($1.incarnation?.node.counters.lockedByFew ?? 0) }
    }
}
