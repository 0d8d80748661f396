public import GyreBase

/// One node's estimate of another node's wall clock. A node that has just started uses these readings for the members
/// that it cannot reach.
public struct ClockReading: Hashable, Sendable {
    /// The node that has the clock.
    public let node: NodeID
    /// The estimated current time on that clock, assuming that it has not been adjusted since it was last read.
    public let wall: WallTime
    /// How long ago that node last reported its clock.
    public let ageMilliseconds: UInt64

    public init(node: NodeID, wall: WallTime, ageMilliseconds: UInt64) {
        self.node = node
        self.wall = wall
        self.ageMilliseconds = ageMilliseconds
    }
}

/// Asks a node for its current time. The answer shows whether its clock has gone back, or an earlier report was only
/// delayed.
public enum ClockProbe: Hashable, Sendable {
    case question
    /// The sender's wall clock, and its readings of the other members' clocks.
    case answer(wall: WallTime, others: [ClockReading])
}
