import GyreBase
import GyreClient
import GyreMessages
import Synchronization

/// Wraps a source and detects slow owners, so that the operator learns why the copy has stalled.
final class WatchedSource: BackupSource {
    private struct Request {
        let owner: NodeID
        let sent = ContinuousClock.now
    }

    private let source: any BackupSource
    /// The requests in flight, by partition. The copy of a partition sends one request at a time.
    private let requests = Mutex<[Int: Request]>([:])

    init(_ source: any BackupSource) { self.source = source }

    /// Calls `report` once for each owner that leaves a question unanswered for `timeout`. Runs until the task is cancelled.
    func watch(timeout: Duration, report: (NodeID) -> Void) async {
        var reported: Set<NodeID> = []
        // The sleep throws only if the task is cancelled.
        while (try? await Task.sleep(for: timeout / 5)) != nil {
            for request in self.requests.withLock({ Array($0.values) })
            where ContinuousClock.now - request.sent >= timeout {
                if reported.insert(request.owner).inserted { report(request.owner) }
            }
        }
    }

    func owners(of partition: Int) -> [NodeID] { self.source.owners(of: partition) }

    func ask(_ question: ExchangeQuestion, about partition: Int, at owner: NodeID) async throws(GyreError)
        -> ExchangeAnswer
    {
        self.requests.withLock { $0[partition] = Request(owner: owner) }
        defer { self.requests.withLock { $0[partition] = nil } }
        return try await self.source.ask(question, about: partition, at: owner)
    }

    func forEachAddition(in partition: Int, _ take: ([NamedRecord]) async throws -> Void) async throws {
        try await self.source.forEachAddition(in: partition, take)
    }
}
