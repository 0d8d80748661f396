import GyreBase
import GyreCausality
import GyreMessages
import GyreStorage
import NIOCore

/// An owner's side of a transaction: its locks, its *entry* (the prepared records on disk), and the merge of those
/// records.
extension Node {
    /// The maximum number of keys that are locked on this node at a time.
    private static let lockedMax = 4 * TransactionLimits.keysMax
    /// Uncontended locks are released after their coordinator has been silent for this long.
    private static let idleMost = TimeSpan.seconds(10)

    mutating func participate(in id: TransactionID, _ phase: Participation.Phase) -> Participation {
        let part = Participation(id, grant: self.transactions.nextTag(), phase, at: self.now.instant)
        self.transactions.parts[id] = part
        if phase != .unlocked { self.transactions.underWay.insert(part.grant) }
        return part
    }

    /// Records that the coordinator is active, which postpones recovery by this node.
    func noteCoordinator(of part: Participation) {
        part.heardAt = self.now.instant
        part.recoverAt = max(part.recoverAt, self.now.instant.advanced(by: Attempt.delay + part.workTime))
    }

    // MARK: - Locking

    mutating func onLock(_ part: Participation, _ round: UInt32, keep: Int, _ names: [ObjectName], waits: Bool) {
        guard part.phase == .locking else {
            if round > part.round { self.tell(part.id.coordinator, part.id, .refused) }
            return
        }
        self.noteCoordinator(of: part)
        guard round > part.round else {
            if let answer = part.answer { return self.tell(part.id.coordinator, part.id, answer) }
            let first = part.wanted.first.flatMap { self.locks.grants.holder(of: $0) }
            if first?.isOverdue(at: self.now.instant) ?? false { self.refuse(part) }
            return
        }
        guard !self.draining, names.allSatisfy({ self.mayGrantLock(for: $0) }), keep <= part.names.count,
            !part.isInLine,
            keep + names.count <= TransactionLimits.keysMax, self.locks.grants.count < Self.lockedMax,
            !names.contains(where: { self.isRebuilding($0.token) || self.isForeign($0.token) })
        else { return self.refuse(part) }
        self.releaseLocks(of: part, from: keep)
        part.round = round
        part.answer = nil
        if keep == 0 { part.names.reserveCapacity(names.count) }
        part.wanted = names[...]
        part.mayWait = waits
        self.takeLocks(part)
    }

    /// Takes the requested locks in order, until one is unavailable.
    mutating func takeLocks(_ part: Participation) {
        guard part.phase == .locking, !part.isInLine else { return }
        while let name = part.wanted.first, part.mayWait || self.locks.grants.isSoonFree(name) {
            part.mayWait = false
            switch self.locks.grants.ask(part.lock, for: name).0 {
            case .granted: part.names.append(part.wanted.removeFirst())
            case .refused: return self.refuse(part)
            case .waits:
                part.isInLine = true
                return
            }
        }
        part.wanted = []
        if part.workTime > .zero { self.transactions.largeSeenAt = self.now.instant }
        // Wait for pending writes: the transaction's dot will cover their dots, so its reads must see them.
        self.awaitWrites(for: part, includingMerges: false)
    }

    /// Handles the grant of a lock for which the transaction was queued.
    mutating func onGranted(_ part: Participation) {
        guard part.isInLine else { return }
        part.isInLine = false
        part.names.append(part.wanted.removeFirst())
        self.transactions.granted.append(part)
        self.transactions.hasWork = true
    }

    /// Continues once the disk has finished the writes in flight to the transaction's keys.
    private mutating func awaitWrites(for part: Participation, includingMerges: Bool) {
        let grants = self.locks.grants
        var puts: [Int] = []
        var merges: [Int] = []
        self.puts.indices(into: &puts) { $0.stored == nil && grants.holder(of: $0.name) === part }
        if includingMerges { self.diskWork.indices(into: &merges) { $0.changed.flatMap(grants.holder) === part } }
        for index in puts { self.wait(for: self.puts.tag(index), part) }
        // Skip merges that wait for this transaction's lock. They cannot reach the disk before it ends.
        for index in merges where !self.isDelayed(self.diskWork.tag(index), of: self.diskWork[index].changed) {
            self.wait(for: self.diskWork.tag(index), part)
        }
        self.proceed(part)
    }

    /// Makes a transaction wait for a request to the disk.
    mutating func wait(for tag: UInt64, _ part: Participation) {
        part.pending += 1
        self.transactions.awaited[StorageTag(rawValue: tag), default: SmallArray()].append(part)
    }

    /// The disk has answered a request, for which transactions may wait.
    mutating func noteStored(_ tag: UInt64) {
        guard let parts = self.transactions.awaited.removeValue(forKey: StorageTag(rawValue: tag)) else { return }
        for part in parts {
            part.pending -= 1
            self.proceed(part)
        }
    }

    /// Takes the next step of the transaction's phase, unless disk requests are outstanding.
    private mutating func proceed(_ part: Participation) {
        guard part.pending == 0 else { return }
        guard part.rest.isEmpty else { return self.askDisk(part) }
        switch part.phase {
        case .locking:
            if let request = part.voteRequest { return self.continueValidation(of: request, in: part) }
            guard let dot = self.issueDot() else { return self.refuse(part) }
            let answer = TransactionMessage.locked(
                round: part.round, count: UInt32(part.names.count), grant: part.grant, dot: dot,
                fullDisk: self.disk.roomIfFull)
            part.answer = answer
            self.tell(part.id.coordinator, part.id, answer)
        case .checking: self.writeEntry(part)
        case .merging:
            self.logChanges(of: part)
            self.unlock(part)
        case .prepared, .unlocked: break
        }
    }

    /// Checks or merges the next batch of records.
    private mutating func askDisk(_ part: Participation) {
        let piece = part.rest.prefix(TransactionLimits.pieceKeys)
        if part.phase == .checking {
            for one in piece {
                let tag = self.diskTag(.transaction(.check(part, one)))
                self.wait(for: tag.rawValue, part)
                // Bypass `store`, which would delay the request until this same transaction has ended.
                self.issue(.read(tag, one.name, .tail(after: .start)))
            }
        } else {
            // The coordinator has finished, but a large merge that makes progress is not overdue.
            if part.workTime > .zero { part.heardAt = self.now.instant }
            self.mergeRecords(piece, from: .transaction(part))
        }
        part.rest = part.rest.dropFirst(TransactionLimits.pieceKeys)
    }

    // MARK: - Preparing

    mutating func onPrepare(_ part: Participation, _ parties: Parties, _ records: [NamedRecord], need: DiskNeed) {
        self.noteCoordinator(of: part)
        switch part.phase {
        case .locking: self.prepare(part, parties, records, need: need)
        case .checking: break
        case .prepared, .merging: self.tellVote(of: part, withAcceptance: false)
        case .unlocked: self.tell(part.id.coordinator, part.id, .refused)
        }
    }

    /// Checks that the records can be merged, and then stores them as prepared.
    mutating func prepare(_ part: Participation, _ parties: Parties, _ records: [NamedRecord], need: DiskNeed) {
        guard part.answer != nil, self.transactions.preparedBytes < self.options.recordBytesMax,
            self.hasRoom(for: records, need: need), self.disk.fits(transaction: records),
            records.allSatisfy({ self.locks.grants.holder(of: $0.name) === part })
        else { return self.refuse(part) }
        part.phase = .checking
        part.parties = parties
        part.since = self.now.instant
        self.keep(records, in: part)
        part.rest = records.filter { Siblings.isTail($0.record) }[...]
        if part.rest.isEmpty { self.proceed(part) } else { self.awaitWrites(for: part, includingMerges: true) }
    }

    /// Registers the records as prepared. From now on, reads of their keys wait.
    mutating func keep(_ records: [NamedRecord], in part: Participation) {
        part.records = records
        for one in records {
            self.transactions.prepared[one.name] = (part, one.record)
            self.transactions.preparedBytes += one.bytes
            self.noteAuthor(ofPrepared: one)
            self.transactions.recent.note(one.name, open: 1, at: self.now.instant)
        }
    }

    private mutating func writeEntry(_ part: Participation) {
        guard let parties = part.parties else { return }
        part.phase = .prepared
        self.log(.entry(parties, names: part.names, records: part.records), of: part.id)
        let completesQuorum = part.voteRequest?.preparation?.completesQuorum ?? false
        let mayAccept = completesQuorum && part.promised == .zero && part.outcome == nil
        if mayAccept || parties.all == [part.id.coordinator] {
            // This vote completes the quorum, so accept the commit in the same disk write as the prepared records.
            part.accepted = .first
            self.logDecision(of: part)
        }
        self.tellVote(of: part, withAcceptance: completesQuorum)
        if let outcome = part.outcome { self.apply(outcome, to: part) }
    }

    // MARK: - Applying the outcome

    mutating func apply(_ outcome: TransactionOutcome, to part: Participation) {
        switch (part.phase, outcome) {
        case (.prepared, .commit):
            part.phase = .merging
            part.rest = part.records[...]
            part.isBypassed = false
            self.proceed(part)
        case (.checking, .commit), (.merging, _): break
        // The commit was decided while this node was still comparing records. It is applied after the prepare.
        case (.locking, .commit) where part.voteRequest != nil: break
        case (.locking, _), (.unlocked, _), (_, .abort): self.unlock(part)
        }
    }

    /// Releases the locks of an unprepared transaction, and informs its coordinator.
    mutating func refuse(_ part: Participation) {
        guard part.voteRequest == nil else { return self.decline(part, hasOtherRecords: false) }
        self.unlock(part)
        self.tell(part.id.coordinator, part.id, .refused)
    }

    /// Releases the locks of all unprepared transactions, because the dots granted with them must no longer be used.
    mutating func refuseUnprepared() {
        for part in self.transactions.parts.values.sorted(by: { $0.id < $1.id }) where part.phase == .locking {
            self.refuse(part)
        }
    }

    mutating func expireLocks(of part: Participation) {
        let silence = self.now.instant.since(part.heardAt.advanced(by: part.workTime))
        guard part.phase == .locking, part.id.coordinator != self.me, silence >= TransactionState.silenceMost else {
            return
        }
        let isWanted = !part.writes.isEmpty || part.names.contains { self.locks.grants.isWanted($0) }
        if isWanted || silence >= Self.idleMost { self.refuse(part) }
    }

    /// Releases the transaction's locks and removes its prepared records. The removal reaches the disk before any later
    /// transaction prepares these keys.
    mutating func unlock(_ part: Participation) {
        if part.phase == .prepared || part.phase == .merging {
            self.logRemoval(.entry, of: part.id)
            if part.outcome != nil, part.outcome != part.accepted?.outcome { self.logDecision(of: part) }
            self.transactions.log.ended.append(part.grant)
        } else if part.phase != .unlocked {
            self.transactions.underWay.remove(part.grant)
        }
        for one in part.records {
            self.transactions.prepared[one.name] = nil
            self.transactions.preparedBytes -= one.bytes
            self.transactions.recent.note(one.name, open: -1, at: self.now.instant)
        }
        if part.isInLine { part.names += part.wanted.prefix(1) }
        part.phase = .unlocked
        part.records = []
        part.rest = []
        part.wanted = []
        part.voteRequest = nil
        part.uncompared = []
        if !part.earlierPromises.isEmpty { part.earlierPromises = [:] }
        part.isInLine = false
        self.resumeDiskRequests(of: part)
        self.releaseLocks(of: part, from: 0)
        for node in part.askers { self.tellWhenDurable(node, part.id, .done) }
        part.askers = SmallArray()
        if part.parties == nil { self.transactions.parts[part.id] = nil }
        self.transactions.hasWork = true
    }

    private mutating func releaseLocks(of part: Participation, from place: Int) {
        guard place < part.names.count else { return }
        let names = part.names
        part.names = place == 0 ? [] : Array(names[..<place])
        for index in place..<names.count { self.endGrant(part.id.number, of: part.id.coordinator, for: names[index]) }
        self.resumeWrites(of: part)
    }
}

extension DiskWork {
    /// The object whose record this work may change.
    fileprivate var changed: ObjectName? {
        switch self {
        case .merge(_, _, let name, _), .proposal(_, _, let name, _), .readRepair(let name), .heal(let name),
            .exchange(.merge(_, let name, _)),
            .served(.merge(_, let name)), .expiry(.collect(let name)):
            name
        case .region(.merge(let arrival, let place)): arrival.records[place].name
        default: nil
        }
    }
}
