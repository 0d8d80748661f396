public import GyreBase

/// Options for maintaining the Merkle trees and scanning the store.
public struct TreeOptions: Sendable {
    /// Whether Merkle trees are maintained. Anti-entropy requires them.
    public var isOn = true
    /// The maximum number of objects in one scan. A scan that reaches this limit before it completes one Merkle leaf is
    /// repeated with twice the limit.
    public var scanCountMax = 1_024
    /// The size of the records after which a scan ends. It is doubled in the same way.
    public var scanBytesMax = 1 << 20
    /// How long one pass of the scrub over the whole store takes.
    public var scrubPeriod = TimeSpan.seconds(24 * 3_600)
    /// The size of the logged changes at which the trees are stored again. It limits the work after a crash.
    public var logBytesMax = 16 << 20

    /// How often the position of the scrub is stored.
    static let scrubStoreInterval = TimeSpan.seconds(10)

    public init() {}
}

/// One leaf of one partition.
struct LeafID: Hashable {
    let partition: Int
    let leaf: Int
}

/// A scan of a range of leaves that is in flight.
struct TreeScan {
    enum Purpose: Equatable {
        /// Builds the tree of the partition.
        case build
        /// Rebuilds leaves whose sums may be wrong.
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
