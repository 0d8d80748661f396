/// The statistics about strict keys in one node's status report. They name no buckets, so reading them needs no `list`
/// permission.
public struct StrictnessFigures: Codable, Hashable, Sendable {
    /// Numbers of Redis databases and of other buckets.
    public struct Count: Codable, Hashable, Sendable {
        /// Redis databases.
        public var databases: UInt64 = 0
        /// Other buckets.
        public var buckets: UInt64 = 0

        /// Both together.
        public var total: UInt64 { self.databases &+ self.buckets }

        /// Counts one more bucket.
        public mutating func add(isDatabase: Bool) {
            if isDatabase { self.databases += 1 } else { self.buckets += 1 }
        }
    }

    /// The effective value of `strict-redis`.
    public var isRedisStrict = false
    /// Buckets whose guarantee is in force.
    public var inForce = Count()
    /// Buckets whose guarantee has not begun.
    public var waiting = Count()
    /// The earliest step that any of the `waiting` buckets waits for.
    public var wait: StrictGuarantee?
    /// Redis databases that are not strict despite `strict-redis`, because of their bucket properties.
    public var weakenedByProperties: UInt64 = 0

    /// Creates the figures of a node without strict buckets.
    public init() {}
}
