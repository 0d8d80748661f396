import GyreBase

/// The mean latency of one kind of client request in the current time window, compared with its usual value.
struct LatencyTrend {
    /// A window with fewer requests is ignored, because one slow request would decide its mean.
    private static let samplesLeast: Int64 = 5
    /// Latency has risen if it exceeds the baseline by this factor and also by `riseLeast`.
    private static let riseFactor: Int64 = 2
    private static let riseLeast = TimeSpan.milliseconds(1)
    /// Each window moves the baseline by 1/`smoothing` of the difference.
    private static let smoothing: Int64 = 8

    private var totalNanoseconds: Int64 = 0
    private var samples: Int64 = 0
    /// The usual mean; nil until a window has had enough requests.
    private var baselineNanoseconds: Int64?

    /// Adds a request to the current window.
    mutating func record(_ latency: TimeSpan) {
        self.totalNanoseconds += latency.nanoseconds
        self.samples += 1
    }

    /// Starts a new window, and returns whether latency had risen in the previous one.
    ///
    /// - Parameter isUsual: whether transfers contributed little to the latency. Only then may the baseline rise.
    mutating func endWindow(isUsual: Bool) -> Bool {
        defer {
            self.totalNanoseconds = 0
            self.samples = 0
        }
        guard self.samples >= Self.samplesLeast else { return false }
        let mean = self.totalNanoseconds / self.samples
        let baseline = self.baselineNanoseconds ?? mean
        let step = isUsual || mean < baseline ? (mean - baseline) / Self.smoothing : 0
        self.baselineNanoseconds = baseline + step
        return mean > max(baseline * Self.riseFactor, baseline + Self.riseLeast.nanoseconds)
    }
}

/// Slows the copying of partitions while this node's clients wait longer than usual (docs/internals/ring.md).
///
/// Invariant: no page has to wait longer than `delayMax`, so a transfer never stops.
struct TransferThrottle {
    /// Whether this node receives a page or sends it. Each direction has its own limit, so neither starves the other.
    enum Direction {
        case fetching
        case serving
    }

    static let delayMax = TimeSpan.seconds(1)
    private static let window = TimeSpan.milliseconds(500)
    private static let levelMax = 4
    /// The interval between full pages at level 1. Each further level doubles it.
    private static let firstPageInterval = TimeSpan.milliseconds(8)
    /// The number of consecutive windows with usual latency after which the level falls by one.
    private static let calmWindowsNeeded = 4
    /// The maximum idle time that is deducted from the delay before the next page. Waiting pages are released only once
    /// per tick, so without this credit the time until the tick would be lost.
    private static let creditMax = TimeSpan.milliseconds(20)

    var reads = LatencyTrend()
    var writes = LatencyTrend()
    /// The strength of the throttling, from 0 (no limit) to `levelMax`.
    private(set) var level = 0
    private var calmWindows = 0
    private var windowEnd = Instant.start
    /// Whether a page was copied in the current window.
    private var hasCopied = false
    private var nextFetch = Instant.start
    private var nextServe = Instant.start

    /// Whether the next page has to wait.
    func delays(_ direction: Direction, at now: Instant) -> Bool { now < self.nextPage(direction) }

    private func nextPage(_ direction: Direction) -> Instant {
        direction == .fetching ? self.nextFetch : self.nextServe
    }

    /// Accounts for a page whose size is `permille` thousandths of a full one.
    mutating func charge(_ direction: Direction, permille: Int, at now: Instant) {
        self.hasCopied = true
        guard self.level > 0 else { return }
        let cost = Self.firstPageInterval * Int64(permille << (self.level - 1)) / 1_000
        let start = max(self.nextPage(direction), now.advanced(by: -Self.creditMax))
        let next = min(start.advanced(by: cost), now.advanced(by: Self.delayMax))
        switch direction {
        case .fetching: self.nextFetch = next
        case .serving: self.nextServe = next
        }
    }

    /// Adjusts the level if a window has ended.
    mutating func review(at now: Instant) {
        guard now >= self.windowEnd else { return }
        self.windowEnd = now.advanced(by: Self.window)
        let isCopying = self.hasCopied || now < max(self.nextFetch, self.nextServe)
        self.hasCopied = false
        // Latency that stays high at the lowest rate has another cause, and must not slow the transfer indefinitely.
        let isUsual = !isCopying || self.level == Self.levelMax
        let haveReadsRisen = self.reads.endWindow(isUsual: isUsual)
        let haveWritesRisen = self.writes.endWindow(isUsual: isUsual)
        if isCopying, haveReadsRisen || haveWritesRisen {
            self.level = min(self.level + 1, Self.levelMax)
            self.calmWindows = 0
        } else if self.level > 0 {
            self.calmWindows = (self.calmWindows + 1) % Self.calmWindowsNeeded
            if self.calmWindows == 0 { self.level -= 1 }
        }
    }
}
