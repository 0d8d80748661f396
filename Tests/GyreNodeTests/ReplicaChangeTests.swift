import GyreBase
import GyreCausality
import GyreMessages
import GyreNode
import GyreRing
import NIOCore
import Testing

@Suite("A change of N")
struct ReplicaChangeTests {
    /// Nodes that were started without R and W.
    private func cluster(_ count: Int, replicas: Int) throws -> TestCluster {
        let size = min(2, replicas)
        let cluster = try TestCluster(
            count: count, replicas: replicas, reads: size, writes: size, given: .replicas)
        cluster.advance(.seconds(4))
        return cluster
    }

    private func advance(_ cluster: TestCluster, until isDone: (TestNode) -> Bool) throws {
        for _ in 0..<3_000 where !cluster.nodes.allSatisfy(isDone) { cluster.advance(.milliseconds(10)) }
        let isOver = cluster.nodes.allSatisfy(isDone)
        try #require(isOver)
    }

    private func propose(_ count: Int, in cluster: TestCluster) throws {
        cluster.ask(0, .admin(.ring(.replicas(count))), timeout: .seconds(5))
        try self.advance(cluster) { $0.node.ringState.nextReplicas == count }
    }

    private func finish(_ cluster: TestCluster) throws {
        try self.advance(cluster) { $0.node.isRingSettled && $0.node.hasHandedOver }
    }

    /// The owner of a key at N = 1.
    private func onlyOwner(of key: String, in cluster: TestCluster) throws -> Int {
        let ring = try Ring(
            members: cluster.nodes[0].node.ringOwners, options: RingOptions(partitionCount: 16, replicas: 1))
        let owner = ring.owners(of: ring.partition(of: try cluster.name(key).token)).first
        return try #require(cluster.ids.firstIndex { $0 == owner })
    }

    private func isStored(_ response: ClientResponse?) -> Bool { if case .stored = response { true } else { false } }

    @Test(arguments: [(1, 3), (3, 1)])
    func letsAWriteWaitForTheQuorumOfTheLargerRing(from: Int, to: Int) throws {
        let cluster = try self.cluster(3, replicas: from)
        let owner = try self.onlyOwner(of: "k", in: cluster)
        try self.propose(to, in: cluster)
        for other in 0..<3 where other != owner { cluster.nodes[other].diskStuck = true }
        #expect(cluster.ask(owner, try cluster.put("v", "k", seen: .overwrite)) == nil)
        cluster.nodes[(owner + 1) % 3].diskStuck = false
        cluster.flush((owner + 1) % 3)
        #expect(self.isStored(cluster.latestAnswer(owner)))
    }

    @Test func bringsTheOwnerThatStaysWhatItHasMissed() throws {
        let source = try self.cluster(1, replicas: 1)
        source.ask(0, try source.put("v", "k", seen: .overwrite))
        let name = try source.name("k")
        let record = try #require(source.nodes[0].disk.siblings(name)).encoded
        let cluster = try self.cluster(3, replicas: 3)
        let owner = try self.onlyOwner(of: "k", in: cluster)
        for other in 0..<3 where other != owner {
            cluster.deliver(other, .peer(cluster.ids[owner], .replicate(tag: 0, name: name, record: record)))
        }
        try self.propose(1, in: cluster)
        try #require(cluster.nodes[owner].disk.siblings(name) == nil)
        try self.advance(cluster) { $0.node.quorum.replicas == 1 }
        #expect(values(cluster.ask(owner, .get(GetRequest(name: name)))) == ["v"])
        try self.finish(cluster)
        #expect(cluster.nodes.count { $0.disk.siblings(name) != nil } == 1)
    }

    @Test(arguments: [QuorumSize.standard, .all, .count(3)])
    func letsALockThatOutlastsTheChangeUseTheNewQuorum(reads: QuorumSize) throws {
        let cluster = try self.cluster(3, replicas: 3)
        let owner = try self.onlyOwner(of: "k", in: cluster)
        cluster.ask(owner, try cluster.put("v", "k", seen: .overwrite, writes: .all))
        try self.propose(1, in: cluster)
        // The lock keeps choosing other owners until this node is the only one.
        cluster.loses = { if case .lock = $0 { true } else { false } }
        let get = GetRequest(name: try cluster.name("k"), reads: reads, lock: RequestID(client: 7, sequence: 1))
        try #require(cluster.ask(owner, .get(get), timeout: .seconds(3)) == nil)
        try self.advance(cluster) { _ in cluster.latestAnswer(owner) != nil }
        #expect(cluster.nodes[owner].node.quorum.replicas == 1)
        #expect(values(cluster.latestAnswer(owner)) == ["v"], "\(String(describing: cluster.latestAnswer(owner)))")
    }

    @Test func takesDefaultsAlongAndCutsWhatBucketsAskFor() throws {
        let cluster = try self.cluster(5, replicas: 3)
        let bucket = try BucketName(ByteBuffer(string: "default"))
        try self.propose(5, in: cluster)
        try self.finish(cluster)
        let raised = cluster.nodes[4].node.quorum
        #expect([raised.replicas, raised.reads, raised.writes] == [5, 3, 3])
        cluster.ask(0, .admin(.bucketSet(bucket, [.reads(.count(5)), .writes(.count(4))])))
        try self.propose(2, in: cluster)
        try self.finish(cluster)
        try cluster.restart(0)
        #expect(self.isStored(cluster.ask(0, try cluster.put("v", "k", seen: .overwrite))))
        #expect(values(cluster.ask(0, .get(GetRequest(name: try cluster.name("k"))))) == ["v"])
        #expect(
            cluster.ask(0, try cluster.put("v", "k", seen: .overwrite, writes: .count(3)))
                == .failed(.badRequest("r, w, pr and pw must be between 1 and the number of replicas (n=2)")))
    }

    @Test func isAnsweredOnceItIsOnTheDisk() throws {
        let cluster = try self.cluster(3, replicas: 3)
        #expect(cluster.ask(0, .admin(.ring(.replicas(3)))) != nil)
        #expect(cluster.nodes.allSatisfy { $0.node.ringState.replicas == nil })
        cluster.nodes[0].diskStuck = true
        cluster.ask(0, .admin(.ring(.replicas(2))), timeout: .seconds(5))
        cluster.advance(.seconds(3))
        #expect(cluster.latestAnswer(0) == nil)
        cluster.nodes[0].diskStuck = false
        cluster.advance(.milliseconds(20))
        let answered = if case .ring(let report) = cluster.latestAnswer(0) { report.state.nextReplicas } else { 0 }
        #expect(answered == 2)
    }

    @Test func isRefusedWithTheCause() throws {
        func refusal(_ count: Int, _ cluster: TestCluster) -> String {
            if case .failed(.badRequest(let reason)) = cluster.ask(0, .admin(.ring(.replicas(count)))) {
                reason
            } else {
                ""
            }
        }
        let cluster = try self.cluster(3, replicas: 3)
        #expect(refusal(4, cluster).hasPrefix("4 replicas need 4 nodes, but only 3 have joined"))
        cluster.deliver(0, .peerDown(cluster.ids[1]))
        #expect(refusal(2, cluster).hasPrefix("n2 cannot be reached"))
        let changing = try self.cluster(3, replicas: 3)
        try self.propose(2, in: changing)
        #expect(refusal(1, changing).hasPrefix("a ring change is already in progress"))
    }
}
