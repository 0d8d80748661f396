/// The keys for which the source of an import is authoritative. The absence of any other key from the source means
/// nothing.
package struct SourceScope: Sendable {
    /// Nil for all databases.
    package let database: Int?
    /// Nil unless the source is a running node of a Redis Cluster.
    package let shard: ClusterShard?

    /// The scope covers all keys, unless `database` or `shard` restricts it.
    package init(database: Int? = nil, shard: ClusterShard? = nil) {
        self.database = database
        self.shard = shard
    }

    /// Whether the database is imported.
    package func contains(database: Int) -> Bool { self.database == nil || self.database == database }

    /// Whether the key is imported.
    package func contains(_ key: SourceKey) -> Bool {
        self.contains(database: key.database) && self.shard?.serves(key.key) != false
    }
}
