package import GyreBase
package import GyreMembership
package import GyreMessages
package import GyreRing
import NIOCore

/// The members and the ring of a cluster, as known to the clients on one event loop.
///
/// One `RoutedClient` maintains the view from status reports, and other clients on the same loop may share it. It is
/// not `Sendable`, and is confined to that loop.
package final class ClusterView {
    /// The newest report; nil until the first.
    package private(set) var report: NodeStatus?
    /// The ring, computed locally from the members in the same way as on the nodes; nil until a report provides enough
    /// data.
    package private(set) var ring: Ring?
    /// Members that are not removed, sorted by node.
    package private(set) var members: [MemberRecord] = []
    /// Incremented whenever `ring` or `members` changes.
    package private(set) var generation: UInt64 = 0
    /// Asks the client that maintains this view to fetch a new report soon.
    var onStale: (() -> Void)?
    /// The cluster that this view describes.
    private(set) var cluster: ExpectedCluster

    private var ringMembers: [RingMember] = []
    /// The cluster's time in the newest report that had one, and when that report arrived.
    private var reportedTime: (time: WallTime, at: NIODeadline)?

    /// Creates an empty view that expects `clusterID`, if one is given.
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

    /// Updates the view from `report`, unless it comes from another cluster. The ring is recomputed only if its inputs
    /// have changed.
    package func learn(_ report: NodeStatus) {
        guard self.cluster.learn(report) else { return }
        self.report = report
        // A node that has just started may know too few clocks to outvote its own.
        if report.clock.disputeMilliseconds == nil { self.reportedTime = (report.clock.clusterTime, .now()) }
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
        // It is safe to drop the error. Without a ring, a request only takes an extra hop, because nodes forward it.
        self.ring = owners.isEmpty ? nil : try? Ring(members: owners, options: options)
        self.generation += 1
    }

    /// The cluster time from the newest report, advanced by the monotonic clock; nil before the first report.
    ///
    /// It lags by the transit time of the report, so a value never appears to expire early.
    var clusterTime: WallTime? {
        guard let (time, arrival) = self.reportedTime else { return nil }
        let elapsed = UInt64(clamping: (NIODeadline.now() - arrival).nanoseconds / 1_000_000)
        return WallTime(milliseconds: time.milliseconds &+ elapsed)
    }

    /// The hash of the locally computed ring. It equals the `ringHash` of every node that has the same ring.
    package var ringHash: UInt64? { self.ring?.hash }

    /// The primaries of `name`, in preference order; empty while the ring is unknown.
    package func owners(of name: ObjectName) -> ArraySlice<NodeID> {
        guard let ring = self.ring else { return [] }
        return ring.owners(of: ring.partition(of: name.token))
    }
}
