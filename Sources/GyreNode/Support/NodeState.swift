import GyreBase
import GyreMessages

// Small parts of a node's state.

/// Who can be asked.
struct Peers {
    /// Members that are alive, connected and heard of, sorted; this node is always one of them.
    var reachable: [NodeID]
    var connected: [NodeID] = []
    /// Connected peers that have never said anything.
    var unheard: [NodeID] = []
    var latencies = PeerLatencies()
    var quiet = QuietPeers()

    init(reachable: [NodeID]) { self.reachable = reachable }
}

/// What time it is.
struct Clocks {
    var cluster: ClusterClock
    /// When peers are told next what the own one shows.
    var tellAt = Instant.start
    var watch: ClockWatch
    var lastTick = Instant.start
    /// Until then, requests that depend on the time wait for the clocks of peers.
    let learnsUntil: Instant
    /// Whether the operator was last told that the clocks disagree.
    var isDisputeReported = false

    init(of node: NodeID, at now: Now, expiryDelay: TimeSpan) {
        self.cluster = ClusterClock(of: node, at: now)
        self.watch = ClockWatch(at: now, delay: expiryDelay)
        self.learnsUntil = now.instant.advanced(by: Node.clockLearningPeriod)
    }
}

/// Who asked for the status since the disk was last asked for its figures, and whether it has not answered that.
struct StatusQueue {
    var askers: [ReplyTarget] = []
    var isLooking = false
}

/// What is left on the disk, once that is known, and whether puts are refused for it.
struct DiskSpace {
    var room: DiskRoom?
    var isFull = false
    /// Whether large records may lie in files of their own, here and everywhere.
    var keepsValueFiles = false
}
