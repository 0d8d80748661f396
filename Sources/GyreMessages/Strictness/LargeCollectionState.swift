/// A state of a large collection that `gyre status` reports. The raw value is the name of a counter in the status report.
public enum LargeCollectionState: String, CaseIterable, Sendable {
    /// The collection is writable, and `strict-redis` must be on for its database to stay strict.
    case needsStrictRedis = "large_collections_need_strict_redis"
    /// The collection is read-only because the cluster is linked to another region.
    case linked = "large_collections_linked"
    /// The collection is read-only because `strict-redis` is off.
    case strictRedisOff = "large_collections_strict_redis_off"
    /// The collection is read-only because its bucket allows fallbacks regardless of `strict-redis`.
    case sloppy = "large_collections_sloppy"
    /// The collection is read-only because the R or W of its bucket is below a majority.
    case smallQuorum = "large_collections_small_quorum"
    /// The collection is read-only because its bucket has `conflicts=siblings`.
    case siblings = "large_collections_siblings"

    /// Whether one of the nodes that sent `reports` has a collection in this state.
    public func isReported(in reports: [NodeStatus]) -> Bool {
        reports.contains { report in report.counters.contains { $0.name == self.rawValue && $0.value > 0 } }
    }
}
