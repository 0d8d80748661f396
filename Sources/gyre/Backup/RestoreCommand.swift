import ArgumentParser
import GyreBackup
import GyreClient
import GyreReports

/// Puts a backup into a cluster.
struct RestoreCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "restore",
        abstract: "Put a backup into this cluster.",
        discussion: """
            The cluster may have any size and other names than the one that the backup is of. What was written after the \
            backup began stays, unless --overwrite is given. Keys that an earlier restore has written, that nobody has \
            changed since and that this backup no longer has are removed; other keys stay. A restore that was interrupted \
            is started again.
            """
    )

    @OptionGroup var cluster: ClusterOptions
    @Argument(help: "Where the backups are kept.", completion: .directory) var directory: String
    @Option(help: "The name of the backup. Default: the newest; 'gyre backup --list DIR' shows all.") var backup:
        String?
    @Option(help: "Only keys of this bucket.") var bucket: String?
    @Flag(help: "Also replace what was written after the backup began.") var overwrite = false
    @Flag(help: "Compare and count, but change nothing.") var dryRun = false

    func run() async throws {
        let meter = WorkMeter(isQuiet: self.cluster.json)
        try await self.cluster.withClient { client in
            var options = RestoreOptions()
            options.backup = self.backup
            options.bucket = self.bucket
            options.replacesNewer = self.overwrite
            options.isDry = self.dryRun
            let restore = Restore(client, BackupDirectory(self.directory), options, meter)
            let (receipt, counts) = try await restore.run()
            meter.end()
            if self.cluster.json { return StandardStreams.writeLine(counts.json(receipt, isDry: self.dryRun).line) }
            for line in counts.lines(receipt, isDry: self.dryRun) { StandardStreams.writeLine(line) }
        }
    }
}

extension RestoreCounts {
    fileprivate func json(_ receipt: BackupReceipt, isDry: Bool) -> JSONText {
        .object([
            ("backup", .text(receipt.backup)), ("keys", .unsigned(self.all)), ("written", .unsigned(self.written)),
            ("same", .unsigned(self.same)), ("newer", .unsigned(self.newer)), ("expired", .unsigned(self.expired)),
            ("removed", .unsigned(self.removed)), ("dry_run", .bool(isDry)),
        ])
    }

    fileprivate func lines(_ receipt: BackupReceipt, isDry: Bool) -> [String] {
        var lines = [
            "backup   \(receipt.backup) of cluster \(receipt.cluster)",
            "written  \(self.written) keys",
            "same     \(self.same) keys were as in the backup",
        ]
        if self.newer > 0 {
            lines.append(
                "newer    \(self.newer) keys were written after the backup began and stay; --overwrite replaces them")
        }
        if self.expired > 0 { lines.append("expired  \(self.expired) keys") }
        if self.removed > 0 { lines.append("removed  \(self.removed) keys that the backup no longer has") }
        return lines + [isDry ? "nothing was changed" : "done"]
    }
}
