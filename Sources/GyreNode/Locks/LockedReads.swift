import GyreBase
import GyreCausality
import GyreMessages
import GyreRing
import GyreStorage
import NIOCore

/// Reading an object that its owners hold (docs/internals/strict-keys.md#locks).
extension Node {
    /// Lets fallbacks make up for owners that cannot be read, as they do for a get. False where there are too few readers even so.
    mutating func chooseReaders(_ index: Int, among owners: [NodeID]) -> Bool {
        (self.locks[index].readers, self.locks[index].standIns) = (owners, [])
        let needs = self.locks[index].needs
        guard owners.count < needs.all else { return true }
        guard self.locks[index].strict == nil else { return false }
        let name = self.locks[index].name
        let replicas = self.replicaSet(of: name.token, isSloppy: self.allowsFallbacks(in: name.bucket), isRead: true)
        for place in replicas.replaced {
            let node = replicas.node(at: place)
            guard let owner = replicas.target(at: place), !owners.contains(node) else { continue }
            self.locks[index].readers.append(node)
            self.locks[index].standIns.append((node, owner))
        }
        return self.locks[index].readers.count >= needs.all && owners.count >= needs.primaries
    }

    /// All lock the object: it is read from every owner that can be reached, since a write that fallbacks took is known to one of
    /// them only.
    mutating func readLocked(_ index: Int) {
        let readers = self.locks[index].readers
        self.locks[index].strict?.confirming = nil
        self.locks[index].phase = .reading(since: self.now.instant)
        self.locks[index].answers = Array(repeating: nil, count: readers.count)
        // This node is the first, if it is an owner.
        for (place, node) in readers.enumerated() { self.fetchLocked(index, from: node, whole: place == 0) }
    }

    /// Where this node and one other suffice, it takes its own grant, and has the other read with its grant: a digest counts only if all locked
    /// the object when it was read. Neither stands in line, so their order cannot lead to a deadlock. False where nothing was done.
    mutating func lockQuickly(_ index: Int) -> Bool {
        let (tag, name) = (self.locks.tag(index), self.locks[index].name)
        let until = self.locks[index].deadline.advanced(by: self.options.lockFarewell)
        guard self.locks[index].owners.count == 2, let own = self.locks[index].owners.firstIndex(of: self.me),
            self.locks[index].allowsFastPath, self.otherRing == nil, self.hasAdopted(.quickLocks),
            self.locks.grants.take(LockGrantTable.LockGrant(holder: self.me, tag: tag, until: until), for: name)
        else { return false }
        self.locks[index].owners.swapAt(0, own)
        // Without fallbacks, these two have every write that W owners have acknowledged. A sibling that a crash has left on a third owner
        // must be found for a journal, or each write would have to send it the whole.
        if self.locks[index].wish.after ?? .start == .start, self.locks[index].needs.all <= 2,
            !self.locks[index].isLockedByFew,
            self.ring.members.count <= self.quorum.replicas
        {
            self.locks[index].readers = self.locks[index].owners
        }
        self.locks[index].granted = 1
        self.locks[index].phase = .asking(since: self.now.instant, isInLine: false)
        self.locks[index].answers = Array(repeating: nil, count: self.locks[index].readers.count)
        let milliseconds = UInt32(clamping: until.since(self.now.instant).wholeMilliseconds)
        for node in self.locks[index].readers.dropFirst() {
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

    private mutating func fetchLocked(_ index: Int, from node: NodeID, whole: Bool) {
        guard self.locks[index].strict == nil else { return self.askForPromise(index, of: node, whole: whole) }
        let (tag, name, wish) = (self.locks.tag(index), self.locks[index].name, self.locks[index].wish)
        switch (self.locks[index].owner(replacedBy: node), node == self.me) {
        case (nil, true): self.store(.read(StorageTag(rawValue: tag), name, wish.depth))
        case (nil, false):
            self.time(.read, tag, of: name, at: node)
            self.send(node, wish.fetch(tag, name, whole: whole))
        case (let owner?, true): self.store(.hint(StorageTag(rawValue: tag), .read(target: owner, name, .record)))
        case (let owner?, false): self.send(node, .fetchHint(tag: tag, target: owner, name: name, whole: whole))
        }
    }

    /// The own disk has answered.
    mutating func onLockedRead(_ tag: UInt64, _ outcome: StorageOutcome) {
        let answer: FetchOutcome =
            switch outcome {
            case .record(let record, _): .record(record)
            case .absent: .absent
            default: .corrupt
            }
        if case .refused(.prepared) = outcome { return self.onHeld(from: self.me, tag, .overloaded) }
        if case .corrupt = answer, let index = self.locks.index(of: tag),
            self.locks[index].owner(replacedBy: self.me) == nil
        {
            self.beginHeal(self.locks[index].name)
        }
        self.onHeld(from: self.me, tag, answer)
    }

    /// An owner has said what it has.
    mutating func onHeld(from node: NodeID, _ tag: UInt64, _ outcome: FetchOutcome) {
        guard let index = self.locks.index(of: tag), self.locks[index].strict?.confirming == nil else { return }
        switch self.locks[index].phase {
        case .asking where self.locks[index].isQuick == true:
            guard node == self.locks[index].owners[1] else { break }
            self.locks[index].granted = 2
            self.locks[index].phase = .reading(since: self.now.instant)
            self.beginLease(index)
            guard outcome.isReading else { break }
            self.fetchLocked(index, from: self.me, whole: true)
        // It speaks an older version of the protocol, without grants.
        case .asking: return self.onLockAnswer(from: node, tag, .granted)
        case .reading: break
        case .looking, .locked, .writing: return
        }
        self.noteAnswer(index, from: node, outcome)
    }

    /// Counts the first answer of a reader, and continues when it was the last one.
    mutating func noteAnswer(_ index: Int, from node: NodeID, _ outcome: FetchOutcome) {
        let tag = self.locks.tag(index)
        guard let place = self.locks[index].readers.firstIndex(of: node),
            case .none = self.locks[index].answers[place]
        else { return }
        // A late answer to the question before.
        if self.locks[index].wish.after == nil, case .record(let record) = outcome, Siblings.isTail(record) { return }
        if outcome != .absent, self.locks[index].owner(replacedBy: node) != nil {
            self.tombstones.noteHintRead(by: tag)
        }
        if !outcome.isReading, self.locks[index].owners.contains(node) {
            return self.chooseOthers(index, than: node)
        }
        self.locks[index].answers[place] = outcome
        self.compareLocked(index)
    }

    /// Fetches whole records from owners whose digest says that they know something else than the one record that is here, and goes on
    /// once nothing is missing.
    mutating func compareLocked(_ index: Int) {
        guard let base = self.locks[index].answers[0] else { return }
        guard self.locks[index].readers.count > 1 else { return self.concludeLock(index) }
        let name = self.locks[index].name
        var known: UInt64 = 0
        if case .record(let record) = base { known = RecordDigest(of: record, name: name).rawValue }
        for (place, node) in self.locks[index].readers.enumerated() {
            guard case .digest(let digest) = self.locks[index].answers[place], digest != known else { continue }
            self.locks[index].answers[place] = nil
            self.fetchLocked(index, from: node, whole: true)
        }
        if !self.locks[index].answers.contains(where: { $0 == nil }) {
            self.concludeLock(index)
        }
    }

    /// All is known: the client is told, or the put is done.
    private mutating func concludeLock(_ index: Int) {
        let transaction = self.locks[index].transaction
        if let transaction, !self.keepReaders(index, in: transaction) { return self.endLock(index, .failed(.conflict)) }
        if let failure = self.locks[index].shortage {
            self.counters.unavailable += 1
            return self.endLock(index, .failed(failure))
        }
        guard let (record, doDiffer) = self.locks[index].merged else {
            self.counters.malformedMessages += 1
            return self.endLock(index, .failed(.corrupt))
        }
        let name = self.locks[index].name
        let wish = self.locks[index].wish
        let stale =
            doDiffer || self.locks[index].answers.contains(.absent) ? self.locks[index].differing(from: record) : []
        // A holder that cannot be repaired by a tail could prepare no later one.
        let canRepair =
            transaction == nil || self.locks[index].strict != nil || wish.headOnly || wish.after == nil
            || !Siblings.isTail(record)
            || stale.allSatisfy { RecordRules.fits(record, onto: $0.held, name: name) }
        guard wish.suffices(record), canRepair, !wish.lacksNumbers(of: record, at: self.now.wall) else {
            self.locks[index].wish.after = nil
            if let transaction { self.locks[index].readers.removeAll { transaction.holder($0) == nil } }
            // All have just answered, and a long journal takes its time.
            self.locks[index].rounds += 3
            self.locks[index].allowTransfer(of: record, at: self.now.instant)
            return self.readLocked(index)
        }
        if self.locks[index].strict != nil {
            guard self.isConfirmed(index, record, stale: stale) else { return }
            // The lock may have ended before the expiry. A transaction would notice that at its commit.
            if transaction == nil, let readAt = self.locks[index].strict?.readAt,
                Self.expires(record, after: readAt, by: self.now.wall)
            {
                self.locks[index].strict?.readAt = self.now.wall
                return self.readLocked(index)
            }
            // The promises protect the write, so the time that the read took need not count against it.
            self.beginLease(index)
        }
        if case .verify(let copy) = self.locks[index].chore { return self.finishVerification(index, of: copy, record) }
        let response = self.found(record, name, wish, self.now.wall)
        self.locks[index].phase = .locked
        self.locks[index].answers = []
        self.locks[index].read = (record, self.now.wall)
        if case .found(let shown) = response { self.locks[index].latest = Siblings.latestTime(of: shown) }
        self.locks[index].stale = stale.map(\.node)
        // The last entry of a journal may still be on its way to an owner from another node, and the next one would overtake it.
        // A write without a ballot supersedes a pinned version only if its coordinator has that version.
        if !stale.isEmpty,
            transaction != nil || Siblings.isTail(record)
                || self.locks[index].strict == nil && Siblings.hasBallots(record)
        {
            self.repairStale(index)
        }
        if let transaction {
            let isValid = self.noteRead(index, in: transaction)
            return self.endLock(index, isValid ? response : .failed(.conflict))
        }
        self.useLock(index, response)
    }

    /// Does what the lock was taken for. `response` shows what was read.
    private mutating func useLock(_ index: Int, _ response: ClientResponse) {
        let target = self.locks[index].target
        if case .get = self.locks[index].chore {
            self.counters.readsAnswered += 1
            self.repairAfterGet(index)
            return self.endLock(index, response)
        }
        if let chore = self.locks[index].chore { return self.finish(chore, index) }
        guard case .put(var put) = self.locks[index].put else { return self.answer(target, response) }
        if put.ifUnchanged {
            if case .failed = response { return self.endLock(index, response) }
            guard case .found(let record) = response, case .given(let given) = put.seen,
                let context = try? Siblings.context(of: record), given.descends(from: context)
            else {
                // The client's next read may ask other owners, and must find what this read has found.
                self.repairStale(index)
                return self.endLock(index, .failed(.exists))
            }
            put.ifUnchanged = false
        }
        guard put.ifAbsent else { return self.writeLocked(index, .put(put), target) }
        guard case .notFound(let context) = response else {
            let isUndecided = response == .failed(.corrupt) || response == .failed(.clocksDisagree)
            return self.endLock(index, isUndecided ? response : .failed(.exists))
        }
        put.ifAbsent = false
        put.seen = .given(context)
        self.writeLocked(index, .put(put), target)
    }

    /// Sends what was read to the owners that lack some of it.
    mutating func repairStale(_ index: Int) {
        for node in self.locks[index].stale {
            self.repair(self.locks[index].name, at: node, with: self.locks[index].read.record)
        }
        self.locks[index].stale = []
    }

    /// Whoever locks the object must be heard, and so must R replicas; other owners are asked in case they know more.
    mutating func passBySilentReaders(_ index: Int) {
        for (node, answer) in zip(self.locks[index].readers, self.locks[index].answers)
        where answer == nil && node != self.me {
            self.peers.quiet.look(at: node, self.now.instant)
        }
        if let silent = self.locks[index].silentOwner {
            return self.chooseOthers(index, than: silent)
        }
        let isNeeded = self.locks[index].shortage != nil
        for (place, node) in self.locks[index].readers.enumerated() where self.locks[index].answers[place] == nil {
            if let transaction = self.locks[index].transaction {
                if self.passesBy(node, reading: index, in: transaction) {
                    self.locks[index].answers[place] = .overloaded
                }
            } else if !isNeeded || self.peers.quiet.silence(of: node, at: self.now.instant) >= QuietPeers.most {
                self.locks[index].answers[place] = .overloaded
            }
        }
        self.locks[index].phase = .reading(since: self.now.instant)
        self.compareLocked(index)
    }
}
