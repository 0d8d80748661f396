import GyreBase
import GyreMembership
import GyreMessages
import GyreRing
import Testing

/// Who counts as a copy. The nodes are n1 to n3, and all but n1 are up.
@Suite struct LastCopiesTests {
    private var members: [MemberRecord]

    init() throws { self.members = try (0..<3).map(TestCluster.record) }

    private func owners(_ indices: [Int]) -> [RingMember] {
        indices.map { RingMember(node: self.members[$0].node, weight: 1, zone: "") }
    }

    private func lost(_ gone: Int, _ state: RingState, replicas: Int) throws -> Int? {
        let options = try RingOptions(partitionCount: 16, replicas: replicas)
        return LastCopies(
            of: [self.members[gone].node], base: try Ring(members: state.base, options: options),
            next: try state.next.map { try Ring(members: $0, options: options) }, state: state, members: self.members,
            isUp: { $0 != self.members[0].node })?.partitions
    }

    @Test func aNodeThatGainsCountsOnceItHasTheKeys() throws {
        var state = RingState(version: 1, base: self.owners([0]), next: self.owners([1]))
        state.mark(self.members[1].node, .knows)
        #expect(try self.lost(0, state, replicas: 1) == 16)
        #expect(try self.lost(1, state, replicas: 1) == nil)
        state.mark(self.members[1].node, .synced)
        #expect(try self.lost(0, state, replicas: 1) == nil)
    }

    @Test mutating func aLeavingNodeHasTheLastCopyIfItsSuccessorWasRemoved() throws {
        self.members[0].state = .leaving
        let state = RingState(version: 2, base: self.owners([1]), next: self.owners([2]))
        #expect(try self.lost(0, state, replicas: 1) == nil)
        self.members[1].state = .removed
        #expect(try self.lost(0, state, replicas: 1) == 16)
        #expect(try self.lost(2, state, replicas: 1) == nil)
        let shared = RingState(version: 2, base: self.owners([1, 2]), next: nil)
        #expect(try self.lost(0, shared, replicas: 2) == nil)
    }

    @Test mutating func aNewDiskCountsOnceItIsWholeAndARemovedNodeNever() throws {
        let state = RingState(version: 1, base: self.owners([0, 1]), next: nil)
        #expect(try self.lost(0, state, replicas: 2) == nil)
        let label = MemberLabel(name: MemberRecord.replacesLabel, value: self.members[1].node.description)
        self.members[2].labels = [label]
        #expect(try self.lost(0, state, replicas: 2) == 16)
        #expect(try self.lost(1, state, replicas: 2) == 16, "the old disk is what the new one lacks")
        self.members[1].state = .removed
        #expect(try self.lost(0, state, replicas: 2) == nil)
        self.members[2].labels = []
        #expect(try self.lost(0, state, replicas: 2) == 16)
    }
}
