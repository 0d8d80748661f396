package import GyreBase

/// One node's estimate of another node's wall clock. A node that has just started uses these readings for the members
/// that it cannot reach.
package struct ClockReading: Hashable, Sendable {
    /// The node that has the clock.
    package let node: NodeID
    /// The estimated current time on that clock, assuming that it has not been adjusted since it was last read.
    package let wall: WallTime
    /// How long ago that node last reported its clock.
    package let ageMilliseconds: UInt64

    package init(node: NodeID, wall: WallTime, ageMilliseconds: UInt64) {
        self.node = node
        self.wall = wall
        self.ageMilliseconds = ageMilliseconds
    }
}

/// Asks a node for its current time. The answer shows whether its clock has gone back, or an earlier report was only
/// delayed.
package enum ClockProbe: Hashable, Sendable {
    case question
    /// The sender's wall clock, and its readings of the other members' clocks.
    case answer(wall: WallTime, others: [ClockReading])
}
