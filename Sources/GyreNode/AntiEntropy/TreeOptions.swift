package import GyreBase

/// How the hash trees are kept and how the store is read through.
package struct TreeOptions: Sendable {
    /// Whether there are trees at all, and with them anti-entropy.
    package var isOn = true
    /// Objects of one scan; a scan that ends within its first leaf is repeated with twice as many.
    package var scanCountMax = 1_024
    /// How long one pass of the scrub over the whole store takes.
    package var scrubPeriod = TimeSpan.seconds(24 * 3_600)
    /// Leaves that wait to be built anew; more are left to the scrub.
    package var suspectsMax = 4_096

    /// The defaults.
    package init() {}
}

/// One leaf of one partition.
struct LeafID: Hashable {
    let partition: Int
    let leaf: Int
}

/// A scan of a range of leaves, whose result is awaited.
struct TreeScan {
    enum Purpose: Equatable {
        /// Builds the tree of the partition.
        case build
        /// Rebuilds one leaf.
        case leaf
        /// Finds where buckets have keys, in a partition whose tree is correct.
        case buckets
        /// Verifies the store periodically.
        case scrub
    }

    let purpose: Purpose
    let partition: Int
    let leaves: Range<Int>
    let began: Instant
}
