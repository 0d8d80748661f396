public import GyreBase
import GyreMembership
import GyreMessages
import GyreRing
import NIOCore

/// The stored ring cannot be decoded, although its checksum is valid.
public struct RingDocumentError: Error, Equatable, Sendable, CustomStringConvertible {
    /// What is wrong with the bytes.
    public let reason: DecodeError

    /// The error message for the operator.
    public var description: String {
        "cannot read the stored ring (\(self.reason)); either a newer version of Gyre wrote it or this is a bug"
    }
}

/// Options for ring changes.
public struct RingChangeOptions: Hashable, Sendable {
    /// How long the desired set of owners must be stable before the owner with the lowest ID proposes it. This combines
    /// several membership changes into one ring change.
    public var settleDelay = TimeSpan.milliseconds(200)
    /// The additional delay for each further owner in ID order, so that normally only the first owner proposes.
    public var proposalDelay = TimeSpan.seconds(3)
    /// How long the founders of a new cluster must be unchanged before the first ring is proposed.
    public var formingDelay = TimeSpan.seconds(1)
    /// How often the hash of the ring state is sent to one random peer.
    public var gossipInterval = TimeSpan.seconds(1)
    /// How often a node checks whether the ring's owners still match the member records.
    public var lookInterval = TimeSpan.milliseconds(50)
    /// How often a node that does not know the ring asks for it.
    public var askInterval = TimeSpan.milliseconds(200)
    /// The maximum number of concurrent comparisons on a node that gains partitions.
    public var fetchMax = 4
    /// The maximum number of partitions that are handed over concurrently.
    public var handoversMax = 2
    /// The maximum number of objects removed by one disk request.
    public var removeMax = 128

    /// On a node that serves clients, the pause after removing a page, as a multiple of the time that the removal took.
    public var removeRest = 3
    /// Keys per second that a node fetches when it is the only one that gains partitions. A higher rate increases
    /// client latency. The default is for two processors.
    public var fetchRate = 2 * Self.fetchRatePerProcessor
    /// Keys per second that each node fetches when several gain partitions. Such nodes usually serve clients too.
    public var fetchRateOfSeveral = 2 * Self.fetchRateOfSeveralPerProcessor
    private static let fetchRatePerProcessor = 28_500
    private static let fetchRateOfSeveralPerProcessor = 10_000

    /// Scales both fetch rates to the node's number of processors.
    public mutating func suit(processors: Int) {
        self.fetchRate = Self.fetchRatePerProcessor * max(1, processors)
        self.fetchRateOfSeveral = Self.fetchRateOfSeveralPerProcessor * max(1, processors)
    }

    public init() {}
}

/// This node's progress in fetching the partitions that it gains in a ring change.
struct RingSync {
    /// The state on which the comparisons are based. They are planned again when it changes.
    struct Plan: Equatable {
        let version: UInt64
        let from: UInt64
        let to: UInt64
        let roster: RingRoster
        let leavers: [NodeID]
    }

    let plan: Plan
    /// The purpose that identifies this plan's comparisons.
    let purpose: ExchangePurpose
    /// For each partition, the nodes that it has yet to be compared with. A complete partition has no entry.
    var waiting: [Int: [NodeID]]
    /// The partitions that have been compared with at least one owner.
    var begun: Set<Int> = []
    /// The fetch rate limit, in keys per second.
    private(set) var rate = 1
    /// The earliest time for requesting the next page.
    private(set) var nextPage = Instant.start
    /// The number of partitions gained.
    var gained = 0
    /// The total number of planned comparisons.
    var planned = 0
    /// The bytes and keys transferred by the comparisons that have finished.
    var bytes: UInt64 = 0
    var keys: UInt64 = 0
    let began: Instant
    /// Whether the node's share of the ring grows, so that it pauses before its disk is full.
    var isGrowing = false
    /// The disk space that the remaining fetches lack. They are paused while this is not 0.
    var bytesLacking: UInt64 = 0
    var recent = RecentTransfers()

    /// Chooses the rate of a node that gains `share` (0 to 1) of the partitions that move.
    mutating func pace(share: Double, options: RingChangeOptions) {
        self.rate = max(1, share < TransferPace.aloneShareLeast ? options.fetchRateOfSeveral : options.fetchRate)
    }

    /// Charges a page of `keys` keys against the rate limit. A negative count refunds a page that was smaller than
    /// expected. Up to 50 ms of unused time carries over.
    mutating func charge(keys: Int, at now: Instant) {
        let second = TimeSpan.seconds(1).nanoseconds
        let from = max(self.nextPage, now.advanced(by: .milliseconds(-50)))
        self.nextPage = from.advanced(by: TimeSpan(nanoseconds: second * Int64(keys) / Int64(self.rate)))
    }
}

extension Now {
    /// The time halfway between now and `deadline`.
    func halfWay(to deadline: Instant) -> Instant {
        self.instant.advanced(by: deadline.since(self.instant) / 2)
    }

    /// The end of a pause that lasts `times` as long as the work since `began`. The pause is capped at one second,
    /// because work that took longer was delayed by something else.
    func rest(_ times: Int, since began: Instant) -> Instant {
        let most = TimeSpan.seconds(1).nanoseconds
        let worked = min(self.instant.since(began).nanoseconds, most)
        return self.instant.advanced(by: TimeSpan(nanoseconds: min(worked * Int64(times), most)))
    }
}

/// The handover of a partition that this node stores but does not own.
struct Handover {
    let partition: Int
    /// The owners that are not yet known to have all of its records.
    var waiting: [NodeID]
    /// Whether a comparison is in flight.
    var isComparing = false
    /// Whether the local copy has changed since the comparisons began. If so, they start again.
    var isSpoilt = false
    /// Whether the disk is listing or removing objects.
    var isRemoving = false
    /// When the page that is being removed was requested from the disk.
    var pageAt = Instant.start
    /// Removal continues after this object. Listing from the start would have to skip the storage engine's deletion
    /// markers.
    var removedUpTo: ObjectName?
    /// The ring generation whose owners receive the partition.
    let generation: UInt64
    /// The earliest time to continue, after a failed comparison or during a pause in the removal.
    var retryAt = Instant.start
}

/// A node's state for the ring and its changes.
struct RingChangeState {
    enum UnusableReplicas {
        /// See `RingProgress.lacksGainedPartitions`.
        case gained
        /// See `RingProgress.mayBeLeftBehind` and `Node.mayBeMistakenForOwner`.
        case all
    }

    /// The ring state that is on disk and in force.
    var state: RingState
    /// The ring state that will be on disk once all pending writes have completed.
    var staged: RingState
    /// The number of ring states that are being written to disk.
    var keepsInFlight = 0
    /// Whether this node takes part in forming a cluster, and so may derive the owners from the member records until
    /// the first ring is committed. False on a node that joins an existing cluster, which already has a ring.
    var isConfirmed = false
    /// Incremented whenever the rings that reads and writes use change.
    var generation: UInt64 = 1
    /// Whether the ring state must be sent to all connected peers.
    var isNews = false
    var gossipAt = Instant.start
    var askAt = Instant.start
    /// When the desired owners are checked next. `pendingOwners` is the result of the last check, which has been
    /// unchanged since `pendingSince`.
    var lookAt = Instant.start
    var pendingOwners: [RingMember] = []
    var pendingSince = Instant.start
    /// The rings of `state`, with the substitutes applied.
    var baseRing: Ring
    var nextRing: Ring?
    /// N, R and W of the rings in force; nil while this node's own settings apply.
    var quorums: Quorums?
    var roster = RingRoster()
    /// The replicas that this node must not serve, because it has lost its disk during a ring change or withdrawn a
    /// takeover.
    var unusableReplicas: UnusableReplicas?
    var sync: RingSync?
    var syncNumber: UInt64 = 0
    /// The partitions that are being handed over.
    var handovers: [Handover] = []
    /// The next partition to check for a handover. `cleanCount` counts the consecutive partitions that needed none.
    var handoverCursor = 0
    var cleanCount = 0
    /// When a leaving or removed node next announces its removal.
    var farewellAt = Instant.start
    /// Whether this node is leaving and has handed over everything.
    var isEmptied = false
    /// Whether a leaving node keeps serving until it is told that its clients have been answered.
    var waitsForClients = false
    /// Whether this node rejects new client requests, because it is about to announce its removal.
    var isClosed = false
    var endAt: Instant?
    /// The ring version that each peer has last reported as in force on its current connection.
    var versions: [NodeID: UInt64] = [:]
    /// The state for replacing a dead node.
    var takeover = Takeover()
    /// The progress of this node's takeover; nil if it has none.
    var completion: TakeoverCompletion?
    /// A hash of the bucket properties and the ring for which the smallest W was last published.
    var writesBasis: UInt64?
    var storedTakeovers = StoredTakeovers()
    /// Whether the store of the cluster's only member has lost the ring.
    var isLost = false
    /// The peers that know of this node's removal, and when each first showed that on its current connection.
    var witnesses: [NodeID: Instant] = [:]
    /// The witnesses that still knew of the removal a while later, and so have had time to store it.
    var confirmedWitnesses: Set<NodeID> = []

    /// Restores the state from the stored ring document, if there is one.
    init(document: ByteBuffer?, ring: Ring) throws(RingDocumentError) {
        self.baseRing = ring
        var state = RingState()
        if let document {
            var rest = ByteReader(document)
            do throws(DecodeError) {
                state = try RingState(decoding: &rest)
                try rest.requireEnd()
            } catch { throw RingDocumentError(reason: error) }
        }
        self.state = state
        self.staged = state
    }

    /// Returns to the state of a node that has never had a ring.
    mutating func discardRing() {
        precondition(self.keepsInFlight == 0, "a ring is discarded while another is being stored")
        self.state = RingState()
        self.staged = RingState()
        self.isConfirmed = false
        self.pendingOwners = []
        self.sync = nil
        self.versions = [:]
        self.quorums = nil
    }

    /// The removed members, sorted.
    var banned: [NodeID] { self.roster.banned }

    /// The rules that apply to the state in force.
    var progress: RingProgress { RingProgress(self.state, self.roster) }

    func isBanned(_ node: NodeID) -> Bool { self.roster.isBanned(node) }

    func whoActs(for node: NodeID) -> NodeID { self.roster.whoActs(for: node) }

    func acting(_ members: [RingMember]) -> [RingMember] { self.roster.acting(members) }

    /// Records that a partition has changed locally, so that its handover must start again.
    mutating func spoilHandover(of partition: Int) {
        guard let index = self.handovers.firstIndex(where: { $0.partition == partition }) else { return }
        self.handovers[index].isSpoilt = true
    }
}
