import GyreBase
import GyreClient
import GyreMembership
import GyreMessages
import GyreSystem

extension ClusterStatus {
    /// The cluster time, in milliseconds since 1970. The timestamps of values are compared with this, because the clock
    /// of the machine that runs the command may be wrong.
    var clock: UInt64 {
        (self.reports.first?.clock.clusterTime ?? .current).milliseconds
    }

    /// The cluster's ID; nil if it was migrated and has not received one yet.
    var clusterID: ClusterID? { self.reports.lazy.compactMap(\.clusterID).first }

    /// Whether the cluster can no longer return to the previous release.
    var hasAdoptedCurrent: Bool { self.members.contains(where: \.hasAdoptedCurrent) }

    /// The IDs of all nodes, including removed ones, in the form that a receipt stores.
    var nodeNames: [String] { self.members.map { "\($0.node)" } }
}
