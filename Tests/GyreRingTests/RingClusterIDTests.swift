import GyreBase
import GyreRing
import Testing

@Suite("The cluster ID in the ring")
struct RingClusterIDTests {
    private let owners = [RingMember(node: NodeID(rawValue: 1)), RingMember(node: NodeID(rawValue: 2))]

    private func proposal(_ id: UInt64) -> RingState {
        var state = RingState()
        state.propose(self.owners, clusterID: ClusterID(rawValue: id))
        state.mark(NodeID(rawValue: 1), .knows)
        return state
    }

    @Test(arguments: [(UInt64(7), UInt64(8)), (8, 7), (0, 8), (8, 0)])
    func unitedProposalsKeepTheLargerID(mine: UInt64, theirs: UInt64) {
        var state = self.proposal(mine)
        state.merge(self.proposal(theirs)) { _ in false }
        #expect(state == self.proposal(8))
    }

    @Test func aCommittedIDSurvivesLaterProposals() {
        var state = self.proposal(7)
        state.commit()
        state.propose(Array(self.owners.prefix(1)), clusterID: ClusterID(rawValue: 8))
        state.commit()
        #expect(state.clusterID == ClusterID(rawValue: 7))
    }

    @Test(arguments: [UInt64(0), 8])
    func aNewerRingOfAnotherClusterIsIgnored(id: UInt64) {
        let own = RingState(version: 1, base: self.owners, next: nil, clusterID: ClusterID(rawValue: 7))
        var state = own
        state.merge(RingState(version: 9, base: self.owners, next: nil, clusterID: ClusterID(rawValue: id))) { _ in
            false
        }
        #expect(state == own)
    }
}
