import GyreBase
import GyreLevelDB
import GyreMembership
import GyreMessages
import Logging
import NIOCore

/// Brings a data directory of any earlier release to the previous release's format, before the node starts
/// (docs/operating/upgrade.md).
///
/// Apart from moving the keys of ordered buckets, it rewrites no record, because that would change its digest and take
/// time in proportion to the data. The format is recorded last and atomically, so a crash only repeats the migration.
enum Migration {
    /// Throws if the directory must be neither migrated nor created. This runs before the directory is opened, so a
    /// refusal changes nothing.
    static func checkBeforeOpening(
        _ options: ServerOptions, _ tls: ServerTLS?, on loop: any EventLoop
    ) async throws(ServerError) {
        let identity = DataDirectory.storedIdentity(in: options.dataDirectory)
        // `IdentityCheck` asks the seeds of a migrated directory, together with its stored members.
        guard identity?.needsMigration ?? true else { return }
        let question = StatusSurvey(cluster: options.cluster, clusterID: identity?.clusterID, tls: tls)
        // Members that only the store lists are asked by `IdentityCheck`, after it has been opened.
        let addresses = Set(options.otherSeeds + MembersNote(in: options.dataDirectory).addresses).sorted()
        try Self.refuseOlderCluster(await question.ask(addresses, on: loop))
        if let identity { try Self.checkHold(options, identity) }
    }

    /// Throws if a node that answered runs a version before the previous release, or can still be rolled back to one.
    /// This node could not talk to the former, and would raise the format of the latter's whole cluster.
    static func refuseOlderCluster(_ answers: StatusSurvey.Answers) throws(ServerError) {
        let release = FormatVersion.previousRelease
        if let address = answers.outdated.first {
            throw .refused(
                "the node at \(address) runs a version before \(release), so this version cannot join its cluster. "
                    + "To upgrade, stop all nodes, and then start each of them with the new version")
        }
        for (address, report) in answers.reports where report.ringEpoch > 0 {
            guard let record = report.members.first(where: { $0.record.node == report.me })?.record,
                record.diskFormat.predatesPreviousRelease
            else { continue }
            throw .refused(
                "the node at \(address) has not finished its upgrade to \(release): it still uses format "
                    + "\(record.diskFormat), which this version would raise. To finish that upgrade, start all nodes "
                    + "with \(release) and run 'gyre settings set hold-format=off'. Alternatively, stop all nodes, "
                    + "and then start each of them with the new version")
        }
    }

    /// Migrates the open directory if necessary. The caller has asked the stored members, and recorded N and Q.
    static func finish(_ directory: DataDirectory, _ options: ServerOptions, _ log: Logger) throws(ServerError) {
        let identity = directory.identity
        guard identity.needsMigration else { return }
        // The format is known only now if `identity.json` was recovered from the store.
        try Self.checkHold(options, identity)
        do throws(DataDirectoryError) { try directory.note { $0.migrate() } } catch { throw .storage("\(error)") }
        log.notice(
            "migrated the data directory; versions before \(FormatVersion.previousRelease) can no longer open it",
            metadata: ["from_format": "\(identity.format)", "format": "\(FormatVersion.previous)"])
    }

    private static func checkHold(_ options: ServerOptions, _ identity: NodeIdentity) throws(ServerError) {
        guard options.holdsFormat, identity.format.predatesPreviousRelease else { return }
        throw .refused(
            "hold-format is on, but the data directory \(options.dataDirectory) has format \(identity.format) and must "
                + "be migrated, which ends the possibility of a rollback to versions before "
                + "\(FormatVersion.previousRelease). Take a backup with the old version, stop all nodes, and then start "
                + "each of them without hold-format")
    }
}
