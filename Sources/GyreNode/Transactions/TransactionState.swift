import GyreBase
import GyreCausality
import GyreMessages
import GyreStorage
import NIOCore

/// The stored state of the open transactions cannot be read.
public struct TransactionRecordError: Error, CustomStringConvertible {
    /// The error message for the operator.
    public var description: String {
        "the store's record of open transactions is corrupt; move the data directory away and start the node with "
            + "an empty one, so that it is rebuilt from the other nodes"
    }
}

/// A node's state for transactions (docs/internals/transactions.md).
struct TransactionState {
    typealias Letter = (to: NodeID, id: TransactionID, message: TransactionMessage)

    /// How often a coordinator repeats a request or renews its locks.
    static let repeatInterval = TimeSpan.milliseconds(150)
    /// After this much silence, a coordinator skips an owner, and an owner releases a coordinator's contended locks.
    static let silenceMost = TimeSpan.milliseconds(750)

    /// The time that is added to the timeouts of a large transaction, because each of its nodes is busy with some
    /// steps, and silent, for a time that grows with the number of keys.
    static func workTime(forKeys count: Int) -> TimeSpan {
        .microseconds(40 * Int64(max(0, count - TransactionLimits.pieceKeys)))
    }

    /// Whether this node has known the member records of all owners at some time since it started.
    var hasMetOwners = false
    var flushedAt: Instant?
    /// When a transaction with a `workTime` was last seen in progress.
    var largeSeenAt: Instant?
    /// Until this time, transactions do not leave out slow owners.
    var includesSlowOwnersUntil = Instant.start
    /// Keys for which a holder's record differed from the one that was read.
    var differingKeys: Set<ObjectName> = []
    /// The transactions that this node coordinates. `requests` indexes them by request ID until the executor releases
    /// them.
    var coordinated: [TransactionID: Coordination] = [:]
    var requests: [RequestID: Coordination] = [:]
    /// Requests that wait until the cluster has formed.
    var early: [(request: TransactionRequest, target: ReplyTarget, deadline: Instant)] = []
    /// The transactions for which this node has granted locks, or that it helps to decide.
    var parts: [TransactionID: Participation] = [:]
    /// The keys that have a prepared record. `preparedBytes` is the total size of these records.
    var prepared: [ObjectName: (part: Participation, record: ByteBuffer)] = [:]
    var preparedBytes = 0
    /// The keys whose committed record could not be merged, because the stored one is corrupt and not healed yet.
    var missedCommits: Set<ObjectName> = []
    var recent: RecentWrites
    var probes: [UInt64: Probe] = [:]
    var gates: [Gate] = []
    /// The number of plain writes that wait for transactions. `isResuming` is true while one of them is being resumed.
    var writesWaiting = 0
    var isResuming = false
    /// For the tag of each disk request, the transactions that wait for it.
    var awaited: [StorageTag: SmallArray<Participation>] = [:]
    /// The tags of the transactions that may still store or send a record.
    var underWay: Set<UInt64> = []

    /// Whether `inbox`, `granted` or `log` has work for the end of the step.
    var hasWork = false
    /// Messages that this node has sent to itself.
    var inbox: [Letter] = []
    /// The transactions that were granted a lock for which they were queued.
    var granted: [Participation] = []
    var log = TransactionLog()

    private var number: UInt64

    init(incarnation: UInt64, at now: Instant) {
        self.number = incarnation
        self.recent = RecentWrites(since: now)
    }

    /// The number of client operations in flight.
    var count: Int {
        self.coordinated.count + self.probes.count + self.early.count + self.gates.count + self.writesWaiting
    }

    /// Returns a tag that is unique on this node.
    mutating func nextTag() -> UInt64 {
        self.number &+= 1
        return OperationKind.transaction.rawValue << 60 | self.number & (1 << 60 - 1)
    }
}

/// The next batch of transaction state to write to disk, and the messages to send once it is durable.
struct TransactionLog {
    /// The delay of a write for which no client waits. It is well below `Attempt.delay`, so that no recovery begins.
    static let cleanupDelay = TimeSpan.milliseconds(200)

    var changes = TransactionChanges()
    var letters: [TransactionState.Letter] = []
    /// The tags to remove from `underWay` once the batch is durable.
    var ended = SmallArray<UInt64>()
    /// Whether a client waits for the batch. Otherwise it is combined with the next write, or is written at `dueAt`.
    var isUrgent = false
    var dueAt: Instant?

    var isEmpty: Bool { self.changes.isEmpty && self.letters.isEmpty && self.ended.isEmpty }
}

/// The disk requests of transactions.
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
        /// Taking or holding unprepared locks, which may end at any moment.
        case locking
        /// Checking that the transaction's journal tails fit onto the stored records.
        case checking
        /// Prepared. Only the outcome releases the locks.
        case prepared
        case merging
        /// The transaction has no locks here, and takes none.
        case unlocked
    }

    let id: TransactionID
    /// The grant number of the transaction's locks, which is never reused.
    let grant: UInt64
    var phase: Phase
    /// When the transaction began or was prepared here. `heardAt` is the time of the coordinator's last message.
    var since: Instant
    var heardAt: Instant

    /// The keys that are locked. `wanted` has those that remain to be locked.
    var names: [ObjectName] = []
    var wanted: ArraySlice<ObjectName> = []
    /// Whether the transaction may queue for the first wanted key. `isInLine` tells whether it is queued.
    var mayWait = false
    var isInLine = false
    /// The number of the coordinator's latest lock request. `answer` is the reply, once there is one.
    var round: UInt32 = 0
    var answer: TransactionMessage?

    /// The vote request being processed. `uncompared` has its reads that have not been sent to the disk yet.
    var voteRequest: VoteRequest?
    var uncompared: ArraySlice<VoteRequest.Read> = []
    /// Earlier promises to other requests, for the keys that the transaction compares but does not write.
    var earlierPromises: [ObjectName: WriteBallot] = [:]

    var records: [NamedRecord] = []
    /// The records that remain to be checked or merged. `pending` counts the outstanding disk requests.
    var rest: ArraySlice<NamedRecord> = []
    var pending = 0
    /// The writes and disk requests that wait for the transaction's keys.
    var writes: [WaitingWrite] = []
    var diskRequests: [StorageRequest] = []
    /// Whether plain reads and writes bypass the transaction, because too few deciders respond.
    var isBypassed = false

    var parties: Parties?
    var promised = Ballot.zero
    var accepted: Proposal?
    var outcome: TransactionOutcome?
    /// Whether the disk has a decision record, which stores `promised`, `accepted` and `outcome`.
    var hasDecision = false

    /// This node's attempt to decide the outcome. `highestRound` is the highest round seen, and `recoverAt` is the time
    /// of the next attempt.
    var attempt: Attempt?
    var highestRound: UInt32 = 0
    var attempts = 0
    var recoverAt: Instant
    /// The holders that have the outcome on disk.
    var done: [NodeID] = []
    /// The nodes that have sent the outcome and wait for this node's `done`.
    var askers = SmallArray<NodeID>()

    init(_ id: TransactionID, grant: UInt64, _ phase: Phase, at now: Instant) {
        (self.id, self.grant, self.phase, self.since, self.heardAt) = (id, grant, phase, now, now)
        self.recoverAt = now.advanced(by: Attempt.delay)
    }

    /// The transaction's entry in a key's lock queue.
    var lock: LockGrantTable.LockGrant {
        LockGrantTable.LockGrant(holder: self.id.coordinator, tag: self.id.number, until: .distantFuture, part: self)
    }

    var workTime: TimeSpan { TransactionState.workTime(forKeys: self.names.count) }

    /// Whether the transaction is past its locking phase and its coordinator has long been silent. The same keys may be
    /// unlocked at other owners.
    func isOverdue(at now: Instant) -> Bool {
        self.phase != .locking && now.since(self.heardAt) >= QuietPeers.most + self.workTime
    }
}
