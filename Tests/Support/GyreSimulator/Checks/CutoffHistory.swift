import GyreBase
import GyreCausality

/// Which writes were first sent after the latest cutoff of a clear had been returned to a client.
struct CutoffHistory: Sendable {
    /// The largest offset of a simulated clock that is not faulty, in milliseconds.
    static let clockOffsetMax: Int64 = 20
    /// How far two such clocks can be apart. Timestamps are rounded down to a millisecond.
    private static let skewMax = TimeSpan.milliseconds(2 * Self.clockOffsetMax + 1)

    private var cutoff = Moment()
    private var toldAt: Instant?
    /// The time at which each of these writes was sent.
    private var laterWrites: [UInt64: Instant] = [:]

    mutating func onTold(_ cutoff: Moment, at now: Instant) {
        self.cutoff = cutoff
        self.toldAt = now
        self.laterWrites = [:]
    }

    mutating func onFirstSent(_ write: UInt64, at now: Instant) { self.laterWrites[write] = now }

    /// Whether no clear may remove `write`. If its author is missing from the cutoff, a clear has only its timestamp,
    /// which a slow clock can place before the cutoff.
    func mustKeep(_ write: UInt64, by author: NodeID) -> Bool {
        guard let sentAt = self.laterWrites[write] else { return false }
        guard let toldAt = self.toldAt, self.cutoff.unissued.counter(of: author) == 0 else { return true }
        return sentAt.since(toldAt) > Self.skewMax
    }
}
