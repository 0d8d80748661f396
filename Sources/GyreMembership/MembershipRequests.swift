public import GyreBase

/// Labels that record an operator's requests.
extension MemberRecord {
    /// The name of the label that identifies the node whose place in the ring this node is to take.
    public static let placeLabel = "place"

    /// The name of the label that marks a node as waiting for an operator to give it a place in the ring.
    public static let holdLabel = "hold"

    /// The name of the label with the version of the replaced identity's record whose requests the node has inherited.
    static let inheritedLabel = "inherited"

    /// Whether the node waits for an operator before it takes a share of the ring.
    public var isHeld: Bool { self.labels.contains { $0.name == MemberRecord.holdLabel } }

    /// The node whose ring position an operator assigned to this node, or nil if this node uses its own position.
    public var placeTaken: NodeID? {
        self.labels.first { $0.name == MemberRecord.placeLabel }.flatMap { NodeID(hexadecimal: $0.value) }
    }
}

extension Membership {
    /// Announces that this node will hand over its partitions and leave the cluster.
    public mutating func leave(into effects: inout [MembershipEffect]) {
        guard self.me.state == .normal || self.me.state == .joining else { return }
        self.me.state = .leaving
        self.raiseLocalRecord()
        self.finish(into: &effects)
    }

    /// Withdraws this node's request to leave.
    public mutating func stay(into effects: inout [MembershipEffect]) {
        guard self.me.state == .leaving else { return }
        self.me.state = .normal
        self.raiseLocalRecord()
        self.finish(into: &effects)
    }

    /// Withdraws this node's request for a share of the ring or for another node's place.
    public mutating func hold(into effects: inout [MembershipEffect]) {
        guard !self.me.isHeld else { return }
        self.me.labels.removeAll { $0.name == MemberRecord.placeLabel }
        self.me.labels.append(MemberLabel(name: MemberRecord.holdLabel, value: "yes"))
        self.me.labels.sort()
        self.raiseLocalRecord()
        self.finish(into: &effects)
    }

    /// Sets a label of this node, or removes it if `value` is nil.
    public mutating func setLabel(_ name: String, to value: String?, into effects: inout [MembershipEffect]) {
        self.me.labels.removeAll { $0.name == name }
        if let value { self.me.labels.append(MemberLabel(name: name, value: value)) }
        self.me.labels.sort()
        self.raiseLocalRecord()
        self.finish(into: &effects)
    }

    /// Requests a share of the ring for this node, which was waiting for an operator or for another node's place.
    public mutating func stopWaiting(into effects: inout [MembershipEffect]) {
        let waits = [MemberRecord.holdLabel, MemberRecord.placeLabel]
        guard self.me.labels.contains(where: { waits.contains($0.name) }) else { return }
        self.me.labels.removeAll { waits.contains($0.name) }
        self.raiseLocalRecord()
        self.finish(into: &effects)
    }

    /// Requests that this node take the ring position of the node `place` in the next ring change.
    public mutating func takePlace(_ place: NodeID, into effects: inout [MembershipEffect]) {
        self.me.labels.removeAll { $0.name == MemberRecord.placeLabel || $0.name == MemberRecord.holdLabel }
        self.me.labels.append(MemberLabel(name: MemberRecord.placeLabel, value: place.description))
        self.me.labels.sort()
        self.raiseLocalRecord()
        self.finish(into: &effects)
    }

    /// Takes over the operator's requests from the record that this node had before it lost its store. Returns false
    /// if it has done so before, even in an earlier process, because the operator may have withdrawn them since.
    public mutating func inheritRequests(of old: MemberRecord, into effects: inout [MembershipEffect]) -> Bool {
        let inherited = self.me.labels.first { $0.name == MemberRecord.inheritedLabel }.flatMap { UInt64($0.value) }
        if let inherited, inherited >= old.recordVersion { return false }
        self.me.labels.removeAll { $0.name == MemberRecord.inheritedLabel }
        self.me.labels.append(MemberLabel(name: MemberRecord.inheritedLabel, value: "\(old.recordVersion)"))
        self.me.labels.sort()
        self.raiseLocalRecord()
        if old.state == .leaving {
            self.leave(into: &effects)
        } else if inherited != nil {
            self.stay(into: &effects)
        }
        if let place = old.placeTaken {
            self.takePlace(place, into: &effects)
        } else if old.isHeld {
            self.hold(into: &effects)
        } else {
            self.stopWaiting(into: &effects)
        }
        self.finish(into: &effects)
        return true
    }

    /// Bans `node` permanently. Returns false if it is unknown or is this node.
    public mutating func remove(_ node: NodeID, at now: Instant, into effects: inout [MembershipEffect]) -> Bool {
        guard let index = self.index(of: node) else { return false }
        var record = self.peers[index].record
        record.state = .removed
        self.replace(index, with: record, at: now, into: &effects)
        self.finish(into: &effects)
        return true
    }
}
