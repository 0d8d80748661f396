public import GyreBase

/// Derives dot counters from the time, for a node whose disk may not know the counters that it has already used.
public enum DotClock {
    /// 2023-01-01, in seconds.
    private static let epoch: UInt64 = 1_672_531_200
    /// A node issues far fewer dots than this in a second.
    private static let dotsPerSecond: UInt64 = 1 << 20
    /// More than lost writes can have leased, and than the clock can have been ahead.
    private static let lostLeasesMax: UInt64 = 1 << 32

    /// A counter that is at least `leased`, and exceeds all that were issued before `now`.
    public static func floor(leased: UInt64, at now: WallTime) -> UInt64 {
        let seconds = min(max(now.milliseconds / 1_000, Self.epoch) - Self.epoch + 1, 1 << 40)
        return max(leased, seconds * Self.dotsPerSecond)
    }

    /// The lease for a store that may have lost later leases than `leased`.
    public static func leaseAfterLoss(leased: UInt64, at now: WallTime) -> UInt64 {
        Self.floor(leased: leased, at: now) + Self.lostLeasesMax
    }
}
