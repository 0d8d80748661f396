import GyreBase
import GyreMembership
import GyreMessages
import GyreNode
import GyreStorage
import NIOCore

/// One simulated machine: a disk, clocks, and while it runs the very `Node` that the server runs.
///
/// A class only because `Node` cannot be copied; confined to its world.
final class SimNode {
    /// What a machine is to the cluster.
    enum Role {
        /// It is in the cluster, or on its way into or out of it.
        case member
        /// It was never started.
        case spare
        /// It left, or is dead for good.
        case gone
    }

    /// The node's place in the world.
    let index: Int
    /// What it is to the cluster.
    var role: Role
    /// Whether it was started to wait for an operator.
    var isHeld = false
    /// Whether it is started with `--region-links off`.
    var hasLinksOff = false
    /// Whether it joins a cluster that is there, and must not begin one.
    let isLate: Bool
    /// Who it is, over all its lives until it loses its disk.
    private(set) var id: NodeID
    /// Whose place it has taken: its own of before.
    private(set) var replaces: NodeID?
    /// Where its peers dial it.
    let address: PeerAddress
    /// What survives its lives.
    var disk: SimDisk
    /// The newest format that its program reads.
    var format = FormatVersion.newest
    /// What a program must read to open the disk, as the node has noted beside it.
    var diskFormat = FormatVersion.first
    /// The cluster ID that the node has synced beside its store.
    var clusterID: ClusterID?
    /// A copy of the disk that was made while the node ran, and whether it stands in the place of the disk at the next start.
    var copy: SimDisk?
    var isPutBack = false
    /// The life under way; nil when the node is down.
    var incarnation: Incarnation?
    /// Counts the lives, so that what was meant for an earlier one is not given to a later one.
    var incarnationNumber: UInt64 = 0
    /// Counts what happens to the node in all its lives, ticks aside: messages, answers and syncs of its disk.
    var steps: UInt64 = 0
    /// How far the wall clock is off, in milliseconds.
    var wallOffset: Int64
    /// Draws for the node itself, one stream a life.
    let randomRoot: SeededRandom
    /// The N that it last read by, once the ring says one.
    var replicas: Int?
    /// When it last came up.
    var startedAt = Instant.start
    /// What has become due since the process was paused; nil if it is not paused.
    var deferredEvents: [WorldEvent]?
    /// By receiver: the writes that it sends before `until` arrive only then, or never.
    var withheldWrites: [Int: (until: Instant, areLost: Bool)] = [:]
    /// When the last interruption of one of its writes ends.
    var interruptedUntil = Instant.start
    /// The disk writes and syncs nothing before this moment.
    var diskResumesAt = Instant.start
    /// What is wrong with the machine at present.
    var sickness: Sickness?
    /// Counts the cures, so that an event of an earlier sickness does not affect a later one.
    var sicknessEpisode: UInt64 = 0
    /// The work that its hung disk completes after the cure.
    var hungDiskEvents: [WorldEvent] = []

    /// What a process holds in memory.
    final class Incarnation {
        /// The machine under test.
        var node: Node
        /// The node's own generator.
        var random: SeededRandom
        /// What serves Redis clients, in runs that have any.
        var redis: SimRedisHost?

        init(node: consuming Node, random: SeededRandom) {
            self.node = node
            self.random = random
        }
    }

    /// Identifies the current process among those of all machines.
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

    /// The disk is gone for good: the machine comes back under a new identity, in the place of the old one.
    func loseDisk(_ disk: SimDisk, newID: NodeID) {
        self.disk = disk
        self.diskFormat = self.clusterID == nil ? .first : .clusterIdentity
        self.replaces = self.id
        self.id = newID
    }

    /// What the node has noted beside its store is gone too: its cluster, its format and its earlier identity.
    func forgetIdentityFile() {
        self.replaces = nil
        self.clusterID = nil
        self.diskFormat = .first
    }

    /// The machine has the place of an identity that is dead; nil for its own.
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

    /// The clocks of the node when the world's clock shows `time`. The monotonic one starts anew with every life.
    func clocks(at time: Instant) -> Now {
        let wall = Int64(Self.trueTime(at: time).milliseconds) + self.wallOffset
        return Now(
            instant: Instant(nanoseconds: time.since(self.startedAt).nanoseconds),
            wall: WallTime(milliseconds: UInt64(max(0, wall))))
    }
}
