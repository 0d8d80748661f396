public import GyreBase

/// Derives the numbers of ballots from the time.
public enum BallotClock {
    /// Caps the time at the year 2262, so that half of the range of ballots remains even after a wrong clock.
    private static let wallMillisecondsMax = UInt64(Int64.max) / 1_000_000
    /// About four seconds. This is twice the distance by which a lease is ahead of the ballot that it covers.
    private static let lostLeaseMax: UInt64 = 1 << 32

    /// The time in nanoseconds. No ballot that is issued at this time has a lower number.
    public static func number(at time: WallTime) -> UInt64 {
        min(time.milliseconds, Self.wallMillisecondsMax) * 1_000_000
    }

    /// The ceiling for a store that may have lost later ceilings than `leased`. These followed the time, so they can
    /// be any distance above it.
    public static func ceilingAfterLoss(leased: UInt64, at now: WallTime) -> UInt64 {
        min(max(leased, Self.number(at: now)), .max - Self.lostLeaseMax) + Self.lostLeaseMax
    }
}
