/// Whether the thread that writes and merges tables may rest between its pieces of work: not while what is written would fill the
/// memory table faster than a thread that rests writes it out, nor while tables wait to be merged. Pure; confined to its owner.
struct TablePace {
    /// Looked at so often, in nanoseconds.
    static let interval: Int64 = 100_000_000
    /// LevelDB merges level 0 from four tables on, and slows writes down from eight on.
    static let levelZeroCalm = 5
    /// The memory table must last so many seconds.
    private static let bufferSeconds: Int64 = 2

    /// Nanoseconds for each byte that is written, from seven tables in level 0 on. At twelve LevelDB stops all writes until it has merged the
    /// levels below, which in a store of gigabytes takes longer than clients wait. Its own delay is one millisecond for a whole commit.
    private static let delays: [Int64] = [20, 60, 200, 600, 2_000]
    private static let delayMax: Int64 = 500_000_000

    private var (tables, delay) = (0, Int64(0))
    private let bufferBytes: Int64
    private var bytes: Int64 = 0
    private var lastLook: Int64 = 0

    /// For a memory table of `bufferBytes`.
    init(bufferBytes: Int) { self.bufferBytes = Int64(bufferBytes) }

    /// Counts a commit of so many bytes at `now`, monotonic nanoseconds. When it is time to look: whether it is too much for a rest,
    /// with so many tables in level 0.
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

    /// How long the commit that was counted last should take at least, in nanoseconds.
    mutating func takeDelay() -> Int64 {
        defer { self.delay = 0 }
        return self.tables >= 7 ? min(self.delay, Self.delayMax) : 0
    }
}
