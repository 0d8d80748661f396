import GyreBase
import GyreCausality

/// Which writes were first sent after the latest cutoff of a clear had been returned to a client.
struct CutoffHistory: Sendable {
    /// The largest offset of a simulated clock that is not faulty, in milliseconds.
    static let clockOffsetMax: Int64 = 20
    /// How far two such clocks can be apart. Timestamps are rounded down to a millisecond.
    private static let skewMax = TimeSpan.milliseconds(2 * Self.clockOffsetMax + 1)

    private var cutoff = Moment()
    /// The time after which the writes of authors that are missing from the cutoff must be kept.
    private var boundary = Instant.distantFuture
    /// Whether no clear has relied on timestamps. The pages of an earlier clear may still be in flight.
    private(set) var areAllExact = true
    /// The time at which each of these writes was sent.
    private var laterWrites: [UInt64: Instant] = [:]

    mutating func onTold(_ cutoff: Moment, isExact: Bool, at now: Instant) {
        self.cutoff = cutoff
        self.areAllExact = self.areAllExact && isExact
        self.boundary = cutoff.isExact ? .distantFuture : now
        self.laterWrites = [:]
    }

    mutating func onSurveyed(at now: Instant) { self.boundary = now }

    mutating func onFirstSent(_ write: UInt64, at now: Instant) { self.laterWrites[write] = now }

    /// Whether no clear may remove `write`. If its author is missing from the cutoff, an exact clear removes whatever its
    /// survey has seen. Any other clear has only the timestamp, which a slow clock can place before the cutoff.
    func mustKeep(_ write: UInt64, by author: NodeID) -> Bool {
        guard let sentAt = self.laterWrites[write] else { return false }
        if self.cutoff.unissued.counter(of: author) > 0 { return true }
        return sentAt > self.boundary && (self.areAllExact || sentAt.since(self.boundary) > Self.skewMax)
    }
}
