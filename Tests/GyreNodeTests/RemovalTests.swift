import GyreBase
import GyreMembership
import GyreMessages
import GyreNode
import Testing

extension TestCluster {
    /// Cuts these nodes off, and waits until the others have declared them dead.
    fileprivate func cutOff(_ indices: [Int]) {
        self.advance(.seconds(1))
        self.silent = Set(indices.map { self.ids[$0] })
        self.advance(.seconds(15))
    }

    /// The reason why the first node refuses `request`; nil if it accepts it.
    fileprivate func refusal(of request: RingRequest) -> String? {
        let answer = self.ask(0, .admin(.ring(request)))
        if case .ring = answer { return nil }
        if case .failed(.badRequest(let reason)) = answer { return reason }
        return "\(String(describing: answer))"
    }

    fileprivate func refusal(ofRemoving index: Int) -> String? {
        self.refusal(of: .remove(self.ids[index], isForced: false))
    }
}

/// Without force, a removal loses no acknowledged write, and only one side of a network partition can make one.
@Suite struct RemovalTests {
    @Test func halfOfTheNodesCannotRemoveOrLeave() throws {
        let cluster = try TestCluster(count: 4)
        cluster.cutOff([2, 3])
        #expect(cluster.refusal(ofRemoving: 3)?.contains("only 2 of 4 nodes can be reached") == true)
        #expect(cluster.refusal(of: .leave(cluster.ids[0], isForced: false))?.contains("not a majority") == true)
        #expect(cluster.refusal(of: .remove(cluster.ids[3], isForced: true)) == nil)
    }

    /// Two nodes that share no partition can still have acknowledged a write together, as fallbacks.
    @Test(arguments: 2..<7)
    func anyTwoNodesAreRemovedOnlyByForce(second: Int) throws {
        let cluster = try TestCluster(count: 7) { $0.membership.suspicionTimeout = .milliseconds(200) }
        cluster.advance(.milliseconds(500))
        cluster.silent = [cluster.ids[1], cluster.ids[second]]
        cluster.advance(.seconds(5))
        #expect(cluster.refusal(ofRemoving: 1) == nil)
        #expect(cluster.refusal(ofRemoving: second)?.contains("loses the data of 2 nodes") == true)
    }

    @Test func aRemovedNodeCountsOnlyUntilItsReplicasAreRebuilt() throws {
        let cluster = try TestCluster(count: 5)
        cluster.cutOff([4])
        #expect(cluster.refusal(ofRemoving: 4) == nil)
        cluster.advance(.seconds(10))
        cluster.cutOff([3, 4])
        #expect(cluster.refusal(ofRemoving: 3) == nil)
    }

    @Test func theWOfABucketCounts() throws {
        let cluster = try TestCluster(count: 4)
        try cluster.set(0, .writes(.one), bucket: "logs")
        cluster.cutOff([3])
        #expect(cluster.refusal(ofRemoving: 3)?.contains("the smallest W of any bucket or node is 1") == true)
    }

    /// A node of the previous release publishes no setting.
    @Test(arguments: [("other", 1), ("writes", 2), ("writes-default", 2)])
    func theWOfTheDeadNodeCounts(label: String, smallest: Int) throws {
        let cluster = try TestCluster(count: 5, replicas: 4, writes: 3)
        cluster.cutOff([3])
        var record = try #require(cluster.nodes[0].node.membership.record(of: cluster.ids[3]) as MemberRecord?)
        record.labels.removeAll { $0.name == "writes" }
        record.labels.append(MemberLabel(name: label, value: "2"))
        record.recordVersion += 1
        cluster.deliver(0, .peer(cluster.ids[1], .membership(.state([record]))))
        guard case .status(let report) = cluster.ask(0, .admin(.status)) else {
            Issue.record("the node sent no status")
            return
        }
        #expect(report.quorums.smallestWrites == smallest)
        #expect((cluster.refusal(ofRemoving: 3) == nil) == (smallest > 1))
    }

    @Test func aNodeIsRemovedOnlyOnceItIsDeclaredDead() throws {
        let cluster = try TestCluster(count: 4)
        cluster.advance(.seconds(1))
        cluster.silent = [cluster.ids[3]]
        cluster.deliver(0, .peerDown(cluster.ids[3]))
        let request = ClientRequest.admin(.ring(.remove(cluster.ids[3], isForced: false)))
        guard case .failed(.badRequest(let reason)) = cluster.ask(0, request, timeout: .milliseconds(100)) else {
            Issue.record("the removal of a suspect was not refused")
            return
        }
        #expect(reason.contains("not yet known to be down"))
        #expect(cluster.ask(0, request, timeout: .seconds(20)) == nil)
        cluster.advance(.seconds(10))
        let state = cluster.nodes[0].node.membership.record(of: cluster.ids[3])?.state
        #expect(state == .removed)
    }
}
