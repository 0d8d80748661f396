/// How long a thread for sockets rests after it has handed over what it read, so that it finds more the next time.
///
/// Waking two threads for one request costs a fifth of what the request does. But a rest delays answers, and with them the next request of a
/// client that waits for its answer. So it is short beside the time between two requests of a connection, and only a crowd that asks fast
/// makes it worth while. Pure value.
package struct ReadingPace {
    /// The pace follows what came in the last span of so many microseconds.
    private static let spanLeast = 4_000
    private static let restMost = 250
    /// A rest takes at most this part of the mean time between two reads of one connection.
    private static let restPart = 4
    /// A rest that gathers fewer reads is not taken.
    private static let gainLeast = 5
    /// Linux may let a thread sleep so much longer than it asks for (`PR_SET_TIMERSLACK`).
    private static let slack = 50

    private var span = 1
    private var spanBegan = 0
    /// By the number of a connection, the span in which it was read last.
    private var lastSpans: [Int] = []
    /// In this span: connections that were read, their reads, and how many of those are handed over.
    private var connections = 0
    private var reads = 0
    private var readsHanded = 0
    /// By the span before: how long a rest is, and how many reads it gathers.
    private var rest = 0
    private var gain = 0

    /// Nothing was read yet.
    package init() {}

    /// Bytes have come over a connection; their numbers are small, and used again.
    package mutating func noteRead(of number: Int) {
        self.reads += 1
        while self.lastSpans.count <= number { self.lastSpans.append(0) }
        guard self.lastSpans[number] != self.span else { return }
        self.lastSpans[number] = self.span
        self.connections += 1
    }

    /// What was read is handed over. Says how long to sleep; both in microseconds, `now` on the monotonic clock.
    package mutating func handOver(at now: Int) -> Int {
        let found = self.reads - self.readsHanded
        let took = now - self.spanBegan
        if took >= Self.spanLeast {
            self.rest = min(Self.restMost, took * self.connections / max(1, self.reads) / Self.restPart)
            self.gain = self.reads * self.rest / took
            (self.span, self.spanBegan, self.connections, self.reads) = (self.span + 1, now, 0, 0)
        }
        self.readsHanded = self.reads
        // A thread that finds as much again as its last rest has gathered has no time for the next.
        return self.gain >= Self.gainLeast && found < 2 * self.gain ? max(0, self.rest - Self.slack) : 0
    }
}
