/// Decides how long a socket thread sleeps after it passes its input to the node's loop, so that more input accumulates
/// for the next batch.
///
/// Waking two threads for one request costs a fifth as much as the request itself. However, sleeping delays replies,
/// and therefore the next request of a client that waits for its reply. The sleep is thus short compared with the
/// interval between a connection's requests, and pays off only with many fast clients.
package struct ReadingPace {
    /// The minimum length of a measurement span, in microseconds. The sleep is based on the previous span.
    private static let spanLeast = 4_000
    private static let restMost = 250
    /// A sleep lasts at most the mean interval between a connection's reads, divided by this number.
    private static let restPart = 4
    /// The thread does not sleep if that would gather fewer reads than this.
    private static let gainLeast = 5
    /// Linux may extend a sleep by this many microseconds (`PR_SET_TIMERSLACK`).
    private static let slack = 50

    private var span = 1
    private var spanBegan = 0
    /// The span in which each connection was last read, indexed by connection number.
    private var lastSpans: [Int] = []
    /// Counts for the current span: the connections that were read, their reads, and the reads that were handed over.
    private var connections = 0
    private var reads = 0
    private var readsHanded = 0
    /// The sleep time and the number of reads that it is expected to gather, based on the previous span.
    private var rest = 0
    private var gain = 0

    package init() {}

    /// Records a read from a connection. Connection numbers must be small and reused, because they index an array.
    package mutating func noteRead(of number: Int) {
        self.reads += 1
        while self.lastSpans.count <= number { self.lastSpans.append(0) }
        guard self.lastSpans[number] != self.span else { return }
        self.lastSpans[number] = self.span
        self.connections += 1
    }

    /// Records that the input was handed over at the monotonic time `now`, and returns how long to sleep. Both are in
    /// microseconds.
    package mutating func handOver(at now: Int) -> Int {
        let found = self.reads - self.readsHanded
        let took = now - self.spanBegan
        if took >= Self.spanLeast {
            self.rest = min(Self.restMost, took * self.connections / max(1, self.reads) / Self.restPart)
            self.gain = self.reads * self.rest / took
            (self.span, self.spanBegan, self.connections, self.reads) = (self.span + 1, now, 0, 0)
        }
        self.readsHanded = self.reads
        // Do not sleep if this batch already has twice as many reads as a sleep would gather: the thread is busy.
        return self.gain >= Self.gainLeast && found < 2 * self.gain ? max(0, self.rest - Self.slack) : 0
    }
}
