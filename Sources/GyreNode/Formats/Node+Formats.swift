public import GyreBase
import GyreMembership
import GyreMessages
import GyreRing

/// All decisions about the cluster's format (docs/operating/upgrade.md).
///
/// A node *adopts* the current format by recording it in its data directory. The previous release can then no longer
/// open the directory, and the node refuses it as a peer. Anything that the previous release cannot read may be stored
/// or sent only if `hasAdoptedCurrent` is true.
extension Node {
    /// The format that a program must support to open the data directory, or to be a peer of this node.
    public var diskFormat: FormatVersion { self.hasAdoptedCurrent ? .current : .previous }

    /// Adopts the current format if all members are up, all nodes of all regions read it, and no member holds the
    /// previous one.
    mutating func adoptCurrentFormatIfAllowed() {
        guard !self.hasAdoptedCurrent, self.membership.mayLeadAdoption, self.regionsReadCurrentFormat,
            self.knowsAllOwners, !self.mustKeepStrictness
        else { return }
        self.withMembership { membership, _, out in membership.adoptCurrentFormat(into: &out) }
    }

    /// Adopts the current format if all founders of a new cluster read it.
    ///
    /// A new cluster has no earlier version to go back to, so neither `hold-format` nor a member that is down prevents
    /// this.
    mutating func adoptFoundingFormat(with founders: [NodeID]) {
        guard founders.allSatisfy({ self.membership.record(of: $0) != nil }), self.membership.allMembersReadCurrent
        else { return }
        self.withMembership { membership, _, out in membership.adoptCurrentFormat(into: &out) }
    }

    /// Gives up the format that this node adopted for an empty cluster of its own, because the cluster that it rejoins
    /// may use the previous one.
    mutating func resetFoundingFormat() {
        self.withMembership { membership, _, out in membership.resetFormat(into: &out) }
    }

    private var regionsReadCurrentFormat: Bool {
        self.regions.remotes.allSatisfy { $0.note.nodes.map(\.format).min() ?? 0 >= FormatVersion.current.rawValue }
    }
}

extension LinkHello {
    /// The reason why the formats of two regions prevent a link between them, or nil if they do not.
    func formatConflict(with other: LinkHello) -> String? {
        if FormatVersion(rawValue: UInt16(clamping: other.diskFormat)).predatesPreviousRelease {
            return
                "region \(other.regionName) has not finished its upgrade to \(FormatVersion.previousRelease); "
                + "start all of its nodes, and run 'gyre settings set hold-format=off' there"
        }
        let needed = max(self.diskFormat, other.diskFormat)
        let older = self.format < other.format ? self : other
        guard older.format < needed else { return nil }
        return
            "the link requires format \(needed), but region \(older.regionName) supports only format "
            + "\(older.format); upgrade region \(older.regionName)"
    }
}
