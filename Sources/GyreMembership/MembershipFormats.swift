package import GyreBase

/// The formats that a member publishes in its record. Other members store them, so they are known while it is down.
extension MemberRecord {
    private static let formatLabel = "format"
    private static let diskFormatLabel = "disk"
    private static let holdFormatLabel = "hold-format"
    private static let noClusterIDLabel = "no-cluster-id"

    /// The newest format that the node's program can read.
    package var format: FormatVersion { self.version(Self.formatLabel) ?? .unversioned }

    /// The format that a program must support to open the node's data directory.
    package var diskFormat: FormatVersion { self.version(Self.diskFormatLabel) ?? .first }

    /// Whether the node's operator keeps the cluster from adopting a newer format, so that a rollback stays possible.
    package var holdsFormat: Bool {
        get { self.labels.contains { $0.name == Self.holdFormatLabel } }
        set {
            self.labels.removeAll { $0.name == Self.holdFormatLabel }
            if newValue { self.labels.append(MemberLabel(name: Self.holdFormatLabel, value: "yes")) }
            self.labels.sort()
        }
    }

    /// Whether the node has a cluster ID. A record with a disk format from before cluster IDs has no label for this.
    package var hasClusterID: Bool {
        get { self.diskFormat >= .clusterIdentity && !self.labels.contains { $0.name == Self.noClusterIDLabel } }
        set {
            self.labels.removeAll { $0.name == Self.noClusterIDLabel }
            if !newValue { self.labels.append(MemberLabel(name: Self.noClusterIDLabel, value: "yes")) }
            self.labels.sort()
        }
    }

    /// Records the newest format that the program reads, and the format of the data directory.
    package mutating func note(format: FormatVersion, disk: FormatVersion) {
        self.labels.removeAll { $0.name == Self.formatLabel || $0.name == Self.diskFormatLabel }
        self.labels.append(MemberLabel(name: Self.formatLabel, value: format.description))
        if disk > .first { self.labels.append(MemberLabel(name: Self.diskFormatLabel, value: disk.description)) }
        self.labels.sort()
    }

    private func version(_ label: String) -> FormatVersion? {
        self.labels.first { $0.name == label }.flatMap { UInt16($0.value) }.map(FormatVersion.init)
    }
}

/// A format is written only when every member can read it, including members that are down.
extension Membership {
    /// Whether the program of every member reads `format`.
    package func allMembersRead(_ format: FormatVersion) -> Bool { self.allMembers { $0.format >= format } }

    /// Whether the cluster may rely on `format`: all members read it, and have recorded it in their data directories so
    /// that they cannot be downgraded.
    ///
    /// For a format that leaves nothing on disk, it is enough that all members read it.
    package func allMembersHaveAdopted(_ format: FormatVersion) -> Bool {
        self.allMembersRead(format) && (!format.staysOnDisks || self.allMembers { $0.diskFormat >= format })
    }

    /// Whether this node may be the first to adopt `format`: all members read it and are up, and none has `holdsFormat`
    /// set.
    ///
    /// All members must be up because one that is down may be in the middle of a downgrade.
    package func mayLeadAdoption(of format: FormatVersion) -> Bool {
        self.allMembers { $0.liveness != .dead && !$0.holdsFormat && $0.format >= format }
    }

    /// Raises the format of the local disk. The other members follow, so this cannot be undone.
    package mutating func adopt(_ format: FormatVersion, into effects: inout [MembershipEffect]) {
        guard self.me.diskFormat < format else { return }
        self.setDiskFormat(format, into: &effects)
        self.finish(into: &effects)
    }

    /// Lowers the format of the local disk. This is safe only for a node that stores no data and has met no other node.
    package mutating func resetFormat(to format: FormatVersion, into effects: inout [MembershipEffect]) {
        precondition(self.peers.isEmpty, "another node may rely on the format of the local disk")
        guard self.me.diskFormat > format else { return }
        self.setDiskFormat(format, into: &effects)
        self.finish(into: &effects)
    }

    /// Sets `holdsFormat` in this node's record, and gossips the change.
    package mutating func holdFormat(_ holds: Bool, into effects: inout [MembershipEffect]) {
        guard self.me.holdsFormat != holds else { return }
        self.me.holdsFormat = holds
        self.raiseLocalRecord()
        self.finish(into: &effects)
    }

    /// Sets `hasClusterID` in this node's record, and gossips the change.
    package mutating func noteClusterID(isKnown: Bool, into effects: inout [MembershipEffect]) {
        guard self.me.hasClusterID != isKnown else { return }
        self.me.hasClusterID = isKnown
        self.raiseLocalRecord()
        self.finish(into: &effects)
    }

    /// Adopts the newest format that another member has adopted. `holdsFormat` does not prevent this, because that
    /// member may already send data in the format.
    mutating func followDisks(into effects: inout [MembershipEffect]) {
        var format = self.me.diskFormat
        for peer in self.peers where peer.record.state != .removed { format = max(format, peer.record.diskFormat) }
        guard format > self.me.diskFormat, self.allMembersRead(format) else { return }
        self.setDiskFormat(format, into: &effects)
    }

    private mutating func setDiskFormat(_ format: FormatVersion, into effects: inout [MembershipEffect]) {
        effects.append(.keepFormat(format))
        self.me.note(format: self.me.format, disk: format)
        self.me.recordVersion = Membership.raised(self.me.recordVersion)
        self.noteLocalChange()
    }

    private func allMembers(_ condition: (MemberRecord) -> Bool) -> Bool {
        condition(self.me) && self.peers.allSatisfy { $0.record.state == .removed || condition($0.record) }
    }
}
