import GyreBase
import GyreCausality
import GyreMessages
import NIOCore

// Small groups of fields that `Node` stores.

/// The connectivity and responsiveness of the node's peers.
struct Peers {
    /// The sorted members that are alive, connected and have sent a first message. This node is always included.
    var reachable: [NodeID]
    var connected: [NodeID] = []
    /// Connected peers that have not sent their first message yet.
    var unheard: [NodeID] = []
    var latencies = PeerLatencies()
    var quiet = QuietPeers()
    var watch = PeerWatch()
    var stopNotices = StopNotices()
    var probeCount: UInt32 = 0
    /// Peers that report a fault and are therefore asked last. Those that are also in `stalled` are not asked at all.
    var degraded: [NodeID] = []
    var stalled: [NodeID] = []
    /// Whether a peer has shown that the local disk is an outdated copy. All further messages are then ignored.
    var isDiskBehind = false

    init(reachable: [NodeID]) { self.reachable = reachable }
}

/// The cluster clock and the state of the clock reports.
struct Clocks {
    var cluster: ClusterClock
    /// When the next periodic clock report is due.
    var tellAt = Instant.start
    /// In a large cluster, which peers get the next report, and when.
    var rotation: Rotation?
    var rotateAt = Instant.start
    /// When the handshake with each peer took place. This bounds the age of the peer's first clock report.
    var handshakes: [NodeID: Instant] = [:]
    /// For each peer whose clock is being probed, when the first unanswered probe was sent.
    var probes: [NodeID: Instant] = [:]
    var watch: ClockWatch
    var lastTick = Instant.start
    /// Until this instant, time-dependent requests wait for the peers' clock reports.
    let learnsUntil: Instant
    /// Whether the operator was last told that the clocks disagree.
    var isDisputeReported = false

    init(of node: NodeID, at now: Now, expiryDelay: TimeSpan) {
        self.cluster = ClusterClock(of: node, at: now)
        self.watch = ClockWatch(at: now, delay: expiryDelay)
        self.learnsUntil = now.instant.advanced(by: Node.clockLearningPeriod)
    }
}

/// The status requests that wait for the disk's statistics.
struct StatusQueue {
    /// The requests that arrived during the current disk query, and wait for the next one.
    var askers: [StatusAsker] = []
    /// The requests that wait for the current disk query.
    var served: [StatusAsker] = []
    /// When the current disk query began.
    var lookingSince: Instant?
}

/// The free space on the disk, once it is known, and whether the disk is too full for puts.
struct DiskSpace {
    var room: DiskRoom?
    var isFull = false
    /// The remaining space if the disk is full, and otherwise nil.
    var roomIfFull: DiskRoom? { self.isFull ? self.room : nil }

    /// Whether the records of a transaction fit. This is checked even if the disk is not full yet.
    func fits(transaction records: [NamedRecord]) -> Bool { self.room?.fits(transaction: records) ?? true }

    /// Whether the disk is too full for this node to coordinate `request`.
    func refuses(_ request: ClientRequest) -> Bool {
        guard let room = self.roomIfFull, request.isPut else { return false }
        return !room.coordinates(request.diskNeed, bytes: request.valueBytes)
    }
}

extension DiskRoom {
    /// Whether a transaction's records fit. They briefly need three times their size, because the prepared copy can be
    /// in both the write-ahead log and a table file when the committed copy is written.
    func fits(transaction records: [NamedRecord]) -> Bool {
        let bytes = records.reduce(0) { $0 + $1.record.readableBytes }
        return 3 * bytes <= self.freeBytes || records.allSatisfy { Siblings.isEnded($0.record) }
    }

    /// Whether this full disk accepts copies of `records`. Deletes always fit, because compaction then frees space.
    func takes(_ records: [ByteBuffer], _ need: DiskNeed) -> Bool {
        let living = records.filter { !Siblings.isEnded($0) }
        return living.isEmpty || self.takesCopy(need, bytes: living.reduce(0) { $0 + $1.readableBytes })
    }
}
