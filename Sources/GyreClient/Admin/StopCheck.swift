package import GyreBase
import GyreMembership
import GyreMessages
import GyreRing

/// Decides whether a node can stop without making requests fail (docs/operating/operations.md#restart-the-cluster).
package struct StopCheck: Sendable {
    /// Why an owner does not count as a replica.
    package enum Cause: String, Sendable {
        case down
        case removed
        /// It does not answer this client, or another node cannot send it requests.
        case unreachable
        case degraded
        case rebuilding
        case damaged
        case catchingUp = "catching up"
        case stopping
        /// The node that is to stop has the only descriptor of a deleted file.
        case savingFile = "saving a deleted file"
    }

    /// An owner that must recover before the node can stop.
    package struct Blocker: Sendable {
        package let name: String
        package let cause: Cause
    }

    /// The number of the node's partitions that would have too few owners.
    package let partitions: Int
    /// Sorted by name.
    package let blockers: [Blocker]
    /// Whether every running owner is about to stop, so that waiting would not help.
    package let isShutdown: Bool
    /// Whether the default quorums need every owner, so that requests fail during any stop.
    package let needsAllOwners: Bool

    package init(of node: NodeID, _ rings: ClusterRings) {
        let owners = Owners(rings, stopping: node)
        var partitions = Set<Int>()
        var blockers = Set<NodeID>()
        var needsAllOwners = false
        let hasUnsavedFile = rings.status.shortfall(of: node).contains(.unsavedFile)
        for ring in [rings.base, rings.next].compactMap({ $0 }) where ring.members.contains(where: { $0.node == node })
        {
            let quorums = rings.quorums(in: ring)
            let wanted = max(quorums.max() ?? 0, ring.options.replicas / 2 + 1)
            let enough = min(wanted, ring.ownersPerPartition - 1)
            needsAllOwners = needsAllOwners || quorums.contains { $0 >= ring.ownersPerPartition }
            for index in 0..<ring.options.partitionCount {
                let all = ring.owners(of: PartitionID(index: index))
                if hasUnsavedFile, all.contains(node) { partitions.insert(index) }
                // A partition that already serves no request cannot get worse.
                guard all.contains(node), all.count(where: owners.running.contains) >= quorums.min() ?? 1 else {
                    continue
                }
                let missing = all.filter { $0 != node && owners.causes[$0] != nil }
                guard all.count - 1 - missing.count < enough else { continue }
                partitions.insert(index)
                blockers.formUnion(missing)
            }
        }
        self.partitions = partitions.count
        var causes = blockers.sorted().map { (node: $0, cause: owners.causes[$0] ?? .down) }
        if hasUnsavedFile { causes.append((node, .savingFile)) }
        self.blockers = causes.map { Blocker(name: nodeName($0.node, among: rings.members), cause: $0.cause) }
            .sorted { $0.name < $1.name }
        self.isShutdown =
            !hasUnsavedFile && owners.running.allSatisfy { rings.status.report(of: $0)?.process.isStopping ?? false }
        self.needsAllOwners = needsAllOwners
    }

    /// The condition of the owners of both rings.
    private struct Owners {
        /// The owners that may still be serving requests.
        private(set) var running = Set<NodeID>()
        /// The owners that are not proven to be working replicas.
        private(set) var causes: [NodeID: Cause] = [:]

        init(_ rings: ClusterRings, stopping subject: NodeID) {
            let status = rings.status
            let holders = rings.holders
            // A degraded node may be wrong about the others, and the links of the stopping node no longer matter.
            let degraded = rings.members.filter { $0.healthFault != nil || $0.state == .removed }.map(\.node)
            let witnesses = status.reports.filter { $0.me != subject && !degraded.contains($0.me) }
            // Of two nodes that wait to stop, the one with the lower ID goes first.
            let isWaiting = status.report(of: subject)?.process.isStopping ?? false
            for node in Set((rings.base.members + (rings.next?.members ?? [])).map(\.node)) {
                let record = rings.members.first { $0.node == node }
                let report = status.report(of: node)
                guard let record, record.state != .removed, report != nil || record.liveness != .dead else {
                    self.causes[node] = record?.state == .removed ? .removed : .down
                    continue
                }
                self.running.insert(node)
                let shortfall = status.shortfall(of: node)
                if record.healthFault != nil {
                    self.causes[node] = .degraded
                } else if report == nil || witnesses.contains(where: { !$0.reaches(node) }) {
                    self.causes[node] = .unreachable
                } else if !holders.hasCopy(node) || shortfall.contains(.rebuilding) {
                    self.causes[node] = .rebuilding
                } else if !shortfall.isEmpty {
                    self.causes[node] = shortfall == .catchingUp ? .catchingUp : .damaged
                } else if report?.process.isStopping ?? false, !isWaiting || node < subject {
                    self.causes[node] = .stopping
                }
            }
        }
    }
}

extension NodeStatus {
    fileprivate func reaches(_ node: NodeID) -> Bool {
        self.members.contains { $0.record.node == node && $0.record.liveness == .alive }
            && !self.peers.unreachable.contains(node)
    }
}
