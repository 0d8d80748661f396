import GyreBase
import GyreCausality
import GyreMembership
import GyreMessages
import GyreRing
import GyreStorage
import NIOCore

/// The purpose of a disk request other than a coordinated put or get. It determines how the reply is handled.
enum DiskWork {
    /// Merging a record for its coordinator. `bytes` is the size of the record.
    case merge(from: NodeID, tag: UInt64, name: ObjectName, bytes: Int)
    /// Merging a strict key's record that carries a ballot. The reply says whether the ballot was accepted.
    case proposal(from: NodeID, tag: UInt64, name: ObjectName, bytes: Int)
    /// Reserving ballot numbers up to `ceiling`.
    case ballotLease(ceiling: UInt64)
    /// Reading for another coordinator. `promised` is the ballot that this node has promised to the key's writers. It
    /// is captured before the read: if it were captured afterward, a write in between could clear it, and the reply
    /// would show neither the promise nor the write.
    case fetch(from: NodeID, tag: UInt64, name: ObjectName, promised: WriteBallot)
    /// Merging a newer record that a read found on another replica.
    case readRepair(ObjectName)
    /// Reading the journal entries that an owner lacks.
    indirect case catchUp(JournalLag, put: UInt64, after: JournalMark?)
    /// Replacing a corrupt record.
    case heal(ObjectName)
    /// Reading a hint for the `HealOperation` with this tag.
    case hintForHeal(UInt64)
    /// Reserving dot counters.
    case lease
    /// Storing a new author ID.
    case author
    /// Storing state for the next incarnation. The reply is ignored.
    case note
    /// Checking whether the disk responds.
    case check
    /// Querying the disk's statistics for the status requests that arrived before the query began.
    case figures
    /// Reading the object, or its hint for `target`, for an `InspectOperation`.
    case inspect(UInt64, target: NodeID?)
    /// Reading a page of objects for the coordinator of a listing. The listing continues at `rest` after this read.
    case list(from: NodeID, tag: UInt64, ListQuestion, countMax: Int, rest: ListPosition?)
    /// Reading index entries for the coordinator of a query.
    indirect case index(IndexScan, completeBefore: PartitionSet)
    case hint(HintWork)
    case fallback(FallbackWork)
    case exchange(ExchangeWork)
    case served(ServedWork)
    /// A scan for the Merkle trees.
    case treeScan
    /// A step in storing the Merkle trees.
    case checkpoint
    case gap(GapWork)
    /// Listing the keys that have expired, in order to take them out of the counts.
    case expiredCounts
    case buckets(BucketWork)
    /// Storing the strictness records for the client that waits for the result.
    case strictness(ReplyTarget)
    case access(AccessWork)
    case ring(RingWork)
    case tombstones(TombstoneWork)
    case expiry(ExpiryWork)
    indirect case transaction(TransactionWork)
    indirect case region(RegionWork)
    indirect case cut(CutWork)
}

/// The storage requests of `Gaps`.
enum GapWork {
    /// Reading a record to see whether it is still corrupt.
    case check(ObjectName)
    /// Writing back a record that a salvage has removed.
    case restore(ObjectName)
    /// Storing the document `gaps`.
    case store
}

/// The storage requests of `HintedHandoff`.
enum HintWork {
    /// Storing a hint for a write that this node coordinated.
    case store(target: NodeID, ObjectName)
    /// Listing the hints of a target that can receive them.
    case list(target: NodeID)
    /// Dropping a hint that was delivered.
    case drop(target: NodeID)
    /// Listing the hints of an unreachable target, to find expired values.
    case sweep(target: NodeID)
    /// Replacing the expired values of a hint by a tombstone.
    case expire(target: NodeID)
}

/// Storing or reading a hint for another coordinator.
enum FallbackWork {
    case store(from: NodeID, tag: UInt64, target: NodeID, bytes: Int)
    case fetch(from: NodeID, tag: UInt64)
}

/// The storage requests of exchanges that this node leads, identified by the exchange's tag.
enum ExchangeWork {
    case list(UInt64)
    /// Reading a record to be sent.
    case read(UInt64, ObjectName)
    /// Merging a record that was fetched.
    case merge(UInt64, ObjectName, sent: RecordDigest)
}

/// The storage requests of exchanges that other nodes lead. Reads and merges carry the tag of the `ServedExchange`.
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
    /// Listing the hashes whose fields have all expired.
    case hashes
}

/// The storage requests for bucket properties.
enum BucketWork {
    /// A client's change.
    case change(ReplyTarget, RecordBatch<BucketRecord>)
    /// Changes received from peers.
    case learned
}

/// The storage requests for users and permissions.
enum AccessWork {
    /// A client's change.
    case change(ReplyTarget, RecordBatch<AccessRecord>)
    /// Changes received from peers.
    case learned
}

/// The storage requests of ring changes.
enum RingWork {
    /// Storing the ring state. If `isNews` is true, the state is sent to all peers once it is stored.
    case kept(RingState, isNews: Bool)
    case takeover(TakeoverWork)
    /// Listing a page of a partition that this node is removing. `remove` then removes its objects.
    case listForRemoval(partition: Int)
    case remove(partition: Int, [(name: ObjectName, digest: RecordDigest?)])
}

extension Node {
    /// How long background work waits before it retries a scan that found damaged data.
    static let failedScanDelay = TimeSpan.seconds(1)

    /// Registers `work` and returns the tag for its storage request.
    mutating func diskTag(_ work: DiskWork) -> StorageTag { StorageTag(rawValue: self.diskWork.insert(work)) }

    /// Passes the disk's reply to the handler of its `DiskWork`.
    mutating func onDiskWork(_ tag: UInt64, _ outcome: StorageOutcome) {
        guard let index = self.diskWork.index(of: tag) else { return }
        switch self.diskWork.remove(index) {
        case .merge(let node, let tag, let name, let bytes):
            self.onReplicaMerged(from: node, tag, name, bytes: bytes, outcome)
        case .proposal(let node, let tag, let name, let bytes):
            self.onProposalMerged(from: node, tag, name, bytes: bytes, outcome)
        case .ballotLease(let ceiling): self.onBallotsLeased(ceiling)
        case .fetch(let node, let tag, let name, let promised):
            self.onReplicaRead(for: node, tag, name, promised: promised, outcome)
        case .readRepair(let name):
            if case .merged(_, _, let change) = outcome { self.noteChange(change, of: name) }
            if case .refused(.corrupt) = outcome { self.beginHeal(name) }
        case .catchUp(let lag, let tag, let mark): self.onCatchUpRead(lag, tag, after: mark, outcome)
        case .heal(let name): self.onHealStored(name, outcome)
        case .hintForHeal(let heal): self.onHintForHealRead(heal, outcome)
        case .gap(let work): self.gaps.onDiskReply(work, outcome, &self)
        case .checkpoint: self.checkpoints.onDiskReply(outcome, &self)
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
        case .index(let scan, let completeBefore): self.onScanned(scan, completeBefore: completeBefore, outcome)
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
