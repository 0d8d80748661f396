import GyreBase
import GyreMembership
package import GyreMessages
import GyreRing

/// The replicas that a cluster lacks because nodes are down or were removed.
package struct MissingReplicas: Sendable {
    /// The number of partitions with fewer than N complete replicas on running nodes; nil if it is unknown.
    package let partitions: Int?
    /// The names of the removed nodes whose replicas have not been rebuilt, sorted.
    package let removed: [String]
    /// The names of the nodes that are down and block that rebuild, sorted.
    package let awaited: [String]

    /// - Parameter ring: needed to count the partitions if `status.hasAbsentMembers`.
    package init(_ status: ClusterStatus, _ ring: RingReport?) {
        let removed = status.owners.filter { $0.state == .removed }
        self.partitions = Self.countPartitions(status, ring?.state)
        self.removed = removed.map(\.name).sorted()
        self.awaited = removed.isEmpty ? [] : Self.blockers(status, ring?.state).map(\.name).sorted()
    }

    /// The nodes that are down and block the rebuild of missing replicas. The rebuild needs every current owner, future
    /// owner and leaving node that has not been removed or replaced.
    static func blockers(_ status: ClusterStatus, _ state: RingState?) -> [MemberRecord] {
        let members = status.members
        let leavers = members.filter { $0.state == .leaving }.map(\.node)
        let needed = Set(status.owners.map(\.node) + (state?.participants ?? []) + leavers)
            .subtracting(members.compactMap(\.replaces))
        return members.filter { needed.contains($0.node) && status.isDown($0) }
    }

    private static func countPartitions(_ status: ClusterStatus, _ state: RingState?) -> Int? {
        guard let report = status.reports.first, report.ringEpoch > 0 else { return nil }
        let partitionCount = Int(report.partitionCount)
        let replicas = Int(report.replicas)
        guard status.hasAbsentMembers else { return status.owners.count < replicas ? partitionCount : 0 }
        // A ring that cannot be computed leaves the count unknown, and the rest of the status is still useful.
        guard let state, state.version > 0,
            let options = try? state.options(partitionCount: partitionCount, setting: replicas),
            let base = try? Ring(members: state.base, options: options.base)
        else { return nil }
        let members = status.members
        let next = state.next.flatMap { try? Ring(members: $0, options: options.next) }
        let holders = ReplicaHolders(base: base, next: next, state: state, members: members)
        let running = Set(members.filter { holders.hasCopy($0.node) && !status.isDown($0) }.map(\.node))
        return (0..<partitionCount).count { index in
            holders.holders(of: PartitionID(index: index)).count { running.contains($0) } < replicas
        }
    }
}

extension ClusterStatus {
    /// Whether a member is down, or a removed node still owns partitions.
    package var hasAbsentMembers: Bool {
        self.members.contains { self.isDown($0) } || self.owners.contains { $0.state == .removed }
    }

    /// The owners that are down. No ring change starts until each is back or removed.
    var ownersDown: [MemberRecord] { self.owners.filter { self.isDown($0) } }

    /// The members that own partitions according to any report.
    var owners: [MemberRecord] {
        let nodes = Set(self.reports.flatMap(\.members).filter { $0.ownedSlots > 0 }.map(\.record.node))
        return self.members.filter { nodes.contains($0.node) }
    }

    /// Whether a member is down. A missing report is not enough, because a firewall may hide a running node from this
    /// client.
    fileprivate func isDown(_ record: MemberRecord) -> Bool {
        guard record.state != .removed else { return false }
        return record.healthFault == .stalledDisk || record.liveness != .alive && self.report(of: record.node) == nil
    }
}
