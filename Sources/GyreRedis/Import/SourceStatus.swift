/// The status that a Redis server reports at one moment, and whether an import can trust its data at that moment.
public struct SourceStatus: Sendable {
    /// A temporary reason why the server's data may be incomplete or stale.
    public enum Obstacle: Sendable, CustomStringConvertible {
        case loading
        case primaryLost
        case clusterDown
        case noSlots
        case slotsMigrating

        /// A phrase that follows the server's address in a message.
        public var description: String {
            switch self {
            case .loading: "is loading its data"
            case .primaryLost:
                "is a replica that is not connected to its primary, so it may be missing writes; "
                    + "restore the replication link, or import from the primary"
            case .clusterDown: "reports that its Redis Cluster is down"
            case .noSlots: "serves no hash slots of its Redis Cluster"
            case .slotsMigrating: "is migrating hash slots; wait for the resharding to finish"
            }
        }
    }

    /// A change after which the server may lack keys that it had. An import that continued would delete their copies.
    public enum Discontinuity: Sendable, CustomStringConvertible {
        case restarted
        case promoted
        case dataReplaced
        case slotsChanged

        /// A phrase that follows the server's address in a message.
        public var description: String {
            switch self {
            case .restarted: "was restarted or replaced; check its data, and import again"
            case .promoted:
                "was a replica and is now a primary; import again from the server that the applications write to"
            case .dataReplaced:
                "has replaced its data with another primary's data; check that primary's data, and import again from it"
            case .slotsChanged:
                "is gaining or losing hash slots; import all shards again when the resharding has finished"
            }
        }
    }

    private var isClusterUp = true
    /// Nil outside of a Redis Cluster.
    public private(set) var shard: ClusterShard?
    private let fields: [Substring: Substring]

    /// Reads the reply of `INFO`.
    public init(info: String) { self.fields = Self.fields(of: info) }

    /// Adds what a node of a Redis Cluster replies to `CLUSTER INFO` and `CLUSTER NODES`.
    public mutating func add(clusterInfo: String, shard: ClusterShard) {
        self.isClusterUp = Self.fields(of: clusterInfo)["cluster_state"] == "ok"
        self.shard = shard
    }

    private static func fields(of text: String) -> [Substring: Substring] {
        let lines = text.split(whereSeparator: \.isNewline).map { $0.split(separator: ":", maxSplits: 1) }
        return Dictionary(lines.filter { $0.count == 2 }.map { ($0[0], $0[1]) }) { $1 }
    }

    /// Identifies the server's process; nil if the server does not say.
    public var runID: Substring? { self.fields["run_id"] }
    /// Whether the server is a node of a Redis Cluster, and so has only some of the keys.
    public var isClusterNode: Bool { self.fields["cluster_enabled"] == "1" && !self.isGyreInClusterMode }
    /// Whether the server is Gyre in cluster mode. It has all keys, but lists them reliably only after
    /// `GYRE.STANDALONE`.
    public var isGyreInClusterMode: Bool {
        self.fields["cluster_enabled"] == "1" && self.fields["gyre_version"] != nil
    }
    /// Whether the server replicates another one.
    public var isReplica: Bool { self.fields["master_link_status"] != nil }
    /// Whether the server is a writable replica, which does not forward its own clients' writes to its replicas.
    public var isWritableReplica: Bool { self.fields["slave_read_only"] == "0" }
    /// The end of the server's replication stream.
    public var offset: Int64 { self.fields["master_repl_offset"].flatMap { Int64($0) } ?? 0 }

    /// The policy by which the server deletes keys to stay below its memory limit; nil if it never does.
    public var evictionPolicy: Substring? {
        guard let policy = self.fields["maxmemory_policy"], policy != "noeviction", self.fields["maxmemory"] != "0"
        else { return nil }
        return policy
    }

    /// Database 0 and all others that have keys, in order.
    public var databases: [Int] {
        let used = self.fields.keys.filter { $0.hasPrefix("db") }.compactMap { UInt32($0.dropFirst(2)) }
        return Set([0] + used.map { Int($0) }).sorted()
    }

    /// The reason why the server's keys cannot be read now, or nil if they can.
    public var obstacle: Obstacle? {
        if self.fields["loading"] == "1" || self.fields["async_loading"] == "1" { return .loading }
        if self.isReplica, self.fields["master_link_status"] != "up" { return .primaryLost }
        guard let shard = self.shard else { return nil }
        if !self.isClusterUp { return .clusterDown }
        if shard.servedCount == 0 { return .noSlots }
        return shard.isMigrating ? .slotsMigrating : nil
    }

    /// Returns the change that has made the server's data unrelated to its data at `earlier`. Returns nil if there is
    /// none, or if an `Obstacle` prevents the check.
    public func discontinuity(since earlier: SourceStatus) -> Discontinuity? {
        precondition(earlier.obstacle == nil)
        guard self.runID == earlier.runID else { return .restarted }
        // Stop instead of waiting for the migration. Valkey transfers a slot only after all replicas have acknowledged
        // the transfer, so a waiting import, which acts as a replica, would block it.
        guard self.obstacle != .slotsMigrating else { return .slotsChanged }
        guard self.obstacle == nil else { return nil }
        if let shard = self.shard, let before = earlier.shard, !shard.hasSameSlots(as: before) { return .slotsChanged }
        // Outside of a cluster, a promoted replica may merely have been detached while its old primary takes writes.
        if earlier.isReplica, !self.isReplica, !self.isClusterNode { return .promoted }
        let history = earlier.fields["master_replid"]
        let previous = self.fields["master_replid2"]
        if self.fields["master_replid"] == history || previous == history { return nil }
        // A new replication ID without a previous one is harmless on a primary: it has created or freed its backlog.
        let wasNeverReplica = !self.isReplica && !earlier.isReplica && previous?.allSatisfy { $0 == "0" } != false
        return wasNeverReplica ? nil : .dataReplaced
    }

    /// Whether the server has all writes up to now. A replica's link stays up for a minute after its primary has become unreachable,
    /// so a replica counts only when something has just arrived from the primary, which sends a ping every ten seconds.
    public func isCurrent(after earlier: SourceStatus) -> Bool {
        guard self.obstacle == nil else { return false }
        guard self.isReplica else { return true }
        let silentSeconds = self.fields["master_last_io_seconds_ago"].flatMap { UInt32($0) } ?? .max
        return self.offset > earlier.offset && silentSeconds <= 1
    }

    /// Whether the server may have been written to since `earlier`; nil if it does not count its writes.
    public func hasChanged(since earlier: SourceStatus) -> Bool? {
        guard self.fields["rdb_changes_since_last_save"] != nil else { return nil }
        // A save resets the count of changes.
        let counters: [Substring] = ["rdb_changes_since_last_save", "rdb_last_save_time", "rdb_saves"]
        return counters.contains { self.fields[$0] != earlier.fields[$0] }
    }
}
