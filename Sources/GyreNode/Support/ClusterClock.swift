package import GyreBase
package import GyreCausality

/// What time it is in the cluster, whatever the clock of one machine shows.
///
/// Nodes tell each other what their wall clocks show. What lies in the middle is the time by which values expire; and by which versions
/// are dated, on top of it by a hybrid clock, so that no date is earlier than one that this node has heard of. Of two clocks in the middle
/// the later one dates, on all nodes alike. What was heard of a node stays known while that is down. A value inside the node.
package struct ClusterClock: Sendable {
    /// What is known of one machine's wall clock.
    private struct Reading {
        let node: NodeID
        /// What it showed when this node's monotonic clock was at its start, in milliseconds: the same until somebody sets it.
        var origin: Int64
        /// Whether it differs from the others by so much that the operator was told.
        var isOff = false
    }

    /// What this clock says of another one.
    package struct Difference: Hashable, Sendable {
        /// Whose clock it is.
        package let node: NodeID
        /// How far it is ahead of the cluster's; negative when it is behind; nil when it agrees again.
        package let milliseconds: Int64?

        /// Says of whose clock how far it is off.
        package init(node: NodeID, milliseconds: Int64?) {
            self.node = node
            self.milliseconds = milliseconds
        }
    }

    /// From this difference on an operator is told, in milliseconds.
    package static let differenceMax: Int64 = 1_000
    /// This node's clock was set when it is off by this much at once; a clock that is only read seems to jump by a millisecond.
    private static let jumpLeast: Int64 = 20

    /// This node's own reading comes first.
    private var readings: [Reading]
    /// What the cluster's clocks showed when this node's monotonic clock was at its start: the one that values live by, and the one that
    /// they are dated by.
    private var shared: Int64
    private var dating: Int64
    private var hybrid = HybridClock()
    /// Whether the own clock was set since its peers were told what it shows.
    package private(set) var wasSet = false

    /// A node that has not heard of anybody goes by its own clock.
    package init(of node: NodeID, at now: Now) {
        let origin = Self.origin(of: now.wall, at: now)
        self.readings = [Reading(node: node, origin: origin)]
        self.shared = origin
        self.dating = origin
    }

    private static func origin(of wall: WallTime, at now: Now) -> Int64 {
        Int64(min(wall.milliseconds, HybridTime.millisecondsMax)) - now.instant.since(.start).wholeMilliseconds
    }

    private static func wall(_ origin: Int64, at now: Now) -> WallTime {
        WallTime(milliseconds: UInt64(max(0, origin + now.instant.since(.start).wholeMilliseconds)))
    }

    /// Both clocks as the node goes by them: its own monotonic one, and the cluster's time in the place of its own wall clock.
    package mutating func read(_ now: Now) -> Now {
        let origin = Self.origin(of: now.wall, at: now)
        if abs(origin - self.readings[0].origin) >= Self.jumpLeast {
            self.readings[0].origin = origin
            self.settle()
            self.wasSet = true
        }
        return self.corrected(now)
    }

    /// The same without taking note of anything.
    package func corrected(_ now: Now) -> Now {
        let difference = self.shared - self.readings[0].origin
        if difference == 0 { return now }
        let wall = Int64(min(now.wall.milliseconds, HybridTime.millisecondsMax)) + difference
        return Now(instant: now.instant, wall: WallTime(milliseconds: UInt64(max(0, wall))))
    }

    // MARK: - Dates

    /// The date of a version that is written now; `now` is what `read` gave.
    package mutating func date(at now: Now) -> HybridTime { self.hybrid.tick(at: self.forDates(now)) }

    var latestDate: HybridTime { self.hybrid.last }

    /// Somebody has dated something: what is written here from now on is later.
    package mutating func observe(_ date: HybridTime, at now: Now) {
        self.hybrid.observe(date, at: self.forDates(now))
    }

    private func forDates(_ now: Now) -> Now {
        if self.dating == self.shared { return now }
        let wall = min(now.wall.milliseconds, HybridTime.millisecondsMax) + UInt64(max(0, self.dating - self.shared))
        return Now(instant: now.instant, wall: WallTime(milliseconds: wall))
    }

    // MARK: - Other nodes

    /// What this node's own wall clock shows, and the latest date it knows: what its peers are told.
    package mutating func told(at now: Now) -> (wall: WallTime, hybrid: HybridTime) {
        self.wasSet = false
        return (Self.wall(self.readings[0].origin, at: now), self.hybrid.last)
    }

    /// A peer has said what its wall clock shows, and the latest date it knows.
    package mutating func hear(of node: NodeID, wall: WallTime, hybrid: HybridTime, at now: Now) {
        let origin = Self.origin(of: wall, at: now)
        if let index = self.readings.firstIndex(where: { $0.node == node }) {
            guard index > 0 else { return }
            let known = self.readings[index].origin
            // What seems a little earlier was longer on its way. It counts for a millisecond, as clocks do not go quite alike.
            self.readings[index].origin = (1..<Self.differenceMax).contains(known - origin) ? known - 1 : origin
        } else {
            self.readings.append(Reading(node: node, origin: origin))
        }
        self.settle()
        self.observe(hybrid, at: now)
    }

    /// Forgets nodes that do not belong to the cluster any more.
    package mutating func forget(where isGone: (NodeID) -> Bool) {
        let (count, me) = (self.readings.count, self.readings[0].node)
        self.readings.removeAll { $0.node != me && isGone($0.node) }
        if self.readings.count < count { self.settle() }
    }

    private mutating func settle() {
        let sorted = self.readings.map(\.origin).sorted()
        let (low, high) = (sorted[(sorted.count - 1) / 2], sorted[sorted.count / 2])
        // Where nobody can say which of two is right, each goes by its own, as it would alone. Dates must not depend on whom one asks.
        self.shared = min(max(self.readings[0].origin, low), high)
        self.dating = high
    }

    // MARK: - Operators

    /// How far this node's own clock is ahead of the cluster's, in milliseconds; negative when it is behind.
    package var ownDifference: Int64 { self.readings[0].origin - self.dating }

    /// The clocks that differ from the cluster's by more than a second since this was last asked, and those that no longer do.
    package mutating func newDifferences() -> [Difference] {
        var news: [Difference] = []
        for index in self.readings.indices {
            let ahead = self.readings[index].origin - self.dating
            // Half of it ends the matter, so that a clock at the limit is not told of again and again.
            let isOff = abs(ahead) > (self.readings[index].isOff ? Self.differenceMax / 2 : Self.differenceMax)
            guard isOff != self.readings[index].isOff else { continue }
            self.readings[index].isOff = isOff
            news.append(Difference(node: self.readings[index].node, milliseconds: isOff ? ahead : nil))
        }
        return news
    }
}
