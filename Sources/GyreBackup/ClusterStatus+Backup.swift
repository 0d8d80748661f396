import GyreBase
import GyreClient
import GyreMembership
import GyreMessages
import GyreSystem

extension ClusterStatus {
    /// The cluster time, in milliseconds since 1970. The timestamps of values are compared with this, because the clock
    /// of the machine that runs the command may be wrong.
    var clock: UInt64 {
        self.reports.flatMap(\.counters).first { $0.name == StatusReport.clusterClock }?.value
            ?? WallTime.current.milliseconds
    }

    /// The cluster's ID; nil if its members are too old to have one.
    var clusterID: ClusterID? { self.reports.lazy.compactMap(\.clusterID).first }

    /// The IDs of all nodes, including removed ones, in the form that a receipt stores.
    var nodeNames: [String] { self.members.map { "\($0.node)" } }

    /// Whether every member supports `format`.
    func allRead(_ format: FormatVersion) -> Bool {
        self.members.allSatisfy { $0.state == .removed || $0.format >= format }
    }

    /// Throws if a node is too old to understand backup requests. Such a node would just close the connection.
    func requireBackups() throws(BackupError) {
        guard let old = self.members.first(where: { $0.state != .removed && $0.format == .unversioned }) else { return }
        throw BackupError(
            "node \(old.name) runs an older version of Gyre that does not support backups; upgrade it first")
    }
}
