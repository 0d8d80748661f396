import GyreBase
import GyreCausality
import GyreMessages
import GyreStorage
import NIOCore

/// The records of transactions on a disk cannot be read.
package struct TransactionRecordError: Error, CustomStringConvertible {
    /// The explanation, for a person.
    package var description: String {
        "the store's record of open transactions is corrupt; move the data directory away and start the node with "
            + "an empty one, so that it is rebuilt from the other nodes"
    }
}

/// All that a node knows of transactions (docs/internals/transactions.md). A value inside the node.
struct TransactionState {
    typealias Letter = (to: NodeID, id: TransactionID, message: TransactionMessage)

    /// How often a coordinator asks again, or says that it is still at work.
    static let repeatInterval = TimeSpan.milliseconds(150)
    /// After so long a silence an owner is passed by, and a coordinator loses locks that others wait for.
    static let silenceMost = TimeSpan.milliseconds(750)
    /// So many keys are locked, merged or hinted at a time.
    static let pieceMax = 1_024
    /// Whether this node has known the records of all owners at some time since its start.
    var hasMetOwners = false
    var flushedAt: Instant?
    /// Until then, transactions also use slow owners.
    var includesSlowOwnersUntil = Instant.start
    /// Keys of which a holder had another record than the one that was read.
    var differingKeys: Set<ObjectName> = []
    /// Those that this node coordinates, by their number, and by the executor's name until it releases them.
    var coordinated: [UInt64: Coordination] = [:]
    var requests: [RequestID: Coordination] = [:]
    /// Requests that wait until the cluster has formed.
    var early: [(request: TransactionRequest, target: ReplyTarget, deadline: Instant)] = []
    /// Those that this node holds locks for, or helps to decide.
    var parts: [TransactionID: Participation] = [:]
    /// The keys with a prepared record, and the bytes of these records.
    var prepared: [ObjectName: (part: Participation, record: ByteBuffer)] = [:]
    var preparedBytes = 0
    var recent: RecentWrites
    var probes: [UInt64: Probe] = [:]
    var gates: [Gate] = []
    /// How many plain writes wait, and whether those that have waited are being begun.
    var writesWaiting = 0
    var isResuming = false
    /// Who waits for which request to the disk.
    var awaited: [UInt64: [Participation]] = [:]
    /// The tags of those that may still store or send a record.
    var underWay: Set<UInt64> = []

    /// Whether one of the next three has something for the end of the step.
    var hasWork = false
    /// What this node says to itself.
    var inbox: [Letter] = []
    /// Those that were granted a lock for which they stood in line.
    var granted: [Participation] = []
    var log = TransactionLog()

    private var number: UInt64

    init(incarnation: UInt64, at now: Instant) {
        self.number = incarnation
        self.recent = RecentWrites(since: now)
    }

    /// Operations of clients.
    var count: Int {
        self.coordinated.count + self.probes.count + self.early.count + self.gates.count + self.writesWaiting
    }

    /// A number that no other tag of this node is.
    mutating func nextTag() -> UInt64 {
        self.number &+= 1
        return OperationKind.transaction.rawValue << 60 | self.number & (1 << 60 - 1)
    }
}

/// The next write of records of transactions, and what follows once it is durable.
struct TransactionLog {
    /// How long a write for which no client waits is put off. It is well below `Attempt.delay`, so that no recovery begins.
    static let cleanupDelay = TimeSpan.milliseconds(200)

    var changes: [(key: ByteBuffer, value: ByteBuffer?)] = []
    var letters: [TransactionState.Letter] = []
    /// Tags that are no longer under way then.
    var ended: [UInt64] = []
    /// Whether a client waits for it. Otherwise it goes with the next write, or is written at `dueAt`.
    var isUrgent = false
    var dueAt: Instant?

    var isEmpty: Bool { self.changes.isEmpty && self.letters.isEmpty && self.ended.isEmpty }
}

/// What the disk was asked about transactions.
enum TransactionWork {
    case log(TransactionLog)
    /// Reading the end of the journal that a record appends to.
    case check(Participation, NamedRecord)
    /// Reading the digest of a record that the coordinator has read from another holder.
    case compare(Participation, ObjectName, digest: UInt64)
    /// Merging a record that is committed.
    case merge(ObjectName)
}

/// One transaction at a node that holds locks for it, decides it or proposes its outcome.
final class Participation {
    enum Phase {
        /// Its locks may end at any moment.
        case locking
        /// It looks whether its tails fit.
        case checking
        /// Only the outcome ends its locks.
        case prepared
        case merging
        /// It has no locks, and takes none.
        case unlocked
    }

    let id: TransactionID
    /// The number of its locks, which is never given again.
    let grant: UInt64
    var phase: Phase
    /// When it began or was prepared, and when its coordinator was last heard.
    var since: Instant
    var heardAt: Instant

    /// The keys that are locked, and those that are still to be.
    var names: [ObjectName] = []
    var wanted: ArraySlice<ObjectName> = []
    /// Whether it may stand in line for the first wanted key, and whether it does.
    var mayWait = false
    var isInLine = false
    /// The coordinator's latest question, and the answer once there is one.
    var round: UInt32 = 0
    var answer: TransactionMessage?

    /// The request that it is working on, and the reads of that request which the disk has not been asked for.
    var voteRequest: VoteRequest?
    var uncompared: ArraySlice<VoteRequest.Read> = []
    /// The promises to other requests for the compared keys that it does not write.
    var earlierPromises: [ObjectName: WriteBallot] = [:]

    var records: [NamedRecord] = []
    /// Records that are still to be checked or merged, and how many requests to the disk it waits for.
    var rest: ArraySlice<NamedRecord> = []
    var pending = 0
    /// What waits for its keys.
    var writes: [WaitingWrite] = []
    var diskRequests: [StorageRequest] = []
    /// Whether too few deciders answer, so that plain reads and writes wait no longer.
    var isBypassed = false

    var parties: Parties?
    var promised = Ballot.zero
    var accepted: Proposal?
    var outcome: TransactionOutcome?
    /// Whether the disk has a record of these three.
    var hasDecision = false

    /// This node's own attempt to decide, the highest round that it has heard of, and when it tries next.
    var attempt: Attempt?
    var highestRound: UInt32 = 0
    var attempts = 0
    var recoverAt: Instant
    /// The holders that have the outcome on disk.
    var done: [NodeID] = []
    /// Who has told the outcome, and waits to hear the same of this node.
    var askers: [NodeID] = []

    init(_ id: TransactionID, grant: UInt64, _ phase: Phase, at now: Instant) {
        (self.id, self.grant, self.phase, self.since, self.heardAt) = (id, grant, phase, now, now)
        self.recoverAt = now.advanced(by: Attempt.delay)
    }

    /// Its place in the line of a key.
    var lock: LockGrantTable.LockGrant {
        LockGrantTable.LockGrant(holder: self.id.coordinator, tag: self.id.number, until: .distantFuture, part: self)
    }

    /// Whether its locks stay although its coordinator has left it long ago. Other owners may be free.
    func isOverdue(at now: Instant) -> Bool { self.phase != .locking && now.since(self.heardAt) >= QuietPeers.most }
}
