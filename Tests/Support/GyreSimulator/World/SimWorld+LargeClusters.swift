import GyreBase

/// Shortcuts that limit the cost of simulating a large cluster.
extension SimWorld {
    /// The members that coordinate the final reads of a run: all members of a small cluster, or a sample of a large
    /// one.
    var finalReaders: [SimNode] {
        let members = self.members
        let count = SimulationOptions.smallNodesRange.upperBound
        guard self.plan.isLarge, members.count > count else { return members }
        return (0..<count).map { members[$0 * (members.count - 1) / (count - 1)] }
    }

    /// Runs until `limit`, or until `isDone` is true. In a large cluster, `isDone` is evaluated once per tick instead
    /// of after every event.
    func poll(until limit: Instant, isDone: () -> Bool) throws(Violation) {
        guard self.plan.isLarge else { return try self.run(until: limit, isDone: isDone) }
        while self.queue.now < limit, !isDone() {
            try self.run(to: min(limit, self.queue.now.advanced(by: Self.tickInterval)))
        }
    }

    /// Rebuilds `indexByID` after a machine has changed its identity.
    func indexNodes() {
        self.indexByID = Dictionary(uniqueKeysWithValues: self.nodes.map { ($0.id, $0.index) })
    }
}

extension SimulationPlan {
    /// Whether the cluster has more nodes than a randomly drawn cluster can have.
    var isLarge: Bool { self.nodeCount > SimulationOptions.smallNodesRange.upperBound }

    /// Gives a large cluster more partitions, and enough keys and clients for most faults to hit an owner.
    mutating func scaleToNodeCount() {
        guard self.isLarge else { return }
        while self.partitionCount < 2 * self.nodeCount { self.partitionCount *= 2 }
        self.keyCount += self.nodeCount / 3
        self.clientCount += self.nodeCount / 5
    }
}
