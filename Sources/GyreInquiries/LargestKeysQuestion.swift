package import GyreMessages

/// The keys that take the most room in the partitions that a node owns.
package struct LargestKeysQuestion: Question {
    /// One of them.
    package struct Key: Codable, Sendable {
        /// Its bucket.
        package let bucket: [UInt8]
        /// Its name.
        package let key: [UInt8]
        /// As `TYPE` of Redis calls it.
        package let type: String
        /// The bytes of its record.
        package var bytes: UInt64
        /// Whether it is a collection that has `nearLimitPercent` of what one may have, or more.
        package var isNearLimit: Bool
        /// Whether it is a collection that needs a strict bucket; nil before 0.19.0.
        package var isLargeCollection: Bool?

        /// Joins the parts.
        package init(bucket: [UInt8], key: [UInt8], type: String, bytes: UInt64, isNearLimit: Bool) {
            (self.bucket, self.key, self.type) = (bucket, key, type)
            (self.bytes, self.isNearLimit) = (bytes, isNearLimit)
        }
    }

    /// What one node says.
    package struct Answer: Codable, Sendable {
        /// The largest first.
        package let keys: [Key]
        /// False while a larger one may be missing.
        package let isComplete: Bool
        /// Whether it may have segments of long lists, which are not among `keys`; nil before 0.9.0.
        package let hasSegments: Bool?

        /// Joins the parts.
        package init(keys: [Key], isComplete: Bool, hasSegments: Bool) {
            (self.keys, self.isComplete, self.hasSegments) = (keys, isComplete, hasSegments)
        }
    }

    /// The most keys that can be asked for.
    package static let countMax = 100
    /// From this part of its limit on, a collection is near it.
    package static let nearLimitPercent = 80
    /// The counter of a status report that says how many are. Of the owners of each, one counts it.
    package static let nearLimitCounter = "collections_near_limit"
    package static var topic: Inquiry.Topic { .largestKeys }

    /// How many are wanted.
    package let count: Int

    /// Whether only collections that need a strict bucket are wanted, at least one per bucket. Nodes before 0.19.0 ignore it.
    package let onlyLargeCollections: Bool?

    /// For so many.
    package init(count: Int, onlyLargeCollections: Bool? = nil) {
        self.count = count
        self.onlyLargeCollections = onlyLargeCollections
    }
}
