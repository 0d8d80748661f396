import CLevelDB
import CLevelDBEnvironment
import GyreStorage
import GyreSystem
import NIOCore
import Synchronization

/// Why a read from LevelDB failed.
enum LookupError: Error, CustomStringConvertible {
    /// The bytes on disk fail LevelDB's own checksum.
    case corrupt(String)
    /// An I/O error occurred.
    case unreadable(String)

    /// LevelDB's error message.
    var description: String {
        switch self {
        case .corrupt(let text), .unreadable(let text): text
        }
    }

    /// Classifies an error message from LevelDB.
    init(_ text: String) { self = text.hasPrefix("Corruption") ? .corrupt(text) : .unreadable(text) }
}

/// An open LevelDB database: a Swift wrapper around the C API.
///
/// `@unchecked Sendable`: LevelDB allows calls from any thread without a lock (its `doc/index.md`, "Concurrency"). The
/// pointers never change between `init` and `deinit`, and any reference keeps the database open.
final class LevelDB: @unchecked Sendable {
    /// The purpose for which a database is opened.
    enum Mode {
        case serving
        /// No compaction runs, because one that met damage would make all writes fail.
        case salvaging
        /// Like `salvaging`, but damaged parts of the log are skipped.
        case skippingDamagedLog
        /// The manifest is first recreated from the tables. Reads are wrong until everything has been compacted.
        case recreatingManifest
    }

    /// The store's directory, through which all its files are reached.
    let directory: PinnedDirectory
    var path: String { self.directory.path }
    /// Keeps the path of the spare file valid.
    private let dataDirectory: PinnedDirectory?
    private let database: OpaquePointer
    private let options: OpaquePointer
    private let policy: OpaquePointer?
    private let environment: OpaquePointer
    private let reads: OpaquePointer
    private let plainWrites: OpaquePointer
    private let syncedWrites: OpaquePointer
    private let allocator = ByteBufferAllocator()
    private let rangeCompactions = Atomic(0)
    /// The bytes of an incomplete write that `LogTail` truncated from the log when the database was opened.
    let bytesCutOff: Int
    /// The filter's counters. Nil unless Gyre's own filter is in use.
    let filter: FilterPolicy?

    /// Opens or creates the database in the directory `path`.
    init(path: String, _ settings: LevelDBOptions, _ mode: Mode = .serving) throws(StorageFailure) {
        let isStrict = mode == .serving || mode == .salvaging
        let failurePrefix = "cannot open the store in \(PinnedDirectory.realPaths(in: path))"
        do throws(FileError) {
            try Files.makeDirectory(path)
            self.directory = try PinnedDirectory(path)
            self.bytesCutOff = isStrict ? try LogTail.cut(inDirectory: self.directory.path) : 0
        } catch { throw StorageFailure("\(failurePrefix): \(error)") }
        let path = self.directory.path
        self.dataDirectory = settings.dataDirectory
        // LevelDB's own environment would not make acknowledged writes durable, and would take a lost table for an empty one.
        guard
            let environment = gyre_log_env_create(
                settings.logStep, Int32(settings.tableDescriptorsMax), settings.spareFile)
        else { throw StorageFailure("\(failurePrefix): this program was linked with an unsupported build of LevelDB") }
        self.environment = environment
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
        leveldb_options_set_env(options, environment)
        leveldb_options_set_create_if_missing(options, 1)
        leveldb_options_set_paranoid_checks(options, isStrict ? 1 : 0)
        leveldb_options_set_write_buffer_size(options, settings.writeBufferBytes)
        leveldb_options_set_max_file_size(options, settings.tableBytes)
        leveldb_options_set_block_size(options, settings.blockBytes)
        leveldb_options_set_max_open_files(options, Int32(settings.openFilesMax))
        leveldb_options_set_compression(
            options, Int32(settings.isCompressed ? leveldb_snappy_compression : leveldb_no_compression))
        if let policy = self.policy { leveldb_options_set_filter_policy(options, policy) }
        leveldb_readoptions_set_verify_checksums(reads, 1)
        // `RecordCache` has the hot records and the page cache has the blocks, so a block cache would cost more than it
        // saves.
        leveldb_readoptions_set_fill_cache(reads, 0)
        leveldb_writeoptions_set_sync(synced, 1)
        var error: UnsafeMutablePointer<CChar>?
        if mode == .recreatingManifest { leveldb_repair_db(options, path, &error) }
        if mode == .salvaging || mode == .skippingDamagedLog {
            gyre_log_env_hold_compactions(environment, true)
        }
        guard error == nil, let database = leveldb_open(options, path, &error) else {
            let text = Self.taken(&error) ?? "no reason given"
            Self.release(options, reads, plain, synced, self.policy, self.environment)
            throw StorageFailure("\(failurePrefix): \(text)")
        }
        self.database = database
        gyre_log_env_set_waits(self.environment, mode == .serving)
    }

    deinit {
        self.stopWaiting()
        // Closing waits for the compaction thread, so stop throttling that thread.
        self.setTablesBehind(true)
        gyre_log_env_hold_compactions(self.environment, false)
        leveldb_close(self.database)
        self.recordDamage()
        Self.release(
            self.options, self.reads, self.plainWrites, self.syncedWrites, self.policy, self.environment)
    }

    /// Returns a copy of the value of `key`, or nil if there is none.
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

    /// Writes the batch atomically. With `isSynced`, the batch is durable when this returns.
    func write(_ batch: borrowing WriteBatch, isSynced: Bool) throws(StorageFailure) {
        var error: UnsafeMutablePointer<CChar>?
        gyre_log_env_write_begins(self.environment)
        leveldb_write(self.database, isSynced ? self.syncedWrites : self.plainWrites, batch.raw, &error)
        gyre_log_env_write_ends(self.environment)
        if let text = Self.taken(&error) { throw StorageFailure("a write to the store failed: \(text)") }
    }

    /// Makes all earlier writes durable. Any thread may call this.
    func sync() throws(StorageFailure) {
        let nothing = try WriteBatch()
        var error: UnsafeMutablePointer<CChar>?
        leveldb_write(self.database, self.syncedWrites, nothing.raw, &error)
        if let text = Self.taken(&error) { throw StorageFailure("an fsync of the store failed: \(text)") }
    }

    /// Calls `body` with each key and value from `start` on, in order, until it returns `end`. The scan sees the
    /// database as it was when the call began. Throws `corrupt` at the end if damaged blocks were skipped.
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

    /// Makes writes fail instead of waiting when the disk is full, so that the database can be closed. Thread-safe.
    func stopWaiting() {
        gyre_log_env_set_waits(self.environment, false)
    }

    /// Disables the throttling of the compaction thread if `isBehind` is true, and enables it otherwise. Thread-safe.
    func setTablesBehind(_ isBehind: Bool) {
        gyre_log_env_set_behind(self.environment, isBehind)
    }

    /// The bytes that the running compaction has written. At least as much is freed when it deletes its input.
    var mergedBytes: UInt64 { gyre_log_env_merged_bytes(self.environment) }

    /// The numbers of the tables in which a read has found damage. Thread-safe.
    var damagedTables: Set<UInt64> {
        let count = gyre_log_env_damaged_tables(self.environment, nil, 0)
        guard count > 0 else { return [] }
        var numbers = [UInt64](repeating: 0, count: count)
        _ = gyre_log_env_damaged_tables(self.environment, &numbers, count)
        return Set(numbers)
    }

    /// Notes `damagedTables` for the next start. If that fails, the next incarnation finds the damage again.
    func recordDamage() { try? StoreNotes(store: self.path).addDamagedTables(self.damagedTables) }

    /// Whether the current log has been deleted or truncated.
    var hasLostLog: Bool { gyre_log_env_has_lost_log(self.environment) }

    /// Whether the manifest has been deleted or truncated.
    var hasLostManifest: Bool { gyre_log_env_has_lost_manifest(self.environment) }

    /// The sizes of the current tables, by number.
    var tableSizes: [UInt64: UInt64] {
        var sizes: [UInt64: UInt64] = [:]
        // Each table has a line such as " 17:2048['a' @ 1 : 1 .. 'b' @ 2 : 1]", in which keys are escaped.
        for line in (self.property("leveldb.sstables") ?? "").utf8.split(separator: UInt8(ascii: "\n")) {
            let words = line.dropFirst().prefix { $0 != UInt8(ascii: "[") }.split(separator: UInt8(ascii: ":"))
            let numbers = words.compactMap { UInt64(Substring($0)) }
            if numbers.count == 2 { sizes[numbers[0]] = numbers[1] }
        }
        return sizes
    }

    /// The number of tables in level 0 that await compaction.
    var levelZeroTables: Int { self.property("leveldb.num-files-at-level0").flatMap { Int($0) } ?? 0 }

    /// The total size of all tables, with each level rounded to whole MiB.
    var tableBytes: Int64 {
        LevelFigures.read(self.property("leveldb.stats") ?? "").reduce(0) { $0 + Int64(clamping: $1.mebibytes) << 20 }
    }

    /// The size of level 1, rounded to whole MiB. Every compaction of level 0 rewrites this level.
    var levelOneBytes: Int {
        let levelOne = LevelFigures.read(self.property("leveldb.stats") ?? "").first { $0.level == 1 }
        return Int(clamping: levelOne?.mebibytes ?? 0) << 20
    }

    /// Whether a call of `compact(from:to:)` is under way.
    var isCompactingRange: Bool { self.rangeCompactions.load(ordering: .relaxed) > 0 }

    /// Compacts the tables with keys from `first` to `last`, discarding overwritten and deleted entries. Blocks until
    /// the compaction thread, which may be throttled, has finished. Thread-safe.
    func compact(from first: ByteBuffer, to last: ByteBuffer) {
        self.rangeCompactions.wrappingAdd(1, ordering: .relaxed)
        defer { self.rangeCompactions.wrappingSubtract(1, ordering: .relaxed) }
        first.withUnsafeReadableBytes { first in
            last.withUnsafeReadableBytes { last in
                leveldb_compact_range(self.database, Self.chars(first), first.count, Self.chars(last), last.count)
            }
        }
    }

    /// Flushes the memtable and removes obsolete files. Blocks until done. Thread-safe.
    func flush() {
        // No table has such a key, so nothing is compacted.
        let beyond = ByteBuffer(bytes: [.max, .max])
        self.compact(from: beyond, to: beyond)
    }

    /// Rewrites everything into as few tables as possible; blocks until done. For tests and measurements.
    func compact() {
        gyre_log_env_write_begins(self.environment)
        leveldb_compact_range(self.database, nil, 0, nil, 0)
        gyre_log_env_write_ends(self.environment)
    }

    /// The value of a LevelDB property, such as `leveldb.stats`, or nil if the name is unknown.
    func property(_ name: String) -> String? {
        guard let text = leveldb_property_value(self.database, name) else { return nil }
        defer { leveldb_free(text) }
        return String(cString: text)
    }

    /// Returns the error message and frees its C string. Returns nil if there was no error.
    static func taken(_ error: inout UnsafeMutablePointer<CChar>?) -> String? {
        guard let text = error else { return nil }
        defer {
            leveldb_free(text)
            error = nil
        }
        return PinnedDirectory.realPaths(in: String(cString: text))
    }

    /// Converts a buffer to `char *`. An empty buffer may have no address, which LevelDB accepts if the length is zero.
    static func chars(_ bytes: UnsafeRawBufferPointer) -> UnsafePointer<CChar>? {
        bytes.baseAddress?.assumingMemoryBound(to: CChar.self)
    }

    private static func release(
        _ options: OpaquePointer, _ reads: OpaquePointer, _ plain: OpaquePointer,
        _ synced: OpaquePointer, _ policy: OpaquePointer?, _ environment: OpaquePointer
    ) {
        leveldb_readoptions_destroy(reads)
        leveldb_writeoptions_destroy(plain)
        leveldb_writeoptions_destroy(synced)
        leveldb_options_destroy(options)
        if let policy { leveldb_filterpolicy_destroy(policy) }
        leveldb_env_destroy(environment)
    }
}

/// How a scan continues after an entry.
enum ScanStep {
    /// Continue with the next entry.
    case next
    /// Continue with the first entry whose key is equal to or greater than this one.
    case skip(to: ByteBuffer)
    /// Stop the scan.
    case end
}

/// A set of writes that LevelDB applies atomically. It is reused across commits and is not thread-safe.
struct WriteBatch: ~Copyable {
    fileprivate let raw: OpaquePointer
    /// The number of writes in the batch.
    private(set) var count = 0
    /// The size of the records in the batch (`recordBytes`), and of the records that it replaces or removes
    /// (`garbageBytes`). Both include keys and values. The node's few metadata records are not counted.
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
        key.withUnsafeReadableBytes { key in value.withUnsafeReadableBytes { self.put(raw: key, $0) } }
    }

    mutating func put(raw key: UnsafeRawBufferPointer, _ value: UnsafeRawBufferPointer) {
        leveldb_writebatch_put(self.raw, LevelDB.chars(key), key.count, LevelDB.chars(value), value.count)
        self.count += 1
    }

    /// Adds one removal; the bytes are copied.
    mutating func delete(_ key: ByteBuffer) { key.withUnsafeReadableBytes { self.delete(raw: $0) } }

    mutating func delete(raw key: UnsafeRawBufferPointer) {
        leveldb_writebatch_delete(self.raw, LevelDB.chars(key), key.count)
        self.count += 1
    }

    /// Adds a copy of one record. The first `keyBytes` bytes of `entry` are the key, and the rest is the value.
    mutating func put(_ entry: ByteBuffer, keyBytes: Int) {
        entry.withUnsafeReadableBytes { bytes in
            let key = UnsafeRawBufferPointer(rebasing: bytes[..<keyBytes])
            self.put(raw: key, UnsafeRawBufferPointer(rebasing: bytes[keyBytes...]))
        }
        self.recordBytes += entry.readableBytes
    }

    /// Adds the writes of `other`; the bytes are copied.
    mutating func append(_ other: borrowing WriteBatch) {
        leveldb_writebatch_append(self.raw, other.raw)
        self.count += other.count
    }

    mutating func clear() {
        leveldb_writebatch_clear(self.raw)
        self.count = 0
        self.recordBytes = 0
        self.garbageBytes = 0
    }
}
