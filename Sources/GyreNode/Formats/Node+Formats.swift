package import GyreBase
import GyreCausality
import GyreMembership
import GyreRing
import NIOCore

/// All decisions about the cluster's format (docs/operating/upgrade.md).
///
/// A node *adopts* a format by recording it in its data directory. Older programs can then no longer open the
/// directory, and the node refuses them as peers.
extension Node {
    // MARK: - Queries

    /// Whether the software of every member can read `format`. Members that are down count too.
    package func allMembersRead(_ format: FormatVersion) -> Bool { self.membership.allMembersRead(format) }

    /// Whether the local disk has adopted `format`. For most features, this is enough to use them.
    @inline(__always)
    func hasAdopted(_ format: FormatVersion) -> Bool { self.diskFormat >= format }

    /// Whether all linked regions read `format`, and no member can go back to a program that does not.
    func allMembersHaveAdopted(_ format: FormatVersion) -> Bool {
        guard self.regionsRead(format) else { return false }
        return self.membership.allMembersHaveAdopted(format)
            || self.joinedMembers.allSatisfy { $0.diskFormat >= format }
    }

    /// The members, except those that were removed or that failed before they had received the cluster ID.
    ///
    /// Such a node stores no data and serves no client. If it returns, it joins as a new node does.
    var joinedMembers: [MemberRecord] {
        self.membership.members.filter { record in
            let hasNeverJoined =
                record.liveness == .dead && self.ringState.clusterID != nil && !record.hasClusterID
                && !self.ringState.participants.contains(record.node)
            return record.state != .removed && !hasNeverJoined
        }
    }

    /// Whether the nodes of all linked regions read `format`.
    package func regionsRead(_ format: FormatVersion) -> Bool {
        format <= .previous
            || self.regions.remotes.allSatisfy { $0.note.nodes.map(\.format).min() ?? 0 >= format.rawValue }
    }

    /// Whether this node has adopted `format`, or will do so as soon as it has the member records of all owners.
    func expectsToAdopt(_ format: FormatVersion) -> Bool {
        self.hasAdopted(format) || self.membership.mayLeadAdoption(of: format)
    }

    /// Whether this node has adopted `format`, or the cluster allows it to do so now.
    func mayAdopt(_ format: FormatVersion) -> Bool {
        self.hasAdopted(format) || self.mayLeadAdoption(of: format) && self.knowsAllOwners
    }

    /// Whether a record from another region may be stored. Storing it can make the local disk adopt a newer format.
    ///
    /// The other region sends a newer format only if it knows of no node with older software, but one may have just
    /// joined.
    func mayAdoptFormat(of record: ByteBuffer) -> Bool {
        guard !self.hasAdopted(.largeValues) else { return true }
        let format = Siblings.requiredFormat(of: record)
        return self.hasAdopted(format)
            || self.regionsRead(format) && self.allMembersRead(format) && self.formatHolder == nil
    }

    /// Returns the error message for a change that needs `format`, if an operator's `hold-format` prevents its
    /// adoption.
    func objectionOfHold(to format: FormatVersion) -> String? {
        guard !self.hasAdopted(format), let holder = self.formatHolder else { return nil }
        return "this change needs a newer data format, but \(holder.name) holds the current one; "
            + "run 'gyre settings set hold-format=off' to finish the upgrade"
    }

    /// Whether this node has the member record of every owner. An unknown owner may run an older version.
    var knowsAllOwners: Bool {
        self.isFormed && self.ring.members.allSatisfy { self.membership.record(of: $0.node) != nil }
    }

    private var formatHolder: MemberRecord? {
        self.membership.members.first { $0.state != .removed && $0.holdsFormat }
    }

    // MARK: - Adoption

    /// Adopts `format` unconditionally, because data in that format is about to reach the disk.
    @inline(__always)
    mutating func adopt(_ format: FormatVersion) {
        guard !self.hasAdopted(format) else { return }
        self.withMembership { membership, _, out in membership.adopt(format, into: &out) }
    }

    /// Adopts the format that a record needs, before the record is stored.
    mutating func adoptFormat(of record: ByteBuffer) {
        if !self.hasAdopted(.largeValues) { self.adopt(Siblings.requiredFormat(of: record)) }
    }

    /// Adopts a format for its first use, if the cluster allows it. Returns true once all members have adopted it.
    @discardableResult
    mutating func tryToAdopt(_ format: FormatVersion) -> Bool {
        if !self.hasAdopted(format), self.mayLeadAdoption(of: format) { self.adopt(format) }
        return self.allMembersHaveAdopted(format)
    }

    /// Adopts the newest format in `FormatVersion.automatic` that the cluster allows.
    ///
    /// These formats are adopted in advance, because adoption needs every member, and one may be down when the format
    /// is first used.
    mutating func adoptAutomaticFormats() {
        for format in FormatVersion.automatic.reversed() {
            guard !self.hasAdopted(format) else { return }
            if self.mayLeadAdoption(of: format), self.knowsAllOwners { return self.adopt(format) }
        }
    }

    /// Adopts the newest automatic format that all founders of a new cluster read.
    ///
    /// A new cluster has no earlier version to go back to, so neither `hold-format` nor a member that is down prevents
    /// this.
    mutating func adoptFoundingFormat(with founders: [NodeID]) {
        guard founders.allSatisfy({ self.membership.record(of: $0) != nil }),
            self.allMembersRead(.current)
        else { return }
        self.adopt(.current)
    }

    /// Gives up the format that this node adopted for an empty cluster of its own, because the cluster that it rejoins
    /// may use the previous one.
    mutating func resetFoundingFormat() {
        self.withMembership { membership, _, out in membership.resetFormat(to: .previous, into: &out) }
    }

    private func mayLeadAdoption(of format: FormatVersion) -> Bool {
        self.membership.mayLeadAdoption(of: format) && self.regionsRead(format)
    }
}
