import GyreBase
import GyreStorage
import GyreSystem

/// Which failures an acknowledged write survives.
public enum Durability: String, Sendable, CaseIterable {
    /// The write is synced before it is acknowledged, so it survives a power failure.
    case always
    /// The write survives a killed process, and is synced within `LevelDBOptions.syncIntervalMilliseconds`.
    case interval
    /// The write survives a killed process. The operating system decides when to sync it.
    case none
}

/// Which Bloom filter the tables carry.
public enum FilterChoice: Hashable, Sendable {
    /// Gyre's own filter over XXH3, which keeps statistics.
    case custom(bitsPerKey: Int)
    /// LevelDB's filter, for comparison. It keeps no statistics.
    case builtIn(bitsPerKey: Int)
    /// No filter, for comparison.
    case off
}

/// The settings of one LevelDB store. The defaults performed best in measurements (docs/internals/storage.md).
public struct LevelDBOptions: Sendable {
    /// The maximum number of files that LevelDB keeps open.
    private static let openFilesLimit = 50_000

    public var durability = Durability.always
    /// Whether a crash can lose dots that other nodes have seen.
    var mayForgetDots: Bool { self.durability != .always }
    /// With `interval`, the longest time between a write and its sync.
    public var syncIntervalMilliseconds = 100
    /// Writes are sorted in memory up to this many bytes before they become a table.
    ///
    /// A larger buffer causes more CPU cache misses per write, and a smaller one more compactions.
    public var writeBufferBytes = 8 << 20
    /// The log is preallocated in steps of this many bytes, so that an fsync writes no metadata. Zero disables
    /// preallocation, which helps only if every commit is synced.
    ///
    /// The zeros are really written, because the first write to a merely reserved block also changes the file's
    /// metadata. `O_DIRECT` would save CPU time, but does not make writes faster under load.
    public var logStepBytes = 1 << 20
    /// The size in bytes of the cache of recently written or read records. Zero disables it.
    public var recordCacheBytes = 24 << 20
    /// The size of the cache for records that are too large for the record cache. They stay only while they are being
    /// read.
    public var largeCacheBytes = 0
    /// Tables are split at this size. It exceeds LevelDB's default of 2 MiB, so fewer files are open.
    public var tableBytes = 8 << 20
    /// The size of a data block, the unit in which tables are read and checksummed.
    public var blockBytes = 2 << 10
    /// The number of tables whose index and filter are kept in memory.
    public var openFilesMax = 500
    /// The number of tables that keep a file descriptor. The others are opened for each read.
    public var tableDescriptorsMax = 500
    /// The data directory that contains the store, if there is one.
    var dataDirectory: PinnedDirectory?
    /// The path of a file that may be deleted when the disk is full, or an empty string.
    var spareFile: String { self.dataDirectory.map { $0.path + "/spare" } ?? "" }
    /// The time in which all files are read and verified once, in nanoseconds.
    public var scrubPeriod: Int64 = 86_400_000_000_000
    /// Whether the space in value files is freed by rewriting them. By default this is done on btrfs.
    var rewritesValueFiles: Bool?
    /// Whether blocks are compressed with Snappy.
    ///
    /// Snappy makes no clear difference in speed, and values are often compressed already.
    public var isCompressed = false
    /// The Bloom filter. After a change, existing tables stay readable but their filters are ignored.
    public var filter = FilterChoice.custom(bitsPerKey: 10)
    /// The maximum number of queued and running requests. Further requests are refused (`StorageThreads.Admission`).
    public var queueMax = 65_536
    /// The maximum number of requests in a group commit, so that one commit does not delay the others.
    public var commitMax = 4_096
    /// A commit accepts no further requests once its records reach this size. A whole commit goes into one table.
    var commitBytesMax = CommitWriter.commitBytesMax
    /// Whether the writer pauses while tables pile up in level 0. This is set on small disks, where tables are small
    /// and are produced faster than `TablePace` can react. Compacting twelve of them with level 1 would exceed the disk
    /// space reserved for compaction.
    var waitsForMerges = false

    /// Larger records are stored in value files.
    public var storeBytesMax = ObjectRecord.largeBytes

    /// A request is *long* if it reads, writes or removes more than this many bytes of a record. Separate threads do
    /// that work, so that it does not delay the writer or the reader.
    public var shortBytesMax = 2 << 20

    /// The maximum total size of the keys and values of all hints. Further hints are refused.
    public var hintBytesMax: UInt64 = 1 << 30

    /// Whether changes are logged for the Merkle trees. The owner must then take checkpoints, which trim the log.
    public var logsTreeChanges = false
    /// Whether damaged tables are salvaged when the data directory is opened.
    public var repairsItself = true
    /// Whether closing the store empties its log, so that the loss of that file loses nothing.
    public var flushesAtClose = false
    /// Called after each step of a salvage, for tests.
    public var onSalvageStep: @Sendable (SalvageStep) -> Void = { _ in }

    /// The effective preallocation step. Preallocation gains nothing if syncs are rare.
    var logStep: Int { self.durability == .always ? self.logStepBytes : 0 }

    /// Divides the `--cache` setting among the caches. Memory is used only as they fill.
    public mutating func share(cacheBytes: Int) {
        self.recordCacheBytes = cacheBytes / 4
        self.largeCacheBytes = min(256 << 20, cacheBytes / 8)
        // The index and the filter take about 45 bytes per block.
        let each = self.tableBytes / self.blockBytes * 45
        self.openFilesMax = min(Self.openFilesLimit, (cacheBytes - self.recordCacheBytes - self.largeCacheBytes) / each)
    }

    /// Reduces the table size so that a compaction fits into the space that is reserved for it on `disk`.
    mutating func fit(to disk: DiskRoom) {
        let bytes = Int(disk.tableBytes)
        guard bytes < self.tableBytes else { return }
        self.openFilesMax = min(Self.openFilesLimit, self.openFilesMax * self.tableBytes / bytes)
        self.tableBytes = bytes
        self.writeBufferBytes = min(self.writeBufferBytes, bytes)
        self.commitBytesMax = bytes
        self.waitsForMerges = true
    }

    public init() {}
}
