import GyreBase
import GyreMembership
import GyreMessages
import GyreNode
import Testing

/// The messages of a ring change, in a cluster whose last node leaves. Periodic gossip is dropped, so a change that
/// depended on it would not finish.
@Suite struct RingMarkTests {
    private static let nodeCount = 8
    private let cluster: TestCluster

    init() throws {
        self.cluster = try TestCluster(count: Self.nodeCount)
        self.cluster.advance(.seconds(1))
        self.cluster.sent = []
    }

    /// Runs the change until the leaving node has been removed. The disks take turns, so that marks arrive one by one.
    private func leave(cutting link: Set<NodeID> = []) throws {
        self.cluster.loses = { [unowned cluster = self.cluster] message in
            guard case .ring(let ring) = message, let last = cluster.sent.last else { return false }
            if case .digest = ring { return true }
            return link == [last.from, last.to]
        }
        let leaver = Self.nodeCount - 1
        self.cluster.ask(leaver, .admin(.ring(.leave(self.cluster.ids[leaver], isForced: false))))
        var ticks = 0
        while self.cluster.nodes[leaver].node.membership.me.state != .removed {
            try #require(ticks < 300)
            for (index, node) in self.cluster.nodes.enumerated() { node.diskStuck = index != ticks % Self.nodeCount }
            self.cluster.advance(.milliseconds(10))
            ticks += 1
        }
        #expect(self.cluster.nodes.allSatisfy { $0.node.ringEpoch == 2 })
    }

    @Test func aNodeAnnouncesOnlyItsOwnProposalAndMarksAndTheNewVersion() throws {
        try self.leave()
        var counts: [[NodeID]: Int] = [:]
        for (from, to, message) in self.cluster.sent where from != self.cluster.ids.last && to != self.cluster.ids.last
        {
            if case .ring(.state) = message { counts[[from, to], default: 0] += 1 }
        }
        let most = try #require(counts.values.max())
        #expect(most <= 5, "one proposal, three marks and one version")
    }

    @Test func theMarksOfOtherNodesBridgeABrokenLink() throws {
        try self.leave(cutting: [self.cluster.ids[0], self.cluster.ids[1]])
    }
}
