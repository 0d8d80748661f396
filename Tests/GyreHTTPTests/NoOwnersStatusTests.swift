import GyreBase
import GyreClient
import GyreMembership
import GyreMessages
import GyreReports
import Testing

@Suite("The status of a cluster in which no node owns partitions")
struct NoOwnersStatusTests {
    @Test("advises emptying the directories only if the nodes have lost their stores", arguments: [true, false])
    func advice(hasLostStore: Bool) throws {
        var record = MemberRecord(
            node: NodeID(rawValue: 2), name: "n1", address: PeerAddress(host: "10.0.0.1", port: 7_400), state: .joining)
        if hasLostStore {
            record.labels = [MemberLabel(name: MemberRecord.replacesLabel, value: NodeID(rawValue: 1).description)]
        }
        let report = NodeStatus(
            me: record.node, cluster: "gyre", members: [MemberView(record: record, ownedSlots: 0)],
            partitionCount: 64, replicas: 1, ringEpoch: 0, ringHash: 7, keys: 0, diskBytes: 0)
        let problem = try #require(StatusSummary(ClusterStatus(reports: [report])).problems.last)
        #expect(problem.hasPrefix("no node owns any partitions"))
        #expect(problem.contains("empty data directories") == hasLostStore)
    }
}
