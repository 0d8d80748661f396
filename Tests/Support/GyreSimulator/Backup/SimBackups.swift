import GyreBackupCut
import GyreBase
import GyreMessages

/// Takes one backup after another from a simulated cluster, as `CutSource` does from a real one, and checks each.
///
/// A backup is not checked if the database has fallback nodes, a disk has been lost, and another node is absent. The
/// workload has no upgrades and no regions, and does not write backup files.
final class SimBackups {
    typealias Continuation = () throws(Violation) -> Void

    private static let attemptTimeout = TimeSpan.seconds(8)
    private static let readTimeout = TimeSpan.seconds(2)

    unowned let world: SimWorld
    private let clients: BackupClients
    var random: SeededRandom
    private(set) var isRunning = false
    /// The error or warning of the last backup, or nil if it was consistent.
    private(set) var lastFailure: String?
    /// The records of the last backup, which the next one reuses where the hash trees agree.
    private(set) var previous: [NamedRecord] = []
    private var repeats = false
    private var retries = CutRetries()
    private var began = Instant.start
    private var attemptBegan = Instant.start
    /// The machine that relays all requests of this backup, as a node does for a client on `admin.sock`. Nil if
    /// requests go directly to each node.
    private var relay: SimNode?

    init(_ world: SimWorld, _ clients: BackupClients, random: SeededRandom) {
        self.world = world
        self.clients = clients
        self.random = random
    }

    private var now: Instant { self.world.queue.now }

    func later(_ span: TimeSpan, _ body: @escaping Continuation) {
        self.world.queue.schedule(.backup(body), after: span)
    }

    func repeatWhileServing() {
        self.repeats = true
        self.begin()
    }

    func begin() {
        self.isRunning = true
        self.retries = CutRetries()
        self.began = self.now
        self.relay = self.random.chance(1, in: 5) ? self.world.members.randomElement(using: &self.random) : nil
        self.world.strikeDuringBackup(within: .milliseconds(200), odds: 10)
        self.attempt()
    }

    /// Called when the coordinator of a cut sends a `hold` message. Starts a burst of writes, and returns the delay to
    /// add to that message.
    func onHoldSent() -> TimeSpan {
        self.clients.burst(for: .milliseconds(40))
        self.world.strikeDuringBackup(within: .milliseconds(20), odds: 100)
        return self.random.chance(1, in: 2) ? .microseconds(self.random.within(0...30_000)) : .zero
    }

    /// Calls `then` once: with the response of `node`, or with nil if there is none.
    func ask(_ request: CutRequest, at node: NodeID, then: @escaping (CutResponse?) throws(Violation) -> Void) {
        var isAnswered = false
        let finish: (CutResponse?) throws(Violation) -> Void = { response throws(Violation) in
            guard !isAnswered else { return }
            isAnswered = true
            try then(response)
        }
        guard let host = (self.relay ?? self.world.members.first { $0.id == node })?.incarnation?.redis else {
            return self.later(.milliseconds(1)) { () throws(Violation) in try finish(nil) }
        }
        let timeout = if case .take = request { Self.attemptTimeout } else { Self.readTimeout }
        self.later(timeout) { () throws(Violation) in try finish(nil) }
        host.ask(.admin(.relay(node, .cut(request))), timeout: timeout) { response in
            let answer: CutResponse? = if case .cut(let answer) = response { answer } else { nil }
            self.later(.microseconds(100)) { () throws(Violation) in try finish(answer) }
        }
    }

    private func attempt() {
        let members = self.world.members
        guard let coordinator = members.filter({ $0.incarnation != nil }).randomElement(using: &self.random) else {
            return self.end(failure: "no node is running")
        }
        self.attemptBegan = self.now
        self.ask(self.retries.request, at: coordinator.id) { response in
            guard case .report(let report)? = response else { return self.end(failure: "the coordinator has failed") }
            if report.outcome == .late { self.world.mark(.cutRepeated) }
            let running = members.filter { $0.incarnation != nil }.map(\.id)
            let elapsed = self.now.since(self.began)
            switch self.retries.judge(report, memberCount: members.count, responsive: running, elapsed: elapsed) {
            case .giveUp(let reason): self.end(failure: reason)
            case .retry: self.later(.milliseconds(self.random.within(100...400))) { self.attempt() }
            case .accept:
                guard let ledger = CutLedger(report) else { return self.end(failure: "the report is invalid") }
                SimCutReader(self, ledger).start()
            }
        }
    }

    /// Checks the backup after all its records have been read.
    func finish(_ contents: BackupContents, _ ledger: CutLedger) throws(Violation) {
        for view in ledger.report.views { self.ask(.view(view.number, .close), at: view.node) { _ in } }
        self.previous = contents.sorted
        for entry in self.previous { self.world.hash.record(entry.record) }
        if let caveat = ledger.caveat(naming: { "\($0)" }) {
            self.world.mark(.backupWarned)
            return self.end(failure: caveat)
        }
        // Skip the check if a disk was lost and another node is down, because these two may have had all copies of a
        // write.
        let absent = ledger.absent.compactMap { self.world.indexByID[$0] }
        if self.world.hasLostDisk, self.world.plan.redisHasFallbacks,
            absent.contains(where: { $0 != self.world.victim })
        {
            return self.end(failure: "a node is down after the loss of a disk")
        }
        do throws(Violation) {
            try contents.check(against: self.clients, began: self.attemptBegan)
        } catch {
            throw Violation(error.invariant, "\(error.message) (cut at \(self.attemptBegan), absent nodes: \(absent))")
        }
        self.world.mark(.backupChecked)
        if !ledger.report.absent.isEmpty { self.world.mark(.backupWithoutNode) }
        if ledger.absent.count > ledger.report.absent.count { self.world.mark(.backupLostView) }
        if contents.hasLongList { self.world.mark(.backupOfLongList) }
        self.end(failure: nil)
    }

    private func end(failure: String?) {
        self.lastFailure = failure
        self.world.trace?.note("a backup ends: \(failure ?? "consistent")")
        guard self.repeats, self.world.isServing else {
            self.isRunning = false
            return
        }
        self.later(.milliseconds(self.random.within(10...500))) { self.begin() }
    }
}
