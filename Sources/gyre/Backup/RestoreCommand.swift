import ArgumentParser
import GyreBackup
import GyreBase
import GyreClient
import GyreReports
import GyreS3
import NIOCore

/// Restores a backup into a cluster.
struct RestoreCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "restore",
        abstract: "Restore a backup, or selected keys from it, into a cluster.",
        discussion: """
            The target cluster can differ from the original in size, name and node names. If a restore is \
            interrupted, run the command again to resume it.

            Keys and bucket properties that were written after the backup started are listed and left unchanged, \
            unless you use --overwrite. Keys that are not in the backup are also left unchanged, with one exception: \
            a key is deleted if it was restored from an earlier backup of the same cluster and has not been modified \
            since.

            If the cluster rejects a key or a bucket, the restore lists it, continues with the rest, and exits with a \
            nonzero code.

            A full restore also adds the backup's users, except those that exist or were removed in the target \
            cluster. If the original cluster required authentication and the target cluster is new, the restore turns \
            authentication on. With --key, --prefix or --into, only the selected keys are changed.
            """
    )

    @Argument(
        help: "Directory or s3://BUCKET/PREFIX that holds the backups, or the subdirectory of one backup.",
        completion: .directory, transform: HomePath.expanded)
    var destination: String
    @Option(help: "Name of the backup to restore, as shown by 'gyre backup --list DESTINATION'. Default: the newest.")
    var backup: String?
    @Option(help: "Restore only the keys of this bucket.") var bucket: String?
    @Option(
        name: .customLong("key"), parsing: .unconditionalSingleValue, help: "Restore only this key. Can be repeated.")
    var keys: [KeyText] = []
    @Option(name: .customLong("prefix"), help: "Restore only the keys that start with this prefix. Can be repeated.")
    var prefixes: [String] = []
    @Option(
        help: ArgumentHelp("Restore the keys into this bucket instead of their original bucket.", valueName: "bucket"))
    var into: String?
    @Flag(
        help: """
            Also replace keys and bucket properties that were written after the backup started. Users are never \
            replaced.
            """
    )
    var overwrite = false
    @Flag(
        help: """
            Change nothing if the restore would delete more keys than the backup has. This is the default, and \
            protects a standby cluster from a flush of its source.
            """
    )
    var refuseMassDeletion = false
    @Flag(help: "Proceed even if the restore deletes more keys than the backup has.") var allowMassDeletion = false
    @Flag(help: "Do not restore users or the authentication mode.") var noUsers = false
    @Flag(help: "Report what would be restored, without changing anything.") var dryRun = false
    @OptionGroup var role: InstanceRoleFlag
    @OptionGroup var cluster: ClusterOptions

    func validate() throws {
        guard !(self.refuseMassDeletion && self.allowMassDeletion) else {
            throw ValidationError("use only one of --refuse-mass-deletion and --allow-mass-deletion")
        }
        // An empty prefix usually comes from an unset variable in a script.
        guard !self.prefixes.contains("") else {
            throw ValidationError("--prefix must not be empty; omit it to restore all keys")
        }
        guard self.into != "gyre" else {
            throw ValidationError("the bucket 'gyre' is reserved for internal data; choose another bucket for --into")
        }
        if let into = self.into, !(1...ObjectName.bucketBytesMax).contains(into.utf8.count) {
            throw ValidationError("--into must be a bucket name of 1 to \(ObjectName.bucketBytesMax) bytes")
        }
    }

    func run() async throws {
        try await self.cluster.withClient { client in try await reportingLack { try await self.restore(client) } }
    }

    private static func progress(of report: RestoreReport) -> String {
        var parts = ["writing at least \(countText(report.written, "key"))"]
        if report.removed > 0 { parts.append("deleting \(countText(report.removed, "key"))") }
        if !report.setBuckets.isEmpty {
            parts.append("setting the properties of \(countText(report.setBuckets.count, "bucket"))")
        }
        if let users = report.users?.added, !users.isEmpty { parts.append("adding \(countText(users.count, "user"))") }
        return "the restore stopped after " + parts.joined(separator: " and ")
    }

    private func warnOfDeletions(in report: RestoreReport, _ meter: WorkMeter) {
        if report.spared > 0 {
            meter.warn(
                "the restore did not delete \(countText(report.spared, "key")) that the backup lacks, because the "
                    + "backup is not consistent")
        }
        guard report.isMassDeletion else { return }
        let amount = "\(countText(report.removed, "key")), which is more than the backup has"
        if !self.dryRun {
            meter.warn("the restore deleted \(amount). To undo this, restore an earlier backup with --backup NAME.")
        } else if !self.allowMassDeletion {
            meter.warn("the restore would delete \(amount), so it requires --allow-mass-deletion")
        }
    }

    private func restore(_ client: GyreClient) async throws {
        let place = try BackupPlace(self.destination, backup: self.backup, s3Options: self.role.options)
        var options = RestoreOptions()
        options.backup = place.backup
        options.selection = KeySelection(bucket: self.bucket, keys: self.keys.map(\.bytes), prefixes: self.prefixes)
        options.into = self.into.map { ByteBuffer(string: $0) }
        options.replacesNewer = self.overwrite
        options.refusesMassDeletion = !self.allowMassDeletion
        options.wantsUsers = !self.noUsers
        options.isDry = self.dryRun
        let meter = WorkMeter(isQuiet: self.cluster.json)
        let report: RestoreReport
        var partial: RestoreReport?
        do {
            report = try await Restore(client, place.destination, options, meter).run { partial = $0 }
        } catch {
            meter.end()
            guard let partial else { throw error }
            throw partialFailure(error, after: Self.progress(of: partial))
        }
        meter.end()
        self.warnOfDeletions(in: report, meter)
        let text = RestoreText(report: report, into: self.into, isDry: self.dryRun)
        for line in self.cluster.json ? [text.json.line] : text.lines { StandardStreams.writeLine(line) }
        let failures = report.failures
        if let failure = report.users?.failure {
            let keys = failures.isEmpty ? "the keys were" : "not all keys were"
            StandardStreams.writeError("gyre: \(keys) restored, and setting the authentication mode failed: \(failure)")
            throw ExitCode.quorumMissed
        }
        try failures.exitIfAny(of: "restore")
    }
}
