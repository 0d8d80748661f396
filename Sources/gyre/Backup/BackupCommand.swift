import ArgumentParser
import GyreBackup
import GyreClient
import GyreReports
import GyreS3
import Synchronization

/// Backs up a running cluster to a directory or S3, or inspects existing backups.
struct BackupCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "backup",
        abstract: "Back up a running cluster to a directory or S3, or inspect existing backups.",
        discussion: """
            The first backup to a destination copies all keys. Later backups copy only the keys that have changed. If \
            a backup is interrupted, run the command again to resume it. Use 'gyre restore DESTINATION' to restore a \
            backup into any cluster.

            A backup is a consistent snapshot of the cluster: it contains every write that was acknowledged before it \
            started, and each transaction entirely or not at all. Writes pause briefly while the snapshot is taken. If \
            too many nodes are down to guarantee consistency, the backup is kept, but the exit code is 2. The same \
            applies if user accounts are omitted without --no-users. To include them, connect through admin.sock, or \
            log in as a user with the admin permission on all buckets (admin:*).

            For s3://BUCKET/PREFIX, set AWS_REGION. Credentials come from AWS_ACCESS_KEY_ID and \
            AWS_SECRET_ACCESS_KEY, a web identity token, a profile or the container. For a store other than Amazon \
            S3, also set AWS_ENDPOINT_URL. The region and the endpoint can also come from the profile.

            The --keep options can be combined, and a backup stays if any of them keeps it. If old backups cannot be \
            deleted, the exit code is 4 with --keep-daily, --keep-weekly or --keep-monthly, and 74 with only --keep.

            The options --list, --verify, --keys and --get inspect existing backups. They do not create a backup or \
            connect to a cluster.

            With --json, the command prints the receipt, which it also saves as receipt.json. 'consistent' tells \
            whether the backup is one point in time, 'pause_ms' is the longest pause of writes, 'keys_fetched' counts \
            the records read, including tombstones, and 'silent' lists the nodes that were down or failed.
            """
    )

    @Argument(
        help:
            "Directory or s3://BUCKET/PREFIX that holds the backups. To inspect one backup, you can also give its subdirectory.",
        completion: .directory, transform: HomePath.expanded)
    var destination: String
    @Option(
        help: """
            Keep only this many of the cluster's newest backups, and delete older ones. If the cluster has lost more \
            than half of its keys, the last backup from before the loss is also kept. Default: keep all.
            """
    )
    var keep: Int?
    @Option(help: "Keep the newest backup of each of this many days (UTC). Days without a backup do not count.")
    var keepDaily: Int?
    @Option(help: "Keep the newest backup of each of this many weeks, which begin on Monday.") var keepWeekly: Int?
    @Option(help: "Keep the newest backup of each of this many months.") var keepMonthly: Int?
    @Option(
        help: """
            Report the backups to this destination as overdue when the last successful one is older than this, for \
            example 26h. A unit is required. The limit stays in effect until you change it or use --forget.
            """
    )
    var maxAge: MaxAgeText?
    @Flag(
        help: """
            Stop monitoring this destination: clear its --max-age limit and its recorded results. No backup is created \
            or deleted.
            """
    )
    var forget = false
    @Flag(
        help: """
            Create a full backup although another copy of this cluster may be using the destination, and refuse that \
            copy from then on. Use this once after you move a cluster or roll its disks back, and never in a schedule.
            """
    )
    var takeOver = false
    @Flag(help: "Do not back up user accounts.") var noUsers = false
    @Option(help: ArgumentHelp("Have S3 encrypt the backup with this KMS key (an ID, alias or ARN).", valueName: "key"))
    var s3KmsKey: String?
    @OptionGroup var role: InstanceRoleFlag
    @Flag(help: "List the backups in the destination.") var list = false
    @Flag(help: "Check that the backups are intact and can be restored.") var verify = false
    @Flag(help: "List the keys in a backup.") var keys = false
    @Option(
        parsing: .unconditional, help: ArgumentHelp("Print the value that this key has in a backup.", valueName: "key"))
    var get: KeyText?
    @Option(
        help: """
            Name of the backup to inspect. Default: all backups for --list and --verify, the newest for --keys and \
            --get.
            """
    )
    var backup: String?
    @Option(help: "With --keys or --get: look only in this bucket.") var bucket: String?
    @Option(help: "With --keys: list only the keys that start with this prefix.") var prefix: String?
    @Flag(help: "With --get: print only the raw bytes of the value.") var raw = false
    @OptionGroup var cluster: ClusterOptions

    private var viewCount: Int { [self.list, self.verify, self.keys, self.get != nil].count { $0 } }

    private var retention: Retention {
        Retention(last: self.keep, daily: self.keepDaily, weekly: self.keepWeekly, monthly: self.keepMonthly)
    }

    func validate() throws {
        let counts = [
            ("--keep", self.keep), ("--keep-daily", self.keepDaily), ("--keep-weekly", self.keepWeekly),
            ("--keep-monthly", self.keepMonthly),
        ]
        for (option, count) in counts where count ?? 1 < 1 { throw ValidationError("\(option) must be at least 1") }
        let hasBackupOptions = !self.retention.keepsAll || self.noUsers || self.maxAge != nil || self.s3KmsKey != nil
        let faults: [(Bool, String)] = [
            (
                self.forget && (hasBackupOptions || self.viewCount > 0),
                "--forget cannot be used with other backup options"
            ),
            (self.takeOver && (self.forget || self.viewCount > 0), "--take-over applies only when creating a backup"),
            (self.s3KmsKey == "", "--s3-kms-key must not be empty"),
            (self.viewCount > 1, "use only one of --list, --verify, --keys and --get"),
            (
                hasBackupOptions && self.viewCount > 0 && !self.list,
                "--keep, --max-age, --no-users and --s3-kms-key apply when creating a backup, so they cannot be "
                    + "used with --verify, --keys or --get"
            ),
            (self.backup != nil && self.viewCount == 0, "--backup requires --list, --verify, --keys or --get"),
            (
                self.bucket != nil && !self.keys && self.get == nil,
                "--bucket requires --keys or --get; a backup always contains all buckets"
            ),
            (self.prefix != nil && !self.keys, "--prefix requires --keys; a backup always contains all keys"),
            (self.raw && (self.get == nil || self.cluster.json), "--raw requires --get and cannot be used with --json"),
        ]
        if let fault = faults.first(where: \.0) { throw ValidationError(fault.1) }
    }

    func run() async throws {
        guard self.viewCount == 0 else {
            return try await reportingFailures(json: self.cluster.json) { try await reportingLack(self.show) }
        }
        guard !self.forget else { return try await self.stopMonitoring() }
        let meter = WorkMeter(isQuiet: self.cluster.json)
        var options = BackupOptions()
        options.retention = self.retention
        options.wantsUsers = !self.noUsers
        options.takesOver = self.takeOver
        options.maxAge = self.maxAge?.time.duration
        try await self.cluster.withClient { client in
            var s3Options = self.role.options
            s3Options.kmsKey = self.s3KmsKey
            let backup = Backup(client, try BackupLocation(self.destination, s3Options: s3Options), options, meter)
            do {
                let receipt = try await Self.runUntilSignal(backup, meter)
                meter.end()
                try self.report(receipt, cleanupFailure: nil)
            } catch let failure as CleanupFailure {
                meter.end()
                guard self.retention.usesAge else { throw BackupError(failure.description) }
                try self.report(failure.receipt, cleanupFailure: failure)
            }
        }
    }

    /// Prints the receipt, and throws the exit code of a backup that is stored but not a full success.
    private func report(_ receipt: BackupReceipt, cleanupFailure: CleanupFailure?) throws {
        let problems = [cleanupFailure?.description, receipt.shortcoming].compactMap { $0 }
        for line in self.cluster.json ? [receipt.json.line] : receipt.lines + (problems.isEmpty ? ["done"] : []) {
            StandardStreams.writeLine(line)
        }
        for problem in problems { StandardStreams.writeError("gyre: \(problem)") }
        // This code takes precedence, because schedules do not repeat a backup after a failed cleanup.
        if receipt.shortcoming != nil { throw ExitCode.quorumMissed }
        if cleanupFailure != nil { throw ExitCode.cleanupFailed }
    }

    /// Runs the backup. SIGINT or SIGTERM cancels it, after which it reports its failure and releases its lease.
    private static func runUntilSignal(_ backup: Backup, _ meter: WorkMeter) async throws -> BackupReceipt {
        let received = ReceivedSignal()
        let work = Task { try await backup.run() }
        let signals = await StopSignals { signal in
            received.number.store(signal, ordering: .sequentiallyConsistent)
            work.cancel()
        }
        defer { signals.cancel() }
        do { return try await work.value } catch {
            let signal = received.number.load(ordering: .sequentiallyConsistent)
            guard signal != 0 else { throw error }
            meter.end()
            throw CommandFailure(.interrupted(by: signal), "the backup was interrupted; run it again to resume")
        }
    }

    private func stopMonitoring() async throws {
        try await self.cluster.withClient { client in
            let location = try BackupLocation(self.destination)
            let name = location.canonicalName
            try await BackupRun.forget(client, location: location)
            let json = JSONText.object([("forgotten", .text(name))])
            StandardStreams.writeLine(self.cluster.json ? json.line : "backups to \(name) are no longer monitored")
        }
    }

    private func show() throws {
        let place = try BackupPlace(self.destination, backup: self.backup, s3Options: self.role.options)
        let views = BackupViews(place: place, json: self.cluster.json)
        if let key = self.get { return try views.printValue(of: key, in: self.bucket, raw: self.raw) }
        if self.keys {
            return try views.printKeys(KeySelection(bucket: self.bucket, prefixes: self.prefix.map { [$0] } ?? []))
        }
        if self.verify { try views.verify() } else { try views.printList() }
    }
}

private final class ReceivedSignal: Sendable {
    let number = Atomic<Int32>(0)
}

/// The value of `--max-age`. It needs a unit, because a bare 26 is more likely to mean hours than seconds.
struct MaxAgeText: ExpressibleByArgument {
    let time: TimeText

    init?(argument: String) {
        guard argument.contains(where: \.isLetter), let time = TimeText(argument: argument) else { return nil }
        self.time = time
    }
}

extension BackupReceipt {
    /// A human-readable statement of whether the backup is a consistent cut.
    var consistencyText: String {
        self.isConsistent
            ? "consistent" : "not consistent: the backup may miss writes and contain parts of transactions"
    }

    /// The receipt as human-readable lines.
    var lines: [String] {
        let seconds = Double(self.endedMilliseconds &- self.beganMilliseconds) / 1_000
        var lines = [
            "backup   \(self.backup)",
            "cluster  \(self.cluster)",
            "keys     \(self.keys), \(byteText(self.bytes))",
            "users    \(self.users.map { "\($0)" } ?? "not included")",
            "copied   \(countText(self.keysFetched, "record")), \(byteText(self.bytesWritten)) written in \(seconds) s",
        ]
        let pause = self.isConsistent ? "; writes paused for up to \(self.pauseMilliseconds ?? 0) ms" : ""
        lines.append("cut      \(self.consistencyText)\(pause)")
        if !self.silent.isEmpty {
            let names = self.silent.joined(separator: ", ")
            lines.append("silent   \(names) did not respond, but a majority of the replicas of every key did")
        }
        if !self.deletedBackups.isEmpty { lines.append("deleted  \(self.deletedBackups.joined(separator: ", "))") }
        return lines
    }
}
