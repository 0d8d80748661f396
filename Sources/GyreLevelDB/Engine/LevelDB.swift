import CLevelDB
import CLevelLog
import GyreStorage
import GyreSystem
import NIOCore
import Synchronization

/// Why LevelDB could not look something up.
enum LookupError: Error, CustomStringConvertible {
    /// The bytes on disk fail LevelDB's own checksum.
    case corrupt(String)
    /// The system refused to read.
    case unreadable(String)

    /// LevelDB's own text.
    var description: String {
        switch self {
        case .corrupt(let text), .unreadable(let text): text
        }
    }

    /// What LevelDB's `text` says.
    init(_ text: String) { self = text.hasPrefix("Corruption") ? .corrupt(text) : .unreadable(text) }
}

/// An open LevelDB database: its C face in Swift types.
///
/// `@unchecked Sendable`: LevelDB allows calls from any thread without a lock (its `doc/index.md`, "Concurrency"); the
/// pointers never change between `init` and `deinit`, and whoever holds a reference keeps the database open.
final class LevelDB: @unchecked Sendable {
    private let database: OpaquePointer
    private let options: OpaquePointer
    private let policy: OpaquePointer?
    private let environment: OpaquePointer?
    private let reads: OpaquePointer
    private let plainWrites: OpaquePointer
    private let syncedWrites: OpaquePointer
    private let allocator = ByteBufferAllocator()
    private let rangeCompactions = Atomic(0)
    /// Bytes of a write that was under way when the log was last written to, and was cut off (`LogTail`).
    let bytesCutOff: Int
    /// The filter's counters; nil unless it is ours.
    let filter: FilterPolicy?

    /// Opens or creates the database in the directory `path`; every check that LevelDB has is on.
    init(path: String, _ settings: LevelDBOptions) throws(StorageFailure) {
        do throws(FileError) { self.bytesCutOff = try LogTail.cut(inDirectory: path) } catch {
            throw StorageFailure("cannot open the store in \(path): \(error)")
        }
        guard let options = leveldb_options_create(), let reads = leveldb_readoptions_create(),
            let plain = leveldb_writeoptions_create(), let synced = leveldb_writeoptions_create()
        else { throw StorageFailure("LevelDB could not allocate its options") }
        self.options = options
        self.reads = reads
        (self.plainWrites, self.syncedWrites) = (plain, synced)
        switch settings.filter {
        case .custom(let bits):
            let custom = FilterPolicy(bitsPerKey: bits)
            self.filter = custom
            self.policy = custom.makePolicy()
        case .builtIn(let bits):
            self.filter = nil
            self.policy = leveldb_filterpolicy_create_bloom(Int32(bits))
        case .off:
            self.filter = nil
            self.policy = nil
        }
        self.environment = gyre_log_env_create(
            settings.logStep, Int32(settings.tableDescriptorsMax), settings.spareFile)
        if let environment = self.environment { leveldb_options_set_env(options, environment) }
        leveldb_options_set_create_if_missing(options, 1)
        leveldb_options_set_paranoid_checks(options, 1)
        leveldb_options_set_write_buffer_size(options, settings.writeBufferBytes)
        leveldb_options_set_max_file_size(options, settings.tableBytes)
        leveldb_options_set_block_size(options, settings.blockBytes)
        leveldb_options_set_max_open_files(options, Int32(settings.openFilesMax))
        leveldb_options_set_compression(
            options, Int32(settings.isCompressed ? leveldb_snappy_compression : leveldb_no_compression))
        if let policy = self.policy { leveldb_options_set_filter_policy(options, policy) }
        leveldb_readoptions_set_verify_checksums(reads, 1)
        // Records that are read often are in `RecordCache`, and the system has the blocks: one more copy costs more than it saves.
        leveldb_readoptions_set_fill_cache(reads, 0)
        leveldb_writeoptions_set_sync(synced, 1)
        var error: UnsafeMutablePointer<CChar>?
        guard let database = leveldb_open(options, path, &error) else {
            let text = Self.taken(&error) ?? "no reason given"
            Self.release(options, reads, plain, synced, self.policy, self.environment)
            throw StorageFailure("cannot open the store in \(path): \(text)")
        }
        self.database = database
        if let environment = self.environment { gyre_log_env_set_waits(environment, true) }
    }

    deinit {
        self.stopWaiting()
        // Whoever closes waits for the thread for tables.
        self.setTablesBehind(true)
        leveldb_close(self.database)
        Self.release(
            self.options, self.reads, self.plainWrites, self.syncedWrites, self.policy, self.environment)
    }

    /// The value under `key` as a buffer of its own, or nil.
    func value(_ key: ByteBuffer) throws(LookupError) -> ByteBuffer? {
        var error: UnsafeMutablePointer<CChar>?
        var length = 0
        let bytes = key.withUnsafeReadableBytes {
            leveldb_get(self.database, self.reads, Self.chars($0), $0.count, &length, &error)
        }
        if let text = Self.taken(&error) { throw LookupError(text) }
        guard let bytes else { return nil }
        defer { leveldb_free(bytes) }
        var buffer = self.allocator.buffer(capacity: length)
        buffer.writeBytes(UnsafeRawBufferPointer(start: bytes, count: length))
        return buffer
    }

    /// Writes the whole batch or nothing; with `isSynced` it is on disk afterwards.
    func write(_ batch: borrowing WriteBatch, isSynced: Bool) throws(StorageFailure) {
        var error: UnsafeMutablePointer<CChar>?
        if let environment = self.environment { gyre_log_env_write_begins(environment) }
        leveldb_write(self.database, isSynced ? self.syncedWrites : self.plainWrites, batch.raw, &error)
        if let environment = self.environment { gyre_log_env_write_ends(environment) }
        if let text = Self.taken(&error) { throw StorageFailure("a write to the store failed: \(text)") }
    }

    /// Whether a synced write makes all earlier writes durable. LevelDB's own environment closes a full log without a sync.
    var syncsEarlierLogs: Bool { self.environment != nil }

    /// Has everything on disk that was written so far. From any thread.
    func sync() throws(StorageFailure) {
        let nothing = try WriteBatch()
        var error: UnsafeMutablePointer<CChar>?
        leveldb_write(self.database, self.syncedWrites, nothing.raw, &error)
        if let text = Self.taken(&error) { throw StorageFailure("an fsync of the store failed: \(text)") }
    }

    /// Calls `body` with key and value of each entry from `start` on, in order, until it returns false.
    /// Sees the database as it was when the call began. Throws `corrupt` at the end when it had to leave damaged blocks out.
    func scan(
        from start: ByteBuffer, _ body: (UnsafeRawBufferPointer, UnsafeRawBufferPointer) -> ScanStep
    ) throws(LookupError) {
        let cursor = try self.cursor()
        start.withUnsafeReadableBytes { cursor.seek($0) }
        while cursor.isValid {
            switch body(cursor.key, cursor.value) {
            case .next: cursor.next()
            case .skip(let key): key.withUnsafeReadableBytes { cursor.seek($0) }
            case .end: return try cursor.check()
            }
        }
        try cursor.check()
    }

    /// A cursor over the database as it is now.
    func cursor() throws(LookupError) -> LevelDBCursor {
        guard let iterator = leveldb_create_iterator(self.database, self.reads) else {
            throw .unreadable("LevelDB could not create an iterator")
        }
        return LevelDBCursor(iterator, of: self)
    }

    /// Lets writes fail for which the disk has no room, instead of waiting for some: the database is to be closed. From any thread.
    func stopWaiting() {
        if let environment = self.environment { gyre_log_env_set_waits(environment, false) }
    }

    /// Whether the thread for tables is to go on without rests. From any thread.
    func setTablesBehind(_ isBehind: Bool) {
        if let environment = self.environment { gyre_log_env_set_behind(environment, isBehind) }
    }

    /// Bytes that the merge under way has written, and will free again by removing its input.
    var mergedBytes: UInt64 { self.environment.map { gyre_log_env_merged_bytes($0) } ?? 0 }

    /// How many tables wait in level 0 to be merged.
    var levelZeroTables: Int { self.property("leveldb.num-files-at-level0").flatMap { Int($0) } ?? 0 }

    /// Whether a large write would make the next one wait until a table is written or merged. The thread for tables then goes on without
    /// rests.
    var isBusyWithTables: Bool {
        let isBusy =
            self.environment.map { gyre_log_env_is_flushing($0) } ?? false || self.levelZeroTables >= Self.levelZeroSlow
        if isBusy { self.setTablesBehind(true) }
        return isBusy
    }
    /// From so many tables in level 0 on LevelDB delays writes (`kL0_SlowdownWritesTrigger`).
    private static let levelZeroSlow = 8

    /// Bytes of all tables, as whole MiB a level.
    var tableBytes: Int64 {
        LevelFigures.read(self.property("leveldb.stats") ?? "").reduce(0) { $0 + Int64(clamping: $1.mebibytes) << 20 }
    }

    /// The bytes of level 1, rounded to whole MiB. Every merge of level 0 rewrites them.
    var levelOneBytes: Int {
        let levelOne = LevelFigures.read(self.property("leveldb.stats") ?? "").first { $0.level == 1 }
        return Int(clamping: levelOne?.mebibytes ?? 0) << 20
    }

    /// Whether a call of `compact(from:to:)` is under way.
    var isCompactingRange: Bool { self.rangeCompactions.load(ordering: .relaxed) > 0 }

    /// Merges the tables that have keys from `first` to `last`, so that they keep nothing of what was overwritten or removed; blocks
    /// until done, at the pace of the thread for tables. Any thread.
    func compact(from first: ByteBuffer, to last: ByteBuffer) {
        self.rangeCompactions.wrappingAdd(1, ordering: .relaxed)
        defer { self.rangeCompactions.wrappingSubtract(1, ordering: .relaxed) }
        first.withUnsafeReadableBytes { first in
            last.withUnsafeReadableBytes { last in
                leveldb_compact_range(self.database, Self.chars(first), first.count, Self.chars(last), last.count)
            }
        }
    }

    /// Writes the memory table out, and removes the files that are no longer needed; blocks until done. Any thread.
    func flush() {
        // No table has such a key, so nothing is merged.
        let beyond = ByteBuffer(bytes: [.max, .max])
        self.compact(from: beyond, to: beyond)
    }

    /// Rewrites everything into as few tables as possible; blocks until done. For tests and measurements.
    func compact() {
        if let environment = self.environment { gyre_log_env_write_begins(environment) }
        leveldb_compact_range(self.database, nil, 0, nil, 0)
        if let environment = self.environment { gyre_log_env_write_ends(environment) }
    }

    /// One of LevelDB's own properties, such as `leveldb.stats`; nil if it has none of that name.
    func property(_ name: String) -> String? {
        guard let text = leveldb_property_value(self.database, name) else { return nil }
        defer { leveldb_free(text) }
        return String(cString: text)
    }

    /// The error text, freed; nil when there was no error.
    static func taken(_ error: inout UnsafeMutablePointer<CChar>?) -> String? {
        guard let text = error else { return nil }
        defer {
            leveldb_free(text)
            error = nil
        }
        return String(cString: text)
    }

    /// LevelDB takes `char *`; an empty buffer may have no address, which it accepts with a length of zero.
    static func chars(_ bytes: UnsafeRawBufferPointer) -> UnsafePointer<CChar>? {
        bytes.baseAddress?.assumingMemoryBound(to: CChar.self)
    }

    private static func release(
        _ options: OpaquePointer, _ reads: OpaquePointer, _ plain: OpaquePointer,
        _ synced: OpaquePointer, _ policy: OpaquePointer?, _ environment: OpaquePointer?
    ) {
        leveldb_readoptions_destroy(reads)
        leveldb_writeoptions_destroy(plain)
        leveldb_writeoptions_destroy(synced)
        leveldb_options_destroy(options)
        if let policy { leveldb_filterpolicy_destroy(policy) }
        if let environment { leveldb_env_destroy(environment) }
    }
}

/// How a walk goes on from an entry.
enum ScanStep {
    /// With the entry behind it.
    case next
    /// With the first entry that has this key or a later one.
    case skip(to: ByteBuffer)
    /// Not at all.
    case end
}

/// Writes that LevelDB takes as one. Reused from commit to commit; confined to its owner.
struct WriteBatch: ~Copyable {
    fileprivate let raw: OpaquePointer
    /// The number of writes in it.
    private(set) var count = 0
    /// Bytes of the records in it, and of those that they replace or that go with it: keys and values. The node's own are few and do
    /// not count.
    private(set) var recordBytes = 0
    var garbageBytes = 0

    init() throws(StorageFailure) {
        guard let raw = leveldb_writebatch_create() else {
            throw StorageFailure("LevelDB could not create a write batch")
        }
        self.raw = raw
    }

    deinit { leveldb_writebatch_destroy(self.raw) }

    /// Adds one write; the bytes are copied.
    mutating func put(_ key: ByteBuffer, _ value: ByteBuffer) {
        key.withUnsafeReadableBytes { key in
            value.withUnsafeReadableBytes { value in
                leveldb_writebatch_put(self.raw, LevelDB.chars(key), key.count, LevelDB.chars(value), value.count)
            }
        }
        self.count += 1
    }

    /// Adds one removal; the bytes are copied.
    mutating func delete(_ key: ByteBuffer) {
        key.withUnsafeReadableBytes { key in
            leveldb_writebatch_delete(self.raw, LevelDB.chars(key), key.count)
        }
        self.count += 1
    }

    /// Adds one record: the first `keyBytes` of `entry` are its key, the rest its value; the bytes are copied.
    mutating func put(_ entry: ByteBuffer, keyBytes: Int) {
        entry.withUnsafeReadableBytes { bytes in
            let key = UnsafeRawBufferPointer(rebasing: bytes[..<keyBytes])
            let value = UnsafeRawBufferPointer(rebasing: bytes[keyBytes...])
            leveldb_writebatch_put(self.raw, LevelDB.chars(key), key.count, LevelDB.chars(value), value.count)
        }
        self.count += 1
        self.recordBytes += entry.readableBytes
    }

    /// Adds the writes of `other`; the bytes are copied.
    mutating func append(_ other: borrowing WriteBatch) {
        leveldb_writebatch_append(self.raw, other.raw)
        self.count += other.count
    }

    /// Empties it.
    mutating func clear() {
        leveldb_writebatch_clear(self.raw)
        self.count = 0
        self.recordBytes = 0
        self.garbageBytes = 0
    }
}
