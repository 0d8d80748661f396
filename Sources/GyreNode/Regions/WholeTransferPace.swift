public import GyreBase

/// Limits the rate at which a node repeatedly sends the same large collections whole to one region.
///
/// The first transfer of a key is free, so that the first fill of a region is not slowed down. All repeated transfers
/// share one budget, however many keys they are for.
public struct WholeTransferPace {
    /// About how long the other region needs to receive and store a collection. It is not sent again during this time.
    static let arrival = TimeSpan.milliseconds(400)
    /// The combined rate limit for all nodes of a region.
    private static let bytesPerSecond = 4 << 20
    /// How long a transfer is remembered, counted from the earliest time at which it could be repeated.
    private static let memory = TimeSpan.seconds(10)

    private struct Transfer {
        let arrivesAt: Instant
        /// Until this time, another transfer of the key counts as repeated.
        let forgetAt: Instant
    }

    private var recent: [Token: Transfer] = [:]
    private var nextTransferAt = Instant.start
    private var nextCleanupAt = Instant.start

    public init() {}

    /// How long the key must wait before it is sent whole; nil if it need not wait.
    public func delay(of token: Token, at now: Instant) -> TimeSpan? {
        guard let last = self.recent[token] else { return nil }
        let earliest = max(last.arrivesAt, self.nextTransferAt)
        return now < earliest ? earliest.since(now) : nil
    }

    /// Records a whole transfer of a key. `senders` is the number of nodes that share the link's rate.
    public mutating func noteTransfer(of token: Token, bytes: Int, senders: Int, at now: Instant) {
        if self.recent[token] != nil {
            let milliseconds = bytes * senders * 1_000 / Self.bytesPerSecond
            self.nextTransferAt = max(now, self.nextTransferAt).advanced(by: .milliseconds(Int64(milliseconds)))
        }
        self.recent[token] = Transfer(
            arrivesAt: now.advanced(by: Self.arrival), forgetAt: max(now, self.nextTransferAt).advanced(by: Self.memory)
        )
    }

    /// Forgets old transfers, but not while the rate limit is delaying keys, which would then count as new.
    public mutating func forgetOldTransfers(at now: Instant) {
        guard now >= self.nextCleanupAt,
            now >= self.nextTransferAt.advanced(by: .seconds(1)) || self.recent.count > 65_536
        else { return }
        self.nextCleanupAt = now.advanced(by: .seconds(1))
        self.recent = self.recent.filter { now < $0.value.forgetAt }
    }
}
