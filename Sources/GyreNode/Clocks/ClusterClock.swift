public import GyreBase
public import GyreCausality
public import GyreMessages

/// The cluster time, which does not depend on any single machine's clock.
///
/// Nodes report their wall clocks to each other, and the median decides when values expire. Version timestamps come
/// from a hybrid clock on top of the median, so a new timestamp is never earlier than one that this node has seen. With
/// an even number of clocks, all nodes use the later of the two middle ones for timestamps. A node's reading is kept
/// while that node is down.
///
/// The voters are the members of the ring. The time is confirmed only if a majority of their clocks agree with it
/// (`Agreement`).
public struct ClusterClock: Sendable {
    /// How far the cluster's time can be trusted.
    public enum Agreement: Hashable, Sendable {
        /// The median of all voters' clocks is known to within `tolerance`, whatever the unknown clocks show.
        case confirmed
        /// Too few clocks are known, but those of connected nodes agree.
        case unconfirmed
        /// The time is not confirmed, and the clocks of connected nodes are this far apart.
        case disputed(milliseconds: Int64)
    }

    /// How long a report took to arrive. A delayed report looks like a clock that is behind.
    public enum Delay: Hashable, Sendable {
        /// The report answers a probe or a handshake that was sent this long ago.
        case atMost(TimeSpan)
        /// The report was not requested.
        case unknown
    }

    /// What is known of one machine's wall clock.
    private struct Reading {
        let node: NodeID
        /// The clock's value at the zero point of this node's monotonic clock, in milliseconds. It stays constant
        /// unless the clock is set.
        var origin: Int64
        /// When the machine last reported its clock, to this node or to the peer that passed the reading on. It is
        /// counted in milliseconds of this node's monotonic clock, and is negative for a report from before this node
        /// started.
        var reportedAt: Int64 = 0
        /// Whether the machine has reported its clock over a connection that is still open.
        var isConnected = true
        /// Whether the clock is currently reported to the operator as wrong.
        var isOff = false
    }

    /// The offset of one node's clock from the cluster time.
    public struct Difference: Hashable, Sendable {
        public let node: NodeID
        /// Positive if the clock is ahead, negative if it is behind, and nil if it agrees again.
        public let milliseconds: Int64?

        public init(node: NodeID, milliseconds: Int64?) {
            self.node = node
            self.milliseconds = milliseconds
        }
    }

    /// A clock that is off by more than this many milliseconds is reported to the operator.
    public static let differenceMax: Int64 = 1_000
    /// A jump of at least this many milliseconds means that the local clock was set. Reading a clock can by itself
    /// cause an apparent jump of one millisecond.
    private static let jumpLeast: Int64 = 20
    /// A report that is more than this many milliseconds behind the stored reading causes a probe.
    private static let lagMax: Int64 = 100

    /// Clocks that are at most this far apart agree, in milliseconds. It is twice the interval between reports, so that
    /// a node which was paused does not mistake a report that waited in its socket for a wrong clock.
    public static let tolerance: Int64 = 10_000

    /// Whether a majority of the voters confirms the time.
    public private(set) var agreement = Agreement.unconfirmed
    private var voters: [NodeID] = []
    /// One reading for each known clock. This node's own reading comes first.
    private var readings: [Reading]
    /// The cluster time, as two origins (see `Reading.origin`). `shared` decides expiry, and `dating` is used for
    /// timestamps. They can differ, for example with an even number of clocks.
    private var shared: Int64
    private var dating: Int64
    private var hybrid = HybridClock()
    /// Whether the local clock was set since it was last reported to the peers.
    public private(set) var wasSet = false

    /// Starts with only the local clock, which is the cluster time until peers report.
    public init(of node: NodeID, at now: Now) {
        let origin = Self.origin(of: now.wall, at: now)
        self.readings = [Reading(node: node, origin: origin)]
        self.shared = origin
        self.dating = origin
    }

    private static func uptime(at now: Now) -> Int64 { now.instant.nanoseconds / 1_000_000 }

    /// The origin of a clock that now shows `wall`: its value at the zero point of this node's monotonic clock.
    static func origin(of wall: WallTime, at now: Now) -> Int64 {
        Int64(min(wall.milliseconds, HybridTime.millisecondsMax)) - Self.uptime(at: now)
    }

    /// The current time of the clock with this origin.
    static func wall(_ origin: Int64, at now: Now) -> WallTime {
        WallTime(milliseconds: UInt64(max(0, origin + Self.uptime(at: now))))
    }

    /// Updates the reading of the local clock, and returns `now` with its wall time replaced by the cluster time.
    public mutating func read(_ now: Now) -> Now {
        let origin = Self.origin(of: now.wall, at: now)
        if abs(origin - self.readings[0].origin) >= Self.jumpLeast {
            self.readings[0].origin = origin
            self.settle()
            self.wasSet = true
        }
        return self.corrected(now)
    }

    /// Returns `now` with its wall time replaced by the cluster time, without updating any reading.
    public func corrected(_ now: Now) -> Now {
        let difference = self.shared - self.readings[0].origin
        if difference == 0 { return now }
        let wall = Int64(min(now.wall.milliseconds, HybridTime.millisecondsMax)) + difference
        return Now(instant: now.instant, wall: WallTime(milliseconds: UInt64(max(0, wall))))
    }

    // MARK: - Dates

    /// Returns the timestamp for a new version. `now` must be the result of `read`.
    public mutating func date(at now: Now) -> HybridTime { self.hybrid.tick(at: self.forDates(now)) }

    var latestDate: HybridTime { self.hybrid.last }

    /// Advances the hybrid clock, so that all future timestamps are later than `date`.
    public mutating func observe(_ date: HybridTime, at now: Now) {
        self.hybrid.observe(date, at: self.forDates(now))
    }

    private func forDates(_ now: Now) -> Now {
        if self.dating == self.shared { return now }
        let wall = min(now.wall.milliseconds, HybridTime.millisecondsMax) + UInt64(max(0, self.dating - self.shared))
        return Now(instant: now.instant, wall: WallTime(milliseconds: wall))
    }

    // MARK: - Other nodes

    /// The contents of a clock report: the local wall time and the latest known timestamp.
    public func told(at now: Now) -> (wall: WallTime, hybrid: HybridTime) {
        (Self.wall(self.readings[0].origin, at: now), self.hybrid.last)
    }

    /// Whether this node's clock was set since the last call. All peers must then be told.
    public mutating func takeWasSet() -> Bool {
        defer { self.wasSet = false }
        return self.wasSet
    }

    /// The readings of other voters, to be passed on to a peer. With `onlyDisconnected`, voters that are connected to
    /// this node are omitted, because they normally report to the peer too.
    public func readings(onlyDisconnected: Bool, at now: Now) -> [ClockReading] {
        self.readings.dropFirst()
            .filter { !(onlyDisconnected && $0.isConnected) && self.voters.contains($0.node) }
            .map { reading in
                ClockReading(
                    node: reading.node, wall: Self.wall(reading.origin, at: now),
                    ageMilliseconds: UInt64(clamping: Self.uptime(at: now) - reading.reportedAt))
            }
    }

    func hasReading(of node: NodeID) -> Bool { self.readings.contains { $0.node == node } }

    /// Applies a peer's report of its wall clock, the latest date that it knows, and its readings of `others`.
    /// Returns how many milliseconds its clock has moved forward, and whether the peer should be probed.
    @discardableResult
    public mutating func hear(
        of node: NodeID, wall: WallTime, hybrid: HybridTime, others: [ClockReading] = [],
        delay: Delay = .atMost(.zero), at now: Now
    ) -> (jump: Int64, needsProbe: Bool) {
        let index = self.readings.firstIndex { $0.node == node } ?? self.readings.count
        guard index > 0 else { return (0, false) }
        let isFirst = index == self.readings.count
        if isFirst { self.readings.append(Reading(node: node, origin: self.readings[0].origin)) }
        let reported = Self.origin(of: wall, at: now)
        let jump = isFirst ? 0 : reported - self.readings[index].origin
        let origin = Self.adjusted(self.readings[index].origin, toward: reported, delay: delay)
        var needsProbe = origin - reported > Self.lagMax
        self.readings[index].origin = origin
        self.readings[index].isConnected = true
        // If the report may be late and needs a probe, keep the old `reportedAt`, so peers do not take it as recent.
        if !needsProbe || delay != .unknown { self.readings[index].reportedAt = Self.uptime(at: now) }
        for other in others where self.voters.contains(other.node) {
            if self.adopt(other, delay: delay, at: now) { needsProbe = true }
        }
        self.settle()
        self.observe(hybrid, at: now)
        return (jump, needsProbe)
    }

    /// Returns the new origin of a reading after a report. A report that shows a later time is always believed. One
    /// that shows an earlier time may only have been delayed. If its delay is unknown, it normally lowers the origin by
    /// at most one millisecond, which is enough to follow clock drift.
    private static func adjusted(_ known: Int64, toward reported: Int64, delay: Delay) -> Int64 {
        switch delay {
        case .atMost(let span): max(reported, min(known, reported + span.wholeMilliseconds))
        case .unknown: max(reported, known - 1)
        }
    }

    /// Adopts a reading that a peer has relayed, unless this node has one that is about as recent. Without that margin,
    /// two nodes would pass one reading back and forth, and it would fall behind by the network latency each time.
    /// Returns whether the peer should be probed.
    private mutating func adopt(_ other: ClockReading, delay: Delay, at now: Now) -> Bool {
        var reportedAt = Self.uptime(at: now) - Int64(min(other.ageMilliseconds, HybridTime.millisecondsMax))
        let index = self.readings.firstIndex { $0.node == other.node }
        if let index, index == 0 || reportedAt <= self.readings[index].reportedAt + Self.tolerance { return false }
        let reported = Self.origin(of: other.wall, at: now)
        let origin = Self.adjusted(self.readings[index ?? 0].origin, toward: reported, delay: delay)
        let needsProbe = origin - reported > Self.lagMax
        if needsProbe, delay == .unknown { return true }
        // An imprecise reading is stored as an older one, so that the answer to the next probe can replace it.
        if needsProbe { reportedAt -= 2 * Self.tolerance + origin - reported }
        if let index {
            self.readings[index].origin = origin
            self.readings[index].reportedAt = reportedAt
        } else {
            self.readings.append(Reading(node: other.node, origin: origin, reportedAt: reportedAt, isConnected: false))
        }
        return needsProbe
    }

    /// The connection to a peer was lost. Its reading still counts toward a majority.
    public mutating func disconnect(_ node: NodeID) {
        guard let index = self.readings.firstIndex(where: { $0.node == node }), index > 0 else { return }
        self.readings[index].isConnected = false
        self.settle()
    }

    /// Sets the nodes of which a majority has to confirm the time.
    public mutating func setVoters(_ nodes: [NodeID]) {
        self.voters = nodes
        self.settle()
    }

    /// Forgets nodes that do not belong to the cluster any more.
    public mutating func forget(where isGone: (NodeID) -> Bool) {
        let (count, me) = (self.readings.count, self.readings[0].node)
        self.readings.removeAll { $0.node != me && isGone($0.node) }
        if self.readings.count < count { self.settle() }
    }

    private mutating func settle() {
        let sorted = self.readings.map(\.origin).sorted()
        let (low, high) = (sorted[(sorted.count - 1) / 2], sorted[sorted.count / 2])
        // With two middle clocks, expiry uses the local clock, clamped between them. Timestamps use the later one.
        self.shared = min(max(self.readings[0].origin, low), high)
        self.dating = high
        if let median = self.boundsOfMedian, median.upperBound - median.lowerBound <= Self.tolerance {
            self.shared = min(max(self.shared, median.lowerBound), median.upperBound)
            self.agreement = .confirmed
            return
        }
        let connected = self.readings.filter(\.isConnected).map(\.origin).sorted()
        precondition(!connected.isEmpty, "a node is always connected to its own clock")
        let spread = connected[connected.count - 1] - connected[0]
        self.agreement = spread > Self.tolerance ? .disputed(milliseconds: spread) : .unconfirmed
    }

    /// The range that must contain the median of all voters' clocks, including the unknown ones. Nil while fewer than a
    /// majority of those clocks are known.
    private var boundsOfMedian: ClosedRange<Int64>? {
        let sorted = self.readings.filter { self.voters.contains($0.node) }.map(\.origin).sorted()
        let majority = self.voters.count / 2 + 1
        guard sorted.count >= majority else { return nil }
        return sorted[sorted.count - majority]...sorted[majority - 1]
    }

    // MARK: - Operators

    /// How many milliseconds the local clock is ahead of the cluster time. It is negative if the clock is behind.
    public var localDifference: Int64 { self.readings[0].origin - self.dating }

    /// Returns the clocks that have begun or ceased to differ from the cluster time by more than a second since the
    /// last call.
    public mutating func newDifferences() -> [Difference] {
        var news: [Difference] = []
        for index in self.readings.indices {
            let ahead = self.readings[index].origin - self.dating
            // The warning clears at half the limit, so that a clock near the limit is not reported repeatedly.
            let isOff = abs(ahead) > (self.readings[index].isOff ? Self.differenceMax / 2 : Self.differenceMax)
            guard isOff != self.readings[index].isOff else { continue }
            self.readings[index].isOff = isOff
            news.append(Difference(node: self.readings[index].node, milliseconds: isOff ? ahead : nil))
        }
        return news
    }
}
