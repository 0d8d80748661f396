import GyreBase
import GyreCausality
import GyreMembership
import GyreMessages
import GyreNode
import GyreRing
import Testing

@Suite("A node's status report") struct StatusTests {
    private func report(_ response: ClientResponse?) -> NodeStatus? {
        if case .status(let report) = response { report } else { nil }
    }

    @Test func aNodeWithAStalledDiskAnswersWithoutItsFigures() throws {
        let cluster = try TestCluster(count: 3)
        cluster.advance(.seconds(2))
        cluster.nodes[0].diskStuck = true
        _ = cluster.ask(1, try cluster.put("v", "k", seen: .overwrite))
        #expect(cluster.ask(0, .admin(.status)) == nil)
        cluster.advance(.seconds(7))
        #expect(self.report(cluster.latestAnswer(0))?.disk.hasFigures == false)

        let stalled = try #require(self.report(cluster.ask(0, .admin(.status))))
        #expect(!stalled.disk.hasFigures)
        #expect(stalled.members.first { $0.record.node == stalled.me }?.record.healthFault == .stalledDisk)

        cluster.nodes[0].diskStuck = false
        cluster.flush(0)
        #expect(cluster.nodes[0].answers.count == 2)
        let resumed = try #require(self.report(cluster.ask(0, .admin(.status))))
        #expect(resumed.disk.hasFigures && resumed.keys == 1)
    }

    @Test(arguments: [1, 2]) func strictPartitionsWithoutAMajorityAreCounted(deadCount: Int) throws {
        let cluster = try TestCluster(count: 5, isRedisStrict: true)
        cluster.advance(.seconds(3))
        cluster.silent = Set(cluster.ids.suffix(deadCount))
        cluster.advance(.seconds(15))
        let ring = cluster.nodes[0].node.ring
        let expected = (0..<16).count { index in
            ring.owners(of: .init(index: index)).count { cluster.silent.contains($0) } >= 2
        }
        #expect((expected > 0) == (deadCount == 2))
        let status = try #require(self.report(cluster.ask(0, .admin(.status))))
        #expect(status.quorums.partitionsWithoutMajority == expected)
    }
}
