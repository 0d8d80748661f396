package import GyreBase

/// Limits the rate at which one node sends the same large collections whole to one region again and again.
///
/// The first transfer of a key is free, so that the first fill of a region is not slowed down. All repeated transfers
/// share one budget, however many keys they are for.
package struct WholeTransferPace {
    /// The rate of all nodes of a region together.
    private static let bytesPerSecond = 4 << 20
    /// A transfer counts as repeated for this long after it could have been repeated at the earliest.
    private static let memory = TimeSpan.seconds(10)

    /// By token, until when another transfer counts as repeated.
    private var recent: [Token: Instant] = [:]
    private var nextTransferAt = Instant.start
    private var nextCleanupAt = Instant.start

    /// One without any transfer.
    package init() {}

    /// How long the key must wait before it is sent whole; nil if it need not wait.
    package func delay(of token: Token, at now: Instant) -> TimeSpan? {
        now < self.nextTransferAt && self.recent[token] != nil ? self.nextTransferAt.since(now) : nil
    }

    /// The key is sent whole by one of `senders` nodes that share the link.
    package mutating func noteTransfer(of token: Token, bytes: Int, senders: Int, at now: Instant) {
        if self.recent[token] != nil {
            let milliseconds = bytes * senders * 1_000 / Self.bytesPerSecond
            self.nextTransferAt = max(now, self.nextTransferAt).advanced(by: .milliseconds(Int64(milliseconds)))
        }
        self.recent[token] = max(now, self.nextTransferAt).advanced(by: Self.memory)
    }

    /// Keys that are still waiting for their turn are not forgotten.
    package mutating func forgetOldTransfers(at now: Instant) {
        guard now >= self.nextCleanupAt,
            now >= self.nextTransferAt.advanced(by: .seconds(1)) || self.recent.count > 65_536
        else { return }
        self.nextCleanupAt = now.advanced(by: .seconds(1))
        self.recent = self.recent.filter { now < $0.value }
    }
}
