import GyreBase
import GyreLevelDB
import GyreMembership
import GyreMessages
import GyreStorage
import Logging
import NIOCore

/// The one migration that rewrites records: those of a bucket that an earlier release has stored under the name of an
/// ordered one (docs/internals/queries.md#earlier-buckets-with-such-a-name).
extension Migration {
    /// Converts such records if the store has any. Returns true if it has done so, and the store must be opened again.
    static func convertOrderedKeys(
        in directory: DataDirectory, _ options: ServerOptions, _ tls: ServerTLS?, on loop: any EventLoop, _ log: Logger
    ) async throws(ServerError) -> Bool {
        let conversion = OrderedKeyConversion(of: directory.engine)
        if !conversion.isInterrupted {
            guard directory.identity.format < .current, let bucket = try Self.storing(conversion.firstBucket) else {
                return false
            }
            let question = StatusSurvey(cluster: options.cluster, clusterID: directory.identity.clusterID, tls: tls)
            let addresses = Set(options.otherSeeds + MembersNote(in: options.dataDirectory).addresses).sorted()
            let answers = await question.ask(addresses, on: loop)
            if let obstacle = Self.obstacle(to: conversion, of: directory, options, answers) {
                throw .refused(
                    "the bucket '\(bucket)' is an ordered bucket in this version, so its keys must move to other "
                        + "nodes, which cannot be rolled back. \(obstacle)")
            }
            try Self.storing(conversion.begin)
        }
        do throws(DataDirectoryError) { try directory.note { $0.format = .current } } catch {
            throw .storage("\(error)")
        }
        let count = try Self.storing(conversion.run)
        log.notice(
            "converted the keys of ordered buckets, which can be used once they have reached their new owners",
            metadata: ["records": "\(count)", "format": "\(FormatVersion.current)"])
        return true
    }

    private static func obstacle(
        to conversion: OrderedKeyConversion, of directory: DataDirectory, _ options: ServerOptions,
        _ answers: StatusSurvey.Answers
    ) -> String? {
        let older = answers.reports.first { _, report in
            report.members.contains { $0.record.node == report.me && $0.record.format < .current }
        }
        if let (address, _) = older {
            return "The node at \(address) still runs \(FormatVersion.previousRelease). "
                + "To upgrade, stop all nodes, and then start each of them with the new version"
        }
        if options.holdsFormat { return "Take a backup with the old version, and then start without hold-format" }
        guard conversion.hasOpenTransaction || directory.engine.recovered.gaps.hasGaps else { return nil }
        return "The node has an open transaction or has lost records. Run all nodes with the old version until "
            + "'gyre status' reports no problem, and then stop them"
    }

    private static func storing<Value>(_ body: () throws(StorageFailure) -> Value) throws(ServerError) -> Value {
        do { return try body() } catch { throw .storage("cannot convert the keys of ordered buckets: \(error)") }
    }
}
