import GyreBase
import GyreMessages
import GyreRing

/// Keeps out a region whose disks were all restored from snapshots, even through nodes that have no outdated disk
/// (docs/internals/regions.md#copies).
extension Node {
    /// The N that is assumed for a region that has not reported its ring to this process.
    private static let assumedReplicas = 3

    /// Returns the reason to refuse a process whose own disk has passed the check, while its region as a whole may have
    /// been restored.
    ///
    /// A deletion changes the disks of all N owners. If fewer than N nodes are unchecked, one of them has been checked.
    mutating func objection(toUncheckedRegion remote: RemoteRegion, of hello: LinkHello) -> String? {
        let now = self.now.instant
        remote.dialled[hello.node]?.diskCheckedAt = now
        let nodes = remote.note.nodes
        let isKnownProcess = nodes.contains { $0.member.node == hello.node && $0.incarnation == hello.incarnation }
        guard remote.connections.isEmpty, !isKnownProcess else { return nil }
        let removed = hello.table.first { $0.name == hello.region }?.banned ?? []
        let unchecked = nodes.filter { node in
            let checkedAt = remote.dialled[node.member.node]?.diskCheckedAt
            let isChecked = checkedAt.map { now.since($0) < Self.remoteSilenceMost } ?? false
            return node.incarnation != 0 && !isChecked && !removed.contains(node.member.node)
        }
        let replicas = min(remote.ring?.options.replicas ?? Self.assumedReplicas, nodes.count)
        guard let missing = unchecked.first, unchecked.count >= replicas else { return nil }
        return "region \(self.regions.name) must first check that region \(remote.record.region) was not restored "
            + "from older disks; start or remove its nodes that are down, such as \(missing.member.name.prefix(64))"
    }

    /// Tells a new member what the nodes of the other regions have reported, so that it recognizes their older disks.
    mutating func tellRemoteNodes(to member: NodeID) {
        guard self.hasAdoptedCurrent, self.regions.shares[member] == nil else { return }
        for remote in self.regions.remotes where !remote.note.nodes.isEmpty {
            self.send(member, .region(.remoteNodes(region: remote.record.name, remote.note.nodes)))
        }
    }

    /// Takes a member's knowledge of another region's nodes, unless this node has its own.
    mutating func onRemoteNodes(_ nodes: [RemoteNode], of region: UInt64) {
        let state = self.regions
        let nodes = Array(nodes.prefix(Ring.membersMax))
        if let remote = state[region] {
            if remote.note.nodes.isEmpty { remote.note.nodes = nodes }
        } else if state.inheritedNodes.count < RegionRecord.linkedMax {
            state.inheritedNodes[region] = nodes
        }
    }
}
