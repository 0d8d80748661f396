import GyreBase
import GyreCausality
import GyreClient
import GyreMerkle
import GyreMessages
import GyreStorage
import NIOCore
import Synchronization

@testable import GyreBackup

/// A store in memory that counts what is read and can be made to fail.
final class MemoryStore: BackupStore {
    struct State {
        var files: [String: ByteBuffer] = [:]
        var reads = 0
        var readBytes = 0
        /// How many more files can be written.
        var writesLeft = Int.max
        /// As on S3, writing a file gives it a new tag, and corruption inside the store does not.
        var tags: [String: FileTag] = [:]
        var writeCount: UInt64 = 0
    }

    let path = "memory"
    let isLocal: Bool
    let state = Mutex(State())

    init(isLocal: Bool = false) { self.isLocal = isLocal }

    var names: [String] { self.state.withLock { $0.files.keys.sorted() } }

    func bytes(ofFilesEndingIn suffix: String) -> Int {
        self.state.withLock { $0.files.filter { $0.key.hasSuffix(suffix) }.reduce(0) { $0 + $1.value.readableBytes } }
    }

    func flipBit(in file: String) {
        self.state.withLock { state in
            var bytes = Array(state.files[file, default: ByteBuffer()].readableBytesView)
            bytes[bytes.count / 2] ^= 1
            state.files[file] = ByteBuffer(bytes: bytes)
        }
    }

    func openForWriting() -> DirectoryLock? { nil }

    func folders() -> [BackupFolder] {
        Set(self.names.map { String($0.prefix { $0 != "/" }) }).sorted().map { BackupFolder(name: $0) }
    }

    func nestedBackups() -> [BackupFolder] { [] }

    func checkExists() {}

    func files(in folder: String) -> [String: StoredFile] {
        var files: [String: StoredFile] = [:]
        let tags = self.state.withLock { $0.tags }
        for (name, bytes) in self.state.withLock({ $0.files }) where name.hasPrefix(folder + "/") {
            files[String(name.dropFirst(folder.count + 1))] = StoredFile(
                bytes: UInt64(bytes.readableBytes), tag: tags[name])
        }
        return files
    }

    func has(_ name: String, in folder: String) -> Bool { self.state.withLock { $0.files["\(folder)/\(name)"] != nil } }

    func isLink(_ entry: String) -> Bool { false }

    func read(_ file: String, range: Range<UInt64>?) throws(BackupError) -> ByteBuffer {
        guard let whole = self.state.withLock({ $0.files[file] }) else { throw self.absence(of: file) }
        let range = range ?? 0..<UInt64(whole.readableBytes)
        guard let bytes = whole.getSlice(at: whole.readerIndex + Int(range.lowerBound), length: range.count) else {
            throw self.truncation(of: file)
        }
        self.state.withLock { state in
            state.reads += 1
            state.readBytes += range.count
        }
        return bytes
    }

    @discardableResult
    func write(_ bytes: ByteBuffer, to file: String) throws(BackupError) -> FileTag? {
        let isWritten = self.state.withLock { state -> Bool in
            guard state.writesLeft > 0 else { return false }
            state.writesLeft -= 1
            state.files[file] = bytes
            state.writeCount += 1
            if !self.isLocal { state.tags[file] = FileTag(rawValue: state.writeCount) }
            return true
        }
        guard isWritten else { throw BackupError("the store is full") }
        return self.state.withLock { $0.tags[file] }
    }

    func remove(_ file: String) { self.state.withLock { $0.files[file] = nil } }

    func removeFolder(_ folder: String) {}
}

/// Keeps the warnings of a backup.
final class TestMeter: BackupMeter {
    let warnings = Mutex<[String]>([])

    func say(_ text: String) {}
    func warn(_ text: String) { self.warnings.withLock { $0.append(text) } }
    func show(_ progress: BackupProgress) {}
}

/// Replicas without hash trees, each of which owns all partitions.
struct TestSource: BackupSource {
    let shape: MerkleShape
    var replicas: [[ObjectName: ByteBuffer]] = [[:]]
    var additions: [ObjectName: ByteBuffer] = [:]
    /// The replicas that fail every question.
    var down: Set<Int> = []

    func owners(of partition: Int) -> [NodeID] { self.replicas.indices.map { NodeID(rawValue: UInt64($0 + 1)) } }

    func ask(_ question: ExchangeQuestion, about partition: Int, at owner: NodeID) async throws(GyreError)
        -> ExchangeAnswer
    {
        let number = Int(owner.rawValue) - 1
        guard !self.down.contains(number) else { throw GyreError.membersUnreachable("connection refused") }
        let replica = self.replicas[number]
        switch question {
        case .keys:
            let digests = self.records(of: replica, in: partition).map {
                NamedDigest(name: $0.name, digest: RecordDigest(of: $0.record, name: $0.name).rawValue)
            }
            return .keys(digests, isComplete: true)
        case .objects:
            return .objects(self.records(of: replica, in: partition), isComplete: true)
        case .records(let names):
            return .records(names.map { NamedRecord(name: $0, record: replica[$0] ?? ByteBuffer()) })
        default:
            return .notReady
        }
    }

    func forEachAddition(in partition: Int, _ take: ([NamedRecord]) async throws -> Void) async throws {
        try await take(self.records(of: self.additions, in: partition))
    }

    private func records(of replica: [ObjectName: ByteBuffer], in partition: Int) -> [NamedRecord] {
        replica.filter { self.shape.partition(of: $0.key.token) == partition }.sorted { $0.key < $1.key }
            .map { NamedRecord(name: $0.key, record: $0.value) }
    }
}

/// Takes backups of a `TestSource` with the steps of `Backup`.
struct TestCluster {
    let destination: BackupDestination
    let meter = TestMeter()
    var source: TestSource
    var id = "00000000000000a1"
    var fileBytes = BackupWriter.standardFileBytes
    var clock: UInt64 = 1_797_839_100_000
    private var counter: UInt64 = 0

    init(_ store: MemoryStore, partitionCount: Int = 8) throws {
        self.destination = BackupDestination(store)
        self.source = TestSource(shape: try MerkleShape(partitionCount: partitionCount))
    }

    static func name(_ key: Int) throws -> ObjectName {
        try ObjectName(bucket: ByteBuffer(string: "b"), key: ByteBuffer(string: "key:\(key)"))
    }

    /// A record that supersedes all earlier ones; a tombstone if `value` is nil.
    mutating func record(_ value: String?) -> ByteBuffer {
        self.counter += 1
        let dot = Dot(node: NodeID(rawValue: 1), counter: self.counter)
        let time = HybridTime(wall: WallTime(milliseconds: self.counter), logical: 0)
        let version = value.map {
            Version(dot: dot, time: time, expiry: nil, metadata: .none, value: ByteBuffer(string: $0))
        }
        return Siblings(context: VersionVector([dot]), sorted: version.map { [$0] } ?? []).encoded
    }

    /// Writes a value, padded to 500 bytes, to all replicas.
    mutating func put(_ keys: Range<Int>, _ value: String) throws {
        for key in keys {
            let record = self.record(value + String(repeating: " ", count: 500 - value.count))
            for replica in self.source.replicas.indices { self.source.replicas[replica][try Self.name(key)] = record }
        }
    }

    /// A pass without the receipt.
    mutating func copy() async throws -> (writer: BackupWriter, outcome: BackupPass.Outcome) {
        self.clock += 1_000
        let name = BackupNames.backup(at: self.clock)
        let base = BackupBase(
            destination: self.destination, owner: self.id, meter: self.meter,
            latest: try BackupHistory(of: self.destination).latest(of: self.id))
        let manifest = try base.load(partitionCount: self.source.shape.partitionCount, at: self.clock)
        guard try self.destination.claim(name, for: self.id) else { throw BackupError("the name is taken") }
        let writer = BackupWriter(
            self.destination, owner: self.id, began: WallTime(milliseconds: self.clock), base: manifest,
            checkpointName: base.checkpointName, fileBytes: self.fileBytes)
        let pass = BackupPass(
            source: self.source, writer: writer, salt: MerkleSalt(cluster: "gyre"), names: [:], meter: self.meter)
        return (writer, try await pass.run())
    }

    @discardableResult
    mutating func backUp(keep: Int? = nil, confirmLease: () throws -> Void = {}) async throws -> BackupReceipt {
        let (writer, outcome) = try await self.copy()
        try Compaction(writer: writer).run()
        var receipt = BackupReceipt(
            backup: BackupNames.backup(at: self.clock), cluster: "gyre", nodes: ["n"], beganMilliseconds: self.clock)
        receipt.format = BackupReceipt.formatVersion
        receipt.clusterID = self.id
        receipt.keys = outcome.keys
        receipt.keysFetched = outcome.fetched
        let manifest = try writer.finish()
        receipt.bytesWritten = writer.writtenBytes
        var buckets = ByteWriter()
        try BucketRecord.encode([], into: &buckets)
        try await self.destination.commit(&receipt, manifest: manifest, buckets: buckets.finish(), users: nil) {
            try confirmLease()
        }
        try await Rotation(self.destination, after: receipt, retention: Retention(last: keep)).carryOut {
            try confirmLease()
        }
        return receipt
    }

    /// Verifies a backup, by default the newest, and returns its values without their padding, by key.
    func values(in name: String? = nil) throws -> [String: String] {
        let backup = try StoredBackup(self.destination, name)
        var verifier = BackupVerifier()
        try verifier.verify(backup)
        var values: [String: String] = [:]
        try backup.forEach(KeySelection()) { name, siblings in
            let texts = siblings.versions.map { String(String(buffer: $0.value).prefix { $0 != " " }) }
            values[String(buffer: name.key)] = texts.joined(separator: ",")
        }
        return values
    }
}
