import GyreBase
import GyreMessages
import GyreNode
import Testing

/// What operators may ask for.
@Suite struct RingRequestTests {
    private func reason(_ response: ClientResponse?) -> String {
        if case .failed(.badRequest(let reason)) = response { reason } else { "\(String(describing: response))" }
    }

    @Test func theLastNodeThatStaysMayNotLeave() throws {
        let cluster = try TestCluster(count: 3)
        // So that nobody is gone before all have asked.
        cluster.nodes[2].diskStuck = true
        for index in 0..<2 {
            let answer = cluster.ask(index, .admin(.ring(.leave(cluster.ids[index], isForced: true))))
            guard case .ring = answer else {
                Issue.record("\(String(describing: answer))")
                return
            }
            // Everybody hears of it.
            cluster.advance(.seconds(1))
        }
        let last = self.reason(cluster.ask(2, .admin(.ring(.leave(cluster.ids[2], isForced: true)))))
        #expect(last.contains("no other node would remain"), "\(last)")
    }

    @Test(arguments: [
        (1, [3], "n4 has the last copy of 4 of 16 partitions (about 25% of all keys)"),
        (2, [3], "the smallest W of any bucket or node is 1"),
        (2, [1, 2, 3], "have the last copies of"), (3, [3], nil),
        (3, [1, 2, 3], "n4, n2, n3 have the last copies of"),
    ])
    func theLastCopyGoesOnlyByForce(_ replicas: Int, _ dead: [Int], _ refusal: String?) throws {
        let cluster = try TestCluster(count: 4, replicas: replicas, reads: 1, writes: replicas == 3 ? 2 : 1)
        cluster.silent = Set(dead.map { cluster.ids[$0] })
        cluster.advance(.seconds(15))
        func remove(isForced: Bool) -> String? {
            let answer = cluster.ask(0, .admin(.ring(.remove(cluster.ids[3], isForced: isForced))))
            if case .ring = answer { return nil }
            return self.reason(answer)
        }
        let reason = remove(isForced: false)
        guard let refusal else { return #expect(reason == nil) }
        #expect(
            reason?.contains(refusal) == true && reason?.hasSuffix("gyre remove n4 --force") == true, "\(reason ?? "")")
        #expect(remove(isForced: true) == nil)
    }

    @Test func aJoinDoesNotTakeBackALeave() throws {
        let cluster = try TestCluster(count: 3)
        cluster.nodes[1].diskStuck = true
        _ = cluster.ask(0, .admin(.ring(.leave(cluster.ids[0], isForced: true))))
        let again = self.reason(cluster.ask(0, .admin(.ring(.join(cluster.ids[0])))))
        #expect(again.contains("'gyre cancel' keeps it"), "\(again)")
    }

    @Test(
        arguments: [
            (4, 3, 1, "n2 is still running. To hand over its data first, run 'gyre leave n2'."),
            (3, 3, 1, "n2 is still running and cannot leave: only 2 nodes would remain"),
            (3, 3, 0, "n1 is still running and cannot leave: only 2 nodes would remain"),
            (1, 1, 0, "n1 is still running and cannot leave: no other node would remain"),
        ] as [(Int, Int, Int, String)])
    func removeAdvisesOnlyALeaveThatIsAccepted(count: Int, replicas: Int, index: Int, beginning: String) throws {
        let cluster = try TestCluster(count: count, replicas: replicas, reads: 1, writes: 1)
        let node = cluster.ids[index]
        let reason = self.reason(cluster.ask(0, .admin(.ring(.remove(node, isForced: false)))))
        #expect(reason.hasPrefix(beginning), "\(reason)")
        let leave = cluster.ask(index, .admin(.ring(.leave(node, isForced: false))))
        let isAccepted = if case .ring = leave { true } else { false }
        #expect(reason.contains("'gyre leave n\(index + 1)'") == isAccepted)
    }
}
