import GyreBase
import GyreMessages

/// The tombstones that this node has listed for `TombstoneCollector`, but that no round has removed
/// (docs/internals/regions.md).
///
/// A round drops a tombstone only if all owners in all regions have it. If only some owners have dropped it, it stays
/// until it is copied back to them.
struct LingeringTombstones {
    private static let countMax = 65_536
    /// The maximum number of tombstones sent to other regions after one listing.
    private static let batchMax = 1_024
    /// A tombstone is resent after this multiple of `DeletionOptions.lingerDelay`.
    private static let repeatFactor: Int64 = 6

    private var dueAt: [TombstoneMark: Instant] = [:]

    /// Returns the keys whose tombstones have stayed listed for too long. `listed` must cover the whole token range.
    mutating func takeDue(
        among listed: [RoundEntry], from: Token, through last: Token, at now: Instant, delay: TimeSpan
    )
        -> [ObjectName]
    {
        var remaining = self.dueAt.filter { $0.key.token < from || $0.key.token > last }
        var names: [ObjectName] = []
        for entry in listed where entry.isDropped && remaining.count < Self.countMax {
            var due = self.dueAt[entry.mark] ?? now.advanced(by: delay)
            if now >= due, names.count < Self.batchMax {
                names.append(entry.name)
                due = now.advanced(by: delay * Self.repeatFactor)
            }
            remaining[entry.mark] = due
        }
        self.dueAt = remaining
        return names
    }
}
