package import GyreBase
package import GyreCausality
import GyreClient
import GyreMerkle
import GyreMessages
import GyreReports
package import NIOCore

/// One finished backup, which can be read without a cluster. All data is verified against its hash before it is used.
/// Thread-safe.
package struct StoredBackup: Sendable {
    let destination: BackupDestination
    /// The name of its folder.
    package let name: String
    package let receipt: BackupReceipt
    /// Where its indexes are.
    let layout: BackupLayout
    /// The properties of its buckets.
    let buckets: [BucketRecord]

    /// Opens the backup called `name`, or the newest if `name` is nil.
    package init(_ destination: BackupDestination, _ name: String?) throws(BackupError) {
        self.destination = destination
        self.name = try destination.chosen(name)
        self.receipt = try destination.receipt(of: self.name)
        if self.receipt.hasManifest {
            let manifest = try destination.manifest(of: self.name, self.receipt)
            guard !manifest.indexes.contains(nil) else {
                throw BackupError(
                    "\(destination.path)/\(self.name) is damaged: its manifest does not list every partition")
            }
            self.layout = .shared(manifest)
        } else {
            let listed = try destination.listedFiles(of: self.name)
            var count = 0
            if let first = listed.first(where: { $0.hasSuffix(DataFileKind.keys.suffix) }) {
                count = try destination.separateIndex(first, withObjects: false).partitionCount
            }
            self.layout = .separate(
                try destination.separateIndexes(of: self.name, listed: listed, partitionCount: count))
        }
        self.buckets = try destination.part(BackupNames.buckets, of: self.name, hash: self.receipt.bucketsHash) {
            try BucketRecord.list(decoding: &$0)
        }
    }

    var began: WallTime { WallTime(milliseconds: self.receipt.beganMilliseconds) }

    /// Whether a key that the backup lacks is known not to have existed. Backups before format 7 do not record whether
    /// they are consistent.
    var provesAbsence: Bool { self.receipt.isConsistent || !self.receipt.hasManifest }

    /// Returns the receipt of an earlier backup of the same cluster that has more than twice as many keys as this one.
    /// If there is one, this backup may have been made after a data loss.
    func fuller() throws(BackupError) -> BackupReceipt? {
        let found = try self.destination.newest {
            $0.backup < self.receipt.backup && $0.isOf(cluster: self.receipt.cluster, nodes: self.receipt.nodes)
                && $0.hasLostMost(by: self.receipt.keys)
        }
        return found?.receipt
    }

    /// Returns a warning if an earlier backup of any cluster has far more keys. It is meant for a user who did not name
    /// a backup, and so got the newest.
    package func doubt() throws(BackupError) -> String? {
        let found = try self.destination.newest {
            $0.backup < self.receipt.backup && $0.hasLostMost(by: self.receipt.keys)
        }
        guard let fuller = found else { return nil }
        return "the newest backup has only \(countText(self.receipt.keys, "key")), but an earlier backup has "
            + "\(fuller.receipt.keys). To use the earlier backup, add --backup \(fuller.name)"
    }

    /// The backup's users, including removed ones, or nil if it does not include users.
    func users() throws(BackupError) -> [UserRecord]? {
        guard let hash = self.receipt.usersHash else { return nil }
        return try self.destination.part(BackupNames.users, of: self.name, hash: hash) {
            try UsersFile.users(decoding: &$0)
        }
    }

    // MARK: - Keys

    /// Whether a bucket had `conflicts=lww`.
    func showsOne(in bucket: ByteBuffer) -> Bool {
        let rule = self.buckets.first { $0.name.bytes == bucket }?.properties.siblings
        return rule ?? .standard(of: bucket) == .lastWriteWins
    }

    /// Scans the chosen records that have a value at `time`. If `partitions` is nil, all partitions are scanned.
    func scan(partitions: [Int]?, at time: WallTime, where isChosen: @escaping (ObjectName) -> Bool) -> RecordScan {
        RecordScan(IndexReader(self.destination, self.layout, partitions: partitions)) { name, object in
            object.hasValue(at: time) && isChosen(name)
        }
    }

    /// Whether the backup would have `name` in this partition. Before format 30, the keys of ordered buckets had
    /// other tokens.
    func wouldHave(_ name: ObjectName, inPartition partition: Int) -> Bool {
        guard name.isOrdered else { return true }
        guard let shape = try? MerkleShape(partitionCount: self.layout.partitionCount) else { return false }
        let hasCurrentTokens = self.receipt.origin != nil || self.receipt.format == BackupReceipt.formatVersion
        return shape.partition(of: (hasCurrentTokens ? name : name.withEarlierToken).token) == partition
    }

    /// The partitions that can contain the selected keys, or nil for all partitions.
    func partitions(of selection: KeySelection) -> [Int]? {
        guard !selection.keys.isEmpty, selection.prefixes.isEmpty,
            let buckets = selection.bucket.map({ Set([$0]) }) ?? self.layout.manifest?.buckets,
            let shape = try? MerkleShape(partitionCount: self.layout.partitionCount)
        else { return nil }
        let names = buckets.flatMap { bucket in selection.keys.compactMap { try? ObjectName(bucket: bucket, key: $0) } }
        let tokens = names.flatMap { [$0.token, $0.withEarlierToken.token] }
        return Set(tokens.map(shape.partition(of:))).sorted()
    }

    /// Calls `body` with each selected key that has a value, as a get would have shown it when the backup began.
    package func forEach(_ selection: KeySelection, _ body: (ObjectName, Siblings) throws -> Void) throws {
        let began = self.began
        var records = RecordCursor(
            self.scan(partitions: self.partitions(of: selection), at: began) { selection.has($0) })
        while let entry = try records.next() {
            let kept = try entry.restorableSiblings()
            let shown = self.showsOne(in: entry.name.bucket) ? kept.merged(at: began) : kept.kept(at: began)
            if !shown.versions.isEmpty { try body(entry.name, shown.withoutJournals()) }
        }
    }

    /// Verifies the selected records, and returns the one bucket that contains them. Returns nil if nothing matches and
    /// `mayBeEmpty` is true.
    ///
    /// - Throws: `NotInBackup` if a key, prefix or bucket matches no value, and `GyreError` if the keys are in several
    ///   buckets.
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

    /// Creates the error for a selection that matches nothing. If the selected bucket is not in the backup, the message
    /// lists the buckets that are.
    package func lack(of selection: KeySelection) throws(BackupError) -> NotInBackup {
        var buckets = self.layout.manifest?.buckets ?? []
        if self.layout.manifest?.buckets == nil {
            var indexes = IndexReader(self.destination, self.layout)
            while let index = try indexes.next() { buckets.formUnion(index.buckets) }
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
