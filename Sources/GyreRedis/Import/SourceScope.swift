/// The keys that an import covers. A key outside this scope does not count as deleted if the source lacks it.
public struct SourceScope: Sendable {
    /// The only database that is imported, or nil for all databases.
    public let database: Int?
    /// Nil unless the source is a running node of a Redis Cluster.
    public let shard: ClusterShard?

    /// The scope covers all keys, unless `database` or `shard` restricts it.
    public init(database: Int? = nil, shard: ClusterShard? = nil) {
        self.database = database
        self.shard = shard
    }

    /// Whether the database is imported.
    public func contains(database: Int) -> Bool { self.database == nil || self.database == database }

    /// Whether the key is imported.
    public func contains(_ key: SourceKey) -> Bool {
        self.contains(database: key.database) && self.shard?.serves(key.key) != false
    }
}
