import Foundation
import GyreBase
import GyreCausality
import GyreStorage
import NIOCore

@testable import GyreLevelDB

/// Which engine a conformance test runs on.
enum EngineKind: CaseIterable, Sendable {
    case memory
    case levelDB
    /// All records lie in files of their own.
    case valueFiles
    /// Every write counts as long, and so is postponed and prepared.
    case longWrites

    /// The kinds that do all requests of a batch in one commit.
    static let withWholeBatches = Self.allCases.filter { $0 != .longWrites }
}

/// A directory that goes away with the test.
final class TemporaryDirectory: Sendable {
    let path: String

    init() {
        self.path = URL.temporaryDirectory.appending(path: "gyre-storage-\(UUID().uuidString)").path
    }

    deinit { try? FileManager.default.removeItem(atPath: self.path) }
}

/// Opens a data directory that nobody uses any more.
///
/// A process that another test starts shares the lock until it runs its own program, which may be after the last user has let go.
func openReleased(_ path: String, cluster: String, name: String) throws -> DataDirectory {
    for _ in 0..<1_000 {
        do {
            return try DataDirectory(path: path, cluster: cluster, name: name, options: LevelDBOptions())
        } catch {
            guard case DataDirectoryError.locked = error else { throw error }
            usleep(10_000)
        }
    }
    return try DataDirectory(path: path, cluster: cluster, name: name, options: LevelDBOptions())
}

/// One store of either kind, driven batch by batch; every batch is durable when its replies are returned.
final class Store {
    static let owner = NodeID(rawValue: 0xA1)
    private let directory = TemporaryDirectory()
    private let kind: EngineKind
    private let options: LevelDBOptions
    private(set) var memory: MemoryEngine
    private(set) var engine: LevelDBEngine?
    private var writer: CommitWriter?
    private var lastTag: UInt64 = 0

    init(
        _ kind: EngineKind, options: LevelDBOptions = LevelDBOptions(), hintBytesMax: UInt64 = 1 << 30
    ) throws {
        self.kind = kind
        self.memory = MemoryEngine(hintBytesMax: hintBytesMax)
        var options = options
        options.hintBytesMax = hintBytesMax
        switch kind {
        case .valueFiles: options.storeBytesMax = 0
        case .longWrites: options.shortBytesMax = 0
        case .memory, .levelDB: options.storeBytesMax = .max
        }
        self.options = options
        try self.reopen()
    }

    var path: String { self.directory.path + "/store" }

    var recovered: RecoveredState { self.engine?.recovered ?? self.memory.recovered }

    func close() {
        self.writer = nil
        self.engine = nil
    }

    func reopen() throws {
        self.close()
        switch self.kind {
        case .memory: self.memory.crash(keepingBatches: .max)
        case .levelDB, .valueFiles, .longWrites:
            try FileManager.default.createDirectory(atPath: self.directory.path, withIntermediateDirectories: true)
            let engine = try LevelDBEngine(path: self.path, owner: Self.owner, options: self.options)
            self.engine = engine
            self.writer = try CommitWriter(engine, postponesLongWrites: self.kind == .longWrites)
        }
    }

    func commit(_ requests: [StorageRequest]) throws -> [StorageOutcome] {
        var replies: [StorageReply] = []
        if self.kind == .longWrites {
            // A postponed write keeps its order only with other writes to its object.
            let isOneObject = requests.allSatisfy { $0.written != nil && $0.written == requests[0].written }
            for batch in isOneObject ? [requests] : requests.map({ [$0] }) {
                replies += try self.writer?.commitAll(batch) ?? []
                replies += try self.writer?.finishPostponed() ?? []
            }
        } else if self.engine != nil {
            replies = try self.writer?.commitAll(requests) ?? []
        } else {
            self.memory.stage(requests, into: &replies)
            self.memory.sync()
        }
        precondition(replies.map(\.tag) == requests.map(\.tag), "a reply a request, in order")
        return replies.map(\.outcome)
    }

    func tag() -> StorageTag {
        self.lastTag += 1
        return StorageTag(rawValue: self.lastTag)
    }

    func read(_ name: ObjectName) throws -> StorageOutcome {
        try self.commit([.read(self.tag(), name, .record)])[0]
    }

    func siblings(_ name: ObjectName) throws -> Siblings? {
        guard case .record(let bytes, let digest) = try self.read(name) else { return nil }
        precondition(digest == RecordDigest(of: bytes, name: name), "digest of other bytes")
        return try Siblings(encoded: bytes)
    }

    func put(
        _ name: ObjectName, _ version: Version, _ seen: Seen = .overwrite, ifAbsent: Bool = false, now: UInt64? = nil
    ) throws -> StorageOutcome {
        let now = now.map { WallTime(milliseconds: $0) } ?? version.time.wall
        return try self.commit([.update(self.tag(), name, .put(version, seen: seen, ifAbsent: ifAbsent, now: now))])[0]
    }

    func delete(_ name: ObjectName, _ seen: Seen) throws -> StorageOutcome {
        try self.commit([.update(self.tag(), name, .delete(seen: seen))])[0]
    }

    func merge(_ name: ObjectName, _ record: ByteBuffer) throws -> StorageOutcome {
        try self.commit([.merge(self.tag(), name, record: record)])[0]
    }

    func heal(_ name: ObjectName, _ record: ByteBuffer) throws -> StorageOutcome {
        try self.commit([.heal(self.tag(), name, record: record)])[0]
    }

    func figures() throws -> StorageFigures {
        guard case .figures(let figures) = try self.commit([.figures(self.tag())])[0] else { return StorageFigures() }
        return figures
    }

    /// Flips a bit of the stored record, underneath the engine.
    func corrupt(_ name: ObjectName, bit: UInt64 = 77) throws {
        switch self.kind {
        case .memory: self.memory.corrupt(name, bit: bit)
        case .levelDB, .valueFiles, .longWrites:
            self.close()
            try RawStore.change(self.path) { raw in
                let key = StorageKey.bytes(of: name)
                var value = try required(raw.get(key))
                let index = value.readerIndex + Int(bit / 8) % value.readableBytes
                value.setInteger((value.getInteger(at: index, as: UInt8.self) ?? 0) ^ (1 << UInt8(bit % 8)), at: index)
                raw.put(key, value)
            }
            try self.reopen()
        }
    }

    /// Stores the record of one object under the name of another, underneath the engine.
    func misplace(from source: ObjectName, to target: ObjectName) throws {
        switch self.kind {
        case .memory: self.memory.misplace(from: source, to: target)
        case .levelDB, .valueFiles, .longWrites:
            self.close()
            try RawStore.change(self.path) { raw in
                raw.put(StorageKey.bytes(of: target), try required(raw.get(StorageKey.bytes(of: source))))
            }
            try self.reopen()
        }
    }
}

extension CommitWriter {
    /// Commits `requests`, and returns the replies to those that were not postponed.
    mutating func commitAll(_ requests: [StorageRequest]) throws -> [StorageReply] {
        var replies: [StorageReply] = []
        var start = 0
        while start < requests.count { start = try self.commit(requests, from: start, into: &replies) }
        return replies
    }

    /// Prepares and commits all postponed requests on the calling thread.
    mutating func finishPostponed() throws -> [StorageReply] {
        var replies: [StorageReply] = []
        var preparer = LongWritePreparer(self.engine)
        while let request = self.postponed.requests.first {
            let requests = self.resume(with: try preparer.prepare(request))
            replies += try self.commitAll(requests)
            preparer.end()
        }
        return replies
    }
}

/// Names, versions and records for tests.
enum Sample {
    static let a = NodeID(rawValue: 0xA1)
    static let b = NodeID(rawValue: 0xB2)

    static func name(_ key: String, bucket: String = "carts") throws -> ObjectName {
        try ObjectName(bucket: ByteBuffer(string: bucket), key: ByteBuffer(string: key))
    }

    static func version(
        _ counter: UInt64, _ value: String = "v", node: NodeID = Sample.a, expiry: UInt64? = nil,
        at milliseconds: UInt64 = 1_000
    ) -> Version {
        Version(
            dot: Dot(node: node, counter: counter),
            time: HybridTime(wall: WallTime(milliseconds: milliseconds), logical: 0),
            expiry: expiry.map { WallTime(milliseconds: $0) }, metadata: .none, value: ByteBuffer(string: value))
    }

    static func bytes(_ siblings: Siblings) -> ByteBuffer {
        return siblings.encoded
    }

    /// The record that a sequence of blind puts leaves.
    static func record(_ versions: Version...) -> ByteBuffer {
        var siblings = Siblings()
        for version in versions { siblings.put(version, seen: .blind) }
        return self.bytes(siblings)
    }
}

extension StorageOutcome {
    var refusal: StorageRefusal? {
        if case .refused(let refusal) = self { return refusal }
        return nil
    }

    var isAbsent: Bool {
        if case .absent = self { return true }
        return false
    }

    var isUpdated: Bool {
        if case .updated = self { return true }
        return false
    }

    /// The digest of a merge; nil for anything else.
    var mergedDigest: RecordDigest? {
        if case .merged(let digest, _, _) = self { return digest }
        return nil
    }
}

extension Siblings {
    var values: [String] { self.versions.map { String(buffer: $0.value) } }
}

extension StorageOutcome {
    /// What it says, to be compared: quicker than as text by a hundred times.
    var facts: [AnyHashable] {
        switch self {
        case .record(let record, let digest): ["record", record, digest]
        case .absent: ["absent"]
        case .updated(let record, let digest, let context, let change): ["updated", record, digest, context, change]
        case .merged(let digest, let clash, let change): ["merged", digest, clash, change]
        case .listed(let page): page.entries.flatMap { [$0.name, $0.digest, $0.record] as [AnyHashable] }
        case .removed(let gone): ["removed", gone]
        case .refused(let refusal): ["refused", refusal]
        // Equal to nothing, itself included.
        default: [Double.nan]
        }
    }
}
