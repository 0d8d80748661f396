import GyreBase
import GyreStorage

/// How much an acknowledged write has survived.
package enum Durability: String, Sendable, CaseIterable {
    /// Synced: survives power cuts.
    case always
    /// Written, and synced within `LevelDBOptions.syncIntervalMilliseconds`: survives a killed process.
    case interval
    /// Written, and synced when the system likes: survives a killed process.
    case none
}

/// Which Bloom filter the tables carry.
package enum FilterChoice: Hashable, Sendable {
    /// Gyre's own over XXH3, with counters.
    case custom(bitsPerKey: Int)
    /// LevelDB's, for comparison; not counted.
    case builtIn(bitsPerKey: Int)
    /// None, for comparison.
    case off
}

/// Settings of one LevelDB store; the defaults are the ones measured best (docs/internals/storage.md).
package struct LevelDBOptions: Sendable {
    /// The maximum number of files that LevelDB keeps open.
    private static let openFilesLimit = 50_000

    /// What a reply to a write promises.
    package var durability = Durability.always
    /// Whether updates are told of before their sync.
    package var sendsEarly = false
    /// Whether a crash may take dots that other nodes have seen.
    var mayForgetDots: Bool { self.durability != .always || self.sendsEarly }
    /// With `interval`, the longest time between a write and its sync.
    package var syncIntervalMilliseconds = 100
    /// Writes are sorted in memory up to this many bytes before they become a table.
    ///
    /// A larger buffer causes more CPU cache misses per write, and a smaller one more compactions.
    package var writeBufferBytes = 8 << 20
    /// The log grows by this many bytes ahead of its use, so that a sync writes data alone; zero lets each write make it
    /// longer. Of use where each commit is synced.
    ///
    /// The zeros are really written, because the first write to a merely reserved block also changes the file's
    /// metadata. `O_DIRECT` would save CPU time, but does not make writes faster under load.
    package var logStepBytes = 1 << 20
    /// The cache of records that were written or read last, in bytes; zero keeps none.
    package var recordCacheBytes = 24 << 20
    /// The same for records that are too long for it, which stay only while they are read.
    package var largeCacheBytes = 0
    /// Tables are split at this size.
    ///
    /// Fewer files are open than with LevelDB's default of 2 MiB.
    package var tableBytes = 8 << 20
    /// Data blocks are read and checked as a whole.
    package var blockBytes = 2 << 10
    /// Tables whose index and filter are kept in memory.
    package var openFilesMax = 500
    /// Tables that keep a descriptor; the others are opened for each read.
    package var tableDescriptorsMax = 500
    /// A file that may be removed when the disk is full; empty for none.
    package var spareFile = ""
    /// Whether blocks are compressed with Snappy.
    ///
    /// Snappy makes no clear difference in speed, and values are often compressed already.
    package var isCompressed = false
    /// The Bloom filter; a store opened with another choice stays readable, older tables just go without.
    package var filter = FilterChoice.custom(bitsPerKey: 10)
    /// Requests that wait or are being served, at most; more are refused whole (`StorageThreads.Admission`).
    package var queueMax = 65_536
    /// Requests served in one group commit, at most, so that one commit does not hold the others up.
    package var commitMax = 4_096
    /// A commit accepts no further requests once its records reach this size. A whole commit goes into one table.
    var commitBytesMax = CommitWriter.commitBytesMax
    /// Whether the writer waits while tables pile up in level 0. Small tables come faster than `TablePace` can slow them down, and
    /// the merge of twelve with the level below would not fit into the reserve.
    var waitsForMerges = false

    /// Whether records of more than `storeBytesMax` lie in files beside LevelDB's. `LevelDBEngine.keepValueFiles` turns it on later.
    package var keepsValueFiles = false
    package var storeBytesMax = ObjectRecord.largeBytes

    /// A request that reads, writes or removes more bytes of a record is *long*. Separate threads do that work, so that
    /// it does not delay the writer or the reader.
    package var shortBytesMax = 2 << 20

    /// Keys and values of all hints, in bytes, at most; more are refused.
    package var hintBytesMax: UInt64 = 1 << 30

    /// Where a sync is rare, nothing is gained by a log that is longer than what was written.
    var logStep: Int { self.durability == .always ? self.logStepBytes : 0 }

    /// Shares the setting `--cache` out. Each part is taken only as data comes.
    package mutating func share(cacheBytes: Int) {
        self.recordCacheBytes = cacheBytes / 4
        self.largeCacheBytes = min(256 << 20, cacheBytes / 8)
        // Index and filter have some 45 bytes for each block.
        let each = self.tableBytes / self.blockBytes * 45
        self.openFilesMax = min(Self.openFilesLimit, (cacheBytes - self.recordCacheBytes - self.largeCacheBytes) / each)
    }

    /// Reduces the table size until the disk's reserve is large enough for a compaction.
    mutating func fit(to disk: DiskRoom) {
        let bytes = Int(disk.tableBytes)
        guard bytes < self.tableBytes else { return }
        self.openFilesMax = min(Self.openFilesLimit, self.openFilesMax * self.tableBytes / bytes)
        self.tableBytes = bytes
        self.writeBufferBytes = min(self.writeBufferBytes, bytes)
        self.commitBytesMax = bytes
        self.waitsForMerges = true
    }

    /// The defaults.
    package init() {}
}
