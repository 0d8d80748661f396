public import GyreBase

/// The formats that a member publishes in its record. Other members store them, so they are known while it is down.
extension MemberRecord {
    private static let formatLabel = "format"
    private static let diskFormatLabel = "disk"
    private static let holdFormatLabel = "hold-format"
    private static let convertingLabel = "converting"
    private static let noClusterIDLabel = "no-cluster-id"

    // A stored record keeps the labels of the version that its node last ran, which may be any earlier one.
    private static let unlabeledFormat = FormatVersion(rawValue: 2)
    private static let unlabeledDiskFormat = FormatVersion(rawValue: 1)
    private static let firstFormatWithClusterID = FormatVersion(rawValue: 19)

    /// The newest format that the node's program can read.
    public var format: FormatVersion { self.version(Self.formatLabel) ?? Self.unlabeledFormat }

    /// The format that a program must support to open the node's data directory.
    public var diskFormat: FormatVersion { self.version(Self.diskFormatLabel) ?? Self.unlabeledDiskFormat }

    /// Whether the node has recorded the current format in its data directory.
    public var hasAdoptedCurrent: Bool { self.diskFormat >= .current }

    /// Whether the node's operator keeps the cluster from adopting a newer format, so that a rollback stays possible.
    public var holdsFormat: Bool {
        get { self.labels.contains { $0.name == Self.holdFormatLabel } }
        set {
            self.labels.removeAll { $0.name == Self.holdFormatLabel }
            if newValue { self.labels.append(MemberLabel(name: Self.holdFormatLabel, value: "yes")) }
            self.labels.sort()
        }
    }

    /// Whether the node has hints into which its upgrade has converted the keys of an ordered bucket.
    public var isConverting: Bool {
        get { self.labels.contains { $0.name == Self.convertingLabel } }
        set {
            self.labels.removeAll { $0.name == Self.convertingLabel }
            if newValue { self.labels.append(MemberLabel(name: Self.convertingLabel, value: "yes")) }
            self.labels.sort()
        }
    }

    /// Whether the node has a cluster ID. Earlier releases show that it has none by a low disk format, not by a label.
    public var hasClusterID: Bool {
        get {
            self.diskFormat >= Self.firstFormatWithClusterID
                && !self.labels.contains { $0.name == Self.noClusterIDLabel }
        }
        set {
            self.labels.removeAll { $0.name == Self.noClusterIDLabel }
            if !newValue { self.labels.append(MemberLabel(name: Self.noClusterIDLabel, value: "yes")) }
            self.labels.sort()
        }
    }

    /// Records the newest format that the program reads, and the format of the data directory.
    public mutating func note(format: FormatVersion, disk: FormatVersion) {
        self.labels.removeAll { $0.name == Self.formatLabel || $0.name == Self.diskFormatLabel }
        self.labels.append(MemberLabel(name: Self.formatLabel, value: format.description))
        self.labels.append(MemberLabel(name: Self.diskFormatLabel, value: disk.description))
        self.labels.sort()
    }

    private func version(_ label: String) -> FormatVersion? {
        self.labels.first { $0.name == label }.flatMap { UInt16($0.value) }.map(FormatVersion.init)
    }
}

/// The current format is written only when every member can read it, including members that are down.
extension Membership {
    /// Whether the program of every member reads the current format.
    public var allMembersReadCurrent: Bool { self.allMembers { $0.format >= .current } }

    public var isAnyMemberConverting: Bool { !self.allMembers { !$0.isConverting } }

    /// Whether this node may be the first to adopt the current format: all members read it and are up, and none has
    /// `holdsFormat` set.
    ///
    /// All members must be up because one that is down may be in the middle of a downgrade.
    public var mayLeadAdoption: Bool {
        self.allMembers { $0.liveness != .dead && !$0.holdsFormat && $0.format >= .current }
    }

    /// Raises the local disk to the current format. The other members follow, so this cannot be undone.
    public mutating func adoptCurrentFormat(into effects: inout [MembershipEffect]) {
        guard !self.me.hasAdoptedCurrent else { return }
        self.setDiskFormat(.current, into: &effects)
        self.finish(into: &effects)
    }

    /// Lowers the local disk to the previous format. This is safe only for a node that stores no data and has met no
    /// other node.
    public mutating func resetFormat(into effects: inout [MembershipEffect]) {
        precondition(self.peers.isEmpty, "another node may rely on the format of the local disk")
        guard self.me.hasAdoptedCurrent else { return }
        self.setDiskFormat(.previous, into: &effects)
        self.finish(into: &effects)
    }

    /// Sets `holdsFormat` in this node's record, and gossips the change.
    public mutating func holdFormat(_ holds: Bool, into effects: inout [MembershipEffect]) {
        guard self.me.holdsFormat != holds else { return }
        self.me.holdsFormat = holds
        self.raiseLocalRecord()
        self.finish(into: &effects)
    }

    /// Clears `isConverting` in this node's record, and gossips the change.
    public mutating func endConversion(into effects: inout [MembershipEffect]) {
        self.me.isConverting = false
        self.raiseLocalRecord()
        self.finish(into: &effects)
    }

    /// Sets `hasClusterID` in this node's record, and gossips the change.
    public mutating func noteClusterID(isKnown: Bool, into effects: inout [MembershipEffect]) {
        guard self.me.hasClusterID != isKnown else { return }
        self.me.hasClusterID = isKnown
        self.raiseLocalRecord()
        self.finish(into: &effects)
    }

    /// Adopts the current format if another member has adopted it. `holdsFormat` does not prevent this, because that
    /// member may already send data in the format.
    mutating func followDisks(into effects: inout [MembershipEffect]) {
        guard !self.me.hasAdoptedCurrent, !self.allMembers({ !$0.hasAdoptedCurrent }), self.allMembersReadCurrent
        else { return }
        self.setDiskFormat(.current, into: &effects)
    }

    private mutating func setDiskFormat(_ format: FormatVersion, into effects: inout [MembershipEffect]) {
        effects.append(.keepFormat(isCurrent: format == .current))
        self.me.note(format: self.me.format, disk: format)
        self.me.recordVersion = Membership.raised(self.me.recordVersion)
        self.noteLocalChange()
    }

    private func allMembers(_ condition: (MemberRecord) -> Bool) -> Bool {
        condition(self.me) && self.peers.allSatisfy { $0.record.state == .removed || condition($0.record) }
    }
}
