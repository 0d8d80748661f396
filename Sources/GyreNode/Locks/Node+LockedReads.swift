import GyreBase
import GyreCausality
import GyreMessages
import GyreRing
import GyreStorage
import NIOCore

/// Reading an object after its owners have granted the lock (docs/internals/strict-keys.md#locks).
extension Node {
    /// Chooses the replicas to read. As in a get, fallbacks replace unavailable owners. Returns false if there are
    /// still too few readers.
    mutating func chooseReaders(_ index: Int, among owners: [NodeID]) -> Bool {
        self.locks[index].replicas.choose(owners)
        let needs = self.locks[index].needs
        guard owners.count < needs.all else { return true }
        guard self.locks[index].strict == nil else { return false }
        let name = self.locks[index].name
        let replicas = self.replicaSet(of: name.token, isSloppy: self.allowsFallbacks(in: name.bucket), isRead: true)
        for place in replicas.replaced {
            let node = replicas.node(at: place)
            guard let owner = replicas.target(at: place), !owners.contains(node) else { continue }
            self.locks[index].replicas.addFallback(node, for: owner)
        }
        return self.locks[index].replicas.readers.count >= needs.all && owners.count >= needs.primaries
    }

    /// Reads the object after all grants have arrived. Every reachable owner is read, because a write that fallbacks
    /// accepted may be known to only one owner.
    mutating func readLocked(_ index: Int) {
        let readers = self.locks[index].replicas.readers
        self.locks[index].strict?.confirming = nil
        self.locks[index].phase = .reading(since: self.now.instant)
        self.locks[index].replicas.begin()
        // The first reader returns the whole record. It is this node, if this node is an owner.
        for (place, node) in readers.enumerated() { self.fetchLocked(index, from: node, whole: place == 0) }
    }

    /// Tries the quick path, for a lock that needs only this node and one other owner. Returns false if it does not
    /// apply.
    ///
    /// This node locks the key locally, and then asks the other owner to lock it and return its digest in one reply.
    /// The digest is valid because it is read while the key is locked on both nodes. Neither step waits for a key that
    /// is already locked, so locking locally first cannot deadlock.
    mutating func lockQuickly(_ index: Int) -> Bool {
        let tag = self.locks.tag(index)
        let name = self.locks[index].name
        let until = self.locks[index].deadline.advanced(by: self.options.lockFarewell)
        guard self.locks[index].owners.count == 2, let localIndex = self.locks[index].owners.firstIndex(of: self.me),
            self.locks[index].allowsFastPath, !self.hasOtherRing,
            self.locks.grants.take(LockGrantTable.LockGrant(holder: self.me, tag: tag, until: until), for: name)
        else { return false }
        self.locks[index].path = .quick
        self.locks[index].owners.swapAt(0, localIndex)
        // Without fallbacks, these two owners have every write that W owners have acknowledged. A journal is still read
        // from all owners. Otherwise a sibling that a crash left on a third owner would force each write to send that
        // owner the whole journal.
        if self.locks[index].readOptions.after ?? .start == .start, self.locks[index].needs.all <= 2,
            !self.locks[index].isLockedByFew,
            self.ring.members.count <= self.quorum.replicas
        {
            let owners = self.locks[index].owners
            self.locks[index].replicas.keepOnly(owners)
        }
        self.locks[index].granted = 1
        self.locks[index].phase = .asking(since: self.now.instant, isInLine: false)
        self.locks[index].replicas.begin()
        let milliseconds = UInt32(clamping: until.since(self.now.instant).wholeMilliseconds)
        for node in self.locks[index].replicas.readers.dropFirst() {
            if self.locks[index].strict != nil {
                self.askForPromise(index, of: node, whole: false, grant: .wanted(milliseconds: milliseconds))
            } else if node == self.locks[index].owners[1] {
                self.time(.read, tag, of: name, at: node)
                self.send(node, .lock(.acquireAndRead(tag: tag, milliseconds: milliseconds, name: name)))
            } else {
                self.fetchLocked(index, from: node, whole: false)
            }
        }
        return true
    }

    /// Tries the parallel path, for a strict key that only other nodes lock. Returns false if it does not apply.
    ///
    /// One owner may be read before another has granted the lock. That is safe, because its promise rejects any write
    /// with a lower ballot in between. No owner queues the request, so their order cannot cause a deadlock.
    mutating func lockInParallel(_ index: Int) -> Bool {
        guard self.locks[index].strict != nil, self.locks[index].allowsFastPath, !self.hasOtherRing,
            !self.locks[index].owners.contains(self.me)
        else { return false }
        self.locks[index].path = .parallel
        self.locks[index].granted = self.locks[index].owners.count
        self.locks[index].phase = .reading(since: self.now.instant)
        self.locks[index].replicas.begin()
        let until = self.locks[index].deadline.advanced(by: self.options.lockFarewell)
        let milliseconds = UInt32(clamping: until.since(self.now.instant).wholeMilliseconds)
        for (place, node) in self.locks[index].replicas.readers.enumerated() {
            self.askForPromise(index, of: node, whole: place == 0, grant: .wanted(milliseconds: milliseconds))
        }
        return true
    }

    private mutating func fetchLocked(_ index: Int, from node: NodeID, whole: Bool) {
        guard self.locks[index].strict == nil else { return self.askForPromise(index, of: node, whole: whole) }
        let tag = self.locks.tag(index)
        let name = self.locks[index].name
        let readOptions = self.locks[index].readOptions
        switch (self.locks[index].replicas.owner(replacedBy: node), node == self.me) {
        case (nil, true): self.store(.read(StorageTag(rawValue: tag), name, readOptions.depth))
        case (nil, false):
            self.time(.read, tag, of: name, at: node)
            self.send(node, readOptions.fetch(tag, name, whole: whole))
        case (let owner?, true): self.store(.hint(StorageTag(rawValue: tag), .read(target: owner, name, .record)))
        case (let owner?, false): self.send(node, .fetchHint(tag: tag, target: owner, name: name, whole: whole))
        }
    }

    /// Handles the local disk's reply to a locked read.
    mutating func onLockedRead(_ tag: UInt64, _ outcome: StorageOutcome) {
        let answer: FetchOutcome =
            switch outcome {
            case .record(let record, _): .record(record)
            case .absent: .absent
            default: .corrupt
            }
        if case .refused(.prepared) = outcome { return self.onLockedReadReply(from: self.me, tag, .overloaded) }
        if case .corrupt = answer, let index = self.locks.index(of: tag),
            self.locks[index].replicas.owner(replacedBy: self.me) == nil
        {
            self.beginHeal(self.locks[index].name)
        }
        self.onLockedReadReply(from: self.me, tag, answer)
    }

    /// Handles a replica's answer to a locked read.
    mutating func onLockedReadReply(from node: NodeID, _ tag: UInt64, _ outcome: FetchOutcome) {
        guard let index = self.locks.index(of: tag), self.locks[index].strict?.confirming == nil else { return }
        self.locks[index].replicas.noteDamage(outcome, at: node)
        switch self.locks[index].phase {
        case .asking where self.locks[index].path == .quick:
            guard node == self.locks[index].owners[1] else { break }
            self.locks[index].granted = 2
            self.locks[index].phase = .reading(since: self.now.instant)
            self.beginLease(index)
            guard outcome.isReading else { break }
            self.fetchLocked(index, from: self.me, whole: true)
        // The owner runs an older protocol version that answers with a read reply. Count that as its grant.
        case .asking: return self.onLockAnswer(from: node, tag, .granted)
        case .reading: break
        case .looking, .locked, .writing: return
        }
        self.noteAnswer(index, from: node, outcome)
    }

    /// Records a reader's answer, ignoring duplicates, and completes the read once all readers have answered.
    mutating func noteAnswer(_ index: Int, from node: NodeID, _ outcome: FetchOutcome) {
        let tag = self.locks.tag(index)
        guard self.locks[index].replicas.isWaiting(for: node) else { return }
        // Ignore a late answer to the earlier request for only the journal's tail.
        if self.locks[index].readOptions.after == nil, case .record(let record) = outcome, Siblings.isTail(record) {
            return
        }
        if outcome != .absent, self.locks[index].replicas.owner(replacedBy: node) != nil {
            self.tombstones.noteHintRead(by: tag)
        }
        if !outcome.isReading, self.locks[index].owners.contains(node) {
            return self.chooseOthers(index, than: node)
        }
        self.locks[index].replicas.setAnswer(outcome, of: node)
        self.compareLocked(index)
    }

    /// Fetches the records of the readers whose digests differ, and concludes the read once nothing is outstanding.
    mutating func compareLocked(_ index: Int) {
        let name = self.locks[index].name
        switch self.locks[index].replicas.next(for: name) {
        case .wait: break
        case .fetchRecords(let nodes):
            for node in nodes { self.fetchLocked(index, from: node, whole: true) }
        case .complete: self.concludeLock(index)
        }
    }

    /// Completes the read after all answers have arrived, and carries out the lock's purpose.
    private mutating func concludeLock(_ index: Int) {
        let transaction = self.locks[index].purpose.transaction
        if let transaction, !self.keepReaders(index, in: transaction) { return self.endLock(index, .failed(.conflict)) }
        if let failure = self.locks[index].shortage {
            self.counters.unavailable += 1
            return self.endLock(index, .failed(failure))
        }
        guard let (record, stale) = self.locks[index].replicas.result else {
            self.counters.malformedMessages += 1
            return self.endLock(index, .failed(.corrupt))
        }
        let name = self.locks[index].name
        let readOptions = self.locks[index].readOptions
        // Read the whole record if the journal's tail cannot repair a stale owner. Such an owner could not prepare the
        // transaction's later appends either.
        let canRepair =
            transaction == nil || self.locks[index].strict != nil || readOptions.headOnly || readOptions.after == nil
            || !Siblings.isTail(record)
            || stale.allSatisfy { RecordRules.fits(record, onto: $0.stored, name: name) }
        guard readOptions.suffices(record), canRepair, !readOptions.lacksNumbers(of: record, at: self.now.wall) else {
            self.locks[index].readOptions.after = nil
            if let transaction { self.locks[index].replicas.removeReaders { transaction.holder($0) == nil } }
            // Extend the timeout: all readers have just answered, and a long journal takes time to transfer.
            self.locks[index].rounds += 3
            self.locks[index].allowTransfer(of: record, at: self.now.instant)
            return self.readLocked(index)
        }
        if self.locks[index].strict != nil {
            guard self.isConfirmed(index, record, stale: stale) else { return }
            // Read again if a value expired during the read, because the lock may have ended before that expiry. A
            // transaction checks its locks at the commit instead.
            if transaction == nil, let readAt = self.locks[index].strict?.readAt,
                Self.expires(record, after: readAt, by: self.now.wall)
            {
                self.locks[index].strict?.readAt = self.now.wall
                return self.readLocked(index)
            }
            // Restart the lease. The owners' promises protect the write, so the read's duration need not count.
            self.beginLease(index)
        }
        if case .verify(let copy) = self.locks[index].purpose {
            return self.finishVerification(index, of: copy, record)
        }
        let response = self.found(record, in: name.bucket, readOptions, self.now.wall)
        self.locks[index].phase = .locked
        self.locks[index].replicas.discardAnswers()
        self.locks[index].read = (record, self.now.wall)
        self.locks[index].stale = stale.map(\.node)
        // Repair now, or a journal's next entry could overtake the previous one, which another node may still be
        // sending. Also, a write without a ballot supersedes a version that a ballot has pinned only if its coordinator
        // has that version.
        if !stale.isEmpty,
            transaction != nil || Siblings.isTail(record)
                || self.locks[index].strict == nil && Siblings.hasBallots(record)
        {
            self.repairStale(index)
        }
        self.useLock(index, response)
    }

    /// Sends what was read to the owners that lack some of it.
    mutating func repairStale(_ index: Int) {
        for node in self.locks[index].stale {
            self.repair(self.locks[index].name, at: node, with: self.locks[index].read.record)
        }
        self.locks[index].stale = []
    }

    /// Skips late readers where possible. The owners that granted the lock must answer, and so must R replicas.
    mutating func passBySilentReaders(_ index: Int) {
        let waiting = self.locks[index].replicas.waiting
        for node in waiting where node != self.me { self.peers.quiet.look(at: node, self.now.instant) }
        if let silent = waiting.first(where: { self.locks[index].owners.contains($0) }) {
            return self.chooseOthers(index, than: silent)
        }
        let isNeeded = self.locks[index].shortage != nil
        for node in waiting {
            let isGivenUp =
                if let transaction = self.locks[index].purpose.transaction {
                    self.passesBy(node, reading: index, in: transaction)
                } else {
                    !isNeeded || self.peers.quiet.silence(of: node, at: self.now.instant) >= QuietPeers.most
                }
            if isGivenUp { self.locks[index].replicas.setAnswer(.overloaded, of: node) }
        }
        self.locks[index].phase = .reading(since: self.now.instant)
        self.compareLocked(index)
    }
}
