import GyreAdmin
import GyreClient
import GyreMembership
import GyreMessages
import GyreReports

/// The part of a receipt that tells a cluster from one on copies of its disks, which has the same ID.
///
/// See docs/internals/backups.md#copied-disks.
struct BackupOrigin: Codable, Hashable, Sendable {
    let serial: BackupSerial
    /// The advertised addresses of the members.
    let addresses: [String]

    var json: JSONText {
        let serial = JSONText.object([
            ("series", .unsigned(self.serial.series)), ("number", .unsigned(self.serial.number)),
        ])
        return .object([("serial", serial), ("addresses", .list(self.addresses.map(JSONText.text)))])
    }

    /// Has a majority of the nodes store the serial of a new backup. Without `previous`, it begins a new series.
    static func register(after previous: BackupOrigin?, with run: BackupRun) async throws -> BackupOrigin {
        // Many JSON parsers round larger numbers.
        let series = previous?.serial.series ?? UInt64.random(in: 0..<1 << 53)
        let serial = try await run.audience.ledger().nextSerial(in: series)
        try await run.store(serial)
        return BackupOrigin(serial: serial, addresses: run.audience.members.map(\.address.description).sorted())
    }

    /// Fails unless the cluster with this status took `latest`, the newest backup with its ID in the destination `path`.
    static func check(_ latest: BackupReceipt, in path: String, _ status: ClusterStatus, _ audience: BackupAudience)
        async throws
    {
        guard let origin = latest.origin else { return }
        // Only the nodes that answered count, because a member whose disk was not copied keeps its old address.
        let addresses = status.reports.compactMap { report in
            report.members.first { $0.record.node == report.me }?.record.address.description
        }
        let reason: String
        if Set(addresses).isDisjoint(with: origin.addresses) {
            reason = "was taken from nodes at other addresses (\(someOf(origin.addresses)))"
        } else if try await !audience.ledger(orUntil: { $0.knows(origin.serial) }).knows(origin.serial) {
            reason = "has this cluster's ID, but the nodes have no record of it"
        } else {
            return
        }
        throw BackupError(
            "backup \(latest.backup) in \(path) \(reason), so no backup was written or deleted. A cluster on copied "
                + "disks needs its own destination. If this cluster is the original, or has replaced it after a move "
                + "or a rollback, run the backup once with --take-over.")
    }
}
