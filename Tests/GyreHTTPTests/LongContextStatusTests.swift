import GyreAdmin
import GyreBase
import GyreClient
import GyreMembership
import GyreMessages
import GyreReports
import Testing

@Suite("The status of a cluster with a long vector clock")
struct LongContextStatusTests {
    @Test func namesTheLengthAndTheLimit() {
        let record = MemberRecord(
            node: NodeID(rawValue: 2), name: "n1", address: PeerAddress(host: "10.0.0.1", port: 7_400), state: .normal)
        let report = NodeStatus(
            me: record.node, cluster: "gyre", members: [MemberView(record: record, ownedSlots: 64)],
            partitionCount: 64, replicas: 1, ringEpoch: 1, ringHash: 7, keys: 1, diskBytes: 0
        ).changing { $0.longContext = NodeStatus.LongContext(entries: 600, token: Token(rawValue: 7)) }
        let problems = StatusSummary(ClusterStatus(reports: [report])).problems
        #expect(
            problems.contains {
                $0.contains("(token \(Token(rawValue: 7))) has 600 entries, and writes fail beyond 1024")
            })
        var damage = DamageReport()
        damage.longContextKey = DamageReport.Key(bucket: "carts", key: "ada")
        let named = StatusSummary(ClusterStatus(reports: [report]), damage: [record.node: damage]).problems
        #expect(named.contains { $0.contains("the key \"carts/ada\" has 600 entries") })
    }
}
