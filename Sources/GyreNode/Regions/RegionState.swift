public import GyreBase
public import GyreMembership
public import GyreMessages
import GyreRing
public import NIOCore

/// Options for a node's region and its change log.
public struct RegionOptions: Sendable {
    /// The name of the region. If empty, the node adopts the name that the other members use.
    public var name = ""
    /// The maximum size of the change log. Beyond it, the oldest entries are removed.
    public var logBytesMax: UInt64 = 256 << 20
    /// How long the log is kept for the change feed after a reader's last request.
    public var watchSpan = TimeSpan.seconds(86_400)
    /// Repeated whole transfers of collections of this size or more are rate-limited (`WholeTransferPace`).
    public var pacedBytes = 64 << 10
    /// How many records may wait for another attempt to send them to one region.
    public var postponedMax = 16_384

    public init() {}
}

/// An event on a connection between regions. A connection carries messages in both directions, in order, and loses none
/// until it closes.
public enum LinkInput: Sendable {
    /// A connection has opened, with a number from the shell. `dialled` is nil if the remote node opened it.
    case opened(UInt64, dialled: PeerAddress?)
    /// Data has arrived. The message is nil if only a part of a long message has arrived.
    case received(UInt64, PeerMessage?)
    /// The connection has closed.
    case closed(UInt64)
    /// A connection attempt has failed.
    case failed(PeerAddress, reason: String)
    /// A client has published a message, which must also reach the subscribers in other regions.
    case publish(channel: ByteBuffer, message: ByteBuffer)
    /// The executor has finished the `LinkEffect.replay` with this tag.
    case replayed(UInt64, ReplayOutcome)
}

/// An action that a node requests for connections between regions.
public enum LinkEffect: Sendable {
    /// Opens a connection. The result arrives as `LinkInput.opened` or `LinkInput.failed`.
    case dial(PeerAddress)
    /// Sends a message. Only a pub/sub message may be dropped.
    case send(UInt64, PeerMessage)
    /// Closes the connection after all earlier messages have been sent.
    case close(UInt64)
    /// Asks the shell to look for a large collection before a first link. It must answer with
    /// `Node.noteLargeCollection`.
    case findLargeCollection(UInt64)
    /// Asks the executor to replay a journal. It must always answer with `LinkInput.replayed` and this tag.
    case replay(UInt64, ReplayRequest)
}

/// A connection to a node of another region.
final class RemoteConnection {
    let number: UInt64
    let dialled: PeerAddress?
    /// A random number. Of two connections between the same nodes, the one with the lower XOR of both ends' numbers
    /// stays.
    let tieBreaker: UInt64
    let openedAt: Instant
    var heardAt: Instant
    /// The send time of the latest ping that was answered.
    var answeredPing = Instant.start
    /// When each other process of the same node first tried to connect, by incarnation.
    var rivals: [UInt64: Instant] = [:]
    /// The state of the conflict check before a first link; nil unless this connection carries such a check.
    var survey: ClusterSurvey?
    /// The region that has asked for a first link over this connection, until the request has an outcome.
    var requestingRegion: String?
    /// The remote node's hello; nil until both nodes have accepted each other.
    var hello: LinkHello?
    var view: RegionView?
    /// The remote node's cluster time, as the offset that `ClusterClock.origin` computes; nil before its first pong.
    var clockOrigin: Int64?
    /// The records that have been read but not sent. `sent` has the unacknowledged batches, by tag.
    var batch = Batch()
    var sent: [UInt64: Batch] = [:]

    init(_ number: UInt64, dialled: PeerAddress?, tieBreaker: UInt64, at now: Instant) {
        self.number = number
        self.dialled = dialled
        self.tieBreaker = tieBreaker
        self.openedAt = now
        self.heardAt = now
    }
}

/// Another region that is linked.
final class RemoteRegion {
    /// A period in which a node of the region cannot be reached.
    struct Outage {
        let since: Instant
        /// The free space on the local disk when the outage began.
        let freeBytes: UInt64
    }

    var record: RegionRecord
    /// The state of the link that is stored on disk.
    var note: RegionNote
    /// The accepted connections, sorted by node ID.
    var connections: [RemoteConnection] = []
    var view: RegionView?
    var ring: Ring?
    var outbox: Outbox
    var comparison = RegionComparison()
    var incoming = IncomingBacklog()
    var figures: LinkFigures
    /// The cluster time of the region's connected node whose clock is furthest behind, as the offset that
    /// `ClusterClock.origin` computes. It is kept during an outage, and is nil until the region first answers.
    private(set) var clockOrigin: Int64?
    var outage: Outage?
    /// The process of each node that this process has last dialed. No other one is admitted.
    var dialled: [NodeID: DialledProcess] = [:]
    /// When each node of the region last reported its dot ceiling to this process.
    var pingedAt: [NodeID: Instant] = [:]
    /// When a node of the region was last refused because of the authentication modes.
    var accessRefusedAt: Instant?

    init(_ record: RegionRecord, _ note: RegionNote, options: RegionOptions) {
        self.record = record
        self.note = note
        self.figures = LinkFigures(region: record.region)
        self.outbox = Outbox(position: note.position, options: options)
    }

    var members: [RemoteMember] { self.note.nodes.map(\.member) }

    func connection(to node: NodeID) -> RemoteConnection? { self.connections.first { $0.hello?.node == node } }

    /// Notes the time that a node of the region has reported.
    func noteClock(origin: Int64, of node: NodeID) {
        for connection in self.connections where connection.hello?.node == node { connection.clockOrigin = origin }
        self.clockOrigin = self.connections.compactMap(\.clockOrigin).min()
    }

    /// A connection to a remote owner of `token`, preferably the owner at index `rank`.
    func route(_ token: Token, rank: Int) -> RemoteConnection? {
        guard let owners = self.ring.map({ $0.owners(of: $0.partition(of: token)) }) else { return nil }
        for step in 0..<owners.count {
            if let found = self.connection(to: owners.node(at: (rank + step) % owners.count)) { return found }
        }
        return nil
    }
}

/// The record of a shipment is being fetched from the owner that holds it.
struct ShipmentFetch {
    let tag: UInt64
    let shipment: Shipment
    let remote: RemoteRegion
    let deadline: Instant
}

/// A node's state for regions (docs/internals/regions.md).
final class RegionState {
    /// The name of the local region; empty if none is configured.
    var name: String
    /// The table of regions that is on disk and in force. `staged` also has the changes that are not yet on disk.
    var table: RecordTable<RegionRecord>
    var staged: RecordTable<RegionRecord>
    /// The linked regions, in the order of their records.
    var remotes: [RemoteRegion] = []
    var fills: FirstFills
    /// What a member has told this node about the nodes of regions whose links it has not stored yet.
    var inheritedNodes: [UInt64: [RemoteNode]] = [:]
    var incarnations: [NodeIncarnation]
    /// The stored document with the current incarnation added, until it is written back; nil without links.
    var startDocument: RegionDocument?
    /// The document on disk; nil until this incarnation has written it.
    var kept: RegionDocument?
    /// The tag of the document write in flight. This write does not raise the dot ceiling, or two regions would keep
    /// storing each other's new ceilings forever.
    var keeping: UInt64?
    /// The operator requests to answer once the staged table is on disk.
    var operators: [ReplyTarget] = []
    var invitation: Invitation?
    var pendingRemoval: RegionRemoval?
    var standing: LinkStanding

    var connections: [UInt64: RemoteConnection] = [:]
    var dialling: Set<PeerAddress> = []
    /// For each address, why the last connection failed.
    var faults: [String: String] = [:]
    var secondAt = Instant.start
    var toldView: RegionView?
    var toldTables: UInt64 = 0
    /// The link figures that each other member has last reported.
    var shares: [NodeID: [LinkShare]] = [:]
    var losses: UInt64
    /// Whether this node had hints when a comparison became due. The comparison cannot find their writes, so another
    /// one follows their delivery.
    var comparesAfterHints = false

    /// Whether a received record may be on fewer disks than its bucket requires. This starts as true, because after a
    /// restart any hint may be such a record.
    var mayOweCopies = true

    var inbox = Inbox()
    /// By tag, the received records that the executor is working on.
    var replays: [UInt64: PendingReplay] = [:]
    var fetches: [ShipmentFetch] = []
    /// The shipment checks in flight, by the tag of their get.
    var checks: [UInt64: ShipmentCheck] = [:]
    var barriers: [Barrier] = []
    /// The buckets whose home is this region, and for which a barrier of this node has shown that all regions know it.
    var confirmedHomes: Set<BucketRecord> = []
    var sealingTable: CachedSealingTable?
    var flushes: [Flush] = []
    /// Whether records can be read or merged at the end of this step.
    var hasWork = false
    private var lastTag: UInt64

    init(_ document: RegionDocument, incarnation: UInt64, floor: UInt64, options: RegionOptions) {
        self.name = document.name
        self.losses = document.losses
        self.fills = FirstFills(document.fills)
        self.lastTag = incarnation
        self.incarnations =
            document.incarnations.suffix(RegionDocument.incarnationsMax - 1) + [
                NodeIncarnation(number: incarnation, floor: floor)
            ]
        self.standing = LinkStanding(isSettled: document.table.count { !$0.isRemoved } < 2)
        self.table = RecordTable()
        _ = self.table.merge(sorted: document.table)
        self.staged = self.table
        self.remotes = self.remoteRecords.map { record in
            let note = document.notes.first { $0.region == record.name } ?? RegionNote(region: record.name)
            return RemoteRegion(record, note, options: options)
        }
        guard !self.remotes.isEmpty else { return }
        var started = document
        started.incarnations = self.incarnations
        self.startDocument = started
    }

    var own: RegionRecord? { self.staged.records.first { $0.region == self.name && !$0.isRemoved } }
    /// Whether this region was permanently unlinked.
    var isRemoved: Bool { !self.staged.records.isEmpty && self.own == nil }

    /// Why this region was unlinked; nil if it was not.
    var removal: RemovalCause? {
        guard self.isRemoved else { return nil }
        return self.staged.records.filter { $0.region == self.name }.compactMap(\.removal).max() ?? .removed
    }

    /// The records of the other linked regions; empty if this region was removed.
    var remoteRecords: [RegionRecord] {
        let linked = self.table.records.filter { !$0.isRemoved }
        return linked.contains { $0.region == self.name } ? linked.filter { $0.region != self.name } : []
    }

    subscript(_ region: UInt64) -> RemoteRegion? { self.remotes.first { $0.record.name == region } }

    func connection(to node: NodeID) -> RemoteConnection? {
        self.remotes.lazy.compactMap { $0.connection(to: node) }.first
    }

    func nextTag() -> UInt64 {
        self.lastTag &+= 1
        return self.lastTag | OperationKind.region.rawValue << 60
    }
}

/// The disk requests of regions and the change feed.
enum RegionWork {
    case kept(RegionDocument)
    case turned
    case trimmed
    case noted
    case flush(Flush)
    case feed(FeedQuestion, from: UInt64?)
    case page(RemoteRegion, epoch: UInt64)
    case read(Shipment, for: RemoteRegion)
    case merge(Arrival, place: Int)
    case inspect(PendingReplay)
    case isIncarnationStored
}

extension MemberRecord {
    /// The name of the label that gives the node's address for other regions, if that differs from `address`.
    public static let regionAddressLabel = "far"

    var asRemoteMember: RemoteMember {
        let address = self.labels.first { $0.name == Self.regionAddressLabel }?.value
        return RemoteMember(node: self.node, name: self.name, address: address ?? self.address.description)
    }
}
