import GyreBase
import GyreMembership
import GyreMessages
import GyreNode
import Testing

extension TestCluster {
    fileprivate func isAwaited(_ index: Int) -> Bool { self.nodes[index].node.isAwaitedByPeers }
}

/// A stopping node stays up exactly as long as requests may be on their way to it.
@Suite struct StopNoticeTests {
    /// After 500 ms, the write has been sent twice.
    @Test(arguments: [false, true], [400, 800] as [Int64])
    func aDelayedWriteIsRetriedBeforeTheNodeExits(isGossipFirst: Bool, delayMilliseconds: Int64) throws {
        let cluster = try TestCluster(count: 4)
        cluster.advance(.seconds(2))
        let key = try StrictKey(bucket: "default", in: cluster)
        let owners = key.owners
        let owner = owners[0]
        let outsider = try #require(cluster.nodes.indices.first { !owners.contains($0) })
        cluster.loses = { if case .forward = $0 { true } else { false } }
        cluster.sent = []
        #expect(key.put("delayed", at: outsider) == nil)
        if isGossipFirst {
            var record = cluster.nodes[owner].node.membership.me
            record.liveness = .dead
            cluster.deliver(outsider, .peer(cluster.ids[owners[1]], .membership(.state([record]))))
        }
        cluster.deliver(owner, .drain)
        cluster.advance(.milliseconds(delayMilliseconds))
        #expect(cluster.isAwaited(owner))

        let forwards = cluster.sent.map(\.message).filter(cluster.loses)
        #expect(forwards.count == (delayMilliseconds < 500 ? 1 : 2))
        cluster.loses = { _ in false }
        for forward in forwards { cluster.deliver(owner, .peer(cluster.ids[outsider], forward)) }
        #expect(cluster.latestAnswer(outsider).isStored)
        cluster.advance(.milliseconds(60))
        #expect(!cluster.isAwaited(owner))
    }

    @Test(arguments: [[0], [0, 1, 2, 3]])
    func idleNodesConfirmAtOnce(stopping: [Int]) throws {
        let cluster = try TestCluster(count: 4)
        cluster.advance(.seconds(1))
        cluster.loses = { _ in true }
        for index in stopping { cluster.deliver(index, .drain) }
        #expect(cluster.isAwaited(0))
        cluster.loses = { _ in false }
        cluster.advance(.milliseconds(10))
        #expect(!stopping.contains(where: cluster.isAwaited))
    }

    @Test(arguments: [(15_000, 10), (0, 1_600)] as [(Int64, Int64)])
    func aLostPeerDoesNotHoldUpTheStop(silentMilliseconds: Int64, stopMilliseconds: Int64) throws {
        let cluster = try TestCluster(count: 4)
        cluster.advance(.seconds(1))
        cluster.silent = [cluster.ids[3]]
        cluster.advance(.milliseconds(silentMilliseconds))
        cluster.deliver(0, .drain)
        cluster.advance(.milliseconds(stopMilliseconds))
        #expect(!cluster.isAwaited(0))
    }
}
