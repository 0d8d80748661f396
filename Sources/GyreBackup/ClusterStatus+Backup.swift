import GyreBase
import GyreClient
import GyreMembership
import GyreMessages
import GyreSystem

extension ClusterStatus {
    /// What the cluster's clocks show, in milliseconds since 1970. Dates of values are compared with it, and never with the clock of the machine
    /// that runs the command, which may be wrong.
    var clock: UInt64 {
        self.reports.flatMap(\.counters).first { $0.name == StatusReport.clusterClock }?.value
            ?? WallTime.current.milliseconds
    }

    /// The cluster's ID; nil if its members are too old to have one.
    var clusterID: ClusterID? { self.reports.lazy.compactMap(\.clusterID).first }

    /// All nodes, also those that were removed, as a receipt names them.
    var nodeNames: [String] { self.members.map { "\($0.node)" } }

    /// Whether every member reads that format.
    func allRead(_ format: FormatVersion) -> Bool {
        self.members.allSatisfy { $0.state == .removed || $0.format >= format }
    }

    /// Refuses a cluster with nodes that do not know what backups ask; they would only close the connection.
    func requireBackups() throws(BackupError) {
        guard let old = self.members.first(where: { $0.state != .removed && $0.format == .unversioned }) else { return }
        throw BackupError(
            "node \(old.name) runs an older version of Gyre that does not support backups; upgrade it first")
    }
}
