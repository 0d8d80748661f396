import GyreBase
import GyreCausality
import GyreMessages
import NIOCore

/// A node's lock state: the locks that it acquires for its own requests, and those that it grants as an owner.
struct LockTable: ~Copyable {
    private var operations: SlotTable<LockOperation>
    /// The tags of the operations by request.
    var tags: [RequestID: UInt64] = [:]
    /// Responses to locked writes, which are processed at the end of the step.
    var writes: [(tag: UInt64, response: ClientResponse)] = []
    /// The locks that this node has granted as an owner.
    var grants = LockGrantTable()
    var releasesOwed: [ReleaseOwed] = []
    /// The requests of the parallel path that were withdrawn before their owners had answered.
    var earlyWithdrawals: [ReleaseOwed] = []
    /// The earliest time at which this node grants locks, because it has forgotten the grants of its previous
    /// incarnation.
    let from: Instant

    init(incarnation: UInt64, from: Instant) {
        self.operations = SlotTable(kind: .lock, incarnation: incarnation)
        self.from = from
    }

    var count: Int { self.operations.count }
    var allTags: [UInt64] { self.operations.tags }

    /// Adds `operation`, indexed by its request ID, and returns its slot index.
    mutating func place(_ operation: consuming LockOperation) -> Int {
        let id = operation.id
        let index = self.operations.place(operation)
        self.tags[id] = self.operations.tag(index)
        return index
    }

    mutating func remove(_ index: Int) -> LockOperation {
        let operation = self.operations.remove(index)
        self.tags[operation.id] = nil
        return operation
    }

    func index(of tag: UInt64) -> Int? { self.operations.index(of: tag) }
    func tag(_ index: Int) -> UInt64 { self.operations.tag(index) }

    func indices(into found: inout [Int], where matches: (inout LockOperation) -> Bool) {
        self.operations.indices(into: &found, where: matches)
    }

    func contains(where matches: (inout LockOperation) -> Bool) -> Bool { self.operations.contains(where: matches) }

    subscript(_ index: Int) -> LockOperation {
        unsafeAddress { UnsafePointer(self.operations.address(of: index)) }
        unsafeMutableAddress { self.operations.address(of: index) }
    }
}

/// A release that could not be sent because the owner was disconnected, or that may have overtaken its request.
struct ReleaseOwed {
    let node: NodeID
    let tag: UInt64
    let name: ObjectName
    /// When the grant expires, after which the release is unnecessary.
    let until: Instant
}

/// The holder's state of a lock on one object for one request, from acquisition to release.
struct LockOperation {
    enum Phase {
        /// Too few owners are available. They are chosen again at the given time.
        case looking(again: Instant)
        /// The next owner was asked for its grant at `since`. `isInLine` is true if the request is queued behind
        /// another holder.
        case asking(since: Instant, isInLine: Bool)
        /// All chosen owners have granted the lock, and their replicas are being read.
        case reading(since: Instant)
        /// The client has received the value, and will write or release.
        case locked
        /// The write is in flight.
        case writing
    }

    /// How the grants are requested from the owners.
    enum Path {
        /// No owners have been chosen yet. Only the first choice can take the quick or the parallel path.
        case undecided
        /// The owners are this node and one other, which returns its digest together with its grant.
        case quick
        /// The key is strict and this node is not among the owners. Each of them is asked for its grant and its promise
        /// in one message, so the operation begins in the phase `reading`.
        case parallel
        /// The owners grant the lock one after another, and are then read.
        case ordered
    }

    /// The ID of the request, by which a later write or release refers to this lock.
    let id: RequestID
    let name: ObjectName
    /// Receives the value that was read, and later the result of the write.
    var target: ReplyTarget
    let purpose: LockPurpose
    var readOptions: ReadOptions
    /// Whether to queue if another holder has the lock, instead of failing with `lockBusy`.
    let waits: Bool
    /// The R of the request.
    let reads: QuorumSize
    /// The PR of the request.
    let primaryReads: QuorumSize
    /// How many replicas must have been read: R and PR in the ring from which the owners were chosen.
    var needs = (all: 0, primaries: 0)
    let began: Instant
    /// The deadline for acquiring the lock and reading the object.
    var deadline: Instant
    var phase = Phase.looking(again: .start)
    /// The owners whose grants are needed. All nodes ask an object's owners in the same order, which prevents
    /// deadlocks.
    var owners: [NodeID] = []
    /// The ring generation in which the owners were chosen.
    var generation: UInt64 = 0
    /// Whether fewer owners lock the key than the quorum requires, because all other owners were declared dead.
    var isLockedByFew = false
    /// See `GetRequest.isForCondition`.
    var isForCondition = false
    var path = Path.undecided
    /// The replicas that are read, and their answers.
    var replicas = LockedRead()
    /// The number of `owners` that have granted the lock so far. On the parallel path, all that may have.
    var granted = 0
    /// The record that was read, and the time of the read.
    var read = (record: ByteBuffer(), at: WallTime(milliseconds: 0))
    /// The latest request to renew the lease.
    var renewal: LockRenewal?
    /// The deadline for the write. Until then, every chosen owner keeps its grant.
    var writeBy = Instant.start
    /// Whether the write appends to a journal. If the append is refused, the lock is kept for a write of the whole
    /// value.
    var isAppending = false
    /// Owners to skip, because they timed out, refused the lock or could not read their replica.
    var unfit: [NodeID] = []
    /// The number of failed rounds over all owners. Each round doubles the timeout for an owner, up to a limit.
    var rounds = 0
    /// When the request was first queued behind another holder.
    var inLineSince: Instant?
    /// The trace that the request belongs to.
    let trace: TraceContext?
    /// Callers that have joined this operation with the same request, and that receive the same response.
    var followers: [ReplyTarget] = []
    /// Owners whose replicas lack part of the record that was read.
    var stale: [NodeID] = []
    /// Nil unless the key is strict.
    var strict: StrictLock?
}

extension LockOperation {
    /// The timeout for an owner's answer in the first round.
    private static let firstOwnerTimeout = TimeSpan.milliseconds(150)
    /// How often a queued request is repeated, in case the grant message was lost.
    static let lineInterval = TimeSpan.milliseconds(500)

    /// How long an operation is remembered after its lease has expired, so that its late write is not mistaken for a
    /// write that needs no lock.
    private static let memory = TimeSpan.seconds(10)

    /// A lock is renewed automatically when this much of its first lease remains. This gives a write on a slow disk
    /// more time, while the lease of a holder that has crashed still expires quickly.
    static let renewBefore = TimeSpan.seconds(1)

    /// Whether the object has been read and the grants have not been released.
    var isHeld: Bool {
        switch self.phase {
        case .locked, .writing: !self.owners.isEmpty
        case .looking, .asking, .reading: false
        }
    }

    /// Whether the lock's purpose allows reading only this node and one other owner.
    var allowsFastPath: Bool {
        switch self.purpose {
        case .readModifyWrite, .write, .transactionRead, .strictGet, .closePromises: true
        case .clear: self.strict != nil
        case .mergeSiblings, .verify: false
        }
    }

    /// Whether the operation is waiting for an answer from its owners.
    var isAwaitingOwners: Bool {
        switch self.phase {
        case .asking, .reading: true
        case .looking, .locked, .writing: false
        }
    }

    /// Whether no owner has been asked yet for the record that the operation will return.
    var hasYetToRead: Bool {
        switch self.phase {
        case .looking: true
        case .asking: self.path != .quick
        case .reading, .locked, .writing: false
        }
    }

    /// Whether the write is reported as a change. A flush reports nothing, and a batch of `SET`s reports each one
    /// itself.
    var announcesWrite: Bool {
        switch self.target {
        case .clear, .setQueue: false
        case .client, .peer, .lock, .region, .survey, .verification, .query, .nobody: self.purpose.writesForClient
        }
    }

    func wantsRenewal(at now: Instant) -> Bool {
        self.isHeld && self.renewal == nil && now < self.writeBy && self.writeBy.since(now) <= Self.renewBefore
    }

    /// Whether a timeout, retry or renewal is due.
    func isDue(at now: Instant) -> Bool {
        switch self.phase {
        case _ where self.wantsRenewal(at: now): true
        case .locked: now >= (self.owners.isEmpty ? self.writeBy.advanced(by: Self.memory) : self.writeBy)
        case .writing: false
        case .looking(let again): now >= again || now >= self.deadline
        case .asking(let since, let isInLine):
            now >= self.deadline || now.since(since) >= (isInLine ? Self.lineInterval : self.ownerTimeout)
        case .reading(let since): now >= self.deadline || now.since(since) >= self.ownerTimeout
        }
    }

    /// Shortens the deadline after a queued request was refused. The same holder probably blocks the other owners too.
    mutating func noteRefusal() {
        guard let since = self.inLineSince else { return }
        self.deadline = min(self.deadline, since.advanced(by: Self.lineInterval * 2))
    }

    /// Whether the operation began at least `span` ago and has not completed its read.
    func hasWaited(_ span: TimeSpan, at now: Instant) -> Bool {
        switch self.phase {
        case .looking, .asking, .reading: now.since(self.began) >= span
        case .locked, .writing: false
        }
    }

    /// Whether the operation has tried all owners without success, and is trying again.
    var isLookingAgain: Bool {
        switch self.phase {
        case .looking, .asking: self.rounds > 0 && !self.isLockedByFew
        case .reading, .locked, .writing: false
        }
    }

    /// The failure to report if fewer replicas have answered than R or PR requires.
    var shortage: Failure? { self.replicas.shortage(of: self.needs) }

    private var ownerTimeout: TimeSpan {
        TimeSpan(nanoseconds: Self.firstOwnerTimeout.nanoseconds << Int64(min(self.rounds, 4)))
    }
}
