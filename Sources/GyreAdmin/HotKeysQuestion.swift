import GyreMessages

/// Asks a node which keys its clients have requested most often in the last few seconds.
package struct HotKeysQuestion: Question {
    /// The request counts of one key, estimated from a sample.
    package struct Key: Codable, Sendable {
        package let bucket: [UInt8]
        package let key: [UInt8]
        package let reads: UInt64
        package let writes: UInt64
        /// The variance of `reads + writes`; 0 if the counts are exact.
        package let variance: Double

        package init(bucket: [UInt8], key: [UInt8], reads: UInt64, writes: UInt64, variance: Double) {
            (self.bucket, self.key) = (bucket, key)
            (self.reads, self.writes, self.variance) = (reads, writes, variance)
        }
    }

    /// What one node has seen.
    package struct Answer: Codable, Sendable {
        /// The length of the sampled period.
        package let milliseconds: UInt64
        /// The number of requests for all keys in that period.
        package let requests: UInt64
        /// The keys, with the most requested first.
        package let keys: [Key]

        package init(milliseconds: UInt64, requests: UInt64, keys: [Key]) {
            (self.milliseconds, self.requests, self.keys) = (milliseconds, requests, keys)
        }
    }

    package static let topic: UInt8 = 3
    package var use: RequestUse { RequestUse("top") }

    /// The maximum number of keys that a node lists.
    package static let countMax = 200

    /// The number of keys to list.
    package let count: Int

    package init(count: Int) { self.count = count }
}
