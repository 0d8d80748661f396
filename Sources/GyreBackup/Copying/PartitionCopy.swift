import GyreBase
import GyreCausality
import GyreClient
import GyreMerkle
import GyreMessages
import GyreStorage
import NIOCore

/// Updates one partition of a backup to match the replicas of its owners. Not thread-safe.
///
/// The copy compares its Merkle tree with each owner's tree in turn, and lists the leaves that differ. An
/// unchanged partition therefore costs one small request per owner, and so does each further owner that is in sync with
/// the first. Records of the earlier backup are reused if their digests match.
final class PartitionCopy {
    private static let recordsMax = 256

    private let source: any BackupSource
    private let writer: BackupWriter
    private let shape: MerkleShape
    private let salt: MerkleSalt
    private let earlier: PartitionIndex
    private let hasAdoptedCurrent: Bool

    /// The objects of the earlier backup whose files are still intact, by name.
    private var known: [ObjectName: KeptObject] = [:]
    /// The merged objects of the owners asked so far. The objects in `staged` have no location yet.
    private var stored: [ObjectName: KeptObject] = [:]
    /// The Merkle tree over `stored`.
    private var tree = MerkleTree()
    /// Whether at least one owner has been read completely. Until then, `stored` may contain objects that exist only in
    /// the earlier backup.
    private var isSettled = false
    /// New records that have not been passed to the `BackupWriter` yet.
    private var staged: [ObjectName: ByteBuffer] = [:]
    /// The names in `staged` in the order of their arrival, including replaced ones.
    private var stagedNames: [ObjectName] = []
    private var stagedBytes = 0
    /// Interned bucket names, so that all keys of a bucket share one buffer.
    private var buckets: Set<ByteBuffer> = []

    /// The number of records that were fetched.
    private(set) var fetched: UInt64 = 0

    /// Starts from the partition's index in an earlier backup, which may be empty.
    init(
        _ earlier: PartitionIndex, from source: any BackupSource, to writer: BackupWriter, shape: MerkleShape,
        salt: MerkleSalt, hasAdoptedCurrent: Bool
    ) {
        self.hasAdoptedCurrent = hasAdoptedCurrent
        self.source = source
        self.writer = writer
        self.shape = shape
        self.salt = salt
        self.earlier = earlier
        for (name, object) in earlier.objects where object.place.map({ earlier.files[$0.file] != nil }) ?? true {
            self.set(name, object)
        }
        self.known = self.stored
    }

    private var partition: Int { self.earlier.partition }

    /// Merges the replica of `owner` into the copy.
    func take(from owner: NodeID) async throws {
        let differing = try await self.differingLeaves(of: owner)
        if !self.isSettled, !differing.isEmpty {
            let replaced = Set(differing)
            for name in self.stored.keys where replaced.contains(self.shape.leaf(of: name.token)) { self.remove(name) }
        }
        for leaves in self.ranges(covering: differing) {
            // If nothing is known yet, fetch all records in one disk pass. Otherwise fetch only the changes.
            if leaves.contains(where: { self.tree.leaf($0) != 0 }) || !self.known.isEmpty {
                try await self.takeChanges(in: leaves, from: owner)
            } else {
                try await self.takeAll(in: leaves, from: owner)
            }
        }
        self.isSettled = true
    }

    /// Merges the source's hints and prepared records into the copy.
    func takeAdditions() async throws {
        precondition(self.isSettled, "the first owner would replace the additions")
        try await self.source.forEachAddition(in: self.partition) { entries in
            // The prepared records of a transaction stay on disk for a moment after they have been merged.
            try self.merge(
                entries.filter { self.stored[$0.name]?.digest != RecordDigest(of: $0.record, name: $0.name).rawValue })
        }
    }

    /// Passes the index to the writer, and returns the number of keys. `place` locates the earlier index, which is
    /// reused if nothing has changed.
    func finish(earlierAt place: Manifest.Index?) throws(BackupError) -> UInt64 {
        try self.writeStaged()
        if let place, self.known.count == self.earlier.objects.count, self.stored == self.known {
            self.writer.keep(self.earlier, at: place)
        } else {
            var index = PartitionIndex(partitionCount: self.shape.partitionCount, partition: self.partition)
            index.objects = self.stored.sorted { $0.key < $1.key }.map { (name: $0.key, object: $0.value) }
            try self.writer.add(index)
        }
        return UInt64(
            self.stored.count { $0.value.hasValue(at: self.writer.began) && $0.key.bucket != SegmentID.bucket })
    }

    // MARK: - Asking an owner

    private func ask(_ question: ExchangeQuestion, _ owner: NodeID) async throws(GyreError) -> ExchangeAnswer {
        try await self.source.ask(question, about: self.partition, at: owner)
    }

    private func differingLeaves(of owner: NodeID) async throws -> [Int] {
        let all = Array(0..<MerkleShape.leavesPerPartition)
        switch try await self.ask(.root(self.tree.root), owner) {
        case .same: return []
        case .notReady: return all
        case .inners(let theirs) where theirs.count == MerkleShape.fanOut:
            let inners = zip(theirs, self.tree.inners).enumerated().filter { $0.element.0 != $0.element.1 }.map(
                \.offset)
            let mask = inners.reduce(UInt32(0)) { $0 | 1 << UInt32($1) }
            guard mask != 0 else { return [] }
            switch try await self.ask(.leaves(mask: mask), owner) {
            case .notReady: return all
            case .leaves(let sums) where sums.count == inners.count * MerkleShape.fanOut:
                return inners.enumerated().flatMap { place, inner in
                    (0..<MerkleShape.fanOut).filter { leaf in
                        sums[place * MerkleShape.fanOut + leaf] != self.tree.leaf(inner * MerkleShape.fanOut + leaf)
                    }.map { inner * MerkleShape.fanOut + $0 }
                }
            default: throw BackupError.unexpectedResponse
            }
        default: throw BackupError.unexpectedResponse
        }
    }

    private func ranges(covering leaves: [Int]) -> [Range<Int>] {
        guard !leaves.isEmpty else { return [] }
        var ranges = LeafRanges()
        for (name, object) in self.stored {
            let bytes = object.place?.length ?? self.staged[name]?.readableBytes ?? 0
            ranges.add(recordBytes: bytes, in: self.shape.leaf(of: name.token))
        }
        return ranges.covering(leaves)
    }

    private func takeAll(in leaves: Range<Int>, from owner: NodeID) async throws {
        let tokens = self.shape.tokens(of: self.partition, leaves: leaves)
        var after: ObjectName?
        while true {
            let question = ExchangeQuestion.objects(first: tokens.lowerBound, last: tokens.upperBound, after: after)
            guard case .objects(let page, let isComplete) = try await self.ask(question, owner) else {
                throw BackupError.unexpectedResponse
            }
            try self.merge(page)
            guard !isComplete else { return }
            guard let last = page.last?.name, after.map({ $0 < last }) ?? true else {
                throw BackupError.unexpectedResponse
            }
            after = last
        }
    }

    private func takeChanges(in leaves: Range<Int>, from owner: NodeID) async throws {
        try await self.list(leaves, of: owner) { page in
            var wanted: [ObjectName] = []
            for entry in page where self.stored[entry.name]?.digest != entry.digest {
                if self.stored[entry.name] == nil, let object = self.known[entry.name], object.digest == entry.digest {
                    self.set(self.kept(entry.name), object)
                } else {
                    wanted.append(entry.name)
                }
            }
            try await self.fetch(wanted, from: owner)
        }
    }

    private func list(_ leaves: Range<Int>, of owner: NodeID, _ take: ([NamedDigest]) async throws -> Void) async throws
    {
        let tokens = self.shape.tokens(of: self.partition, leaves: leaves)
        var after: ObjectName?
        while true {
            let question = ExchangeQuestion.keys(first: tokens.lowerBound, last: tokens.upperBound, after: after)
            guard case .keys(let page, let isComplete) = try await self.ask(question, owner) else {
                throw BackupError.unexpectedResponse
            }
            try await take(page)
            guard !isComplete else { return }
            guard let last = page.last?.name, after.map({ $0 < last }) ?? true else {
                throw BackupError.unexpectedResponse
            }
            after = last
        }
    }

    private func fetch(_ wanted: [ObjectName], from owner: NodeID) async throws {
        var rest = wanted[...]
        while !rest.isEmpty {
            let names = Array(rest.prefix(Self.recordsMax))
            guard case .records(let records) = try await self.ask(.records(names), owner), !records.isEmpty else {
                throw BackupError.unexpectedResponse
            }
            // Skip empty records. They mean that a live store has dropped the object since it was listed, or that the
            // record is unreadable. `CutSource` tracks unreadable records.
            try self.merge(records.filter { $0.record.readableBytes > 0 })
            rest = rest.dropFirst(records.count)
        }
    }

    // MARK: - Merging records

    /// Merges records, including tombstones, into `stored`. Each entry must be for a different object.
    private func merge(_ entries: [NamedRecord]) throws {
        self.fetched += UInt64(entries.count)
        var incoming: [(entry: NamedRecord, siblings: Siblings, object: KeptObject)] = []
        var conflicts: [RecordEntry] = []
        for entry in entries {
            // Nodes of the previous release list such keys under other tokens than this program computes.
            guard self.hasAdoptedCurrent || !entry.name.isOrdered else {
                throw BackupError(
                    "the cluster has a bucket whose name ends in '\(OrderedBucket.suffix)', and has not been upgraded; "
                        + "take the backup with gyre \(FormatVersion.previousRelease)")
            }
            let siblings = try Siblings(encoded: entry.record)
            let object = KeptObject(entry, siblings, recordsExpiry: self.hasAdoptedCurrent)
            let stored = self.stored[entry.name]
            guard stored?.digest != object.digest else { continue }
            incoming.append((entry, siblings, object))
            if let stored, let conflict = RecordEntry(entry.name, stored) { conflicts.append(conflict) }
        }
        let written = try self.writer.records(of: conflicts)
        for (entry, siblings, object) in incoming {
            guard let other = self.staged[entry.name] ?? written[entry.name] else {
                self.stage(entry, as: object)
                continue
            }
            var siblings = siblings
            siblings.merge(try Siblings(encoded: other))
            let merged = NamedRecord(name: entry.name, record: siblings.encoded)
            self.stage(merged, as: KeptObject(merged, siblings, recordsExpiry: self.hasAdoptedCurrent))
        }
        if self.stagedBytes >= self.writer.runBytes { try self.writeStaged() }
    }

    private func stage(_ entry: NamedRecord, as object: KeptObject) {
        guard self.stored[entry.name]?.digest != object.digest else { return }
        let name = self.kept(entry.name)
        if let known = self.known[name], known.digest == object.digest {
            self.staged[name] = nil
            return self.set(name, known)
        }
        self.set(name, object)
        guard object.kind != .omitted else { return }
        self.staged[name] = entry.record
        self.stagedNames.append(name)
        self.stagedBytes += entry.record.readableBytes
    }

    private func writeStaged() throws(BackupError) {
        var names: [ObjectName] = []
        var records: [ByteBuffer] = []
        for name in self.stagedNames {
            guard let record = self.staged.removeValue(forKey: name) else { continue }
            names.append(name)
            records.append(record)
        }
        self.stagedNames = []
        self.stagedBytes = 0
        for (name, place) in zip(names, try self.writer.add(records)) { self.stored[name]?.place = place }
    }

    private func set(_ name: ObjectName, _ object: KeptObject) {
        let old = self.stored.updateValue(object, forKey: name)
        self.tree.replace(
            self.shape.leaf(of: name.token), old: self.salt.element(name.token, digest: old?.digest),
            new: self.salt.element(name.token, digest: object.digest))
    }

    private func remove(_ name: ObjectName) {
        guard let old = self.stored.removeValue(forKey: name) else { return }
        self.staged[name] = nil
        self.tree.replace(
            self.shape.leaf(of: name.token), old: self.salt.element(name.token, digest: old.digest), new: 0)
    }

    /// Copies the name into its own buffer, because a slice of a response would retain the whole response.
    private func kept(_ name: ObjectName) -> ObjectName {
        let bucket = self.buckets.firstIndex(of: name.bucket).map { self.buckets[$0] } ?? self.addBucket(name.bucket)
        return (try? ObjectName(bucket: bucket, key: ByteBuffer(bytes: name.key.readableBytesView))) ?? name
    }

    private func addBucket(_ bucket: ByteBuffer) -> ByteBuffer {
        self.buckets.insert(ByteBuffer(bytes: bucket.readableBytesView)).memberAfterInsert
    }
}
