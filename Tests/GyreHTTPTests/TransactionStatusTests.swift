import GyreBase
import GyreClient
import GyreMembership
import GyreMessages
import GyreReports
import Testing

@Suite struct TransactionStatusTests {
    /// Three nodes that all report `counters`; `isDown` is about n3.
    private func summary(_ counters: [String: UInt64], isDown: Bool = false) -> StatusSummary {
        let members = (UInt64(1)...3).map { number -> MemberView in
            var record = MemberRecord(
                node: NodeID(rawValue: number), name: "n\(number)", address: PeerAddress(host: "10.0.0.1", port: 7_400),
                state: .normal)
            record.note(format: .current, disk: .current)
            if number == 3, isDown { record.liveness = .dead }
            return MemberView(record: record, ownedSlots: 64)
        }
        let named = counters.map { NodeStatus.Counter(name: $0.key, value: $0.value) }
        let reports = members.prefix(isDown ? 2 : 3).map { member in
            NodeStatus(
                me: member.record.node, cluster: "gyre", members: members, partitionCount: 64, replicas: 3,
                ringEpoch: 1,
                ringHash: 7, keys: 0, diskBytes: 0, counters: named)
        }
        return StatusSummary(ClusterStatus(reports: reports))
    }

    @Test func anOpenTransactionIsOneProblemWithAllItsDeciders() {
        let prefix = NodeStatus.transactionWaits + "00000000000000ab_"
        let summary = self.summary(["\(prefix)\(NodeID(rawValue: 2))": 5_100, "\(prefix)\(NodeID(rawValue: 3))": 5_100])
        let text = "transaction 00000000000000ab has been open for 5s and is waiting for "
        #expect(summary.problems == [text + "n2, n3: it will be resolved when the other nodes can reach them"])
        #expect(
            self.summary(["\(prefix)\(NodeID(rawValue: 3))": 5_100], isDown: true).problems.last
                == text + "n3: start it. If a node is permanently lost, run 'gyre remove n3' or "
                + "'gyre replace n3 --with NEW', and the remaining nodes will resolve the transaction")
        #expect(self.summary([NodeStatus.transactionsOpen: 4]).problems.isEmpty)
    }

    @Test func scriptsWithoutAFilterAreNamed() {
        let text = "security: scripts on n1, n2, n3 run without a seccomp filter (disable them with --scripts off)"
        #expect(self.summary(["scripts_without_seccomp": 1]).openness == text)
        #expect(self.summary(["scripts_without_seccomp": 0]).openness == nil)
    }
}
