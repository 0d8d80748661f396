public import GyreBase

extension MemberRecord {
    /// The name of the label in which a node publishes an author ID that differs from its node ID.
    private static let authorLabel = "author"

    /// The ID under which the node issues dots, as last published. It may be outdated, so it only guides the choice of
    /// a coordinator.
    public var author: NodeID {
        self.labels.first { $0.name == Self.authorLabel }.flatMap { NodeID(hexadecimal: $0.value) } ?? self.node
    }

    /// Replaces the author ID in the record.
    public mutating func note(author: NodeID) {
        self.labels.removeAll { $0.name == Self.authorLabel }
        guard author != self.node, self.labels.count < Self.labelsMax else { return }
        self.labels.append(MemberLabel(name: Self.authorLabel, value: author.description))
        self.labels.sort()
    }
}

extension Membership {
    /// Tells the other members which author ID this node uses.
    public mutating func publish(author: NodeID, into effects: inout [MembershipEffect]) {
        guard author != self.me.author, self.me.state != .removed, !self.isStopped else { return }
        self.me.note(author: author)
        self.me.recordVersion = Membership.raised(self.me.recordVersion)
        self.noteLocalChange()
        self.finish(into: &effects)
    }
}
