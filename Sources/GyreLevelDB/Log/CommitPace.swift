/// Decides when the next group commit may begin. It performs no I/O and is not thread-safe.
///
/// An fsync costs the same for one write as for many, and other nodes often share the disk. So if writes arrive faster
/// than they could be synced one by one, commits are spaced `restFactor` commit durations apart to form larger batches.
/// A commit begins earlier once `enough` writes are waiting. A single client is never delayed, because it sends its
/// next write only after the reply, so the batch would not grow.
///
/// Fewer syncs also help on a host that suspends a virtual machine when its CPU and disk usage exceed its share.
struct CommitPace {
    /// The longest delay of a commit, in nanoseconds from the start of the previous commit.
    static let restMax: Int64 = 1_000_000
    /// A batch of this size never waits, because the fsync is then only a small part of its cost.
    static let enoughMost = 16
    private static let restFactor: Int64 = 3
    /// The cap on a measured interval. An idle period says nothing about the write rate during a burst.
    private static let periodMax: Int64 = 20_000_000
    /// Each commit contributes `1 / weight` to the exponential moving averages.
    private static let weight: Int64 = 16
    /// Up to this average batch size, in units of 1/1024, the writes are assumed to come from a single client.
    private static let aloneMost: Int64 = 1_088

    private var lastBegan: Int64 = 0
    /// Moving averages of the interval between commits and of their duration, in nanoseconds, and of the batch size, in
    /// units of 1/1024.
    private var period = Self.periodMax
    private var took: Int64 = 0
    private var writes: Int64 = 1_024

    /// Records a commit of `writes` writes. Both times are monotonic nanoseconds.
    mutating func note(began: Int64, ended: Int64, writes: Int) {
        let period = min(Self.periodMax, max(0, began - self.lastBegan))
        self.lastBegan = began
        self.period += (period - self.period) / Self.weight
        self.took += (min(Self.periodMax, max(0, ended - began)) - self.took) / Self.weight
        self.writes += (Int64(min(writes, 1 << 20)) * 1_024 - self.writes) / Self.weight
    }

    /// The number of waiting writes at which a commit begins without delay. It is the recent average batch size,
    /// because a batch of that size may already contain a write from every client.
    var enough: Int { max(2, min(Self.enoughMost, Int((self.writes + 512) / 1_024))) }

    /// The earliest time at which the next commit should begin. It is in the past if there is no reason to wait.
    var earliest: Int64 {
        guard self.writes > Self.aloneMost else { return self.lastBegan }
        // Wait only if committing each write separately would keep the writer more than 75% busy.
        guard self.took * self.writes * 4 > self.period * 1_024 * 3 else { return self.lastBegan }
        return self.lastBegan + min(Self.restMax, self.took * Self.restFactor)
    }
}
