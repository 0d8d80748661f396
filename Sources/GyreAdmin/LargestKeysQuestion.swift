import GyreMessages

/// Asks a node for the largest keys in the partitions that it owns.
package struct LargestKeysQuestion: Question {
    package struct Key: Codable, Sendable {
        package let bucket: [UInt8]
        package let key: [UInt8]
        /// The type of the value, as the Redis command `TYPE` reports it.
        package let type: String
        /// The size of the key's record.
        package var bytes: UInt64
        /// Whether the key is a collection that has reached `nearLimitPercent` of its size limit.
        package var isNearLimit: Bool
        /// Whether the key is a collection so large that it needs a strict bucket.
        package var isLargeCollection = false

        package init(bucket: [UInt8], key: [UInt8], type: String, bytes: UInt64, isNearLimit: Bool) {
            (self.bucket, self.key, self.type) = (bucket, key, type)
            (self.bytes, self.isNearLimit) = (bytes, isNearLimit)
        }
    }

    package struct Answer: Codable, Sendable {
        /// The keys, with the largest first.
        package let keys: [Key]
        /// False if a larger key may be missing from `keys`.
        package let isComplete: Bool
        /// Whether the node may have segments of long lists, which `keys` does not include.
        package let hasSegments: Bool

        package init(keys: [Key], isComplete: Bool, hasSegments: Bool) {
            (self.keys, self.isComplete, self.hasSegments) = (keys, isComplete, hasSegments)
        }
    }

    /// The maximum number of keys that can be requested.
    package static let countMax = 100
    /// The percentage of its size limit at which a collection counts as near the limit.
    package static let nearLimitPercent = 80
    package static let topic: UInt8 = 2
    package var use: RequestUse { RequestUse("top") }

    /// The number of keys to list.
    package let count: Int

    /// Whether to list only collections that need a strict bucket, at least one per bucket. Nil means false.
    package let onlyLargeCollections: Bool?

    package init(count: Int, onlyLargeCollections: Bool? = nil) {
        self.count = count
        self.onlyLargeCollections = onlyLargeCollections
    }
}
