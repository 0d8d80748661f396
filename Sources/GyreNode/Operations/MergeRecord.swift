import GyreBase
import GyreCausality
import GyreMessages
import GyreStorage
import NIOCore

/// The origin of a record that is merged into the local disk, which also determines the recipient of the result.
enum MergeSource {
    /// Another node replicates a write, repairs a read or delivers a hint. If the tag is 0, no reply is sent.
    case peer(NodeID, tag: UInt64, need: DiskNeed, RecordRole)
    /// A read that this node coordinated found the local copy stale.
    case readRepair
    /// A locked read has found that a majority has accepted the record of a strict key.
    case verification
    /// This node stored a hint for a key that it now owns.
    case localHint(delivery: UInt64)
    /// An exchange that this node leads has fetched the record.
    case exchange(UInt64, isRingChange: Bool, fillsGap: Bool)
    /// An exchange that another node leads has sent the record.
    case servedExchange(UInt64)
    /// A prepared transaction has committed.
    case transaction(Participation)
    /// Another region has sent the record.
    case region(Arrival, place: Int)
}

/// Whether `Node.mergeRecords` passed the records to the disk.
enum MergeAdmission {
    case accepted
    case diskFull
    case overloaded
}

extension MergeSource {
    fileprivate enum ClockUpdate {
        /// The hybrid clock advances to the record's timestamp even if the record is refused.
        case always
        case ifAccepted
        case never
    }

    /// The kind of write, which decides how much of a full disk's reserve it may use; nil if it is never refused.
    fileprivate var diskNeed: DiskNeed? {
        switch self {
        case .peer(_, _, let need, _): need
        // Adding a node is a way out of a full disk, and filling a gap only replaces what was lost.
        case .exchange(_, let isRingChange, let fillsGap): isRingChange || fillsGap ? .update : .addition
        case .servedExchange, .region: .addition
        // The space was checked when the transaction was prepared, and a commit cannot be refused.
        case .transaction: nil
        // A locked write builds on the repaired record, and a delivered hint frees as much space as it takes.
        case .readRepair, .verification, .localHint: nil
        }
    }

    fileprivate var clockUpdate: ClockUpdate {
        switch self {
        case .peer: .always
        case .transaction, .region: .ifAccepted
        // The clock advanced when the record was fetched, or when the hint was stored.
        case .readRepair, .verification, .localHint: .never
        // Exchanges copy old records in bulk. Nodes learn recent timestamps from each other's clock reports.
        case .exchange, .servedExchange: .never
        }
    }

    /// The disk priority of the merge. Background merges yield to client requests.
    var kind: MergeKind {
        switch self {
        case .exchange, .servedExchange: .background
        case .peer, .readRepair, .verification, .localHint, .transaction, .region: .foreground
        }
    }

    /// Whether the node's limits on operations and bytes in flight apply. The other sources limit themselves.
    fileprivate var countsTowardLoad: Bool {
        switch self {
        case .peer: true
        case .readRepair, .verification, .localHint, .exchange, .servedExchange, .transaction, .region: false
        }
    }

    /// The `DiskWork` that handles the disk's reply.
    fileprivate func work(for entry: NamedRecord, at me: NodeID) -> DiskWork {
        switch self {
        case .peer(let node, let tag, _, .copy):
            .merge(from: node, tag: tag, name: entry.name, bytes: entry.record.readableBytes)
        case .peer(let node, let tag, _, _):
            .proposal(from: node, tag: tag, name: entry.name, bytes: entry.record.readableBytes)
        case .readRepair, .verification: .readRepair(entry.name)
        case .localHint(let delivery): .merge(from: me, tag: delivery, name: entry.name, bytes: 0)
        case .exchange(let tag, _, _):
            .exchange(.merge(tag, entry.name, sent: RecordDigest(of: entry.record, name: entry.name)))
        case .servedExchange(let tag): .served(.merge(tag, entry.name))
        case .transaction: .transaction(.merge(entry.name))
        case .region(let arrival, let place): .region(.merge(arrival, place: place))
        }
    }
}

/// The only path by which a received record is merged into the local disk.
extension Node {
    /// Asks the disk to merge all of `records`, or none of them. `source` decides the disk reserve, the clock update
    /// and the priority.
    @discardableResult
    mutating func mergeRecords(_ records: some Swift.Collection<NamedRecord>, from source: MergeSource)
        -> MergeAdmission
    {
        let admission = self.admission(of: records, from: source)
        if source.clockUpdate == .always || source.clockUpdate == .ifAccepted && admission == .accepted {
            for entry in records { self.observe(entry.record) }
        }
        guard admission == .accepted else { return admission }
        for entry in records {
            if source.countsTowardLoad { self.writes.recordBytes += entry.record.readableBytes }
            let tag = self.diskTag(source.work(for: entry, at: self.me))
            switch source {
            case .peer, .readRepair, .verification, .localHint, .exchange, .servedExchange:
                self.merge(entry, tag: tag, from: source, receivedAt: nil)
            case .region:
                // The disk adds the name to the change log in the same commit.
                self.changeLog.noteWrite()
                self.merge(entry, tag: tag, from: source, receivedAt: self.now.wall)
            case .transaction(let part):
                // Bypass `store`, which would defer the request until this same transaction has ended.
                self.wait(for: tag.rawValue, part)
                let kind = self.mayMergeWithoutSync ? MergeKind.prepared : source.kind
                self.effects.append(.store(.merge(tag, entry.name, record: entry.record, kind: kind)))
            }
        }
        return .accepted
    }

    /// Whether a committed transaction may release its locks before its merges are synced to disk.
    ///
    /// It may not while the transaction log has an urgent batch to write: that batch may contain this transaction's
    /// entry, which would then reach the disk after the merges.
    private var mayMergeWithoutSync: Bool { !self.transactions.log.isUrgent }

    /// Calls `mergeRecords` with a single record.
    @discardableResult
    mutating func mergeRecord(_ record: ByteBuffer, of name: ObjectName, from source: MergeSource) -> MergeAdmission {
        self.mergeRecords(CollectionOfOne(NamedRecord(name: name, record: record)), from: source)
    }

    private mutating func merge(_ entry: NamedRecord, tag: StorageTag, from source: MergeSource, receivedAt: WallTime?)
    {
        if self.mergesUnderBallot(entry, tag: tag, from: source, receivedAt: receivedAt) { return }
        self.store(
            .merge(tag, entry.name, record: entry.record, kind: source.kind, receivedAt: receivedAt))
    }

    private mutating func admission(
        of records: some Swift.Collection<NamedRecord>, from source: MergeSource
    ) -> MergeAdmission {
        if let need = source.diskNeed, !self.hasRoom(for: records, need: need) { return .diskFull }
        if !self.hasAdoptedCurrent, source.diskNeed != nil, records.contains(where: \.name.isOrdered) {
            // A node of the previous release has placed the key by another token, so no read would find it here.
            self.hasRefusedOrderedRecords = true
            return .overloaded
        }
        guard source.countsTowardLoad else { return .accepted }
        let isWithinLimits =
            self.inFlight < self.options.inFlightMax && self.writes.recordBytes < self.options.recordBytesMax
        return isWithinLimits && !self.isStalled ? .accepted : .overloaded
    }

    /// Whether copies of all these records fit on the disk.
    func hasRoom(for records: some Swift.Collection<NamedRecord>, need: DiskNeed) -> Bool {
        self.disk.roomIfFull?.takes(records.map(\.record), need) ?? true
    }
}
