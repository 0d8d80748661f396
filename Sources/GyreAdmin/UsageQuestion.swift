import GyreMessages

/// Asks a node for the number and size of each bucket's keys in the partitions that it owns.
package struct UsageQuestion: Question {
    /// The totals of one bucket.
    package struct Bucket: Codable, Sendable {
        /// The name of the bucket; empty for the entry that sums up all unlisted buckets.
        package var name: [UInt8]
        /// The number of keys that a read would find.
        package var keys: Int
        /// The number of those keys that have a TTL.
        package var expiring: Int
        /// The total size of the keys' names and records.
        package var bytes: Int

        package init(name: [UInt8], keys: Int, expiring: Int, bytes: Int) {
            (self.name, self.keys, self.expiring, self.bytes) = (name, keys, expiring, bytes)
        }
    }

    package struct Answer: Codable, Sendable {
        /// The `bucketsMax` largest buckets, and one entry for all others.
        package let buckets: [Bucket]
        /// Maps each counted partition to a checksum of its keys. Different checksums show that two owners have
        /// different keys.
        package let marks: [Int: UInt64]

        package init(buckets: [Bucket], marks: [Int: UInt64]) { (self.buckets, self.marks) = (buckets, marks) }
    }

    /// The maximum number of buckets that are listed by name.
    package static let bucketsMax = 1_024
    package static let topic: UInt8 = 1
    package var use: RequestUse { RequestUse("usage", needs: .everywhere(.list)) }

    /// The partitions to count; nil for all.
    package let partitions: [Int]?

    package init(partitions: [Int]? = nil) { self.partitions = partitions }
}
