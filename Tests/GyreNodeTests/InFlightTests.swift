import GyreBase
import GyreMembership
import GyreMessages
import GyreNode
import NIOCore
import Testing

/// Requests that wait for another node without a put, a get or a disk request of their own.
@Suite struct InFlightTests {
    enum Request: CaseIterable {
        case explain
        case feed
    }

    /// Three nodes, of which the first has a request that waits for the silent third.
    private func cluster(waitingWith request: Request) throws -> TestCluster {
        let cluster = try TestCluster(count: 3)
        cluster.advance(.seconds(4))
        cluster.silent = [cluster.ids[2]]
        let feed = FeedRequest(bucket: nil, prefix: ByteBuffer(), cursor: nil)
        let admin: AdminRequest =
            switch request {
            case .explain: .explain(try cluster.name("k"))
            case .feed: .changes(feed)
            }
        try #require(cluster.ask(0, .admin(admin)) == nil)
        return cluster
    }

    @Test(arguments: Request.allCases)
    func nodeIsNotDrainedWhileAClientWaits(request: Request) throws {
        let cluster = try self.cluster(waitingWith: request)
        cluster.deliver(0, .drain)
        #expect(!cluster.nodes[0].events.contains(.drained))
        cluster.advance(.seconds(1))
        #expect(cluster.latestAnswer(0) != nil)
        #expect(cluster.nodes[0].events.contains(.drained))
    }

    @Test func explanationStopsWaitingForALostNode() throws {
        let cluster = try self.cluster(waitingWith: .explain)
        cluster.deliver(0, .peerDown(cluster.ids[2]))
        guard case .explained(let report) = cluster.latestAnswer(0) else { return #expect(Bool(false)) }
        #expect(report.entries.filter { $0.inspection == nil }.map(\.node) == [cluster.ids[2]])
    }

    @Test func leavingNodeAnswersItsClientsBeforeItAsksToBeRemoved() throws {
        let cluster = try TestCluster(count: 2, replicas: 1, reads: 1, writes: 1)
        func hasAskedToBeRemoved() -> Bool {
            cluster.sent.contains { entry in
                guard case .membership(.stateRequest(let records)) = entry.message else { return false }
                return records.contains { $0.node == cluster.ids[1] && $0.state == .removed }
            }
        }
        cluster.advance(.seconds(4))
        cluster.nodes[1].node.waitForClients(true)
        cluster.ask(1, .admin(.ring(.leave(cluster.ids[1], isForced: false))))
        for _ in 0..<300 where !cluster.nodes[1].node.isDeparting { cluster.advance(.milliseconds(100)) }
        let isDeparting = cluster.nodes[1].node.isDeparting
        try #require(isDeparting)
        cluster.advance(.seconds(1))
        cluster.nodes[0].diskStuck = true
        try #require(cluster.ask(1, .admin(.explain(try cluster.name("k"))), timeout: .seconds(5)) == nil)
        cluster.nodes[1].node.waitForClients(false)
        cluster.advance(.seconds(1))
        #expect(!hasAskedToBeRemoved())
        cluster.nodes[0].diskStuck = false
        cluster.advance(.seconds(1))
        #expect(cluster.latestAnswer(1) != nil)
        #expect(hasAskedToBeRemoved())
    }
}
