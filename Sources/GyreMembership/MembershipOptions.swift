public import GyreBase

/// The timeouts and limits of the membership protocol.
///
/// In a cluster of up to `probeAllMax + 1` nodes, a silent peer is suspected at most `probeInterval + 2 × probeTimeout`
/// after its last message. It is declared dead `suspicionTimeout` later, after 3 s in total with the defaults. The
/// traffic that a node sends per second has a bound that is independent of the cluster size.
public struct MembershipOptions: Hashable, Sendable {
    /// The maximum number of members, including removed ones.
    public static let membersMax = 1_024
    /// The maximum number of records piggybacked on one ping, ack or ping request.
    public static let gossipRecordsMax = 16
    /// The maximum number of accusations in one message.
    public static let accusationsMax = 64
    /// The maximum number of additional accusers that shorten a suspicion timeout (Lifeguard's K).
    public static let confirmationsMax = 3
    /// The maximum number of pings per tick to suspect and dead members.
    public static let watchedPerTickMax = 4
    /// The maximum number of members dialled per tick.
    public static let dialsPerTickMax = 8
    /// The maximum burst of requests for full states. Further requests are rate-limited.
    public static let stateRequestsMax = 8

    /// The protocol period: how often a batch of members is probed (SWIM §3.1).
    public var probeInterval = TimeSpan.milliseconds(500)
    /// The timeout of a direct ping, and also of the indirect pings that follow it.
    public var probeTimeout = TimeSpan.milliseconds(500)
    /// How long a suspect has to refute a fully confirmed suspicion. The time is longer above ten members.
    public var suspicionTimeout = TimeSpan.milliseconds(1_500)
    /// The factor by which the timeout of an unconfirmed suspicion is longer (Lifeguard's β).
    public var suspicionFactorMax = 4
    /// The highest local health score (Lifeguard's S). Probe times are multiplied by the score plus one.
    public var localHealthMax = 8
    /// Enables the Lifeguard extensions: local health, confirmations of suspicions, and early notice to the suspect.
    /// Disable them only for comparisons.
    public var isLifeguardOn = true
    /// How long a starting node waits for any seed to answer before it becomes normal alone, if `seedRule` allows that.
    public var joinGrace = TimeSpan.seconds(1)
    /// The seeds that must answer before a node without a cluster becomes normal. `Node` sets it.
    public var seedRule: SeedRule?
    /// Whether this node may found a cluster, alone or with other new nodes. False if it must join an existing one.
    public var formsCluster = true
    /// How often the full state is exchanged with a random peer. Above `stateMembersMin` members the interval grows, so
    /// that the traffic stays constant.
    public var stateInterval = TimeSpan.seconds(10)
    /// How often updates are gossiped to random peers between probes.
    public var gossipInterval = TimeSpan.milliseconds(200)
    /// The first delay between two dials of one address; doubles with every dial.
    public var dialDelayLeast = TimeSpan.milliseconds(100)
    /// The longest delay between two dials of a member. It also applies to a seed during the first minute.
    public var dialDelayMost = TimeSpan.seconds(1)
    /// The longest delay between two dials of a seed after the first minute.
    public var seedDelayMost = TimeSpan.seconds(5)
    /// The number of peers that receive each round of gossip.
    public var gossipFanOut = 3
    /// The number of members that are asked to probe indirectly (SWIM's k).
    public var indirectProbes = 3
    /// Up to this number of peers, all of them are probed in each protocol period.
    public var probeAllMax = 8
    /// The number of peers probed in each protocol period if there are more than `probeAllMax`.
    public var probesPerPeriod = 1
    /// If false, only seeds are dialled. This is for transports that deliver messages without a connection.
    public var dialsMembers = true
    /// The cluster size up to which full states are exchanged every `stateInterval`.
    public static let stateMembersMin = 16

    /// The defaults.
    public init() {}

    /// Throws if an option is outside the range in which the protocol works.
    public func validate() throws(MembershipError) {
        try MembershipOptions.check(self.probeInterval, .probeInterval, 10...60_000)
        try MembershipOptions.check(self.probeTimeout, .probeTimeout, 10...60_000)
        try MembershipOptions.check(self.suspicionTimeout, .suspicionTimeout, 10...600_000)
        try MembershipOptions.check(self.joinGrace, .joinGrace, 0...600_000)
        try MembershipOptions.check(self.stateInterval, .stateInterval, 100...3_600_000)
        try MembershipOptions.check(self.gossipInterval, .gossipInterval, 10...60_000)
        try MembershipOptions.check(self.dialDelayLeast, .dialDelayLeast, 10...60_000)
        try MembershipOptions.check(
            self.dialDelayMost, .dialDelayMost, self.dialDelayLeast.wholeMilliseconds...60_000)
        try MembershipOptions.check(
            self.seedDelayMost, .seedDelayMost, self.dialDelayMost.wholeMilliseconds...60_000)
        try MembershipOptions.check(Int64(self.gossipFanOut), .gossipFanOut, 1...16)
        try MembershipOptions.check(Int64(self.indirectProbes), .indirectProbes, 0...16)
        try MembershipOptions.check(Int64(self.probeAllMax), .probeAllMax, 0...64)
        try MembershipOptions.check(Int64(self.probesPerPeriod), .probesPerPeriod, 1...64)
        try MembershipOptions.check(Int64(self.suspicionFactorMax), .suspicionFactor, 1...16)
        try MembershipOptions.check(Int64(self.localHealthMax), .localHealth, 0...32)
    }

    private static func check(
        _ span: TimeSpan,
        _ field: MembershipError.Field,
        _ range: ClosedRange<Int64>
    ) throws(MembershipError) {
        try MembershipOptions.check(span.wholeMilliseconds, field, range)
    }

    private static func check(
        _ value: Int64,
        _ field: MembershipError.Field,
        _ range: ClosedRange<Int64>
    ) throws(MembershipError) {
        guard range.contains(value) else {
            throw .invalidOption(field, value: value, least: range.lowerBound, most: range.upperBound)
        }
    }
}
