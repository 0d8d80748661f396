import GyreBase
import GyreCausality
import GyreMessages
import NIOCore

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
    var watch = PeerWatch()
    var probeCount: UInt32 = 0
    /// Peers that report a fault and are asked last, and those of them that are not asked at all.
    var degraded: [NodeID] = []
    var stalled: [NodeID] = []

    init(reachable: [NodeID]) { self.reachable = reachable }
}

/// What time it is.
struct Clocks {
    var cluster: ClusterClock
    /// When peers are told next what the own one shows.
    var tellAt = Instant.start
    /// In a large cluster, which peers get the next report, and when.
    var rotation: Rotation?
    var rotateAt = Instant.start
    /// When the handshake with each peer took place. A peer reads the clock for its first report after that.
    var handshakes: [NodeID: Instant] = [:]
    /// For each peer whose clock is being probed, when the first unanswered probe was sent.
    var probes: [NodeID: Instant] = [:]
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

/// Requests for the status, which wait for the figures of the disk.
struct StatusQueue {
    /// Those that arrived after the disk was asked, and wait for the next look.
    var askers: [ReplyTarget] = []
    /// Those that wait for the look in progress.
    var served: [ReplyTarget] = []
    /// When the look in progress began.
    var lookingSince: Instant?
}

/// What is left on the disk, once that is known, and whether puts are refused for it.
struct DiskSpace {
    var room: DiskRoom?
    var isFull = false
    /// Whether the store is known to have a damaged file.
    var isDamaged = false
    /// What is left while the disk is full; nil while it is not.
    var roomIfFull: DiskRoom? { self.isFull ? self.room : nil }

    /// Whether the records of a transaction fit, also where the disk is not full yet.
    func fits(transaction records: [NamedRecord]) -> Bool { self.room?.fits(transaction: records) ?? true }

    /// Whether the node lacks the room to coordinate a request.
    func refuses(_ request: ClientRequest) -> Bool {
        guard let room = self.roomIfFull, request.isPut else { return false }
        return !room.coordinates(request.diskNeed, bytes: request.valueBytes)
    }
}

extension DiskRoom {
    /// For a moment they are on the disk three times: the prepared entry in the log and in a table, and the records themselves.
    func fits(transaction records: [NamedRecord]) -> Bool {
        let bytes = records.reduce(0) { $0 + $1.record.readableBytes }
        return 3 * bytes <= self.freeBytes || records.allSatisfy { Siblings.isEnded($0.record) }
    }

    /// Whether this full disk takes copies of records. What is deleted always fits, since compaction frees its room.
    func takes(_ records: [ByteBuffer], _ need: DiskNeed) -> Bool {
        let living = records.filter { !Siblings.isEnded($0) }
        return living.isEmpty || self.takesCopy(need, bytes: living.reduce(0) { $0 + $1.readableBytes })
    }
}
