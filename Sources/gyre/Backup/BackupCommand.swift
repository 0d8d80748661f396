import ArgumentParser
import GyreBackup
import GyreClient
import GyreReports

/// Copies all keys of a running cluster into a directory.
struct BackupCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "backup",
        abstract: "Copy all keys of the running cluster into a directory.",
        discussion: """
            The first backup in a directory copies everything, later ones what has changed. One that was interrupted goes on \
            where it was. What was acknowledged before it began is in it. 'gyre restore DIR' puts it back, into any cluster.
            """
    )

    @OptionGroup var cluster: ClusterOptions
    @Argument(help: "Where the backups are kept.", completion: .directory) var directory: String
    @Option(help: "Keep only that many backups of this cluster in the directory, the newest.") var keep: Int?
    @Flag(help: "Only list the backups in the directory.") var list = false

    func validate() throws {
        if let keep = self.keep, keep < 1 { throw ValidationError("--keep is at least 1") }
    }

    func run() async throws {
        let directory = BackupDirectory(self.directory)
        if self.list { return try await self.printList(directory) }
        let meter = WorkMeter(isQuiet: self.cluster.json)
        try await self.cluster.withClient { client in
            let receipt = try await Backup(client, directory, meter).run(keep: self.keep)
            meter.end()
            if self.cluster.json { return StandardStreams.writeLine(receipt.json.line) }
            for line in receipt.lines { StandardStreams.writeLine(line) }
        }
    }

    private func printList(_ directory: BackupDirectory) async throws {
        try await reportingFailures(json: self.cluster.json) {
            let receipts = try directory.backups().map { name in (name, Result { try directory.receipt(of: name) }) }
            if self.cluster.json {
                return StandardStreams.writeLine(JSONText.list(try receipts.map { try $0.1.get().json }).line)
            }
            var table = TextTable([
                .init("BACKUP"), .init("CLUSTER"), .init("KEYS", isNumber: true), .init("BYTES", isNumber: true),
            ])
            for case (let name, .success(let receipt)) in receipts {
                table.add([name, receipt.cluster, "\(receipt.keys)", byteText(receipt.bytes)])
            }
            for line in table.lines { StandardStreams.writeLine(line) }
            // One that cannot be read does not hide the others.
            for (_, receipt) in receipts { _ = try receipt.get() }
        }
    }
}

extension BackupReceipt {
    /// For people.
    var lines: [String] {
        let seconds = Double(self.endedMilliseconds &- self.beganMilliseconds) / 1_000
        var lines = [
            "backup   \(self.backup)",
            "cluster  \(self.cluster)",
            "keys     \(self.keys), \(byteText(self.bytes))",
            "copied   \(self.keysFetched) keys, \(byteText(self.bytesWritten)) written in \(seconds) s",
        ]
        if !self.silent.isEmpty {
            let names = self.silent.joined(separator: ", ")
            lines.append("silent   \(names); more than half of the owners of each key answered")
        }
        return lines + ["done"]
    }
}
