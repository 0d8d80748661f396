/// Merges two records of the same node. The later *description* (the fields that the node writes itself) and the later
/// *opinion* (`incarnation` and `liveness`) are chosen independently, each by a total order. The merge is therefore
/// commutative, associative and idempotent.
extension MemberRecord {
    /// Merges `self` and `other`, which must describe the same node.
    public func merged(with other: MemberRecord) -> MemberRecord {
        precondition(self.node == other.node, "merge of \(self.node) with \(other.node)")
        var result = other.describesLater(than: self) ? other : self
        if self.state == .removed || other.state == .removed { result.state = .removed }
        let opinion = other.opinionOutweighs(self) ? other : self
        result.incarnation = opinion.incarnation
        result.liveness = opinion.liveness
        return result
    }

    /// Whether this record's opinion replaces the one in `other`. The higher incarnation wins, and then the worse
    /// liveness (SWIM §4.2). Unlike in SWIM, `dead` applies to one incarnation only, so a node can return with the same
    /// ID.
    func opinionOutweighs(_ other: MemberRecord) -> Bool {
        (self.incarnation, self.liveness.rawValue) > (other.incarnation, other.liveness.rawValue)
    }

    /// Whether both records have the same description, ignoring the record version and the lease number.
    func describesTheSame(as other: MemberRecord) -> Bool {
        self.name == other.name && self.address == other.address && self.zone == other.zone
            && self.weight == other.weight && self.state == other.state
            && self.softwareVersion == other.softwareVersion
            && (self.labels == other.labels || self.describingLabels == other.describingLabels)
    }

    /// Whether both records have the same version and description. Replacing one by the other then needs no disk write.
    func isKeptLike(_ other: MemberRecord) -> Bool {
        self.recordVersion == other.recordVersion && self.describesTheSame(as: other)
    }

    /// Whether the two records differ only in their lease numbers.
    func differsInLeaseOnly(from other: MemberRecord) -> Bool {
        self.labels != other.labels && self.incarnation == other.incarnation && self.liveness == other.liveness
            && self.isKeptLike(other)
    }

    /// Whether this record's description replaces the one in `other`. The higher version wins.
    ///
    /// Two incarnations of a node can write different descriptions with the same version. Any total order that all
    /// nodes share breaks that tie. The state is compared last, because `removed` may have overwritten it.
    private func describesLater(than other: MemberRecord) -> Bool {
        if self.recordVersion != other.recordVersion { return self.recordVersion > other.recordVersion }
        if self.address != other.address { return self.address > other.address }
        if self.name != other.name { return self.name > other.name }
        if self.zone != other.zone { return self.zone > other.zone }
        if self.weight != other.weight { return self.weight > other.weight }
        if self.softwareVersion != other.softwareVersion { return self.softwareVersion > other.softwareVersion }
        if self.labels != other.labels {
            let (mine, theirs) = (self.describingLabels, other.describingLabels)
            if mine != theirs { return theirs.lexicographicallyPrecedes(mine) }
            // The lease number can rise without a new record version.
            if self.leased != other.leased { return other.leased.map { $0 < self.leased ?? 0 } ?? true }
            return other.labels.lexicographicallyPrecedes(self.labels)
        }
        return self.state.rawValue > other.state.rawValue
    }
}
