import GyreBase
import GyreMembership
import GyreMessages
import NIOCore

/// When ordered buckets may be used. Earlier releases place their keys differently, so every member must run this one,
/// and must have delivered the keys that it has converted (docs/internals/queries.md#earlier-buckets-with-such-a-name).
extension Node {
    /// Why requests to ordered buckets are refused; nil if they are not.
    mutating func refusalOfOrderedBuckets() -> Failure? {
        if self.hasAdoptedCurrent, self.hasUsedOrderedBuckets { return nil }
        guard self.hasAdoptedCurrent, self.membership.allMembersReadCurrent else {
            return .badRequest(
                "a bucket whose name ends in '\(OrderedBucket.suffix)' can be used only after all nodes have been "
                    + "upgraded to \(FormatVersion.currentRelease), and hold-format is off")
        }
        guard !self.membership.isAnyMemberConverting else {
            return .unavailable(needed: UInt8(self.quorum.reads), got: 0)
        }
        self.hasUsedOrderedBuckets = true
        return nil
    }

    /// Why secondary indexes are refused; nil if they are not. Earlier releases would store terms without their entries.
    func refusalOfTerms(in bucket: ByteBuffer) -> Failure? {
        if BucketName.isRedisDatabase(bucket) { return .termsInDatabase }
        guard !self.hasAdoptedCurrent else { return nil }
        return .badRequest(
            "secondary indexes can be used only after all nodes have been upgraded to \(FormatVersion.currentRelease), "
                + "and hold-format is off")
    }

    /// Whether a node of the previous release asks to lock keys that this node must not store yet.
    func refusesOrderedKeys(in message: TransactionMessage) -> Bool {
        guard !self.hasAdoptedCurrent, case .lock(_, _, let names, _) = message else { return false }
        return names.contains(where: \.isOrdered)
    }

    /// Tells the other members when the converted keys have reached their owners. Called on every tick.
    mutating func continueConversion() {
        guard self.membership.me.isConverting, !self.handoff.hasHints(for: .newOwners) else { return }
        self.withMembership { membership, _, out in membership.endConversion(into: &out) }
    }
}
