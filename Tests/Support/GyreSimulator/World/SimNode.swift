import GyreBase
import GyreMembership
import GyreMessages
import GyreNode
import GyreStorage
import NIOCore

/// One simulated machine: a disk, clocks and, while it runs, the same `Node` that the server runs.
///
/// This is a class only because `Node` is noncopyable. It is confined to its world.
final class SimNode {
    /// A machine's relationship to the cluster.
    enum Role {
        /// The machine is in the cluster, or is joining or leaving it.
        case member
        /// The machine has never been started.
        case spare
        /// The machine has left or is permanently dead.
        case gone
    }

    /// The machine's index in the world.
    let index: Int
    var role: Role
    /// Whether the node waits for an operator instead of joining by itself.
    var isHeld = false
    /// Whether it is started with `--region-links off`.
    var hasLinksOff = false
    /// Whether the node joins an existing cluster instead of founding one.
    let isLate: Bool
    /// The node's identity, which changes only when it loses its disk.
    private(set) var id: NodeID
    /// The earlier identity that this node replaces.
    private(set) var replaces: NodeID?
    let address: PeerAddress
    /// The disk, which survives restarts.
    var disk: SimDisk
    /// The newest format that the machine's version of Gyre supports.
    var format = FormatVersion.current
    /// The format required to open the disk, as recorded next to the store.
    var diskFormat = FormatVersion.previous
    /// The cluster ID that the node has synced beside its store.
    var clusterID: ClusterID?
    /// A saved copy of the disk. If `isPutBack` is set, it replaces the disk at the next start.
    var copy: SimDisk?
    var isPutBack = false
    /// Whether the node runs on that copy.
    var isRolledBack = false
    /// The running process, or nil while the node is down.
    var incarnation: Incarnation?
    /// Counts the incarnations, so that an event for an earlier one is not delivered to a later one.
    var incarnationNumber: UInt64 = 0
    /// Counts the node's steps across all incarnations: messages, disk replies and syncs, but not ticks.
    var steps: UInt64 = 0
    /// The error of the wall clock, in milliseconds.
    var wallOffset: Int64
    /// The root from which the random stream of each incarnation is split.
    let randomRoot: SeededRandom
    /// The N that the node last used for reads. Nil until the ring specifies N.
    var replicas: Int?
    /// The time of the node's last start.
    var startedAt = Instant.start
    /// The events that have become due while the process is paused. Nil if it is not paused.
    var deferredEvents: [WorldEvent]?
    /// For each receiver, the time until which this node's writes are delayed or, with `areLost`, dropped.
    var withheldWrites: [Int: (until: Instant, areLost: Bool)] = [:]
    /// The end of the latest interruption of this node's writes.
    var interruptedUntil = Instant.start
    /// The disk writes and syncs nothing before this moment.
    var diskResumesAt = Instant.start
    /// The machine's current lasting fault, if any.
    var sickness: Sickness?
    /// Incremented whenever a `Sickness` ends, so that its scheduled events do not affect a later one.
    var sicknessEpisode: UInt64 = 0
    /// The disk events that are deferred while the disk is hung.
    var hungDiskEvents: [WorldEvent] = []

    /// What a process holds in memory.
    final class Incarnation {
        /// The state machine under test.
        var node: Node
        /// The node's own generator.
        var random: SeededRandom
        /// The Redis layer, in runs that have Redis clients.
        var redis: SimRedisHost?

        init(node: consuming Node, random: SeededRandom) {
            self.node = node
            self.random = random
        }
    }

    /// A number that identifies the current incarnation uniquely across all machines.
    var process: Int { Int(self.incarnationNumber) << 16 | self.index }

    init(index: Int, network: Int, id: NodeID, disk: SimDisk, wallOffset: Int64, isSpare: Bool, random: SeededRandom) {
        self.index = index
        self.role = isSpare ? .spare : .member
        self.isLate = isSpare
        self.id = id
        self.address = PeerAddress(host: "10.0.\(network).\(index + 1)", port: 7_400)
        self.disk = disk
        self.wallOffset = wallOffset
        self.randomRoot = random
    }

    /// Replaces the disk with its saved copy, if there is one.
    func restoreCopy() {
        guard let copy = self.copy else { return }
        self.disk = copy
        self.isRolledBack = true
    }

    /// Replaces the lost disk, and gives the machine a new identity that replaces the old one.
    func loseDisk(_ disk: SimDisk, newID: NodeID) {
        self.disk = disk
        self.diskFormat = .previous
        self.replaces = self.id
        self.id = newID
    }

    /// Erases the data stored next to the store: the cluster ID, the format and the earlier identity.
    func forgetIdentityFile() {
        self.replaces = nil
        self.clusterID = nil
        self.diskFormat = .previous
    }

    /// Records the dead identity that this machine replaces, or nil for none.
    func notePlace(of old: NodeID?) { self.replaces = old }

    /// How long the next sync of its disk takes.
    func drawSync() -> TimeSpan {
        if self.disk.skipsSync { return .zero }
        guard case .slowDisk(let sync) = self.sickness else { return self.disk.drawSync() }
        return sync
    }

    /// What a correct wall clock shows when the world's clock shows `time`.
    static func trueTime(at time: Instant) -> WallTime {
        WallTime(milliseconds: 1_700_000_000_000 + UInt64(time.nanoseconds / 1_000_000))
    }

    /// The node's clocks when the world's clock shows `time`. The monotonic clock restarts with every incarnation.
    func clocks(at time: Instant) -> Now {
        let wall = Int64(Self.trueTime(at: time).milliseconds) + self.wallOffset
        return Now(
            instant: Instant(nanoseconds: time.since(self.startedAt).nanoseconds),
            wall: WallTime(milliseconds: UInt64(max(0, wall))))
    }
}
