import GyreBase
import GyreMembership
package import GyreMessages
import GyreRing
import NIOCore

/// The result of a request to replace a node.
package struct Replacement: Sendable {
    /// Whether the new node rebuilds the data without a ring change. The old node is removed when that is complete.
    package let isTakeover: Bool
    /// The partitions that have lost their last copy; nil if there are none.
    package let lost: LastCopies?
    package let risk: RemovalRisk
    package let space: SpaceEstimate
}

extension GyreClient {
    /// Replaces the node `old` with `new`, which must not own partitions yet.
    ///
    /// A running node hands over its data and leaves. A dead one is removed. If another owner is down too, no ring
    /// change could start, so `new` takes over from `old` instead.
    ///
    /// - Throws: `badRequest` if a partition would lose its last copy or `RemovalRisk` refuses, unless `isForced`.
    package func replace(_ old: String, with new: String, isForced: Bool) async throws(GyreError) -> Replacement {
        let oldRecord = try await self.member(old)
        let newRecord = try await self.member(new)
        // The node that considers the old one dead must itself reach a majority.
        let report = try await self.freshReport(until: .now() + self.amount(nil))
        let isDead = report.members.contains { $0.record.node == oldRecord.node && $0.record.liveness == .dead }
        let lost = isDead ? try await self.lastCopies(of: [oldRecord.node]) : nil
        if let lost, !isForced {
            throw GyreError(.badRequest, lost.refusal(of: "gyre replace \(old) --with \(new)"))
        }
        let rings = try await self.rings()
        let replacement = Replacement(
            isTakeover: isDead && lost == nil && rings.needsTakeover(of: oldRecord, by: newRecord), lost: lost,
            risk: rings.risk(ofRemoving: isDead ? [oldRecord.node] : [], seenBy: report),
            space: try rings.space(adding: [newRecord], removing: [oldRecord.node]))
        if !isForced, let refusal = replacement.risk.refusal(of: "gyre replace \(old) --with \(new)") {
            throw GyreError(.badRequest, refusal)
        }
        if replacement.isTakeover {
            try await self.asked(.takeOver(newRecord.node, of: oldRecord.node))
            return replacement
        }
        try await self.asked(.takePlace(newRecord.node, of: oldRecord.node))
        do throws(GyreError) {
            if isDead {
                try await self.askToRemove(oldRecord.node, isForced: true)
            } else {
                try await self.asked(.leave(oldRecord.node, isForced: true))
            }
        } catch {
            throw error.after(
                "\(new) was registered as the replacement, but \(old) may still be a member",
                remedy: "check 'gyre status', and run the command again if \(old) is not being replaced")
        }
        return replacement
    }
}

extension ClusterRings {
    /// Whether another owner is down, and `new` can take over from the dead owner `old` or already has.
    fileprivate func needsTakeover(of old: MemberRecord, by new: MemberRecord) -> Bool {
        if new.replaces == old.node { return true }
        let owners = self.members.filter { self.isOwner($0.node) }
        let reachable = owners.count { $0.state != .removed && $0.liveness != .dead }
        return self.isOwner(old.node) && old.state != .removed && new.replaces == nil
            && !self.state.participants.contains(new.node)
            && self.status.ownersDown.contains { $0.node != old.node }
            && RingOptions.allowsTakeover(reachable: reachable, of: self.base.members.count)
    }
}
