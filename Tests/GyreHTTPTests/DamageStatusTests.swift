import GyreBase
import GyreClient
import GyreMembership
import GyreMessages
import GyreReports
import Testing

@Suite("The status of a cluster in which attempts to heal have failed")
struct DamageStatusTests {
    private static func problems(blocked: Set<UInt64>, replicas: UInt8) -> [String] {
        let records = (UInt64(1)...3).map { number in
            MemberRecord(
                node: NodeID(rawValue: number), name: "n\(number)",
                address: PeerAddress(host: "10.0.0.\(number)", port: 7_400), state: .normal)
        }
        let reports = records.map { record in
            NodeStatus(
                me: record.node, cluster: "gyre", members: records.map { MemberView(record: $0, ownedSlots: 64) },
                partitionCount: 64, replicas: replicas, ringEpoch: 1, ringHash: 7, keys: 1, diskBytes: 0
            ).changing { report in
                guard blocked.contains(record.node.rawValue) else { return }
                report.damage.gapLeaves = 1
                report.damage.isHealingBlocked = true
            }
        }
        return StatusSummary(ClusterStatus(reports: reports)).problems
    }

    @Test func noLossIsAdvisedWhileAllOtherOwnersAreIntact() {
        #expect(
            Self.problems(blocked: [1], replicas: 3) == [
                "n1 has lost some keys, and is fetching the data from the other nodes"
            ])
    }

    @Test(arguments: [([1], 1), ([1, 2], 3)] as [(Set<UInt64>, UInt8)])
    func aLossIsAdvisedWithoutAnIntactSetOfOwners(blocked: Set<UInt64>, replicas: UInt8) {
        let problems = Self.problems(blocked: blocked, replicas: replicas)
        #expect(problems.contains { $0.hasSuffix("gyre repair --accept-loss --node-name n1") })
    }
}
