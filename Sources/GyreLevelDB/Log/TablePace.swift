/// Decides whether the compaction thread may be throttled. It may not while the memtable fills faster than a throttled
/// thread could flush it, or while tables pile up in level 0. This type performs no I/O and is not thread-safe.
struct TablePace {
    /// The interval between checks, in nanoseconds.
    static let interval: Int64 = 100_000_000
    /// LevelDB compacts level 0 at four tables, and slows down writes at eight.
    static let levelZeroCalm = 5
    /// Throttling is allowed only if the memtable takes at least this many seconds to fill.
    private static let bufferSeconds: Int64 = 2

    /// The write delay in nanoseconds per byte, for 7 to 11 tables in level 0. At 12 tables, LevelDB stops all writes
    /// until it has compacted the lower levels, which in a store of gigabytes exceeds the clients' timeouts. LevelDB's
    /// own delay is only one millisecond per commit.
    private static let delays: [Int64] = [20, 60, 200, 600, 2_000]
    private static let delayMax: Int64 = 500_000_000

    private var (tables, delay) = (0, Int64(0))
    private let bufferBytes: Int64
    private var bytes: Int64 = 0
    private var lastLook: Int64 = 0

    /// `bufferBytes` is the size of the memtable.
    init(bufferBytes: Int) { self.bufferBytes = Int64(bufferBytes) }

    /// Counts a commit of `bytes` bytes at `now`, in monotonic nanoseconds. Returns whether compaction is too far
    /// behind to be throttled, or nil if no check is due. `levelZero` returns the number of tables in level 0.
    mutating func isBehind(after bytes: Int, at now: Int64, levelZero: () -> Int) -> Bool? {
        self.bytes += Int64(bytes)
        if self.tables >= 7 { self.delay = Int64(bytes) * Self.delays[min(self.tables, 11) - 7] }
        let passed = now - self.lastLook
        guard passed >= Self.interval else { return nil }
        let bytesPerSecond = self.bytes * 1_000 / max(1, passed / 1_000_000)
        self.bytes = 0
        self.lastLook = now
        self.tables = levelZero()
        return bytesPerSecond > self.bufferBytes / Self.bufferSeconds || self.tables > Self.levelZeroCalm
    }

    /// Returns the nanoseconds that the last commit must take in total, so that compaction can catch up, and resets it.
    mutating func takeDelay() -> Int64 {
        defer { self.delay = 0 }
        return self.tables >= 7 ? min(self.delay, Self.delayMax) : 0
    }
}
