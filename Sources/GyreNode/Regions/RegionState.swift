package import GyreBase
package import GyreMembership
package import GyreMessages
import GyreRing
package import NIOCore

/// A node's region, and its change log.
package struct RegionOptions: Sendable {
    /// Empty for that of the other members.
    package var name = ""
    /// Beyond so many bytes the oldest entries of the log go.
    package var logBytesMax: UInt64 = 256 << 20
    /// For so long after a reader has asked, the log is kept for the feed.
    package var watchSpan = TimeSpan.seconds(86_400)
    /// Repeated whole transfers of collections of this size or more are paced.
    package var pacedBytes = 64 << 10
    /// How many records may wait for another attempt to send them to one region.
    package var postponedMax = 16_384

    /// The defaults.
    package init() {}
}

/// What happens to a connection between regions. It carries messages both ways, in order, and loses none before its end.
package enum LinkInput: Sendable {
    /// The shell has given it a number; `dialled` is nil where the other end has opened it.
    case opened(UInt64, dialled: PeerAddress?)
    /// Nil for a part of a long message.
    case received(UInt64, PeerMessage?)
    /// It has ended.
    case closed(UInt64)
    /// A dial has come to nothing.
    case failed(PeerAddress, reason: String)
    /// A client's message is for the subscribers of other regions too.
    case publish(channel: ByteBuffer, message: ByteBuffer)
    /// The executor has finished the `LinkEffect.replay` with this tag.
    case replayed(UInt64, ReplayOutcome)
}

/// What a node does about such connections.
package enum LinkEffect: Sendable {
    /// Ends as `opened` or `failed`.
    case dial(PeerAddress)
    /// Only a published message may be dropped.
    case send(UInt64, PeerMessage)
    /// Behind what was sent.
    case close(UInt64)
    /// The check before a first link on this connection waits for `Node.noteLargeCollection`.
    case findLargeCollection(UInt64)
    /// For the executor. It must always end as `LinkInput.replayed` with this tag.
    case replay(UInt64, ReplayRequest)
}

/// A connection to a node of another region.
final class RemoteConnection {
    let number: UInt64
    let dialled: PeerAddress?
    /// A random number. If two nodes have two connections, both keep the one whose numbers combine to the lower value.
    let tieBreaker: UInt64
    let openedAt: Instant
    var heardAt: Instant
    /// When the latest ping that was answered had been sent.
    var answeredPing = Instant.start
    /// By life, when other processes of the same node first tried to connect.
    var rivals: [UInt64: Instant] = [:]
    /// Set while the connection carries the check before a first link.
    var survey: ClusterSurvey?
    /// The region that has asked for a first link over this connection, until the request has an outcome.
    var requestingRegion: String?
    /// Once both have accepted each other.
    var hello: LinkHello?
    var view: RegionView?
    /// The remote node's cluster time, as an origin of `ClusterClock`; nil before its first pong.
    var clockOrigin: Int64?
    /// Records that are read and not sent, and by tag those that are not answered.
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
    /// What the disk keeps of it.
    var note: RegionNote
    /// Sorted by node.
    var connections: [RemoteConnection] = []
    var view: RegionView?
    var ring: Ring?
    var outbox: Outbox
    var comparison = RegionComparison()
    var incoming = IncomingBacklog()
    var figures: LinkFigures
    /// The earliest time that any connected node of the region reported, as an origin of `ClusterClock`. It is kept during an
    /// outage, and is nil until the region has answered once since this node started.
    private(set) var clockOrigin: Int64?
    var outage: Outage?
    /// When each of its nodes last reported its ceiling of dots to this process.
    var pingedAt: [NodeID: Instant] = [:]
    /// When one of its nodes was last refused because of the authentication modes.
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

    /// A connection to an owner of a token, preferably the one of that rank.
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

/// All that a node knows of regions (docs/internals/regions.md).
final class RegionState {
    /// Empty where nobody has said one.
    var name: String
    /// In force and on the disk, and what the disk will hold.
    var table: RecordTable<RegionRecord>
    var staged: RecordTable<RegionRecord>
    /// Sorted as their records.
    var remotes: [RemoteRegion] = []
    var fills: FirstFills
    var incarnations: [NodeIncarnation]
    /// The document from the disk with the present life added, until it is written back; nil without links.
    var startDocument: RegionDocument?
    /// The document that the disk has; nil before the first of this life.
    var kept: RegionDocument?
    /// The tag of its write. That one does not raise the ceiling of dots, or two regions would note each other's for ever.
    var keeping: UInt64?
    /// Operators who are answered when the disk has the staged table.
    var operators: [ReplyTarget] = []
    var invitation: Invitation?
    var pendingRemoval: RegionRemoval?
    var standing: LinkStanding

    var connections: [UInt64: RemoteConnection] = [:]
    var dialling: Set<PeerAddress> = []
    /// By address, why the last connection came to nothing.
    var faults: [String: String] = [:]
    var secondAt = Instant.start
    var toldView: RegionView?
    var toldTables: UInt64 = 0
    /// What the other members have last said.
    var shares: [NodeID: [LinkShare]] = [:]
    var losses: UInt64
    /// Whether hints were here when a comparison became due: it cannot have found their writes.
    var comparesAfterHints = false

    /// Whether a received record may be on fewer disks than its bucket requires. After a restart, any hint may be one.
    var mayOweCopies = true

    var inbox = Inbox()
    /// By tag, the received records that the executor is working on.
    var replays: [UInt64: PendingReplay] = [:]
    var fetches: [ShipmentFetch] = []
    /// By the tag of their get.
    var checks: [UInt64: ShipmentCheck] = [:]
    var barriers: [Barrier] = []
    /// The buckets with a local home, as they were when a barrier of this node showed that all regions know them.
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
    /// Whether this region was unlinked for good.
    var isRemoved: Bool { !self.staged.records.isEmpty && self.own == nil }

    /// Why it was.
    var removal: RemovalCause? {
        guard self.isRemoved else { return nil }
        return self.staged.records.filter { $0.region == self.name }.compactMap(\.removal).max() ?? .removed
    }

    /// None for a region that was removed.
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

/// What the disk does for regions and feeds.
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
    /// The name of the label with the address at which other regions reach the node, where that is not `address`.
    package static let regionAddressLabel = "far"

    var asRemoteMember: RemoteMember {
        let address = self.labels.first { $0.name == Self.regionAddressLabel }?.value
        return RemoteMember(node: self.node, name: self.name, address: address ?? self.address.description)
    }
}
