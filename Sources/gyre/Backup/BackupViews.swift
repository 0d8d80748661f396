import ArgumentParser
import GyreBackup
import GyreBase
import GyreCausality
import GyreClient
import GyreReports
import GyreSystem
import NIOCore

/// The options of `gyre backup` that inspect existing backups without connecting to a cluster.
struct BackupViews {
    let place: BackupPlace
    let json: Bool

    private func open() throws -> StoredBackup {
        let name = try self.place.destination.chosen(self.place.backup, at: WallTime.current.milliseconds) {
            StandardStreams.writeError("gyre: \($0)")
        }
        let backup = try StoredBackup(self.place.destination, name)
        if self.place.backup == nil, let doubt = try backup.doubt() { StandardStreams.writeError("gyre: \(doubt)") }
        return backup
    }

    func printList() throws {
        let destination = self.place.destination
        let receipts = try self.place.all().map { name in (name, Result { try destination.receipt(of: name) }) }
        if receipts.isEmpty { try destination.checkExists() }
        if self.json { return StandardStreams.writeLine(JSONText.list(try receipts.map { try $0.1.get().json }).line) }
        var table = TextTable([
            .init("BACKUP"), .init("CLUSTER"), .init("KEYS", isNumber: true), .init("BYTES", isNumber: true),
            .init("USERS", isNumber: true), .init("CONSISTENT"),
        ])
        for case (let name, .success(let receipt)) in receipts {
            let users = receipt.users.map { "\($0)" } ?? "-"
            let consistent = receipt.isConsistent ? "yes" : "no"
            table.add([name, receipt.cluster, "\(receipt.keys)", byteText(receipt.bytes), users, consistent])
        }
        for line in table.lines { StandardStreams.writeLine(line) }
        // Errors are thrown after the table is printed, so that an unreadable backup does not hide the others.
        for (_, receipt) in receipts { _ = try receipt.get() }
    }

    func verify() throws {
        // Verification fails if the destination contains no backup.
        _ = try self.place.destination.chosen(self.place.backup)
        var verifier = BackupVerifier()
        var documents: [JSONText] = []
        var faults: [(name: String, error: BackupError)] = []
        for name in try self.place.all() {
            var fault: BackupError?
            do throws(BackupError) { try verifier.verify(try StoredBackup(self.place.destination, name)) } catch {
                guard !error.isStoreFailure || error.isArchived else { throw error }
                fault = error
                faults.append((name, error))
            }
            documents.append(
                .object([
                    ("backup", .text(name)), ("sound", .bool(fault == nil)),
                    ("archived", .bool(fault?.isArchived ?? false)),
                    ("fault", fault.map { .text($0.description) } ?? .null),
                ]))
            if !self.json { StandardStreams.writeLine("\(name)  \(fault?.description ?? "intact")") }
        }
        if self.json { StandardStreams.writeLine(JSONText.list(documents).line) }
        for (advice, group) in Dictionary(grouping: faults, by: { self.advice(for: $0.error) })
            .sorted(by: { $0.key < $1.key })
        {
            StandardStreams.writeError("gyre: \(someOf(group.map(\.name))) \(advice)")
        }
        if !faults.isEmpty { throw ExitCode.inputOutput }
    }

    /// Advises deleting a file only if it is known to be damaged.
    private func advice(for error: BackupError) -> String {
        if error.isArchived {
            return "cannot be verified or restored while objects are archived. Do not delete them. Retrieve them from "
                + "the archive, for example with 'aws s3api restore-object', and verify again."
        }
        let removal = error.damagedFile == nil ? "" : "delete the damaged file, and "
        return
            "cannot be restored. To get an intact backup, \(removal)run 'gyre backup \(self.place.destination.path)'."
    }

    /// Prints one key per line while reading the backup. If `selection` has no bucket, each line starts with the bucket
    /// and a tab.
    func printKeys(_ selection: KeySelection) throws {
        let backup = try self.open()
        var count = 0
        // Read the keys once in advance, so that a read error does not leave an incomplete JSON document.
        if self.json { try backup.forEach(selection) { _, _ in count += 1 } }
        let isAll = selection.bucket == nil && selection.prefixes.isEmpty
        if self.json, count > 0 || isAll {
            var separator = ""
            Self.write("{\"backup\":\(JSONText.text(backup.name).line),\"keys\":[")
            try backup.forEach(selection) { name, _ in
                Self.write(separator + JSONText.object(name.jsonFields).line)
                separator = ","
            }
            StandardStreams.writeLine("]}")
        } else if !self.json {
            try backup.forEach(selection) { name, _ in
                let words = selection.bucket == nil ? [name.bucket, name.key] : [name.key]
                StandardStreams.write((words.map { KeyText($0).word }.joined(separator: "\t") + "\n").utf8)
                count += 1
            }
        }
        if count == 0, !isAll { throw try backup.lack(of: selection) }
    }

    private static func write(_ text: String) { StandardStreams.write(StandardStreams.shown(text).utf8) }

    /// Prints the value as `gyre get` would have printed it when the backup began.
    func printValue(of key: KeyText, in bucket: String?, raw: Bool) throws {
        let backup = try self.open()
        var selection = KeySelection(bucket: bucket, keys: [key.bytes])
        selection.bucket = try backup.bucket(of: selection)
        let began = backup.receipt.beganMilliseconds
        try backup.forEach(selection) { name, shown in
            guard shown.versions.segments.isEmpty else {
                throw CommandFailure(
                    .usage, "the list is too large to print; use 'gyre restore --key' to restore it to a cluster")
            }
            try ValuePrinter(bucket: String(buffer: name.bucket), key: key, now: began, json: self.json, raw: raw)
                .print(GetResult(shown: shown, of: name), StoredCollection(shown: shown, at: began))
        }
    }
}

extension ObjectName {
    /// The JSON fields for the bucket and the key.
    var jsonFields: [(String, JSONText)] { [("bucket", .text(String(buffer: self.bucket))), KeyText(self.key).field] }
}
