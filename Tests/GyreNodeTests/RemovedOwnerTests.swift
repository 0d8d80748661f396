import GyreBase
import GyreCausality
import GyreMessages
import GyreNode
import GyreRing
import Testing

/// The scenario `replacement-dies-before-it-has-data` covers a future owner that is removed before it has synced.
@Suite("A ring change with a removed owner")
struct RemovedOwnerTests {
    private func advance(_ cluster: TestCluster, until isDone: (TestNode) -> Bool) throws {
        let running = cluster.nodes.indices.filter { !cluster.silent.contains(cluster.ids[$0]) }
        func isOver() -> Bool { running.allSatisfy { isDone(cluster.nodes[$0]) } }
        for _ in 0..<3_000 where !isOver() { cluster.advance(.milliseconds(10)) }
        let hasEnded = isOver()
        try #require(hasEnded)
    }

    private func ring(of cluster: TestCluster, replicas: Int) throws -> Ring {
        try Ring(
            members: cluster.nodes[0].node.ringOwners, options: RingOptions(partitionCount: 16, replicas: replicas))
    }

    private func remove(_ index: Int, via asked: Int, in cluster: TestCluster) {
        cluster.disconnect([index])
        cluster.ask(asked, .admin(.ring(.remove(cluster.ids[index], isForced: true))))
    }

    /// Lowers N by one. One future owner lacks a write and has promised a higher ballot, and another is removed.
    /// A change that is not cancelable, as earlier releases have stored it, continues without that owner.
    private func lowerReplicas(from count: Int, reads: QuorumSize, isCancelable: Bool = false) throws -> (
        key: StrictKey, owner: Int
    ) {
        let majority = count / 2 + 1
        let cluster = try TestCluster(
            count: count, replicas: count, reads: majority, writes: majority, given: .replicas)
        try cluster.set(0, .sloppy(false), .reads(reads), bucket: "redis")
        cluster.advance(.seconds(4))
        let key = try StrictKey(in: cluster)
        let next = try self.ring(of: cluster, replicas: count - 1)
        let owners = next.owners(of: next.partition(of: key.name.token)).compactMap { cluster.ids.firstIndex(of: $0) }
        let owner = owners[0]
        let removed = owners[1]

        let record = key.record("acknowledged", under: key.ballot(3))
        for index in 0..<count where index != owner { key.copy(record, to: index) }
        let request = PromiseRequest(
            tag: 1, name: key.name, ballot: key.ballot(5), grant: .wanted(milliseconds: 3_000), depth: .record,
            isFirm: true)
        cluster.deliver(owner, .peer(cluster.ids[removed], .lock(.promise(request))))
        cluster.deliver(owner, .peer(cluster.ids[removed], .lock(.release(tag: 1, name: key.name))))

        cluster.loses = { if case .exchange = $0 { true } else { false } }
        var proposal = cluster.nodes[owner].node.ringState
        proposal.keep(replicas: count)
        proposal.propose(proposal.base, replicas: count - 1, isCancelable: isCancelable)
        cluster.deliver(owner, .peer(cluster.ids[removed], .ring(.state(proposal, wantsRest: false))))
        try self.advance(cluster) { $0.node.ringState.nextReplicas == count - 1 }
        self.remove(removed, via: owner, in: cluster)
        try #require(key.record(at: owner) == nil)
        cluster.loses = { _ in false }
        return (key, owner)
    }

    @Test func endsAlthoughAStrictKeyHasNoMajorityOfFutureOwners() throws {
        let (key, owner) = try self.lowerReplicas(from: 3, reads: .standard)
        #expect(!key.get(at: owner).isNotFound)
        try self.advance(key.cluster) { $0.node.isRingSettled }
        #expect(key.stored(at: owner) == ["acknowledged"])
        #expect(values(key.get(at: owner)) == ["acknowledged"])
    }

    @Test func verifiesWithAMajorityAlthoughTheBucketReadsAllOwners() throws {
        let (key, owner) = try self.lowerReplicas(from: 4, reads: .all)
        try self.advance(key.cluster) { $0.node.isRingSettled }
        #expect(key.cluster.nodes[owner].node.counters.strictVerifications > 0)
        #expect(values(key.get(at: owner)) == ["acknowledged"])
    }

    @Test(arguments: [3, 4])
    func isCanceledWhenAFutureOwnerIsRemoved(count: Int) throws {
        let (key, owner) = try self.lowerReplicas(from: count, reads: .standard, isCancelable: true)
        #expect(!key.get(at: owner).isNotFound)
        try self.advance(key.cluster) { $0.node.isRingSettled }
        #expect(key.cluster.nodes[owner].node.ringState.replicas ?? count == count)
        #expect(values(key.get(at: owner)) == ["acknowledged"])
    }

    /// Otherwise the write would have a single copy until the leaving node has handed over its data.
    @Test func remainingOwnersFetchFromANodeThatLeavesWithoutASuccessor() throws {
        let cluster = try TestCluster(count: 3)
        try cluster.set(0, .sloppy(false), bucket: "redis")
        cluster.advance(.seconds(4))
        let key = try StrictKey(in: cluster)
        let record = key.record("acknowledged", under: key.ballot(3))
        for index in [1, 2] { key.copy(record, to: index) }
        cluster.ask(2, .admin(.ring(.leave(cluster.ids[2], isForced: true))))
        var ownerCount: Int { cluster.nodes[0].node.ring.members.count }
        // The leaving node cannot hand over its data, but it answers the others.
        cluster.loses = { [unowned cluster] message in
            guard case .exchange = message else { return false }
            return cluster.sent.last?.from == cluster.ids[2]
        }
        for _ in 0..<3_000 where ownerCount == 3 { cluster.advance(.milliseconds(10)) }
        try #require(ownerCount == 2)
        #expect(key.stored(at: 0) == ["acknowledged"])
    }

    @Test func asksNodesWithoutDataOnlyForTheRoot() throws {
        let cluster = try TestCluster(count: 7)
        cluster.advance(.seconds(4))
        for number in 0..<100 { cluster.ask(0, try cluster.put("v", "k\(number)", seen: .overwrite)) }
        let before = try self.ring(of: cluster, replicas: 3)
        cluster.sent = []
        self.remove(6, via: 0, in: cluster)
        try self.advance(cluster) { $0.node.isRingSettled }

        let after = try self.ring(of: cluster, replicas: 3)
        var count = 0
        for case (_, let peer, .exchange(_, _, let index, let question)) in cluster.sent {
            let partition = PartitionID(index: Int(index))
            guard !before.owners(of: partition).contains(peer), !after.owners(of: partition).contains(peer) else {
                continue
            }
            count += 1
            #expect(before.owners(of: partition).contains(cluster.ids[6]))
            if case .root = question { continue }
            Issue.record("\(peer) stores nothing of partition \(index), but was asked for \(question)")
        }
        #expect(count > 0)
    }
}
