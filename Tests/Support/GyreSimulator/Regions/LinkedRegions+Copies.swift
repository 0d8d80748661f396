import GyreBase
package import GyreMessages
import GyreNode

/// Starts copies of regions, and restores regions from copies. Both use the disks that `RedisCluster.copyDisks` has
/// saved.
extension LinkedRegions {
    /// Starts a copy of a region in a network of its own, from which it reaches the other regions. Returns its index in
    /// `clusters`. Unless `isMoved` is set, each copied node answers at its original's address while that is down.
    package func startCopy(of region: Int, hasLinksOff: Bool = false, isMoved: Bool = false) throws(Violation) -> Int {
        let source = self.worlds[region]
        var plan = source.plan
        if isMoved { plan.network = self.clusters.count }
        let world = SimWorld(
            options: source.options, plan: plan, keys: ["unused"], bucketRandom: source.bucketRandom)
        world.queue.pass(to: self.now)
        for (machine, original) in zip(world.nodes, source.nodes) {
            machine.loseDisk(original.copy ?? original.disk, newID: original.id)
            machine.notePlace(of: original.replaces)
            machine.role = original.role
            machine.format = original.format
            machine.diskFormat = original.diskFormat
            machine.clusterID = original.clusterID
            machine.wallOffset = original.wallOffset
            machine.hasLinksOff = hasLinksOff
        }
        world.indexNodes()
        let index = self.attach(world)
        for machine in world.members { try world.start(machine.index) }
        return index
    }

    /// Stops all nodes of a region.
    package func stop(_ region: Int) throws(Violation) {
        let world = self.worlds[region]
        for machine in world.members { try world.stop(machine.index, losingPower: false) }
    }

    /// Starts the nodes of a region that are down.
    package func start(_ region: Int) throws(Violation) {
        let world = self.worlds[region]
        for machine in world.members { try world.start(machine.index) }
    }

    /// Restarts the given nodes of a region, or all of them, on their saved disks. This skips the check that a server
    /// makes at startup.
    package func putBack(_ region: Int, nodes: [Int]? = nil) throws(Violation) {
        let world = self.worlds[region]
        for machine in world.members where nodes?.contains(machine.index) ?? true {
            try world.stop(machine.index, losingPower: false)
            machine.restoreCopy()
        }
        try self.start(region)
    }

    /// Restarts a node with `--region-links` on or off.
    package func restart(_ node: Int, of region: Int, hasLinksOff: Bool) throws(Violation) {
        let world = self.worlds[region]
        try world.stop(node, losingPower: false)
        world.nodes[node].hasLinksOff = hasLinksOff
        try world.start(node)
    }

    /// Restarts a node on an empty disk, which gives it a new identity at the same address.
    package func wipe(_ node: Int, of region: Int) throws(Violation) {
        try self.worlds[region].loseDisk(of: node)
        try self.worlds[region].start(node)
    }

    /// Starts a new node in a region. Returns false if the region has no spare machine.
    @discardableResult
    package func join(_ region: Int) throws(Violation) -> Bool { try self.worlds[region].join() != nil }

    /// For each running node of a region, returns why the node considers its region removed, or nil if it does not.
    package func removals(in region: Int) -> [RemovalCause?] {
        self.worlds[region].members.compactMap(\.incarnation).map { $0.node.regionRemoval }
    }
}
