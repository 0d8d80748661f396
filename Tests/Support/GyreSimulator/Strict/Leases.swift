import GyreBase
import GyreHistory
import GyreRedis

/// Tests leases, which are keys with short relative TTLs (INV 35). It acquires, renews and reads them while the clients
/// of the strict workload run.
final class Leases {
    private static let interval = TimeSpan.milliseconds(50)
    /// The maximum number of unanswered requests per node. The checker's work grows exponentially with the requests in
    /// progress.
    private static let pendingPerNodeMax = 2

    private unowned let world: SimWorld
    private var random: SeededRandom
    private var history = LeaseHistory(clockError: StrictHistory.clockErrorMax)
    /// The number of unanswered requests for each `SimNode.process`.
    private var pendingCounts: [Int: Int] = [:]
    private var requestCount = 0
    private var nextAt = Instant.start

    /// Returns nil for a run without leases. Leases require correct clocks.
    init?(_ world: SimWorld) {
        guard world.options.seed % 3 == 0, world.options.plantedBug == nil, world.options.faults.contains(.pause),
            !world.plan.faults.contains(.clock)
        else { return nil }
        self.world = world
        self.random = SeededRandom(seed: world.options.seed).split("leases")
    }

    /// Sends a request through any node, including a paused one, unless the previous request was sent recently.
    func sendIfDue() {
        let now = self.world.queue.now
        guard now >= self.nextAt else { return }
        self.nextAt = now.advanced(by: Self.interval)
        guard let machine = self.world.members.randomElement(using: &self.random),
            let host = machine.incarnation?.redis,
            host.servesClients, self.pendingCounts[machine.process, default: 0] < Self.pendingPerNodeMax
        else { return }
        let process = machine.process
        self.pendingCounts[process, default: 0] += 1
        self.requestCount += 1
        let request = LeaseRequest.random(id: "t\(self.requestCount)", at: now, using: &self.random)
        let index = self.history.begin(request, by: "node \(host.index)", at: now)
        host.connect().send([request.words.joined(separator: " ")]) { replies throws(Violation) in
            self.pendingCounts[process, default: 0] -= 1
            self.history.end(index, try Self.outcome(of: replies[0], to: request), at: self.world.queue.now)
        }
        self.world.strikeDuringRequest(at: host.index)
    }

    func check() throws(Violation) {
        if let finding = HistoryChecker().check(self.history.operations).first {
            throw Violation("INV 35", finding.description)
        }
        if self.history.acquiredCount > 0 { self.world.mark(.leasesChecked) }
    }

    private static func outcome(of reply: Reply, to request: LeaseRequest) throws(Violation) -> HistoryOperation.Outcome
    {
        if let result = HistoryResult(reply) { return .completed([result]) }
        if reply.isRefusal { return .failed }
        guard StrictHistory.leavesOutcomeUnknown(reply) else {
            throw Violation("INV 35", "\(request.words) received the unexpected reply \(reply)")
        }
        return .unknown(isFenced: reply.code == "UNKNOWN")
    }
}
