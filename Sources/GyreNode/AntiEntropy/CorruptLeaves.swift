import GyreBase
import GyreMerkle

/// The Merkle leaves in which a scan has found corrupt records (docs/internals/damage.md#corrupt-records).
///
/// Such a leaf keeps its sum, which still includes the lost records. Copies that make up the difference to the readable
/// records are therefore exactly what was lost, and can replace it without the consent of the other owners.
struct CorruptLeaves {
    private struct Loss {
        /// What the corrupt records contribute to the leaf's sum; nil if that is unknown.
        let sum: UInt64?
        /// For each corrupt record, the digest of the copy that was offered last.
        var offers: [ObjectName: UInt64?]
    }

    /// The digest that stands for a corrupt record in listings, and in a leaf whose earlier sum is unknown.
    static let placeholder: UInt64 = 0

    private var losses: [LeafID: Loss] = [:]
    /// The digests that corrupt records are proven to have had.
    private var proven: [ObjectName: UInt64] = [:]
    private var nameCount = 0

    var isEmpty: Bool { self.losses.isEmpty }

    /// Whether a scan of its leaf could make the record provable.
    func needsScan(_ name: ObjectName, in leaf: LeafID) -> Bool {
        self.losses[leaf]?.offers[name] == nil && self.nameCount < CorruptKeys.countMax
    }

    /// Records the corrupt records that a scan has found in a leaf, which may be none.
    mutating func note(_ names: [ObjectName], in leaf: LeafID, sum: UInt64?) {
        let earlier = self.losses.removeValue(forKey: leaf)?.offers ?? [:]
        self.nameCount -= earlier.count
        for name in earlier.keys where !names.contains(name) { self.proven[name] = nil }
        guard !names.isEmpty, self.nameCount < CorruptKeys.countMax else { return }
        self.nameCount += names.count
        let offers = names.map { ($0.copied, earlier[$0] ?? nil) }
        self.losses[leaf] = Loss(sum: sum, offers: Dictionary(uniqueKeysWithValues: offers))
    }

    /// Forgets the proof for a record that has been replaced or removed.
    mutating func noteReplaced(_ name: ObjectName) { self.proven[name] = nil }

    /// What these corrupt records contribute to a leaf that was rebuilt without their earlier digests.
    static func placeholderSum(of names: some Sequence<ObjectName>, _ salt: MerkleSalt) -> UInt64 {
        names.reduce(0) { $0 &+ salt.element($1.token, digest: Self.placeholder) }
    }

    /// Notes that a copy with this digest exists, and returns whether it is proven to equal the corrupt record.
    ///
    /// A leaf in a gap has been rebuilt. `deficit` is then its sum before the gap less its present sum, if that is known.
    mutating func offer(_ digest: UInt64, for name: ObjectName, in leaf: LeafID, deficit: UInt64?, _ salt: MerkleSalt)
        -> Bool
    {
        if var loss = self.losses[leaf], loss.offers[name] != nil {
            loss.offers[name] = digest
            self.losses[leaf] = loss
            let offers = loss.offers.compactMapValues { $0 }
            let sum = offers.reduce(0) { $0 &+ salt.element($1.key.token, digest: $1.value) }
            let lost = loss.sum ?? deficit.map { $0 &+ Self.placeholderSum(of: loss.offers.keys, salt) }
            if offers.count == loss.offers.count, sum == lost { self.proven.merge(offers) { _, new in new } }
        }
        return self.proven[name] == digest
    }
}
