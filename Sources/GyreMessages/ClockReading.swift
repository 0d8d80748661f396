package import GyreBase

/// One node's estimate of another node's wall clock. A node that has just started uses these readings for the members
/// that it cannot reach.
package struct ClockReading: Hashable, Sendable {
    /// The node that has the clock.
    package let node: NodeID
    /// What the clock shows now, if it has not been set since it was last read.
    package let wall: WallTime
    /// How long ago that node last reported its clock.
    package let ageMilliseconds: UInt64

    package init(node: NodeID, wall: WallTime, ageMilliseconds: UInt64) {
        self.node = node
        self.wall = wall
        self.ageMilliseconds = ageMilliseconds
    }
}

/// A round trip that distinguishes a clock that has gone back from a report that was delayed.
package enum ClockProbe: Hashable, Sendable {
    case question
    /// The sender's wall clock, and its readings of the other members' clocks.
    case answer(wall: WallTime, others: [ClockReading])
}
