package import GyreBase

/// A node that lost its disk returns with a new ID and replaces its old one in the ring. It gets the same partitions,
/// so no other node's data moves. The label `replaces` contains the old ID.
extension MemberRecord {
    package static let replacesLabel = "replaces"

    /// The ID of the node that this node has replaced, if any.
    package var replaces: NodeID? {
        self.labels.first { $0.name == MemberRecord.replacesLabel }.flatMap { NodeID(hexadecimal: $0.value) }
    }
}

/// Finds the members that own partitions, and the original node ID from which each one's ring position is computed.
package enum RingPlaces {
    /// The longest chain of replacements that is followed.
    private static let chainMax = 64

    /// The records that own partitions, in the given order. A member that another owner has replaced is omitted, even
    /// if it is not yet marked as removed. The result depends only on the records, so nodes with the same records
    /// agree.
    package static func owners(of records: [MemberRecord]) -> [(record: MemberRecord, place: NodeID)] {
        let owning = records.filter(\.state.ownsRanges)
        if owning.allSatisfy({ $0.replaces == nil }) { return owning.map { ($0, $0.node) } }
        let replaced = owning.compactMap(\.replaces)
        let left = owning.filter { !replaced.contains($0.node) }
        var places = left.map { Self.place(of: $0, records) }
        // If two members claim one place, the lower ID gets it. Only forged records can cause this.
        for (index, member) in left.enumerated() {
            let rivals = left.indices.filter { places[$0] == places[index] }
            if rivals.contains(where: { left[$0].node < member.node }) { places[index] = member.node }
        }
        return zip(left, places).map { ($0, $1) }
    }

    private static func place(of record: MemberRecord, _ records: [MemberRecord]) -> NodeID {
        var place = record.node
        var current = record
        for _ in 0..<Self.chainMax {
            guard let earlier = current.replaces else { break }
            place = earlier
            guard let next = records.first(where: { $0.node == earlier }) else { break }
            current = next
        }
        return place
    }
}

extension Membership {
    /// Makes this node the replacement of the dead member `node`.
    package mutating func takeOver(_ node: NodeID, into effects: inout [MembershipEffect]) {
        self.me.labels.removeAll { $0.name == MemberRecord.placeLabel || $0.name == MemberRecord.holdLabel }
        self.me.labels.append(MemberLabel(name: MemberRecord.replacesLabel, value: node.description))
        self.me.labels.sort()
        self.raiseLocalRecord()
        self.finish(into: &effects)
    }

    /// Cancels the replacement, because the replaced node has returned.
    package mutating func giveBackPlace(into effects: inout [MembershipEffect]) {
        self.me.labels.removeAll { $0.name == MemberRecord.replacesLabel }
        self.raiseLocalRecord()
        self.finish(into: &effects)
    }

    /// Bans the node that this node has replaced, now or as soon as its record arrives. Its disk is lost, so it can
    /// never return. Call this only after the other members know this node, or they would compute a ring with neither
    /// node.
    package mutating func retireReplaced(at now: Instant, into effects: inout [MembershipEffect]) {
        self.retiresReplaced = true
        self.banReplaced(at: now, into: &effects)
        self.finish(into: &effects)
    }

    /// Applies the ban of `retireReplaced`. A replacement node can itself be banned, for example if it left before its
    /// rebuild finished. It then cannot ban its predecessor, so every member bans the predecessor instead.
    mutating func banReplaced(at now: Instant, into effects: inout [MembershipEffect]) {
        if self.retiresReplaced, let earlier = self.me.replaces { self.ban(earlier, at: now, into: &effects) }
        for index in self.peers.indices where self.peers[index].record.state == .removed {
            if let earlier = self.peers[index].record.replaces { self.ban(earlier, at: now, into: &effects) }
        }
    }

    private mutating func ban(_ node: NodeID, at now: Instant, into effects: inout [MembershipEffect]) {
        guard let index = self.index(of: node), self.peers[index].record.state != .removed else { return }
        var record = self.peers[index].record
        record.state = .removed
        self.replace(index, with: record, at: now, into: &effects)
    }
}
