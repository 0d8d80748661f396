package import GyreBase
package import GyreMembership
package import GyreMessages
package import GyreRing
import NIOCore

/// What clients on one event loop know of the cluster: its members, and who owns what.
///
/// Learned from status reports by the `RoutedClient` that keeps it; others on the same loop may share it. Not
/// `Sendable`; confined to that loop.
package final class ClusterView {
    /// The newest report; nil until the first.
    package private(set) var report: StatusReport?
    /// The placement, computed here from the members as the nodes do it; nil until the first report that allows it.
    package private(set) var ring: Ring?
    /// Members that are not removed, sorted by node.
    package private(set) var members: [MemberRecord] = []
    /// Counts the changes of the two above.
    package private(set) var generation: UInt64 = 0
    /// Asks the keeper for a new report soon.
    var onStale: (() -> Void)?
    /// The cluster that all of this describes.
    private(set) var cluster: ExpectedCluster

    private var ringMembers: [RingMember] = []
    /// The cluster's time in the newest report that had one, and when that report arrived.
    private var reportedTime: (time: WallTime, at: NIODeadline)?

    /// Knows nothing except, if it is given, the ID of the cluster.
    package init(clusterID: ClusterID? = nil) { self.cluster = ExpectedCluster(id: clusterID) }

    /// Returns why the node that sent `welcome` is not of this cluster; nil if it is accepted.
    func admit(_ welcome: Welcome) -> String? { self.cluster.admit(welcome.node, clusterID: welcome.clusterID) }

    /// Discards everything that is known, and describes `cluster` from now on.
    func reset(to cluster: ExpectedCluster) {
        self.cluster = cluster
        self.report = nil
        self.reportedTime = nil
        self.members = []
        self.ringMembers = []
        self.ring = nil
        self.generation += 1
    }

    /// Takes in what a node said, unless it is of another cluster. The ring is computed again only if it has changed.
    package func learn(_ report: StatusReport) {
        guard self.cluster.learn(report) else { return }
        self.report = report
        if let time = report.clusterTime { self.reportedTime = (time, .now()) }
        let members = report.members.map(\.record).filter { $0.state != .removed }.sorted { $0.node < $1.node }
        if members != self.members {
            self.members = members
            self.generation += 1
        }
        let all = report.members.map(\.record).sorted { $0.node < $1.node }
        let owners = RingPlaces.owners(of: all).map { member in
            RingMember(
                node: member.record.node, place: member.place, weight: member.record.weight, zone: member.record.zone)
        }
        let options = try? RingOptions(
            partitionCount: Int(report.partitionCount), replicas: Int(report.replicas)
        )
        guard let options, owners != self.ringMembers || options != self.ring?.options else { return }
        self.ringMembers = owners
        // A ring that cannot be computed costs a hop, no more: any node forwards what it does not own.
        self.ring = owners.isEmpty ? nil : try? Ring(members: owners, options: options)
        self.generation += 1
    }

    /// The cluster's time, carried forward from the newest report by the monotonic clock; nil until a report has told it.
    ///
    /// It lags by the time that the report was under way, so nothing looks expired too early.
    var clusterTime: WallTime? {
        guard let (time, arrival) = self.reportedTime else { return nil }
        let elapsed = UInt64(clamping: (NIODeadline.now() - arrival).nanoseconds / 1_000_000)
        return WallTime(milliseconds: time.milliseconds &+ elapsed)
    }

    /// The hash of the placement computed here; equal to the `ringHash` of every node that agrees.
    package var ringHash: UInt64? { self.ring?.hash }

    /// The primaries of `name`, in preference order; empty while the ring is unknown.
    package func owners(of name: ObjectName) -> ArraySlice<NodeID> {
        guard let ring = self.ring else { return [] }
        return ring.owners(of: ring.partition(of: name.token))
    }
}
