import GyreBase
import GyreMembership
import GyreMessages
import GyreNode
import Testing

@Suite("The exit of a removed node")
struct LeaveConfirmationTests {
    /// Sends `request` about the last of five nodes. When that node learns of its removal, all but `reachable` owners stop responding.
    private func removeLastNode(reachable: Int, by request: (NodeID) -> RingRequest) throws -> TestCluster {
        let cluster = try TestCluster(count: 5)
        cluster.advance(.seconds(2))
        cluster.ask(0, .admin(.ring(request(cluster.ids[4]))))
        func state() -> MemberState { cluster.nodes[4].node.membership.me.state }
        for _ in 0..<3_000 where state() != .removed { cluster.advance(.milliseconds(10)) }
        try #require(state() == .removed)
        cluster.silent = Set(cluster.ids[reachable..<4])
        return cluster
    }

    private func hasExited(_ cluster: TestCluster) -> Bool {
        cluster.nodes[4].events.contains { if case .left = $0 { true } else { false } }
    }

    @Test(arguments: [1, 2])
    func aLeavingNodeWaitsForAMajorityOfTheOwners(reachable: Int) throws {
        let cluster = try self.removeLastNode(reachable: reachable) { .leave($0, isForced: false) }
        cluster.advance(.seconds(10))
        #expect(!self.hasExited(cluster))

        cluster.silent = [cluster.ids[3]]
        cluster.advance(.seconds(2))
        #expect(self.hasExited(cluster))
    }

    @Test func aLeavingNodeStopsWaitingAfterAMinute() throws {
        let cluster = try self.removeLastNode(reachable: 1) { .leave($0, isForced: false) }
        cluster.advance(.seconds(60))
        #expect(!self.hasExited(cluster))
        cluster.advance(.seconds(3))
        #expect(self.hasExited(cluster))
    }

    @Test func anOwnerThatWasRemovedByForceNeedsOneConfirmation() throws {
        let cluster = try self.removeLastNode(reachable: 1) { .remove($0, isForced: true) }
        cluster.advance(.seconds(3))
        #expect(self.hasExited(cluster))
    }
}
