package import GyreBase
package import GyreCausality
import GyreClient
import GyreMessages
import GyreReports
package import NIOCore

/// One finished backup, read without a cluster. Whatever is read is compared with its hash first. Safe from any thread.
package struct StoredBackup: Sendable {
    let directory: BackupDirectory
    /// The name of its folder.
    package let name: String
    /// What it says of itself.
    package let receipt: BackupReceipt
    /// The names of its indexes, in the order of the partitions.
    let indexes: [String]
    /// The properties of its buckets.
    let buckets: [BucketRecord]

    /// Opens the backup of that name, or the newest.
    package init(_ directory: BackupDirectory, _ name: String?) throws(BackupError) {
        self.directory = directory
        self.name = try directory.chosen(name)
        self.receipt = try directory.receipt(of: self.name)
        let listed = try directory.listedFiles(of: self.name)
        var partitionCount = 0
        if let first = listed.first(where: { $0.hasSuffix(".keys") }) {
            partitionCount = try directory.index(first, withObjects: false).partitionCount
        }
        self.indexes = try directory.indexes(of: self.name, listed: listed, partitionCount: partitionCount)
        self.buckets = try directory.part(BackupDirectory.bucketsName, of: self.name, hash: self.receipt.bucketsHash) {
            try BucketRecord.list(decoding: &$0)
        }
    }

    /// An earlier backup with far more keys: then this one may have been made after the accident.
    var fuller: BackupReceipt? {
        let receipts = ((try? self.directory.backups()) ?? []).reversed().lazy.compactMap {
            try? self.directory.receipt(of: $0)
        }
        return receipts.first {
            $0.backup < self.receipt.backup && $0.isOf(cluster: self.receipt.cluster, nodes: self.receipt.nodes)
                && $0.hasLostMost(by: self.receipt.keys)
        }
    }

    /// The warning for whoever gets this backup only because it is the newest.
    package var doubt: String? {
        self.fuller.map {
            "the newest backup has only \(countText(self.receipt.keys, "key")), but an earlier backup has "
                + "\($0.keys). To use the earlier backup, add --backup \($0.backup)"
        }
    }

    /// Its users, removed ones too; nil when it was made without them.
    func users() throws(BackupError) -> [UserRecord]? {
        guard let hash = self.receipt.usersHash else { return nil }
        return try self.directory.part(BackupDirectory.usersName, of: self.name, hash: hash) {
            try UsersFile.users(decoding: &$0)
        }
    }

    /// Checks every file and record of its keys. `sound` has the number of keys of each index that has passed, since backups share them.
    func checkKeys(sound: inout [String: UInt64]) throws(BackupError) {
        for name in self.indexes where sound[name] == nil {
            sound[name] = UInt64(
                try self.directory.wholeIndex(name).objects.count {
                    $0.object.place != nil && $0.name.bucket != SegmentID.bucket
                })
        }
        let keys = self.indexes.reduce(0) { $0 + sound[$1, default: 0] }
        guard keys == self.receipt.keys else {
            throw BackupError(
                "\(self.directory.path)/\(self.name) is damaged: it contains \(countText(keys, "key")), but its "
                    + "receipt lists \(self.receipt.keys)"
            )
        }
    }

    /// Checks all that a restore reads; see `checkKeys`.
    package func verify(sound: inout [String: UInt64]) throws(BackupError) {
        try self.checkKeys(sound: &sound)
        _ = try self.users()
    }

    // MARK: - Keys

    /// Whether a bucket had `conflicts=lww`.
    func showsOne(in bucket: ByteBuffer) -> Bool {
        let rule = self.buckets.first { $0.name.bytes == bucket }?.properties.siblings
        return rule ?? .standard(of: bucket) == .lastWriteWins
    }

    /// Calls `body` with each selected key that has a value, as a get would have shown it when the backup began.
    package func forEach(_ selection: KeySelection, _ body: (ObjectName, Siblings) throws -> Void) throws {
        let began = WallTime(milliseconds: self.receipt.beganMilliseconds)
        for name in self.indexes {
            let records = try SelectedRecords(self.directory, try self.directory.index(name), where: selection.has)
            for entry in records.entries {
                let kept = try records.siblings(of: entry)
                let shown =
                    self.showsOne(in: entry.name.bucket) ? kept.merged(at: began) : kept.hidingExpired(at: began)
                if !shown.versions.isEmpty { try body(entry.name, shown.withoutJournals()) }
            }
        }
    }

    /// Checks the selected records, and finds the one bucket that they are in; nil where nothing is selected and `mayBeEmpty`.
    /// - Throws: `NotInBackup` for a key, a prefix or a bucket without a value; `GyreError` where the keys are in several buckets.
    package func bucket(of selection: KeySelection, mayBeEmpty: Bool = false) throws -> ByteBuffer? {
        var (buckets, keys, prefixes) = (Set<ByteBuffer>(), selection.keys, selection.prefixes)
        var found: ByteBuffer?
        try self.forEach(selection) { name, _ in
            if found != name.bucket { buckets.insert(ByteBuffer(bytes: name.bucket.readableBytesView)) }
            found = name.bucket
            keys.remove(name.key)
            prefixes.removeAll { name.key.readableBytesView.starts(with: $0.readableBytesView) }
        }
        guard buckets.count <= 1 else {
            let names = someOf(buckets.map { String(buffer: $0) })
            throw GyreError(
                .badRequest, "the backup has matching keys in several buckets: \(names)",
                try: "choose one with --bucket NAME")
        }
        guard keys.isEmpty, prefixes.isEmpty, found != nil || mayBeEmpty else {
            var missing = selection
            (missing.keys, missing.prefixes) = (keys, prefixes)
            throw try self.lack(of: missing)
        }
        return found
    }

    /// Says that it has none of these keys, and which buckets it has if the bucket is none of them.
    package func lack(of selection: KeySelection) throws(BackupError) -> NotInBackup {
        var buckets: Set<ByteBuffer> = []
        for name in self.indexes {
            for (name, object) in try self.directory.index(name).objects where object.place != nil {
                if !buckets.contains(name.bucket) { buckets.insert(ByteBuffer(bytes: name.bucket.readableBytesView)) }
            }
        }
        func quoted(_ bytes: ByteBuffer) -> String { "'\(String(buffer: bytes))'" }
        let wanted = selection.keys.map(quoted) + selection.prefixes.map { "that starts with \(quoted($0))" }
        var text = "backup \(self.name) has no " + (wanted.isEmpty ? "keys" : "key \(someOf(wanted))")
        if let bucket = selection.bucket {
            text += " in bucket \(quoted(bucket))"
            if !buckets.isEmpty, !buckets.contains(bucket) {
                text += "; its buckets are \(someOf(buckets.map(quoted)))"
            }
        }
        return NotInBackup(description: text)
    }
}

/// Some records of one partition, with the files that they lie in and no others. Safe from any thread.
struct SelectedRecords: Sendable {
    struct Entry {
        let name: ObjectName
        let digest: UInt64
        let place: RecordPlace
    }

    private let directory: BackupDirectory
    private let files: [String]
    private var readers: [Int: FileReader] = [:]
    /// In storage order.
    let entries: [Entry]

    init(_ directory: BackupDirectory, _ index: PartitionIndex, where isChosen: (ObjectName) -> Bool)
        throws(BackupError)
    {
        self.directory = directory
        self.files = index.files
        self.entries = index.objects.compactMap { name, object in
            isChosen(name) ? object.place.map { Entry(name: name, digest: object.digest, place: $0) } : nil
        }
        for file in Set(self.entries.map(\.place.file)).sorted() {
            self.readers[file] = try FileReader(directory.file(index.files[file]))
        }
    }

    /// The record of one of `entries`, without its ballots. They order writes only within the cluster that issued them.
    func siblings(of entry: Entry) throws(BackupError) -> Siblings {
        guard let reader = self.readers[entry.place.file] else { preconditionFailure("an entry of another selection") }
        let file = self.files[entry.place.file]
        let record = try self.directory.record(
            of: entry.name, digest: entry.digest, at: entry.place, in: reader, named: file)
        guard let siblings = try? Siblings(encoded: Siblings.withoutBallots(record)) else {
            throw BackupError("\(self.directory.file(file)) was written by a newer version of Gyre")
        }
        return siblings
    }
}
