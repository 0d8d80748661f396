import GyreBase

/// Times a sample of the reads or of the writes that a node sends to one peer
/// (docs/internals/membership.md#slow-nodes).
///
/// All spans are in nanoseconds.
struct RequestTimer {
    private struct Sample {
        let tag: UInt64
        var sentAt: Instant
    }

    /// The maximum `debt`, which takes 10 s to drain.
    static let debtMax: Int64 = 2_500_000_000
    private static let drainDivisor: Int64 = 4
    private static let samplesMax = 8
    private static let sampleInterval = TimeSpan.milliseconds(10)
    /// A request that is unanswered for this long is considered lost.
    private static let sampleAgeMax = TimeSpan.seconds(2)
    /// For this long after two consecutive late answers, the next request is assumed to be late too.
    private static let answerMemory = TimeSpan.seconds(1)
    /// For this long after its last answer, a peer's latency is used to judge the other peers.
    private static let referenceMemory = TimeSpan.seconds(5)

    /// The unanswered requests, oldest first.
    private var samples: [Sample] = []
    private var nextSampleAt = Instant.start
    private var mean: Int64 = 0
    /// The lowest latency in each of the last two rounds. A new round begins with the answer to a request that was sent
    /// after the previous round began.
    private var latestRound: Int64 = 0
    private var previousRound: Int64 = 0
    private var roundBeganAt = Instant.start
    private var chargedUntil = Instant.start

    private(set) var answeredAt: Instant?
    /// The time for which the peer has been late, minus a quarter of the time for which it has not.
    private(set) var debt: Int64 = 0

    /// Whether the timer is idle, so that the passing of time cannot change it.
    var isAtRest: Bool { self.samples.isEmpty && self.debt == 0 && self.latestRound == 0 && self.previousRound == 0 }

    var isWaiting: Bool { !self.samples.isEmpty }

    /// Starts timing a request unless enough others are being timed, and returns whether it did.
    mutating func onSent(_ tag: UInt64, at now: Instant) -> Bool {
        guard now >= self.nextSampleAt, self.samples.count < Self.samplesMax else { return false }
        self.nextSampleAt = now.advanced(by: Self.sampleInterval)
        self.samples.append(Sample(tag: tag, sentAt: now))
        return true
    }

    /// Records the latency of a served request. Earlier samples are dropped, because they are lost or wait for a lock.
    mutating func onServed(_ tag: UInt64, at now: Instant) {
        guard let index = self.samples.firstIndex(where: { $0.tag == tag }) else { return }
        let sentAt = self.samples[index].sentAt
        let latency = max(0, now.since(sentAt).nanoseconds)
        self.samples.removeFirst(index + 1)
        self.mean += self.answeredAt == nil ? latency : (latency - self.mean) / 8
        self.answeredAt = now
        if sentAt >= self.roundBeganAt {
            self.previousRound = self.latestRound
            self.latestRound = latency
            self.roundBeganAt = now
        } else {
            self.latestRound = min(self.latestRound, latency)
        }
    }

    /// Drops the sample of a refused request, because a refusal does not show the peer's speed.
    mutating func onRefused(_ tag: UInt64) {
        if let index = self.samples.firstIndex(where: { $0.tag == tag }) { self.samples.remove(at: index) }
    }

    /// Excludes a pause of this node from the latencies of the pending samples.
    mutating func excuse(_ span: TimeSpan) {
        for index in self.samples.indices { self.samples[index].sentAt = self.samples[index].sentAt.advanced(by: span) }
    }

    /// Forgets lost requests and old answers.
    mutating func expire(at now: Instant) {
        while let oldest = self.samples.first, now.since(oldest.sentAt) > Self.sampleAgeMax {
            self.samples.removeFirst()
        }
        guard let answeredAt = self.answeredAt, now.since(answeredAt) > Self.answerMemory else { return }
        self.latestRound = 0
        self.previousRound = 0
    }

    /// A lower bound on the peer's current latency.
    func delay(at now: Instant) -> Int64 { max(self.oldestAge(at: now), min(self.latestRound, self.previousRound)) }

    /// This peer's latency, as a baseline for judging other peers; nil if it has no pending or recent request.
    func reference(at now: Instant) -> Int64? {
        guard self.isWaiting || self.answeredAt.map({ now.since($0) < Self.referenceMemory }) ?? false else {
            return nil
        }
        return max(self.mean, self.latestRound, self.oldestAge(at: now))
    }

    /// Adds the time since the last review to the debt, or the whole age of a request that has just become late.
    mutating func charge(_ elapsed: Int64, at now: Instant) {
        let uncharged = min(self.oldestAge(at: now), now.since(self.chargedUntil).nanoseconds)
        self.debt = min(Self.debtMax, self.debt + max(elapsed, uncharged))
        self.chargedUntil = now
    }

    mutating func drain(_ elapsed: Int64) { self.debt = max(0, self.debt - elapsed / Self.drainDivisor) }

    private func oldestAge(at now: Instant) -> Int64 {
        self.samples.first.map { max(0, now.since($0.sentAt).nanoseconds) } ?? 0
    }
}
