/// The statistics about strict keys in one node's status report. They name no buckets, so reading them needs no `list`
/// permission.
public struct StrictnessFigures: Hashable, Sendable {
    /// Numbers of Redis databases and of other buckets.
    public struct Count: Hashable, Sendable {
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

    private enum Name {
        static let setting = "strict_redis"
        static let databasesInForce = "strict_databases_in_force"
        static let bucketsInForce = "strict_buckets_in_force"
        static let databasesWaiting = "strict_databases_waiting"
        static let bucketsWaiting = "strict_buckets_waiting"
        static let wait = "strict_wait_step"
        static let weakenedByProperties = "databases_weakened_by_properties"
    }

    /// Creates the figures of a node without strict buckets.
    public init() {}

    /// Reads `counters` from a report; nil if it has none, like the report of a node that cannot use its store.
    public init?(_ report: NodeStatus) {
        func value(_ name: String) -> UInt64? { report.counters.first { $0.name == name }?.value }
        guard let setting = value(Name.setting) else { return nil }
        self.isRedisStrict = setting != 0
        self.inForce.databases = value(Name.databasesInForce) ?? 0
        self.inForce.buckets = value(Name.bucketsInForce) ?? 0
        self.waiting.databases = value(Name.databasesWaiting) ?? 0
        self.waiting.buckets = value(Name.bucketsWaiting) ?? 0
        self.wait = StrictGuarantee(rawValue: UInt8(clamping: value(Name.wait) ?? 0))
        self.weakenedByProperties = value(Name.weakenedByProperties) ?? 0
    }

    /// The figures as counters of a status report.
    public var counters: [NodeStatus.Counter] {
        [
            NodeStatus.Counter(name: Name.setting, value: self.isRedisStrict ? 1 : 0),
            NodeStatus.Counter(name: Name.databasesInForce, value: self.inForce.databases),
            NodeStatus.Counter(name: Name.bucketsInForce, value: self.inForce.buckets),
            NodeStatus.Counter(name: Name.databasesWaiting, value: self.waiting.databases),
            NodeStatus.Counter(name: Name.bucketsWaiting, value: self.waiting.buckets),
            NodeStatus.Counter(name: Name.wait, value: UInt64(self.wait?.rawValue ?? 0)),
            NodeStatus.Counter(name: Name.weakenedByProperties, value: self.weakenedByProperties),
        ]
    }
}
