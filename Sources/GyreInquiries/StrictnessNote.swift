import GyreMessages

extension StrictnessFigures {
    /// Returns a warning that Redis databases are not strict in a cluster with more than `replicas` nodes. Commands
    /// print it and nodes log it. Returns nil if `strict-redis` would not change any Redis database.
    package func note(replicas: Int) -> String? {
        guard self.sloppyByDefault > 0 else { return nil }
        let nodes = replicas == 1 ? "1 node" : "\(replicas) nodes"
        let isAll = self.sloppyByDefault == BucketName.redisDatabases.count
        let subject = isAll ? "Redis databases" : "Redis databases without sloppy=off"
        return "with more than \(nodes), \(subject) are not strict: while nodes are down or "
            + "partitioned, reads can be stale, acknowledged updates can be lost, and a lock can have two holders. "
            + "To make them strict, run 'gyre strict-redis on'."
    }
}
