import GyreBase
import GyreClient
import GyreMembership
import GyreMessages
import GyreReports
import Testing

@Suite struct TransactionStatusTests {
    /// Three nodes that all report `counters`; `isDown` is about n3.
    private func summary(waitingFor nodes: [UInt64], isDown: Bool = false, lacksSeccomp: Bool = false) -> StatusSummary
    {
        let members = (UInt64(1)...3).map { number -> MemberView in
            var record = MemberRecord(
                node: NodeID(rawValue: number), name: "n\(number)", address: PeerAddress(host: "10.0.0.1", port: 7_400),
                state: .normal)
            record.note(format: .current, disk: .current)
            if number == 3, isDown { record.liveness = .dead }
            return MemberView(record: record, ownedSlots: 64)
        }
        var transactions = NodeStatus.Transactions()
        transactions.open = 4
        transactions.waits = nodes.map {
            NodeStatus.TransactionWait(transaction: 0xAB, node: NodeID(rawValue: $0), milliseconds: 5_100)
        }
        let reports = members.prefix(isDown ? 2 : 3).map { member in
            NodeStatus(
                me: member.record.node, cluster: "gyre", members: members, partitionCount: 64, replicas: 3,
                ringEpoch: 1,
                ringHash: 7, keys: 0, diskBytes: 0
            ).changing {
                $0.transactions = transactions
                $0.security.lacksSeccomp = lacksSeccomp
            }
        }
        return StatusSummary(ClusterStatus(reports: reports))
    }

    @Test func anOpenTransactionIsOneProblemWithAllItsDeciders() {
        let summary = self.summary(waitingFor: [2, 3])
        let text = "transaction 00000000000000ab has been open for 5s and is waiting for "
        #expect(summary.problems == [text + "n2, n3: it will be resolved when the other nodes can reach them"])
        #expect(
            self.summary(waitingFor: [3], isDown: true).problems.last
                == text + "n3: start it. If a node is permanently lost, run 'gyre remove n3' or "
                + "'gyre replace n3 --with NEW', and the remaining nodes will resolve the transaction")
        #expect(self.summary(waitingFor: []).problems.isEmpty)
    }

    @Test func scriptsWithoutAFilterAreNamed() {
        let text = "security: scripts on n1, n2, n3 run without a seccomp filter (disable them with --scripts off)"
        #expect(self.summary(waitingFor: [], lacksSeccomp: true).openness == text)
        #expect(self.summary(waitingFor: []).openness == nil)
    }
}
