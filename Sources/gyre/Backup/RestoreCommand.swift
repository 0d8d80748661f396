import ArgumentParser
import GyreBackup
import GyreBase
import GyreClient
import GyreReports
import NIOCore

/// Puts a backup into a cluster.
struct RestoreCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "restore",
        abstract: "Put a backup, or some of its keys, into this cluster.",
        discussion: """
            The cluster may have any size and other names than the one that the backup is of. Keys and properties of buckets \
            that were written since the backup stay and are listed, unless --overwrite is given. Keys that an earlier restore \
            has written, that nobody has changed since and that this backup no longer has are removed; other keys stay. A \
            restore that was interrupted is started again. Keys and buckets that the cluster refuses are listed, the rest is \
            restored, and the exit code is not 0.

            A restore of everything adds the users that the cluster has never had, and turns auth on in a new cluster if the \
            backup's had it on. With --key, --prefix or --into nothing but those keys is touched.
            """
    )

    @OptionGroup var cluster: ClusterOptions
    @Argument(help: "Where the backups are kept, or the folder of one.", completion: .directory) var directory: String
    @Option(help: "The name of the backup. Default: the newest; 'gyre backup --list DIR' shows all.") var backup:
        String?
    @Option(help: "Only keys of this bucket.") var bucket: String?
    @Option(name: .customLong("key"), parsing: .unconditionalSingleValue, help: "Only this key; repeatable.")
    var keys: [KeyText] = []
    @Option(name: .customLong("prefix"), help: "Only keys that begin with this; repeatable.") var prefixes: [String] =
        []
    @Option(help: ArgumentHelp("Put the keys into this bucket instead of their own.", valueName: "bucket"))
    var into: String?
    @Flag(help: "Also replace keys and properties that were written since the backup; never users.") var overwrite =
        false
    @Flag(help: "Leave users and auth as they are.") var noUsers = false
    @Flag(help: "Compare and count, but change nothing.") var dryRun = false

    func validate() throws {
        // As a rule it is a variable of a script that was not set.
        guard !self.prefixes.contains("") else { throw ValidationError("--prefix is empty; leave it out for all keys") }
        guard self.into != "gyre" else {
            throw ValidationError("the bucket 'gyre' has the notes of restores; take another")
        }
        if let into = self.into, !(1...ObjectName.bucketBytesMax).contains(into.utf8.count) {
            throw ValidationError("--into takes a bucket, which has 1 to \(ObjectName.bucketBytesMax) bytes")
        }
    }

    func run() async throws {
        try await self.cluster.withClient { client in try await reportingLack { try await self.restore(client) } }
    }

    private func restore(_ client: GyreClient) async throws {
        let place = try BackupPlace(self.directory, backup: self.backup)
        var options = RestoreOptions()
        options.backup = place.backup
        options.selection = KeySelection(bucket: self.bucket, keys: self.keys.map(\.bytes), prefixes: self.prefixes)
        options.into = self.into.map { ByteBuffer(string: $0) }
        options.replacesNewer = self.overwrite
        options.wantsUsers = !self.noUsers
        options.isDry = self.dryRun
        let meter = WorkMeter(isQuiet: self.cluster.json)
        let report = try await Restore(client, place.directory, options, meter).run()
        meter.end()
        let text = RestoreText(report: report, into: self.into, isDry: self.dryRun)
        for line in self.cluster.json ? [text.json.line] : text.lines { StandardStreams.writeLine(line) }
        let failures = report.failures
        if let failure = report.users?.failure {
            let keys = failures.isEmpty ? "the keys are" : "not all keys are"
            StandardStreams.writeError("gyre: \(keys) restored, and auth could not be set: \(failure)")
            throw ExitCode.quorumMissed
        }
        try failures.exitIfAny(of: "restore")
    }
}
