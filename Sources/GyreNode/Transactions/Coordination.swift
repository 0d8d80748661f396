import GyreBase
import GyreCausality
import GyreMessages
import NIOCore

/// One attempt at a transaction, at the node that a client has asked.
final class Coordination {
    enum Phase {
        case locking
        /// The executor reads and runs its commands.
        case locked
        case voting
        /// The commit is proposed, and may take effect whatever happens here.
        case deciding
        /// Owners that have not prepared get the records as hints.
        case committed
        /// It has no locks. The executor hears of it after a pause, since too few owners grant any.
        case pausing
        case over
    }

    struct Key {
        let name: ObjectName
        let replicas: ReplicaSet
        /// Those of the rings that `replicas` are from.
        let quorums: Quorums
        /// So many owners have to hold it, if that is more than a majority.
        var least: Needed
        /// What was read, when, and the date of the value that was shown. Long values are left out.
        var read: (record: ByteBuffer, at: WallTime, latest: HybridTime?)?
        /// Nil unless it was read from one holder only.
        var deferredRead: DeferredRead?
        /// The ballot of its write, if the key is strict.
        var proposal: WriteProposal?
        /// Whether its read has left an open promise to the write.
        var hasOpenPromise = false
        /// What is written.
        var record: ByteBuffer?
    }

    /// An owner of some of the keys.
    final class Holder {
        let node: NodeID
        /// Its keys, as places in `keys`; it has locked the first `count`.
        var places: [Int] = []
        var count = 0
        /// Whether somebody else had the next one.
        var isBlocked = false
        var grant: UInt64?
        var dot: Dot?
        /// What is left on its disk, if that is full.
        var fullDisk: DiskRoom?
        var round: UInt32 = 0
        /// What it has not answered yet, since when, and when that is sent again.
        var question: TransactionMessage?
        var askedAt = Instant.start
        var repeatAt = Instant.start
        var hasVoted = false
        /// In a transaction that writes nothing: whether it is known to have the records that were read.
        var isValidated = false

        init(_ node: NodeID) { self.node = node }
    }

    let id: TransactionID
    /// The state of the ring that it was begun under.
    let generation: UInt64
    var phase = Phase.locking
    /// That of the write among its own that a full disk refuses first.
    var diskNeed = DiskNeed.removal
    /// Who waits for the step under way, and until when.
    var target = ReplyTarget.nobody
    var deadline = Instant.distantFuture
    var lookAt: Instant
    /// In the order in which they are locked.
    var keys: [Key] = []
    var places: [ObjectName: Int] = [:]
    /// Whether it stands in line for a key that is taken.
    var waits = true
    var holders: [Holder] = []
    /// Owners that take no part, or no longer.
    var passed: [NodeID] = []
    /// Whether some of those were only slow.
    var hasLeftOutOwners = false
    /// The holders whose dots are in its records.
    var authors: [NodeID] = []
    /// Nil until it is prepared, and where it writes nothing.
    var parties: Parties?
    var bytes = 0
    /// Whether its strict keys may be read from one holder.
    var defersValidation = false
    /// Whether it writes nothing, and waits for holders to compare their records.
    var isValidating = false
    /// Nil unless the other holders prepare and accept in one step.
    var combined: CombinedCommit?

    init(_ id: TransactionID, generation: UInt64, at now: Instant) {
        (self.id, self.generation, self.lookAt) = (id, generation, now.advanced(by: TransactionState.repeatInterval))
    }

    func holder(_ node: NodeID) -> Holder? { self.holders.first { $0.node == node } }

    var hasDeferredReads: Bool { self.keys.contains { $0.deferredRead != nil } }

    /// Whether a key that is not written has an open promise.
    var leavesPromiseOpen: Bool { self.keys.contains { $0.hasOpenPromise && $0.record == nil } }

    /// The first key from that place on of which too few owners count.
    func lacking(from place: Int = 0, _ counts: (NodeID) -> Bool) -> Key? {
        self.keys[place...].first { !$0.replicas.suffices($0.replicas.reachablePlaces(counts), overlap: $0.least) }
    }

    /// Whether the owners that count are enough for every key, and all authors are among them.
    func isCarried(by counts: (NodeID) -> Bool) -> Bool {
        self.authors.allSatisfy(counts) && self.lacking(counts) == nil
    }

    /// The place of a holder's lock in the order that all transactions and all locks of one key keep.
    func order(of holder: Holder, _ index: Int) -> (Int, UInt64, NodeID) {
        let place = holder.places[index]
        return (place, Node.rank(holder.node, self.keys[place].name.token), holder.node)
    }
}
