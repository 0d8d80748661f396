import GyreBase
import GyreMembership
import GyreMessages
import GyreNode
import GyreStorage

/// A machine of an `IdentityWorld`. Unlike a `SimNode`, it has its own seeds and can change its address.
final class IdentityMachine {
    /// What a running server holds in memory.
    final class Process {
        var node: Node
        var random: SeededRandom
        let startedAt: Instant
        /// The connections that this process has dialled, at most one for each address.
        var outbound: [DialledLink] = []
        /// The connections that this process has accepted.
        var inbound: [DialledLink] = []
        /// The inbound connections that were already open when the process adopted its cluster ID.
        var inboundBeforeID: [DialledLink] = []
        /// The nodes that were found to belong to another cluster during the current second. This process does not dial
        /// them back.
        var foreignNodes: [NodeID] = []
        var ticks = 0

        init(node: consuming Node, random: SeededRandom, startedAt: Instant) {
            self.node = node
            self.random = random
            self.startedAt = startedAt
        }

        /// The clocks of the node when the world's clock shows `time`.
        func clocks(at time: Instant) -> Now { IdentityMachine.clocks(at: time, startedAt: self.startedAt) }

        /// The connection that carries messages to `node`.
        func link(to node: NodeID) -> DialledLink? { self.outbound.first { $0.peer == node } }
    }

    let index: Int
    /// The current configuration.
    var setup: IdentityPlan.Machine
    var id: NodeID
    /// The earlier identity that this machine replaces.
    var replaces: NodeID?
    var disk: SimDisk
    /// The format version that is stored next to the store, as `clusterID` is.
    var diskFormat = FormatVersion.previous
    var clusterID: ClusterID?
    /// Nil while the machine is down.
    var process: Process?
    /// Whether the machine stays down until the faults end.
    var isEvicted = false
    /// The time at which clients begin to use the machine.
    var servesFrom = Instant.start
    /// The ring change steps at which the machine has crashed.
    var stepsCrashed: [RingStep] = []
    var hasCrashedAfterID = false
    /// The clusters whose writes this machine has stored.
    var dataOrigins: Set<IntendedCluster> = []

    init(index: Int, setup: IdentityPlan.Machine, id: NodeID, disk: SimDisk) {
        self.index = index
        self.setup = setup
        self.id = id
        self.disk = disk
    }

    /// Whether its store has objects or hints.
    var hasData: Bool { !self.disk.engine.allPlaces.isEmpty }

    /// The clocks of a process at `time`. Its monotonic clock counts from `startedAt`.
    static func clocks(at time: Instant, startedAt: Instant) -> Now {
        Now(
            instant: Instant(nanoseconds: time.since(startedAt).nanoseconds),
            wall: WallTime(milliseconds: UInt64(1_700_000_000_000 + time.nanoseconds / 1_000_000)))
    }
}

/// A connection between two machines. After the handshake it carries messages only from the dialler to the listener.
///
/// Each end is open as long as its process lists the link, so a connection can be half open.
final class DialledLink {
    let dialler: Int
    /// The identity and address that the dialler announces in the handshake.
    let origin: (node: NodeID, address: PeerAddress)
    /// The address that was dialled.
    let address: PeerAddress
    /// The machine that has accepted the connection.
    var listener: Int?
    /// The node that has answered, once the dialler has accepted its welcome.
    var peer: NodeID?
    /// Messages for a node that is being dialled back. They are sent only if that node answers.
    var buffered: [(node: NodeID, message: PeerMessage)] = []
    /// The arrival time of the last frame sent. Frames do not overtake each other.
    var lastArrival = Instant.start
    /// Whether the dialler lost power before its last frames had left.
    var dropsFrames = false

    init(from machine: IdentityMachine, to address: PeerAddress) {
        self.dialler = machine.index
        self.origin = (machine.id, machine.setup.address)
        self.address = address
    }
}
