import GyreBase
import GyreCausality
import GyreMessages
import NIOCore

/// One attempt at a transaction, on the node that received the request.
final class Coordination {
    enum Phase {
        case locking
        /// The executor reads and runs its commands.
        case locked
        case voting
        /// The commit is proposed, and may take effect even if this node fails.
        case deciding
        /// Owners that have not prepared get the records as hints.
        case committed
        /// Too few owners granted locks, and all locks were released. The executor is told after a pause.
        case pausing
        case over
    }

    struct Key {
        let name: ObjectName
        let replicas: ReplicaSet
        /// The quorums of the rings from which `replicas` was computed.
        let quorums: Quorums
        /// The minimum number of owners that must lock the key. A majority is required in any case.
        var least: Needed
        /// The record that was read, without long values, and the time of the read.
        var read: (record: ByteBuffer, at: WallTime)?
        /// Nil unless the key was read from only one holder.
        var deferredRead: DeferredRead?
        /// The ballot of the write, if the key is strict.
        var proposal: WriteProposal?
        /// Whether the read found a promised ballot without its write (an open promise), which this write must
        /// supersede.
        var hasOpenPromise = false
        /// The record to write; nil if the key is not written.
        var record: ByteBuffer?
    }

    /// An owner that locks some of the transaction's keys.
    final class Holder {
        let node: NodeID
        /// The holder's keys, as indexes into `keys`. It has locked the first `count` of them.
        var places: [Int] = []
        var count = 0
        /// Whether the holder's next key was locked by another request.
        var isBlocked = false
        var grant: UInt64?
        var dot: Dot?
        /// The remaining space on the holder's disk; nil unless that disk is full.
        var fullDisk: DiskRoom?
        var round: UInt32 = 0
        /// The request that the holder has not answered yet. It was first sent at `askedAt` and is resent from
        /// `repeatAt`.
        var question: TransactionMessage?
        var askedAt = Instant.start
        var repeatAt = Instant.start
        var hasVoted = false
        /// In a read-only transaction, whether the holder is known to have the records that were read.
        var isValidated = false

        init(_ node: NodeID, keyCount: Int) {
            self.node = node
            self.places.reserveCapacity(min(keyCount, Coordination.fewKeys))
        }
    }

    /// Up to this many keys are searched linearly instead of through `places`.
    private static let fewKeys = 8

    let id: TransactionID
    /// The ring generation when the attempt began.
    let generation: UInt64
    var phase = Phase.locking
    /// The `DiskNeed` of the transaction's write that a full disk would refuse first.
    var diskNeed = DiskNeed.removal
    /// The caller that waits for the current step. `deadline` is when that step times out.
    var target = ReplyTarget.nobody
    var deadline = Instant.distantFuture
    var lookAt: Instant
    /// The keys, in locking order.
    var keys: [Key] = []
    private var places: [ObjectName: Int] = [:]
    /// Whether the transaction queues for a locked key, instead of failing with `lockBusy`.
    var waits = true
    var holders: [Holder] = []
    /// Owners that were skipped or have dropped out.
    var passed: [NodeID] = []
    /// Whether any owner was skipped only because it was slow.
    var hasLeftOutOwners = false
    /// The holders whose dots the transaction's records use.
    var authors: [NodeID] = []
    /// Nil before the commit begins, and in a read-only transaction.
    var parties: Parties?
    var bytes = 0
    /// The total length of the keys.
    var keyBytes = 0
    /// Whether strict keys may be read from only one holder.
    var defersValidation = false
    /// Whether the transaction is read-only and is waiting for the holders to compare their records.
    var isValidating = false
    /// Nil unless the other holders prepare and accept in one step.
    var combined: CombinedCommit?

    init(_ id: TransactionID, generation: UInt64, at now: Instant) {
        (self.id, self.generation, self.lookAt) = (id, generation, now.advanced(by: TransactionState.repeatInterval))
    }

    func add(_ key: consuming Key) {
        self.keys.append(key)
        guard self.keys.count > Self.fewKeys else { return }
        for place in self.places.count..<self.keys.count { self.places[self.keys[place].name] = place }
    }

    /// The index of a key in `keys`.
    func place(of name: ObjectName) -> Int? {
        self.places.isEmpty ? self.keys.indices.last { self.keys[$0].name == name } : self.places[name]
    }

    func holder(_ node: NodeID) -> Holder? { self.holders.first { $0.node == node } }

    var workTime: TimeSpan { TransactionState.workTime(forKeys: self.keys.count) }

    var hasDeferredReads: Bool { self.keys.contains { $0.deferredRead != nil } }

    /// Whether a key has `hasOpenPromise` but is not written, so that the commit would not resolve the promise.
    var leavesPromiseOpen: Bool { self.keys.contains { $0.hasOpenPromise && $0.record == nil } }

    /// The first key, from index `place` on, whose owners that satisfy the predicate `counts` are not a quorum.
    func lacking(from place: Int = 0, _ counts: (NodeID) -> Bool) -> Key? {
        for index in place..<self.keys.count {
            let replicas = self.keys[index].replicas
            if !replicas.suffices(replicas.reachablePlaces(counts), overlap: self.keys[index].least) {
                return self.keys[index]
            }
        }
        return nil
    }

    /// Whether the owners that satisfy `counts` form a quorum for every key and include all authors.
    func isCarried(by counts: (NodeID) -> Bool) -> Bool {
        self.authors.allSatisfy(counts) && self.lacking(counts) == nil
    }

    /// The position of a holder's lock in the global locking order, which transactions and single-key locks share.
    func order(of holder: Holder, _ index: Int) -> (Int, UInt64, NodeID) {
        let place = holder.places[index]
        return (place, Node.rank(holder.node, self.keys[place].name.token), holder.node)
    }
}
