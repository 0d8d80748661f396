/// The statistics about strict keys in one node's status report. They name no buckets, so reading them needs no `list`
/// permission.
package struct StrictnessFigures: Hashable, Sendable {
    /// Numbers of Redis databases and of other buckets.
    package struct Count: Hashable, Sendable {
        /// Redis databases.
        package var databases: UInt64 = 0
        /// Other buckets.
        package var buckets: UInt64 = 0

        /// Both together.
        package var total: UInt64 { self.databases &+ self.buckets }

        /// Counts one more bucket.
        package mutating func add(isDatabase: Bool) {
            if isDatabase { self.databases += 1 } else { self.buckets += 1 }
        }
    }

    /// The effective value of `strict-redis`.
    package var isRedisStrict = false
    /// Whether an operator has chosen that value, by command or by option.
    package var isChosen = false
    /// Buckets whose guarantee is in force.
    package var inForce = Count()
    /// Buckets whose guarantee has not begun.
    package var waiting = Count()
    /// The earliest step that any of the `waiting` buckets waits for.
    package var wait: StrictGuarantee?
    /// Redis databases that allow fallbacks only because `strict-redis` is off.
    package var sloppyByDefault: UInt64 = 0
    /// Redis databases that are not strict despite `strict-redis`, because of this node's default R or W.
    package var weakenedByOptions: UInt64 = 0
    /// Redis databases that are not strict despite `strict-redis`, because of their bucket properties.
    package var weakenedByProperties: UInt64 = 0
    /// Whether the ring, or the one that it changes to, has more than N nodes.
    package var exceedsReplicas = false

    private enum Name {
        static let setting = "strict_redis"
        static let isChosen = "strict_redis_chosen"
        static let databasesInForce = "strict_databases_in_force"
        static let bucketsInForce = "strict_buckets_in_force"
        static let databasesWaiting = "strict_databases_waiting"
        static let bucketsWaiting = "strict_buckets_waiting"
        static let wait = "strict_wait_step"
        static let sloppyByDefault = "databases_sloppy_by_default"
        static let weakenedByOptions = "databases_weakened_by_options"
        static let weakenedByProperties = "databases_weakened_by_properties"
        static let exceedsReplicas = "ring_exceeds_replicas"
    }

    /// Creates the figures of a node without strict buckets.
    package init() {}

    /// Reads `counters` from a report; nil if it has none, like the report of a node that cannot use its store.
    package init?(_ report: StatusReport) {
        func value(_ name: String) -> UInt64? { report.counters.first { $0.name == name }?.value }
        guard let setting = value(Name.setting) else { return nil }
        self.isRedisStrict = setting != 0
        self.isChosen = value(Name.isChosen) == 1
        self.inForce.databases = value(Name.databasesInForce) ?? 0
        self.inForce.buckets = value(Name.bucketsInForce) ?? 0
        self.waiting.databases = value(Name.databasesWaiting) ?? 0
        self.waiting.buckets = value(Name.bucketsWaiting) ?? 0
        self.wait = StrictGuarantee(rawValue: UInt8(clamping: value(Name.wait) ?? 0))
        self.sloppyByDefault = value(Name.sloppyByDefault) ?? 0
        self.weakenedByOptions = value(Name.weakenedByOptions) ?? 0
        self.weakenedByProperties = value(Name.weakenedByProperties) ?? 0
        self.exceedsReplicas = value(Name.exceedsReplicas) == 1
    }

    /// The figures as counters of a status report.
    package var counters: [StatusReport.Counter] {
        [
            StatusReport.Counter(name: Name.setting, value: self.isRedisStrict ? 1 : 0),
            StatusReport.Counter(name: Name.databasesInForce, value: self.inForce.databases),
            StatusReport.Counter(name: Name.bucketsInForce, value: self.inForce.buckets),
            StatusReport.Counter(name: Name.databasesWaiting, value: self.waiting.databases),
            StatusReport.Counter(name: Name.bucketsWaiting, value: self.waiting.buckets),
            StatusReport.Counter(name: Name.wait, value: UInt64(self.wait?.rawValue ?? 0)),
            StatusReport.Counter(name: Name.sloppyByDefault, value: self.sloppyByDefault),
            StatusReport.Counter(name: Name.weakenedByOptions, value: self.weakenedByOptions),
            StatusReport.Counter(name: Name.weakenedByProperties, value: self.weakenedByProperties),
            StatusReport.Counter(name: Name.exceedsReplicas, value: self.exceedsReplicas ? 1 : 0),
            StatusReport.Counter(name: Name.isChosen, value: self.isChosen ? 1 : 0),
        ]
    }
}
