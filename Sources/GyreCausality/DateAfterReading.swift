public import GyreBase

extension HybridTime {
    /// The longest time for which a plain write is normally in flight.
    private static let writeMost = TimeSpan.milliseconds(1_000)

    /// The timestamp for a read-modify-write. It is later than `latest`, the newest timestamp that the writer read. It
    /// is backdated to precede any concurrent plain write that the writer did not see. That write then wins, as if it
    /// had come afterwards.
    public init(afterReading latest: HybridTime?, at wall: WallTime) {
        let earliest = wall.milliseconds - min(wall.milliseconds, UInt64(Self.writeMost.wholeMilliseconds))
        self = max(HybridTime(wall: WallTime(milliseconds: earliest), logical: 0), latest?.next ?? .zero)
    }

    /// The next higher timestamp. A rewrite of an existing value uses it, so that any concurrent write is later and
    /// wins.
    public var next: HybridTime { self.rawValue == .max ? self : HybridTime(rawValue: self.rawValue + 1) }
}
