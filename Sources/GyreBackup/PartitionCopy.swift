import Glibc
import GyreBase
import GyreCausality
import GyreClient
import GyreMerkle
import GyreMessages
import GyreStorage
import NIOCore

/// Brings what one backup holds of one partition up to what its owners hold.
///
/// Each owner is asked in turn for the sums of its hash tree, and only the leaves that differ from what is known by then are listed. So a
/// partition that has not changed costs one small question an owner, and the second owner of one that is in sync as well. What an earlier
/// backup had is taken over where the digests are equal. Not `Sendable`; one owner.
final class PartitionCopy {
    /// How long one owner may take for an answer, before it counts as gone.
    private static let patience = Duration.seconds(30)
    private static let recordsMax = 256

    private let client: GyreClient
    private let shape: MerkleShape
    private let salt: MerkleSalt
    private let partition: Int
    private let directory: BackupDirectory
    private let id: String
    private let beganMilliseconds: UInt64

    /// What an earlier backup had, by name.
    private var known: [ObjectName: KeptObject] = [:]
    /// What the owners hold, as far as they were asked, and the sums of that.
    private var held: [ObjectName: KeptObject] = [:]
    private var tree = MerkleTree()
    /// Leaves of which an owner has said what is in them. In the others stands what an earlier backup had.
    private var isSettled = [Bool](repeating: false, count: MerkleShape.leavesPerPartition)

    /// The owners that have told all they hold, and what the first of them has told.
    private var witness = Witness()
    /// Objects with a version that is dated after the backup began.
    private var changed: Set<Token> = []

    /// The newest format of the records that were written by this backup or by one that it continues.
    private var recordFormat = FormatVersion.first
    private var files: [String] = []
    private var readers: [Int: FileReader] = [:]
    private var writer: FileWriter?
    /// Each bucket once, however many keys it has.
    private var buckets: Set<ByteBuffer> = []

    /// Records that were fetched.
    private(set) var fetched: UInt64 = 0

    init(
        _ partition: Int, _ client: GyreClient, _ shape: MerkleShape, _ directory: BackupDirectory,
        of receipt: BackupReceipt
    ) {
        self.client = client
        self.partition = partition
        self.shape = shape
        self.salt = MerkleSalt(cluster: receipt.cluster)
        self.directory = directory
        self.id = receipt.backup
        self.beganMilliseconds = receipt.beganMilliseconds
    }

    /// Begins with what an earlier backup had, but for the records in `damaged` files; false when its ring was cut otherwise.
    func begin(with index: PartitionIndex, without damaged: Set<Int>) -> Bool {
        guard index.partitionCount == self.shape.partitionCount, index.partition == self.partition else { return false }
        self.files = index.files
        self.recordFormat = index.recordFormat
        for (name, object) in index.objects where !(object.place.map { damaged.contains($0.file) } ?? false) {
            self.set(name, object)
        }
        self.known = self.held
        return true
    }

    /// Takes in what `owner` holds.
    func take(from owner: NodeID) async throws {
        let differing = try await self.differingLeaves(of: owner)
        let replaced = Set(differing.filter { !self.isSettled[$0] })
        if !replaced.isEmpty {
            for name in self.held.keys where replaced.contains(self.shape.leaf(of: name.token)) { self.remove(name) }
        }
        for leaves in differing.runs {
            // One pass over the disk where most is wanted, else only what has changed.
            if leaves.contains(where: { self.tree.leaf($0) != 0 }) || !self.known.isEmpty {
                try await self.takeChanges(in: leaves, from: owner)
            } else {
                try await self.takeAll(in: leaves, from: owner)
            }
        }
        self.isSettled = self.isSettled.map { _ in true }
        if self.witness.owners.isEmpty { self.witness.root = self.tree.root }
        self.witness.owners.append(owner)
    }

    /// The objects that `owner` has otherwise than when the partition was copied. Only digests are fetched.
    func changes(since finished: FinishedPartition, at owner: NodeID) async throws -> Set<Token> {
        if case .same = try await self.ask(.root(finished.witness.root), owner) { return [] }
        _ = self.begin(with: try self.directory.index(finished.index), without: [])
        let differing = try await self.differingLeaves(of: owner)
        let (leaves, told) = (Set(differing), finished.witness.digests)
        // What is not listed was deleted, and its tombstone collected.
        var changed = Set(
            self.held.filter { name, object in
                object.place != nil && told[name.token] != 0 && leaves.contains(self.shape.leaf(of: name.token))
            }.keys.map(\.token))
        for run in differing.runs {
            try await self.list(run, of: owner) { page in
                for entry in page {
                    let token = entry.name.token
                    if entry.digest == self.held[entry.name]?.digest || entry.digest == told[token] {
                        changed.remove(token)
                    } else {
                        changed.insert(token)
                    }
                }
            }
        }
        return changed
    }

    private func ask(_ question: ExchangeQuestion, _ owner: NodeID) async throws(GyreError) -> ExchangeAnswer {
        try await self.client.compare(self.partition, question, at: owner, timeout: Self.patience)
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

    private func takeAll(in leaves: Range<Int>, from owner: NodeID) async throws {
        let tokens = self.shape.tokens(of: self.partition, leaves: leaves)
        var after: ObjectName?
        while true {
            let question = ExchangeQuestion.objects(first: tokens.lowerBound, last: tokens.upperBound, after: after)
            guard case .objects(let page, let isComplete) = try await self.ask(question, owner) else {
                throw BackupError.unexpectedResponse
            }
            try await self.merge(page)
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
            for entry in page where self.held[entry.name]?.digest != entry.digest {
                if self.held[entry.name] == nil, let object = self.known[entry.name], object.digest == entry.digest {
                    self.set(self.kept(entry.name), object)
                } else {
                    wanted.append(entry.name)
                }
            }
            try await self.fetch(wanted, from: owner) { try await self.merge($0) }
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

    private func fetch(_ names: [ObjectName], from owner: NodeID, _ take: ([NamedRecord]) async throws -> Void)
        async throws
    {
        var rest = names[...]
        while !rest.isEmpty {
            guard case .records(let records) = try await self.ask(.records(Array(rest.prefix(Self.recordsMax))), owner),
                !records.isEmpty
            else { throw BackupError.unexpectedResponse }
            // An empty record is one that is gone since, or that the node cannot read: another owner has it.
            try await take(records.filter { $0.record.readableBytes > 0 })
            rest = rest.dropFirst(records.count)
        }
    }

    // MARK: - What is held

    /// Takes records in. Of a tombstone only the digest is held, so its owner is asked again for what it has deleted: a record may come from
    /// an owner that missed the delete.
    private func merge(_ entries: [NamedRecord]) async throws {
        let deleted = entries.filter { entry in
            guard let object = self.held[entry.name], object.place == nil else { return false }
            return object.digest != RecordDigest(of: entry.record, name: entry.name).rawValue
        }
        var tombstones: [ObjectName: Siblings] = [:]
        for owner in self.witness.owners {
            try await self.fetch(deleted.map(\.name), from: owner) { records in
                for entry in records {
                    tombstones[entry.name, default: Siblings()].merge(try Siblings(encoded: entry.record))
                }
            }
        }
        for entry in entries { try self.merge(entry, tombstone: tombstones[entry.name]) }
    }

    /// Takes a record in, beside what other owners have of the object.
    private func merge(_ entry: NamedRecord, tombstone: Siblings?) throws {
        var siblings = try Siblings(encoded: entry.record)
        var record = entry.record
        self.fetched += 1
        if siblings.versions.contains(where: { $0.writtenMilliseconds > self.beganMilliseconds }) {
            self.changed.insert(entry.name.token)
        }
        if let object = self.held[entry.name] {
            guard object.digest != RecordDigest(of: record, name: entry.name).rawValue else { return }
            if let other = try object.place.map({ try Siblings(encoded: try self.read($0)) }) ?? tombstone {
                siblings.merge(other)
                record = siblings.encoded
            }
        }
        var object = KeptObject(digest: RecordDigest(of: record, name: entry.name).rawValue)
        if !siblings.isDroppable, !RestoreNote.isPage(entry.name) { object.place = try self.write(record) }
        self.set(self.kept(entry.name), object)
    }

    private func set(_ name: ObjectName, _ object: KeptObject) {
        let old = self.held.updateValue(object, forKey: name)
        if !self.witness.owners.isEmpty, self.witness.digests[name.token] == nil {
            self.witness.digests[name.token] = old?.digest ?? 0
        }
        self.tree.replace(
            self.shape.leaf(of: name.token), old: self.salt.element(name.token, digest: old?.digest),
            new: self.salt.element(name.token, digest: object.digest))
    }

    private func remove(_ name: ObjectName) {
        guard let old = self.held.removeValue(forKey: name) else { return }
        self.tree.replace(
            self.shape.leaf(of: name.token), old: self.salt.element(name.token, digest: old.digest), new: 0)
    }

    /// The name in memory of its own: one that came with an answer keeps all of the answer alive.
    private func kept(_ name: ObjectName) -> ObjectName {
        let bucket = self.buckets.insert(name.bucket).memberAfterInsert
        return (try? ObjectName(bucket: bucket, key: ByteBuffer(bytes: name.key.readableBytesView))) ?? name
    }

    private func read(_ place: RecordPlace) throws -> ByteBuffer {
        if place.file == self.files.count, let writer = self.writer {
            return try writer.read(at: place.offset, length: place.length)
        }
        let reader = try self.readers[place.file] ?? FileReader(self.directory.file(self.files[place.file]))
        self.readers[place.file] = reader
        return try reader.read(at: place.offset, length: place.length)
    }

    private func write(_ record: ByteBuffer) throws -> RecordPlace {
        let writer = try self.writer ?? FileWriter(self.directory.file("\(self.id)-\(self.partition).records"))
        self.writer = writer
        self.recordFormat = max(self.recordFormat, Siblings.requiredFormat(of: record))
        let offset = try writer.append(record)
        return RecordPlace(file: self.files.count, offset: offset, length: record.readableBytes)
    }

    // MARK: - The end

    /// Writes what is new, and the index unless nothing has changed since `earlier`, whose name is given back then.
    func finish(earlier: String?) throws -> FinishedPartition {
        try self.rewriteSparseFiles()
        var index = PartitionIndex(partitionCount: self.shape.partitionCount, partition: self.partition)
        index.recordFormat = self.recordFormat
        let used = Set(self.held.values.compactMap(\.place?.file)).sorted()
        for file in used where file < self.files.count { index.files.append(self.files[file]) }
        if used.last == self.files.count, let writer = self.writer {
            index.files.append(try writer.finish(self.directory.files, self.name, ".records"))
        } else {
            // All that was fetched says that something was deleted.
            self.writer?.discard()
        }
        let places = Dictionary(uniqueKeysWithValues: used.enumerated().map { ($0.element, $0.offset) })
        index.objects = self.held.sorted { $0.key < $1.key }.map { name, object in
            var object = object
            object.place = object.place.map {
                RecordPlace(file: places[$0.file] ?? 0, offset: $0.offset, length: $0.length)
            }
            return (name, object)
        }
        var finished = FinishedPartition(
            partition: self.partition, files: index.files, fetched: self.fetched, written: self.writer?.bytes ?? 0,
            witness: self.witness, changed: self.changed)
        finished.recordFormat = self.recordFormat
        for (name, object) in index.objects {
            guard let place = object.place else { continue }
            if name.bucket == SegmentID.bucket { finished.hasSegments = true } else { finished.keys += 1 }
            finished.bytes += UInt64(place.length)
        }
        if let earlier, self.held == self.known {
            finished.index = earlier
        } else {
            let writer = try FileWriter(self.directory.file("\(self.id)-\(self.partition).keys"))
            try writer.append(index.encoded)
            finished.index = try writer.finish(self.directory.files, self.name, ".keys")
            finished.written += writer.bytes
        }
        return finished
    }

    /// The same partition with another record of one object, or none.
    func amend(_ old: FinishedPartition, _ name: ObjectName, with record: ByteBuffer?) throws -> FinishedPartition {
        _ = self.begin(with: try self.directory.index(old.index), without: [])
        self.remove(name)
        (self.witness, self.changed, self.fetched) = (old.witness, old.changed, old.fetched)
        if let record { try self.merge(NamedRecord(name: name, record: record), tombstone: nil) }
        var new = try self.finish(earlier: old.index)
        (new.silent, new.written) = (old.silent, old.written + new.written)
        _ = try self.directory.wholeIndex(new.index)
        return new
    }

    /// Files sort by partition, then by age.
    private var name: String { "\(BackupNames.start(of: self.partition))\(self.id)" }

    /// Copies what is left of files that hold more that is outdated than not, so that old backups can be removed and their room with them.
    private func rewriteSparseFiles() throws {
        var live: [Int: UInt64] = [:]
        for place in self.held.values.lazy.compactMap(\.place) where place.file < self.files.count {
            live[place.file, default: 0] += UInt64(place.length)
        }
        let sparse = try Set(
            live.keys.filter { file in
                let bytes = try FileReader(self.directory.file(self.files[file])).bytes
                return live[file, default: 0] < bytes / 2
            })
        guard !sparse.isEmpty else { return }
        for name in self.held.keys.sorted() {
            guard let place = self.held[name]?.place, sparse.contains(place.file) else { continue }
            self.held[name]?.place = try self.write(try self.read(place))
        }
    }
}

/// What a backup has of one partition.
struct FinishedPartition: Sendable {
    let partition: Int
    /// The name of the index, and of the files with its records.
    var index = ""
    let files: [String]
    var keys: UInt64 = 0
    /// Bytes of all records.
    var bytes: UInt64 = 0
    /// Records that were fetched from nodes, and bytes that were written.
    let fetched: UInt64
    var written: UInt64
    /// Whether it has anything of the bucket of segments, which counts as no key.
    var hasSegments = false
    /// The newest format that one of its records may require.
    var recordFormat = FormatVersion.first
    var lists = LongLists()
    /// Owners that did not answer.
    var silent: [NodeID] = []
    let witness: Witness
    /// Objects that were written between the beginning of the backup and their copy, as far as dates tell.
    let changed: Set<Token>
}

/// What the first owner of a partition held when it was asked. Against that, a change can be told from what the owner had only missed.
struct Witness: Sendable {
    /// It, and the others that have answered.
    var owners: [NodeID] = []
    var root: UInt64 = 0
    /// Its digests where the backup has others; 0 where it had no record.
    var digests: [Token: UInt64] = [:]
}

extension Version {
    /// When it was written, as far as its date tells. A write that has read its key is dated back, or else one step after what it has read.
    fileprivate var writtenMilliseconds: UInt64 {
        self.time.wall.milliseconds + (self.isSet || self.time.logical > 0 ? 0 : RestoreRule.datedBackMax)
    }
}

extension [Int] {
    /// Neighbours together; the numbers ascend.
    fileprivate var runs: [Range<Int>] {
        var runs: [Range<Int>] = []
        for number in self {
            if let last = runs.last, last.upperBound == number {
                runs[runs.count - 1] = last.lowerBound..<number + 1
            } else {
                runs.append(number..<number + 1)
            }
        }
        return runs
    }
}

extension BackupError {
    static let unexpectedResponse = BackupError("a node sent an unexpected response")
}
