package import GyreBase
import GyreMembership
package import GyreMessages

/// The cluster that a client talks to, and the rules by which the client recognizes its nodes.
///
/// The nodes of a migrated cluster receive the cluster ID one at a time. If only the client or only the node has an ID,
/// the node is therefore accepted if it is a known member.
package struct ExpectedCluster: Sendable {
    /// The cluster ID; nil until a node has reported one.
    package private(set) var id: ClusterID?
    /// The members in the newest status report. Reports in which all nodes are still joining are ignored.
    private var members: Set<NodeID> = []

    /// Expects the cluster with this ID. If `id` is nil, expects the first cluster that answers.
    package init(id: ClusterID?) { self.id = id }

    /// Checks whether `node`, which reports `clusterID`, belongs to this cluster. Returns nil if it does, or else the
    /// reason for refusing it. The first accepted ID is remembered.
    package mutating func admit(_ node: NodeID, clusterID: ClusterID?) -> String? {
        switch (self.id, clusterID) {
        case (nil, nil):
            return nil
        case (let expected?, let other?):
            return expected == other
                ? nil : "belongs to another cluster: its cluster ID is \(other), but this client expects \(expected)"
        case (let expected?, nil):
            return self.members.contains(node) ? nil : "has no cluster ID, but this client expects \(expected)"
        case (nil, let other?):
            guard self.members.isEmpty || self.members.contains(node) else {
                return "has cluster ID \(other) and is not a member of the cluster that this client was connected to"
            }
            self.id = other
            return nil
        }
    }

    /// Whether the node that sent `welcome` is known to belong to this cluster.
    package func includes(_ welcome: Welcome) -> Bool {
        guard let expected = self.id, let other = welcome.clusterID else { return self.members.contains(welcome.node) }
        return expected == other
    }

    /// Records the cluster ID and the members from `report`. Returns false if the reporting node is not accepted.
    package mutating func learn(_ report: NodeStatus) -> Bool {
        guard self.admit(report.me, clusterID: report.clusterID) == nil else { return false }
        let records = report.members.map(\.record).filter { $0.state != .removed }
        // A node that still waits for its seeds does not know who the members are.
        if records.contains(where: { $0.state != .joining }) { self.members = Set(records.map(\.node)) }
        return true
    }

    /// Returns the other cluster to which all of `welcomes` belong. Returns nil if they disagree, or if one is missing
    /// or comes from this cluster.
    ///
    /// A node without a cluster ID does not count, because it is about to found or join a cluster.
    package func successor(namedBy welcomes: [Welcome?]) -> ExpectedCluster? {
        let foreign = welcomes.compactMap(\.self).filter { !self.includes($0) && $0.clusterID != nil }
        guard foreign.count == welcomes.count, Set(foreign.map(\.clusterID)).count == 1 else { return nil }
        return ExpectedCluster(id: foreign[0].clusterID)
    }
}
