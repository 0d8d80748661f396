import GyreBase
import GyreClient
import GyreMembership
import GyreMessages
import GyreReports
import GyreRing
import Testing

/// What is said before and during a change of the ring.
@Suite struct ChangeProgressTests {
    /// Four nodes with 1,024 partitions and N = 3. The first three own 768 each; the other arguments but `keys` are about n4.
    private func status(
        _ state: MemberState = .normal, slots: UInt64 = 768, answers: Bool = true, keys: UInt64 = 0,
        ofLast change: NodeStatus.Change = { _ in }
    ) -> ClusterStatus {
        let members = (UInt64(1)...4).map { number in
            MemberView(
                record: MemberRecord(
                    node: NodeID(rawValue: number), name: "n\(number)",
                    address: PeerAddress(host: "10.0.0.1", port: 7_400), state: number == 4 ? state : .normal),
                ownedSlots: number == 4 ? slots : 768)
        }
        return ClusterStatus(
            reports: members.prefix(answers ? 4 : 3).map { member in
                NodeStatus(
                    me: member.record.node, cluster: "gyre", members: members, partitionCount: 1_024, replicas: 3,
                    ringEpoch: 1, ringHash: 7, keys: keys * 3 / 4, diskBytes: keys * 130
                ).changing { if member.record.name == "n4" { change(&$0) } }
            })
    }

    @Test(
        arguments: [
            (.leaving, 768, true, false, 0, "the change has not started yet"),
            (.removed, 768, false, false, 0, "the change has not started yet"),
            (.joining, 0, true, false, 0, "the change has not started yet"),
            (.leaving, 0, true, true, 0, "the ring is changing"),
            (.leaving, 0, true, false, 9, "9 partitions to hand over"),
            (.leaving, 0, false, false, 0, "waiting for a response from n4"),
            (.leaving, 0, true, false, 0, "data handed over; waiting for the other nodes to drop n4 from their ring"),
            (.normal, 768, true, false, 0, "no ring change is in progress"),
        ] as [(MemberState, UInt64, Bool, Bool, UInt64, String)])
    func handedOverIsSaidOnlyWhenItIs(
        state: MemberState, slots: UInt64, answers: Bool, isChanging: Bool, foreign: UInt64, line: String
    ) {
        let ring = RingReport(state: RingState(version: 1, base: [], next: nil), waitsFor: [])
        let status = self.status(state, slots: slots, answers: answers) {
            $0.transfers.isRingChanging = isChanging
            $0.transfers.partitionsForeign = foreign
        }
        #expect(ChangeProgress(status, ring).line == line)
    }

    /// The seconds were measured with four nodes on two processors.
    @Test(arguments: [(5_000, 1.1, 17.1), (200_000, 4.0, 27.8)] as [(UInt64, Double, Double)])
    func theEstimateIsWithinAQuarterOfWhatChangesTook(keys: UInt64, join: Double, leave: Double) {
        let (status, nodes) = (self.status(keys: keys), (UInt64(1)...4).map { NodeID(rawValue: $0) })
        let joining = ChangeEstimate(status, gained: [nodes[3]: 768], leaving: [])
        let leaving = ChangeEstimate(
            status, gained: [nodes[0]: 256, nodes[1]: 256, nodes[2]: 256], leaving: [nodes[3]])
        #expect(abs(joining.seconds / join - 1) < 0.25 && abs(leaving.seconds / leave - 1) < 0.25)
    }

    @Test func theEstimateFollowsThePaceOfTheNode() {
        let status = self.status(keys: 1_024_000) { $0.transfers.pace.keysAlone = 1_000 }
        #expect(ChangeEstimate(status, gained: [NodeID(rawValue: 4): 100], leaving: []).seconds == 101)
    }

    @Test func eachNodeHasARateOfItsOwn() {
        let status = self.status(keys: 1_024_000) { $0.transfers.pace.keysShared = 2_000 }
        let gained = [NodeID(rawValue: 1): 30, NodeID(rawValue: 4): 10]
        #expect(ChangeEstimate(status, gained: gained, leaving: []).seconds == 6)
    }
}
