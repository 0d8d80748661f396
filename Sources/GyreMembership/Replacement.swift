public import GyreBase

/// A node that lost its disk returns with a new ID and replaces its old one in the ring. It gets the same partitions,
/// so no other node's data moves. The label `replaces` contains the old ID.
extension MemberRecord {
    public static let replacesLabel = "replaces"

    /// The ID of the node that this node has replaced, if any.
    public var replaces: NodeID? {
        self.labels.first { $0.name == MemberRecord.replacesLabel }.flatMap { NodeID(hexadecimal: $0.value) }
    }
}

/// The state of a takeover: the replacement of a node that may still have its data, and so may return.
///
/// The raw values are sent and stored. Never change them.
public enum TakeoverState: String, Hashable, Sendable {
    /// The node began the takeover by itself, and has not completed it.
    case automatic
    /// An operator began the takeover, and the node has not completed it.
    case requested
    /// The node has given the position back.
    case withdrawn
}

extension MemberRecord {
    static let takeoverLabel = "takeover"

    /// The state of the node's last takeover; nil if it has completed it, or has never begun one.
    public var takeover: TakeoverState? {
        self.labels.first { $0.name == MemberRecord.takeoverLabel }.flatMap { TakeoverState(rawValue: $0.value) }
    }

    /// Whether the node has the position of a node that it replaces, but may still give it back.
    public var isTakingOver: Bool { self.state != .removed && self.takeover.map { $0 != .withdrawn } ?? false }

    mutating func note(takeover: TakeoverState?) {
        self.labels.removeAll { $0.name == MemberRecord.takeoverLabel }
        guard let takeover else { return }
        self.labels.append(MemberLabel(name: MemberRecord.takeoverLabel, value: takeover.rawValue))
        self.labels.sort()
    }

    /// Restores the state of a takeover after a restart. The replaced ID is synced before the member record is stored,
    /// so a difference between the two shows that a takeover has just begun or been withdrawn.
    mutating func resumeTakeover(from stored: MemberRecord) {
        let change: TakeoverState = self.replaces == nil ? .withdrawn : .automatic
        self.note(takeover: self.replaces == stored.replaces ? stored.takeover : change)
    }
}

/// Finds the members that own partitions, and the original node ID from which each one's ring position is computed.
public enum RingPlaces {
    /// The longest chain of replacements that is followed.
    private static let chainMax = 64

    /// The records that own partitions, in the given order. A member that another owner has replaced is omitted, even
    /// if it is not yet marked as removed. The result depends only on the records, so nodes with the same records
    /// agree.
    public static func owners(of records: [MemberRecord]) -> [(record: MemberRecord, place: NodeID)] {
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
    /// Makes this node the replacement of the dead member `node`. `retireReplaced` completes the takeover.
    public mutating func takeOver(
        _ node: NodeID, as state: TakeoverState = .requested, into effects: inout [MembershipEffect]
    ) {
        let outdated = [MemberRecord.placeLabel, MemberRecord.holdLabel, MemberRecord.replacesLabel]
        self.me.labels.removeAll { outdated.contains($0.name) }
        self.me.labels.append(MemberLabel(name: MemberRecord.replacesLabel, value: node.description))
        self.me.note(takeover: state)
        self.raiseLocalRecord()
        self.finish(into: &effects)
    }

    /// Cancels the replacement, because the replaced node has returned.
    public mutating func giveBackPlace(into effects: inout [MembershipEffect]) {
        self.me.labels.removeAll { $0.name == MemberRecord.replacesLabel }
        self.me.note(takeover: .withdrawn)
        self.raiseLocalRecord()
        self.finish(into: &effects)
    }

    /// Bans the node that this node has replaced, now or as soon as its record arrives. Call this only after the other
    /// members know this node, or they would compute a ring with neither node.
    public mutating func retireReplaced(at now: Instant, into effects: inout [MembershipEffect]) {
        self.retiresReplaced = true
        if self.me.isTakingOver {
            self.me.note(takeover: nil)
            self.raiseLocalRecord()
        }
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
