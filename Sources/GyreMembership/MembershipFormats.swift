package import GyreBase

/// Which forms of records and messages each member reads, as it tells the others: they remember it on their disks while it is down.
extension MemberRecord {
    private static let formatLabel = "format"
    private static let diskFormatLabel = "disk"

    /// The newest version that the node's program reads.
    package var format: FormatVersion { self.version(Self.formatLabel) ?? .unversioned }

    /// The version that a program must read to open the node's data directory.
    package var diskFormat: FormatVersion { self.version(Self.diskFormatLabel) ?? .first }

    /// Says what the program reads, and what one that opens the data directory must read.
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

/// A new form of a record or a message is written only where nobody is left who cannot read it.
extension Membership {
    /// Whether forms of `format` may be written: every member reads them, also one that is down.
    ///
    /// Of forms that stay on disks, no member may be able to go back to a program that does not read them either. So the first time
    /// that somebody asks, while all members are up, this node notes on its disk that there is no way back; the others follow, and
    /// the answer is yes once all have.
    package mutating func mayWrite(_ format: FormatVersion, into effects: inout [MembershipEffect]) -> Bool {
        guard self.isEverybody({ $0.format >= format }) else { return false }
        guard format.staysOnDisks else { return true }
        if self.me.diskFormat < format, self.isEverybody({ $0.liveness != .dead }) {
            self.raiseDisk(to: format, into: &effects)
            self.finish(into: &effects)
        }
        return self.isEverybody { $0.diskFormat >= format }
    }

    /// Notes that there is no way back for this node's disk, which is about to get forms of `format` that another node has written.
    package mutating func keep(_ format: FormatVersion, into effects: inout [MembershipEffect]) {
        guard self.me.diskFormat < format else { return }
        self.raiseDisk(to: format, into: &effects)
        self.finish(into: &effects)
    }

    /// Notes that there is no way back where another member has. A node that is new in the cluster does the same.
    mutating func followDisks(into effects: inout [MembershipEffect]) {
        var format = self.me.diskFormat
        for peer in self.peers where peer.record.state != .removed { format = max(format, peer.record.diskFormat) }
        guard format > self.me.diskFormat, self.isEverybody({ $0.format >= format }) else { return }
        self.raiseDisk(to: format, into: &effects)
    }

    private mutating func raiseDisk(to format: FormatVersion, into effects: inout [MembershipEffect]) {
        effects.append(.keepFormat(format))
        self.me.note(format: self.me.format, disk: format)
        self.me.recordVersion = Membership.raised(self.me.recordVersion)
        self.noteOwnChange()
    }

    private func isEverybody(_ condition: (MemberRecord) -> Bool) -> Bool {
        condition(self.me) && self.peers.allSatisfy { $0.record.state == .removed || condition($0.record) }
    }
}
