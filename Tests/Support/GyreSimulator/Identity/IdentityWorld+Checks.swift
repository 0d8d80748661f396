import GyreBase
import GyreMembership
import GyreNode
import GyreRing
import GyreStorage

/// INV 32 to 34: clusters stay apart, each has one ID, and none gets stuck.
///
/// The documented limits of cluster IDs do not count as violations. A new node that has a seed in another cluster may
/// join that cluster, and wiped nodes may form a separate cluster. INV 34 is therefore not required in `wipedFounder`,
/// `wipedMajority` and `foreignSeed`, or of a cluster that has lost a member in one of these ways. `wipedFounder` and
/// `wipedMajority` may also lose writes. INV 32 applies without exception.
extension IdentityWorld {
    /// How long nodes may take to settle without faults.
    private static let settleTimeout = TimeSpan.seconds(60)

    // MARK: - After each step

    /// INV 32: the members, the ring and the data of a node belong to one cluster, which is the one that it was started for.
    ///
    /// This check does not rely on cluster IDs, which are what is being tested.
    func checkSeparation(of machine: IdentityMachine) throws(Violation) {
        guard self.clusters(knownTo: machine).count > 1 else { return }
        throw Violation(
            "INV 32", "node \(machine.index) mixes the members, ring or data of two clusters: \(self.stateOfMachines)")
    }

    /// INV 32: no message passes between nodes with different cluster IDs.
    func checkMessage(from sender: Int, of id: ClusterID?, to machine: IdentityMachine) throws(Violation) {
        guard let id, let local = machine.clusterID, id != local else { return }
        throw Violation(
            "INV 32",
            "node \(machine.index) with cluster ID \(local) accepted a message from node \(sender) with cluster ID \(id)"
        )
    }

    /// INV 32 and 33: a node stores only writes of its own cluster. It must have a cluster ID by then, unless the
    /// cluster predates IDs.
    func checkStored(_ request: StorageRequest, at machine: IdentityMachine) throws(Violation) {
        let name: ObjectName
        switch request {
        case .update(_, let object, _), .merge(_, let object, _, _, _, _), .hint(_, .keep(_, let object, _, _)):
            name = object
        default: return
        }
        guard let index = self.writeIndices[name] else { return }
        if machine.clusterID == nil, !self.plan.machines.contains(where: \.isMigrated) {
            throw Violation("INV 33", "node \(machine.index) stored k\(index) before it had a cluster ID")
        }
        let known = self.clusters(knownTo: machine)
        guard let origin = self.writes[index].origin ?? IntendedCluster.allCases.first(where: known.contains) else {
            return
        }
        self.writes[index].origin = origin
        machine.dataOrigins.insert(origin)
        try self.checkSeparation(of: machine)
    }

    /// INV 32 and 33: a node adopts neither the other cluster's ID nor a second ID for its own cluster. It also keeps
    /// its ID while it has data.
    func checkChangeOfID(to id: ClusterID?, at machine: IdentityMachine) throws(Violation) {
        if let old = machine.clusterID, old != id {
            guard !machine.hasData else {
                throw Violation(
                    "INV 32",
                    "node \(machine.index) gave up cluster ID \(old) while it still had data from that cluster")
            }
            self.mark(.unusedClusterGivenUp)
        }
        guard let id, let cluster = machine.setup.cluster else { return }
        if let other = IntendedCluster.allCases.first(where: { $0 != cluster && self.clusterIDs[$0] == id }) {
            throw Violation("INV 32", "node \(machine.index) belongs to cluster \(cluster) but joined cluster \(other)")
        }
        if let first = self.clusterIDs[cluster], first != id {
            throw Violation(
                "INV 33", "cluster \(cluster) has the ID \(first), but its node \(machine.index) adopted the ID \(id)")
        }
        self.clusterIDs[cluster] = id
    }

    private func clusters(knownTo machine: IdentityMachine) -> Set<IntendedCluster> {
        guard let process = machine.process else { return machine.dataOrigins }
        let nodes = process.node.membership.members.map(\.node) + process.node.ringState.participants
        return machine.dataOrigins.union(nodes.compactMap { self.intendedClusters[$0] })
    }

    // MARK: - At the end

    /// INV 33: a node whose only seed never responds does not found a cluster, and reports that it is waiting for that
    /// seed.
    func checkWaitsForSeeds(_ machine: IdentityMachine) throws(Violation) {
        guard let process = machine.process else { return }
        guard !process.node.isFormed, process.node.awaitedSeeds == machine.setup.seeds else {
            throw Violation("INV 33", "node \(machine.index) did not wait for its seed: \(self.stateOfMachines)")
        }
        self.mark(.seedAwaited)
    }

    /// Checks what must hold once the faults have ended.
    func checkOutcome() throws(Violation) {
        if self.plan.mustSettle {
            try self.awaitSettled(self.machines, "after the faults ended")
        } else {
            try self.run(for: .seconds(10))
        }
        if self.plan.keepsWrites { try self.readAcknowledgedWrites() }
    }

    /// INV 34: within bounded time, each of `machines` is in a complete cluster with one ring and one ID.
    func awaitSettled(_ machines: [IdentityMachine], _ when: String) throws(Violation) {
        let limit = self.queue.now.advanced(by: Self.settleTimeout)
        while let machine = machines.first(where: { !self.isSettled($0, among: machines) && !self.needsOperator($0) }) {
            guard self.queue.now < limit else {
                throw Violation("INV 34", "node \(machine.index) is stuck \(when): \(self.stateOfMachines)")
            }
            try self.run(for: .milliseconds(100))
        }
    }

    private func isSettled(_ machine: IdentityMachine, among machines: [IdentityMachine]) -> Bool {
        guard let process = machine.process else { return false }
        let ring = process.node.ringState
        guard ring.version > 0, ring.next == nil, ring.clusterID == machine.clusterID,
            machine.clusterID != nil
        else { return false }
        let members = machines.filter { $0.clusterID == machine.clusterID }
        if let cluster = machine.setup.cluster {
            guard machines.allSatisfy({ $0.setup.cluster != cluster || $0.clusterID == machine.clusterID }) else {
                return false
            }
        } else if members.allSatisfy({ $0.setup.cluster == nil }), !machine.hasData {
            return false
        }
        return members.allSatisfy { $0.process?.node.ringState == ring }
            && process.node.ringOwners.map(\.node).sorted() == members.filter { !$0.setup.isHeld }.map(\.id).sorted()
    }

    /// Whether a member of the machine's cluster has ended up in another cluster, so that an operator must remove it.
    ///
    /// The design allows this for a new node with seeds in both clusters, and for a wiped node without seeds that
    /// accepted a write before its cluster found it.
    private func needsOperator(_ machine: IdentityMachine) -> Bool {
        guard machine.setup.cluster == .shop, machine.process != nil else { return false }
        let shop = self.machines.filter { $0.setup.cluster == .shop }
        return self.machines.contains { other in
            guard other.setup.cluster == nil, let id = other.clusterID, id != self.clusterIDs[.shop] else {
                return false
            }
            if self.plan.scenario == .wipedNodeWithoutSeeds { return other.hasData }
            return shop.contains { $0.process?.node.membership.record(of: other.id) != nil }
        }
    }

    /// The state of all machines, for the message of a violation.
    var stateOfMachines: String {
        self.machines.map { machine in
            let setup = machine.setup
            let head =
                "node \(machine.index) (\(setup.cluster?.rawValue ?? "any cluster"), \(setup.address.host),"
                + " ID \(machine.clusterID?.description ?? "none"))"
            guard let process = machine.process else { return "\(head) is down" }
            let ring = process.node.ringState
            let members = process.node.membership.members.map { "\(self.label($0.node)) \($0.state) \($0.liveness)" }
            let marks = ring.marks.map { "\(self.label($0.node)) \($0.stage)" }
            return "\(head) has ring \(ring.version) of \(ring.base.map { self.label($0.node) }),"
                + " next \((ring.next ?? []).map { self.label($0.node) }), marks \(marks), members \(members)"
        }.joined(separator: "; ")
    }

    private func label(_ node: NodeID) -> String {
        self.machines.first { $0.id == node }.map { "\($0.index)" } ?? "gone"
    }
}
