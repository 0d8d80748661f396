import GyreBase
import GyreCausality
import GyreMessages
import NIOCore

/// Objects locked here for others, and locked elsewhere for requests of this node's clients. A value inside the node.
struct LockTable: ~Copyable {
    private var operations: SlotTable<LockOperation>
    /// The tags of the operations by request.
    var tags: [RequestID: UInt64] = [:]
    /// Answers to writes that locks have done, taken up at the end of a step.
    var writes: [(tag: UInt64, response: ClientResponse)] = []
    /// What this node holds, as an owner.
    var grants = LockGrantTable()
    var releasesOwed: [ReleaseOwed] = []
    /// From then on this node locks objects: what it held in an earlier life is not known any more.
    let from: Instant

    init(incarnation: UInt64, from: Instant) {
        self.operations = SlotTable(kind: .lock, incarnation: incarnation)
        self.from = from
    }

    var count: Int { self.operations.count }
    var allTags: [UInt64] { self.operations.tags }

    /// Keeps `operation` under its request, and returns where it lies.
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
        _read { yield self.operations[index] }
        _modify { yield &self.operations[index] }
    }
}

/// A grant that its owner could not be told is over.
struct ReleaseOwed {
    let node: NodeID
    let tag: UInt64
    let name: ObjectName
    /// Then it has ended by itself.
    let until: Instant
}

/// An object that is being locked at its owners, or is locked, for one request of this node's clients.
struct LockOperation {
    /// What goes on.
    enum Phase {
        /// No owners can be asked now that would suffice; they are looked for again at that time.
        case looking(again: Instant)
        /// The next owner was asked to lock the object at that time; in line when somebody else locks it there.
        case asking(since: Instant, isInLine: Bool)
        /// All lock it, and are read since that time.
        case reading(since: Instant)
        /// The client knows what is there, and writes or releases.
        case locked
        /// The write is under way.
        case writing
    }

    /// How the owners are asked.
    enum Path {
        /// No owners have been chosen yet. Only the first choice can take the quick path.
        case undecided
        /// The owners are this node and one other, which returns its digest together with its grant.
        case quick
        /// The owners grant the lock one after another, and are then read.
        case ordered
    }

    /// The request that wants it: its name for whoever writes or releases.
    let id: RequestID
    let name: ObjectName
    /// Who is told what is there, and then what became of the write.
    var target: ReplyTarget
    let purpose: LockPurpose
    var readOptions: ReadOptions
    /// Whether it stands in line where somebody else was first.
    let waits: Bool
    /// The R of the request.
    let reads: QuorumSize
    /// The PR of the request.
    let primaryReads: QuorumSize
    /// How many replicas must have been read: R and PR in the ring from which the owners were chosen.
    var needs = (all: 0, primaries: 0)
    let began: Instant
    /// Until then the client waits.
    var deadline: Instant
    var phase = Phase.looking(again: .start)
    /// Who locks the object, in the order in which everybody asks the owners of this object: so no two wait for each other.
    var owners: [NodeID] = []
    /// The state of the ring by which they were chosen.
    var generation: UInt64 = 0
    /// Whether they are fewer than would suffice, since all others are taken for dead.
    var isLockedByFew = false
    var path = Path.undecided
    /// The replicas that are read, and their answers.
    var replicas = LockedRead()
    /// How many of them lock it so far.
    var granted = 0
    /// When the value that was read was written; nil where nothing was there.
    var latest: HybridTime?
    /// What was read, and when.
    var read = (record: ByteBuffer(), at: WallTime(milliseconds: 0))
    /// The latest request for another lease.
    var renewal: LockRenewal?
    /// Until then the write must be done: so long no owner forgets whom it locks the object for.
    var writeBy = Instant.start
    /// Whether the write appends to a journal. Where it cannot, the object stays locked for a write of the whole.
    var isAppending = false
    /// Owners that did not answer in time, or cannot vouch for what they hold.
    var unfit: [NodeID] = []
    /// How often all owners were tried in vain: slow ones get more time each round.
    var rounds = 0
    /// When it first found somebody before it.
    var inLineSince: Instant?
    /// The trace that the request belongs to.
    let trace: TraceContext?
    /// Further callers that sent the same request meanwhile.
    var followers: [ReplyTarget] = []
    /// Owners that lack something of what was read.
    var stale: [NodeID] = []
    /// Nil unless the key is strict.
    var strict: StrictLock?
}

extension LockOperation {
    /// How long an owner may say nothing at first.
    private static let firstOwnerTimeout = TimeSpan.milliseconds(150)
    /// How often an owner is asked again where somebody else was first: the word that it is free may have been lost.
    static let lineInterval = TimeSpan.milliseconds(500)

    /// How long a read is known that did not write in time, so that its write is not taken for one that needs no lock.
    private static let memory = TimeSpan.seconds(10)

    /// With so much of its first lease left a lock is renewed unasked: a slow disk gets more time than a crash costs.
    static let renewBefore = TimeSpan.seconds(1)

    /// Whether it was read, and its owners still lock it.
    var isHeld: Bool {
        switch self.phase {
        case .locked, .writing: !self.owners.isEmpty
        case .looking, .asking, .reading: false
        }
    }

    /// Whether its purpose allows it to read only this node and one other owner.
    var allowsFastPath: Bool {
        switch self.purpose {
        case .readModifyWrite, .write, .transactionRead, .strictGet, .closePromises: true
        case .clear: self.strict != nil
        case .mergeSiblings, .verify: false
        }
    }

    /// Whether it waits for an answer of its owners.
    var isAwaitingOwners: Bool {
        switch self.phase {
        case .asking, .reading: true
        case .looking, .locked, .writing: false
        }
    }

    /// Whether no owner has been asked for the record whose value it will show.
    var hasYetToRead: Bool {
        switch self.phase {
        case .looking: true
        case .asking: self.path != .quick
        case .reading, .locked, .writing: false
        }
    }

    /// Whether its write is reported as a change. A flush reports nothing, and a batch of `SET`s reports each of them.
    var announcesWrite: Bool {
        switch self.target {
        case .clear, .setQueue: false
        case .client, .peer, .lock, .region, .survey, .verification, .nobody: self.purpose.writesForClient
        }
    }

    func wantsRenewal(at now: Instant) -> Bool {
        self.isHeld && self.renewal == nil && now < self.writeBy && self.writeBy.since(now) <= Self.renewBefore
    }

    /// Whether time alone changes something.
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

    /// One that is sent out of a line has little hope at other owners: the same holder is likely to be there.
    mutating func noteRefusal() {
        guard let since = self.inLineSince else { return }
        self.deadline = min(self.deadline, since.advanced(by: Self.lineInterval * 2))
    }

    /// Whether it has waited for so long, and the client does not know yet what is there.
    func hasWaited(_ span: TimeSpan, at now: Instant) -> Bool {
        switch self.phase {
        case .looking, .asking, .reading: now.since(self.began) >= span
        case .locked, .writing: false
        }
    }

    /// Whether it has tried all owners in vain, and still waits for some.
    var isLookingAgain: Bool {
        switch self.phase {
        case .looking, .asking: self.rounds > 0 && !self.isLockedByFew
        case .reading, .locked, .writing: false
        }
    }

    /// The failure to report if the answers so far fall short of R or PR.
    var shortage: Failure? { self.replicas.shortage(of: self.needs) }

    private var ownerTimeout: TimeSpan {
        TimeSpan(nanoseconds: Self.firstOwnerTimeout.nanoseconds << Int64(min(self.rounds, 4)))
    }
}
