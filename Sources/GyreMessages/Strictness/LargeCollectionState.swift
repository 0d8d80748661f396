/// A state of a large collection that `gyre status` reports. The raw values are sent on the wire.
public enum LargeCollectionState: String, Codable, CaseIterable, Sendable {
    /// The collection is writable, and `strict-redis` must be on for its database to stay strict.
    case needsStrictRedis = "need_strict_redis"
    /// The collection is read-only because the cluster is linked to another region.
    case linked = "linked"
    /// The collection is read-only because `strict-redis` is off.
    case strictRedisOff = "strict_redis_off"
    /// The collection is read-only because its bucket allows fallbacks regardless of `strict-redis`.
    case sloppy = "sloppy"
    /// The collection is read-only because the R or W of its bucket is below a majority.
    case smallQuorum = "small_quorum"
    /// The collection is read-only because its bucket has `conflicts=siblings`.
    case siblings = "siblings"

    /// Whether one of the nodes that sent `reports` has a collection in this state.
    public func isReported(in reports: [NodeStatus]) -> Bool {
        reports.contains { $0.collections.states.contains(self) }
    }
}
