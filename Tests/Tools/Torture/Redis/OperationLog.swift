import GyreBase
import GyreHistory
import Synchronization

/// The operations of all roaming clients of a run. Safe from any thread.
final class OperationLog: Sendable {
    private let operations = Mutex<[HistoryOperation]>([])
    /// All nodes share one clock, so their times differ only by the error of their readings.
    private let leases = Mutex(LeaseHistory(clockError: .milliseconds(150)))
    private let unexpectedReplies = Mutex<[String]>([])

    func record(_ operation: HistoryOperation) { self.operations.withLock { $0.append(operation) } }

    func beginLease(_ request: LeaseRequest, by client: String, at now: Instant) -> Int {
        self.leases.withLock { $0.begin(request, by: client, at: now) }
    }

    func endLease(_ index: Int, _ outcome: HistoryOperation.Outcome, at now: Instant) {
        self.leases.withLock { $0.end(index, outcome, at: now) }
    }

    /// Records a reply that neither Redis nor a fault explains.
    func recordUnexpected(_ description: String) { self.unexpectedReplies.withLock { $0.append(description) } }

    private var history: [HistoryOperation] { self.operations.withLock { $0 } + self.leases.withLock { $0.operations } }

    /// One line for each operation, in the order in which they began.
    var text: String {
        self.history.sorted { $0.began < $1.began }.map { "\($0)\n" }.joined()
    }

    /// Prints a summary, and returns a description of everything that is wrong with the history.
    func check() -> [String] {
        let operations = self.history
        let started = ContinuousClock.now
        // Even a search that never backtracks takes steps in proportion to the length of the history.
        let stepsMax = HistoryChecker.defaultStepsMax + 10 * operations.count
        let findings = HistoryChecker(stepsMax: stepsMax).check(operations)
        let completed = operations.filter { $0.results != nil }
        let failedCount = operations.count { $0.outcome == .failed }
        let unknownCount = operations.count - completed.count - failedCount
        say(
            "  linearizability: \(completed.count) completed, \(failedCount) failed and \(unknownCount) unknown "
                + "operations checked in \(milliseconds(.now - started)) ms")

        let testedKeys = Set(completed.filter { $0.results?.contains(.null) == false }.map(\.commands[0].key))
        let untested = StrictRequest.keys.filter { !testedKeys.contains($0) }
        let unused = MixedClient.Interface.allCases.filter { interface in
            !completed.contains { $0.client.hasSuffix(interface.label) }
        }
        var problems = unused.map { "no operation \($0.label) succeeded" }
        if !completed.contains(where: { $0.place?.index == 1 }) { problems.append("no pipeline succeeded") }
        if self.leases.withLock({ $0.acquiredCount }) == 0 { problems.append("no lease was acquired") }
        return problems + findings.map(\.description)
            + self.unexpectedReplies.withLock { $0 }
            + untested.map { "no operation on \($0) succeeded" }
    }
}
