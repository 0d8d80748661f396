import GyreBase
import GyreCausality
import GyreMembership
import GyreMessages
import GyreRing
import GyreStorage
import NIOCore

/// What the disk was asked for besides coordinated puts and gets, and so what becomes of its answer.
enum DiskWork {
    /// Merging a record for its coordinator; `bytes` are its own.
    case merge(from: NodeID, tag: UInt64, name: ObjectName, bytes: Int)
    /// The same for a proposal or a confirmation, whose answer says whether its ballot was accepted.
    case proposal(from: NodeID, tag: UInt64, name: ObjectName, bytes: Int)
    /// Leasing ballots.
    case ballotLease(ceiling: UInt64)
    /// Reading for another coordinator. `promised` is from before the read, which may miss a write that ends a promise.
    case fetch(from: NodeID, tag: UInt64, name: ObjectName, promised: WriteBallot)
    /// Merging what a read found to be newer elsewhere.
    case readRepair(ObjectName)
    /// Reading what an owner lacks of a journal.
    indirect case catchUp(JournalLag, put: UInt64, after: JournalMark?)
    /// Replacing a corrupt record.
    case heal(ObjectName)
    /// Leasing dots.
    case lease
    /// Storing a new author ID.
    case author
    /// Writing down what the next life wants to know; nobody waits for it.
    case note
    /// Finding out whether the disk answers at all.
    case check
    /// The disk's figures, for all who asked for the node's status before the look began.
    case figures
    /// Part of an `InspectOperation`: the object, or the hint for a target.
    case inspect(UInt64, target: NodeID?)
    /// A page of objects for the coordinator of a listing; behind `rest` there are leaves that this look left out.
    case list(from: NodeID, tag: UInt64, ListQuestion, countMax: Int, rest: ListPosition?)
    case hint(HintWork)
    case fallback(FallbackWork)
    case exchange(ExchangeWork)
    case served(ServedWork)
    /// A scan for the Merkle trees.
    case treeScan
    /// Listing the keys that have expired, in order to take them out of the counts.
    case expiredCounts
    case buckets(BucketWork)
    /// Storing the records about strict keys, and the client that waits for it.
    case strictness(ReplyTarget)
    case access(AccessWork)
    case ring(RingWork)
    case tombstones(TombstoneWork)
    case expiry(ExpiryWork)
    indirect case transaction(TransactionWork)
    indirect case region(RegionWork)
    indirect case cut(CutWork)
}

/// The storage requests of `HintedHandoff`.
enum HintWork {
    /// Storing a hint for a write that this node coordinated.
    case store(target: NodeID, ObjectName)
    /// Listing the hints of a target that can receive them.
    case list(target: NodeID)
    /// Dropping a hint that was delivered.
    case drop(target: NodeID)
}

/// Storing or reading a hint for another coordinator.
enum FallbackWork {
    case store(from: NodeID, tag: UInt64, target: NodeID, bytes: Int)
    case fetch(from: NodeID, tag: UInt64)
}

/// Comparisons that this node leads, by the tag of the exchange.
enum ExchangeWork {
    case list(UInt64)
    /// Reading a record to be sent.
    case read(UInt64, ObjectName)
    /// Merging a record that was fetched.
    case merge(UInt64, ObjectName, sent: RecordDigest)
}

/// Comparisons that other nodes lead; reads and merges by the tag of the `ServedExchange`.
enum ServedWork {
    case list(ExchangeAsker, isWhole: Bool)
    case read(UInt64, place: Int)
    case merge(UInt64, ObjectName)
}

/// The storage requests of `TombstoneCollector`.
enum TombstoneWork {
    /// Listing tombstones for a round.
    case list(round: UInt64)
    /// A request that the disk answers only after all earlier ones.
    case barrier
    case remove([ListedTombstone])
}

/// The storage requests about expired values.
enum ExpiryWork {
    /// Listing the objects that have expired values.
    case expired
    /// Removing the expired values of one object.
    case collect(ObjectName)
    /// Listing the keys that have expired, in order to notify clients.
    case notice
}

/// Properties of buckets on their way to the disk.
enum BucketWork {
    /// A client's change.
    case change(ReplyTarget, BucketRecord)
    /// What peers told.
    case learned
}

/// Users and permissions on their way to the disk.
enum AccessWork {
    /// A client's change.
    case change(ReplyTarget, AccessRecord)
    /// What peers told.
    case learned
}

/// The ring.
enum RingWork {
    /// The ring state on its way to the disk. With `isNews`, all peers are told once it is stored.
    case kept(RingState, isNews: Bool)
    /// A page of a partition that is being removed here, and its removal.
    case listForRemoval(partition: Int)
    case remove(partition: Int, [(name: ObjectName, digest: RecordDigest?)])
}

extension Node {
    /// How long background work waits before it repeats a scan that has met damage.
    static let failedScanDelay = TimeSpan.seconds(1)

    /// The tag under which the disk is asked to do `work`.
    mutating func diskTag(_ work: DiskWork) -> StorageTag { StorageTag(rawValue: self.diskWork.insert(work)) }

    /// The disk has answered.
    mutating func onDiskWork(_ tag: UInt64, _ outcome: StorageOutcome) {
        guard let index = self.diskWork.index(of: tag) else { return }
        switch self.diskWork.remove(index) {
        case .merge(let node, let tag, let name, let bytes):
            self.onReplicaMerged(from: node, tag, name, bytes: bytes, outcome)
        case .proposal(let node, let tag, let name, let bytes):
            self.onProposalMerged(from: node, tag, name, bytes: bytes, outcome)
        case .ballotLease(let ceiling): self.onBallotsLeased(ceiling)
        case .fetch(let node, let tag, let name, let promised):
            self.counters.replicaReads += 1
            self.send(node, .fetched(tag: tag, self.fetchOutcome(outcome, name), promised: promised))
        case .readRepair(let name):
            if case .merged(_, _, let change) = outcome { self.noteChange(change, of: name) }
            if case .refused(.corrupt) = outcome { self.beginHeal(name) }
        case .catchUp(let lag, let tag, let mark): self.onCatchUpRead(lag, tag, after: mark, outcome)
        case .heal(let name):
            self.healedKeysInFlight.remove(name)
            guard case .merged(_, _, let change) = outcome else { return }
            self.noteChange(change, of: name)
            self.counters.healed += 1
            self.event(.healed(name.token))
        case .lease:
            guard case .leased(let ceiling) = outcome else { return }
            self.dots.onLeased(ceiling)
            self.withMembership { membership, _, out in membership.noteLease(ceiling, into: &out) }
        case .author: self.onAuthorStored()
        case .note: break
        case .check: self.onDiskChecked()
        case .figures: self.onFigures(outcome)
        case .inspect(let work, let target): self.onInspectRead(work, target: target, outcome)
        case .list(let node, let tag, let question, let countMax, let rest):
            self.onListedLocally(question, for: node, tag, countMax: countMax, rest: rest, outcome)
        case .hint(let work): self.handoff.onDiskReply(work, outcome, &self)
        case .fallback(let work): self.onFallbackWork(work, outcome)
        case .exchange(let work): self.exchanges.onDiskReply(work, outcome, &self)
        case .served(let work): self.exchanges.onServedDiskReply(work, outcome, &self)
        case .treeScan: self.trees.onScanned(outcome, &self)
        case .expiredCounts: self.onExpiredCounted(outcome)
        case .buckets(let work): self.onBucketsKept(work)
        case .strictness(let target): self.onStrictnessKept(target)
        case .access(let work): self.onAccessKept(work)
        case .transaction(let work): self.onTransactionWork(work, outcome)
        case .region(let work): self.onRegionWork(work, outcome)
        case .cut(let work): self.cuts.onDiskReply(work, outcome, &self)
        case .ring(let work): self.onRingWork(work, outcome)
        case .tombstones(let work): self.tombstones.onDiskReply(work, outcome, &self)
        case .expiry(let work): self.onExpiryWork(work, outcome)
        }
    }
}
