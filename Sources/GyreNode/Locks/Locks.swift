import GyreBase
import GyreCausality
import GyreMembership
import GyreMessages
import GyreRing
import GyreStorage
import NIOCore

/// Atomic read-modify-write of an object (docs/internals/strict-keys.md#locks).
///
/// A holder needs grants from enough owners that any two holders have an owner in common. It reads the object only
/// after the last grant. The result therefore does not depend on which node coordinates, which nodes can reach each
/// other, or which owner was down.
extension Node {
    /// The maximum wait for a lock.
    static let waitMost = TimeSpan.seconds(3)
    /// The delay before owners are chosen again when too few are reachable.
    static let lookInterval = TimeSpan.milliseconds(50)

    /// Begins a request that needs a lock, or the write that follows a locked read. Returns false for any other
    /// request.
    mutating func locksFirst(_ request: ClientRequest, _ target: ReplyTarget, timeout: TimeSpan) -> Bool {
        if case .lock = target { return false }
        switch request {
        case .get(let get):
            guard let id = get.lock else { return false }
            if !self.transactions.requests.isEmpty, let coordination = self.transactions.requests[id] {
                self.read(get, in: coordination, target)
            } else {
                self.beginLock(id, get, for: .readModifyWrite(expectsWrite: get.expectsWrite), target, timeout: timeout)
            }
        case .write(let write):
            if !self.locks.tags.isEmpty, let tag = self.locks.tags[write.id], let index = self.locks.index(of: tag),
                !self.locks[index].purpose.isWrite
            {
                self.writeLocked(index, write, target, isAdmitted: true)
                return true
            }
            guard case .put(let put) = write, put.ifAbsent || put.ifUnchanged else { return false }
            var get = GetRequest(name: put.name, headOnly: true)
            get.isForCondition = true
            self.beginLock(put.id, get, for: .write(put), target, timeout: timeout)
        case .list, .query, .admin: return false
        }
        return true
    }

    /// Locks and reads the object of `get`, and then carries out `purpose`.
    mutating func beginLock(
        _ id: RequestID, _ get: GetRequest, for purpose: LockPurpose, _ target: ReplyTarget,
        timeout: TimeSpan, isFirm: Bool = true
    ) {
        if let tag = self.locks.tags[id], let index = self.locks.index(of: tag) {
            guard purpose.isWrite, self.locks[index].followers.count < 16 else {
                return self.answer(target, .failed(.overloaded))
            }
            return self.locks[index].followers.append(target)
        }
        let deadline = self.now.instant.advanced(by: min(max(timeout, .milliseconds(1)), Self.waitMost))
        let index = self.locks.place(
            LockOperation(
                id: id, name: get.name, target: target, purpose: purpose,
                readOptions: ReadOptions(headOnly: get.headOnly, journal: get.journal), waits: get.waitsForLock,
                reads: get.reads, primaryReads: get.primaryReads,
                began: self.now.instant,
                deadline: deadline,
                trace: self.traces.incoming))
        if case .strictGet = purpose { self.locks[index].readOptions = self.readOptions(for: get) }
        self.locks[index].isForCondition = get.isForCondition
        self.locks[index].strict = self.strictLock(in: get.name.bucket, isFirm: isFirm)
        self.chooseOwners(index)
    }

    // MARK: - Locking

    /// Chooses enough owners for the lock, and asks the first of them. This node is preferred because it needs no
    /// message.
    private mutating func chooseOwners(_ index: Int) {
        let token = self.locks[index].name.token
        let replicas = self.replicaSet(of: token, isSloppy: false, isRead: false)
        let overlap = self.overlap(in: self.locks[index].name.bucket)
        // N may have changed since the previous choice.
        let needs = self.neededToRead(
            in: self.locks[index].name.bucket, self.locks[index].reads, primaries: self.locks[index].primaryReads)
        self.locks[index].needs = needs ?? (self.quorum.majority, 0)
        var readers: [NodeID] = []
        readers.reserveCapacity(replicas.owners.count)
        var isLonely = true
        for node in replicas.owners {
            let mayLock = node != self.me || !self.isRebuilding(token) && self.mayGrantLock(for: self.locks[index].name)
            if self.isReachable(node), mayLock, !self.locks[index].unfit.contains(node) {
                readers.append(node)
            } else if self.membership.isAlive(node) {
                isLonely = false
            }
        }
        Self.sortInLockOrder(&readers, for: token)
        if let localIndex = readers.firstIndex(of: self.me) {
            for place in (0..<localIndex).reversed() { readers.swapAt(place, place + 1) }
        }
        let isStrict = self.locks[index].strict != nil
        readers = self.slowestLast(readers)
        if isStrict { self.moveSilentOwnersLast(in: &readers, for: index) }
        // For a strict key only the owners that grant the lock are read, so there must be at least R of them.
        let least = isStrict ? overlap.raised(to: Needed(self.locks[index].needs.all, 0)) : overlap
        var chosen = SlotSet()
        var suffices = false
        for node in readers where !suffices {
            guard let place = replicas.owners.slot(of: node) else { preconditionFailure("a reader is not an owner") }
            chosen.insert(place)
            suffices = replicas.suffices(chosen, overlap: least)
        }
        var owners = Array(readers.prefix(chosen.count))
        Self.sortInLockOrder(&owners, for: token)
        if isStrict, suffices {
            readers.removeLast(readers.count - owners.count)
            if let localIndex = readers.firstIndex(of: self.me) { readers.swapAt(0, localIndex) }
        }
        while readers.count > self.locks[index].needs.all, let last = readers.last, self.isAvoided(last),
            !owners.contains(last)
        {
            readers.removeLast()
        }
        // Owners that were declared dead are left out. If they are in fact alive, their writes are merged later.
        let mayBeFew =
            !isStrict && !suffices && isLonely && !chosen.isEmpty
            && (replicas.suffices(chosen, overlap: 0)
                || !self.locks[index].isForCondition && self.allowsFallbacks(in: self.locks[index].name.bucket))
        guard suffices || mayBeFew, self.chooseReaders(index, among: readers) else {
            if isLonely { return self.failLock(index, got: readers.count) }
            return self.lookAgainLater(index, for: replicas)
        }
        self.locks[index].isLockedByFew = !suffices
        if self.locks[index].isLockedByFew { self.counters.lockedByFew += 1 }
        self.locks[index].owners = consume owners
        self.locks[index].generation = self.ringChange.generation
        if self.locks[index].path == .undecided, self.lockQuickly(index) || self.lockInParallel(index) { return }
        self.locks[index].path = .ordered
        self.askNext(index)
    }

    private static func sortInLockOrder(_ owners: inout [NodeID], for token: Token) {
        if owners.count > 1 { owners.sort { (self.rank($0, token), $0) < (self.rank($1, token), $1) } }
    }

    /// Schedules another attempt, because too few owners are available now but others are still alive.
    private mutating func lookAgainLater(_ index: Int, for replicas: ReplicaSet) {
        // Treat a disconnected owner as silent, so that both kinds of network partition time out alike.
        for node in replicas.owners where !self.isReachable(node) && self.membership.isAlive(node) {
            self.peers.quiet.look(at: node, self.now.instant)
        }
        self.locks[index].unfit = []
        self.locks[index].rounds += 1
        self.locks[index].phase = .looking(again: self.now.instant.advanced(by: Self.lookInterval))
    }

    /// Moves silent owners to the end, and also this node if its copy is known to be out of date.
    private mutating func moveSilentOwnersLast(in owners: inout [NodeID], for index: Int) {
        if case .verify = self.locks[index].purpose, owners.first == self.me { owners.append(owners.removeFirst()) }
        let quiet = self.peers.quiet
        guard !quiet.isEmpty else { return }
        owners = owners.filter { !quiet.contains($0) } + owners.filter { quiet.contains($0) }
    }

    /// Starts the lease after all owners have granted the lock. It starts no later than the deadline, however late the
    /// grants are processed.
    mutating func beginLease(_ index: Int) {
        let from = min(self.now.instant, self.locks[index].deadline)
        self.locks[index].writeBy = from.advanced(by: self.options.lockLease)
    }

    /// An owner's rank in the locking order. All nodes compute the same rank, whatever their view of the ring.
    static func rank(_ node: NodeID, _ token: Token) -> UInt64 {
        StableHash.xxh3(node.rawValue, seed: token.rawValue)
    }

    /// Asks the next owner for its grant, or reads the object once all have granted.
    private mutating func askNext(_ index: Int) {
        guard self.locks[index].granted < self.locks[index].owners.count else {
            self.beginLease(index)
            return self.readLocked(index)
        }
        let tag = self.locks.tag(index)
        let name = self.locks[index].name
        let node = self.locks[index].owners[self.locks[index].granted]
        let until = self.locks[index].deadline.advanced(by: self.options.lockFarewell)
        self.locks[index].phase = .asking(since: self.now.instant, isInLine: false)
        guard node == self.me else {
            let milliseconds = UInt32(clamping: until.since(self.now.instant).wholeMilliseconds)
            self.time(.read, tag, of: name, at: node)
            return self.send(node, .lock(.acquire(tag: tag, milliseconds: milliseconds, name: name)))
        }
        let answer = self.admit(LockGrantTable.LockGrant(holder: self.me, tag: tag, until: until), for: name)
        self.onLockAnswer(from: self.me, tag, answer)
    }

    /// Handles an owner's answer to a lock request: granted, queued or refused.
    mutating func onLockAnswer(from node: NodeID, _ tag: UInt64, _ answer: LockGrantTable.Answer) {
        self.stopTimer(.read, tag, at: node)
        defer { self.settleEarlyWithdrawal(tag, at: node, isGranted: answer == .granted) }
        guard let index = self.locks.index(of: tag), self.awaitsGrant(index, from: node) else { return }
        switch answer {
        case .waits:
            guard self.locks[index].waits else { return self.endLock(index, .failed(.lockBusy)) }
            guard self.locks[index].path == .ordered, case .asking(let since, _) = self.locks[index].phase else {
                return self.chooseOthers(index, than: nil)
            }
            self.locks[index].phase = .asking(since: since, isInLine: true)
            self.locks[index].inLineSince = self.locks[index].inLineSince ?? self.now.instant
        case .refused:
            self.locks[index].noteRefusal()
            guard self.now.instant < self.locks[index].deadline else { return self.failLock(index) }
            self.chooseOthers(index, than: node)
        case .granted:
            guard case .asking = self.locks[index].phase else { return }
            self.locks[index].granted += 1
            self.askNext(index)
        }
    }

    private mutating func awaitsGrant(_ index: Int, from node: NodeID) -> Bool {
        switch self.locks[index].phase {
        case .asking: self.locks[index].owners[self.locks[index].granted] == node
        case .reading where self.locks[index].path == .parallel:
            self.locks[index].strict?.confirming == nil && self.locks[index].replicas.isWaiting(for: node)
        case .reading, .looking, .locked, .writing: false
        }
    }

    // MARK: - Writing

    /// Performs the write for which an object is locked.
    ///
    /// The write is timestamped after the value that was read, but before any plain write that was in flight meanwhile.
    /// The next holder must see it, so its quorum is at least the bucket's W. `isAdmitted` means that the request has
    /// passed admission in this step.
    mutating func writeLocked(_ index: Int, _ request: WriteRequest, _ target: ReplyTarget, isAdmitted: Bool = false) {
        let left = self.locks[index].writeBy.since(self.now.instant)
        guard case .locked = self.locks[index].phase, left > .zero else {
            return self.answer(target, .failed(.overloaded))
        }
        self.locks[index].phase = .writing
        self.locks[index].isAppending = ClientRequest.write(request).isAppending
        self.locks[index].target = target
        let incoming = self.traces.incoming
        self.traces.incoming = incoming ?? self.locks[index].trace
        defer { self.traces.incoming = incoming }
        let needs = self.needed(by: request, in: self.quorums) ?? (0, 0)
        let standard = self.standardWrites(of: self.locks[index].name.bucket)
        let mayCountFallbacks =
            self.locks[index].isLockedByFew || !needs.primaries.isBelow(needs.all.raised(to: standard))
        var sizes = request.sizes
        if needs.all.isBelow(standard) { sizes.all = .standard }
        if !mayCountFallbacks { sizes.primaries = .matching }
        let (write, hasNewContents) = self.lockedWrite(index, request, sizes: sizes)
        let unasked = self.options.lockLease.nanoseconds - LockOperation.renewBefore.nanoseconds
        let lease = TimeSpan(nanoseconds: left.nanoseconds + (self.locks[index].renewal == nil ? unasked : 0))
        let timeout = lease + .transfer(ofBytes: ClientRequest.write(write).valueBytes)
        let lock = ReplyTarget.lock(self.locks.tag(index))
        guard isAdmitted, !hasNewContents, let needs = self.needed(by: write, in: self.quorums) else {
            return self.onRequest(.write(write), lock, timeout: timeout)
        }
        self.beginAdmitted(.write(write), self.locks[index].name, lock, needs: needs, timeout: timeout)
    }

    /// Completes the write with the context, timestamp and ballot from the locked read. `hasNewContents` means that its
    /// value or metadata may have changed, and must be checked against the limits again.
    private mutating func lockedWrite(
        _ index: Int, _ request: WriteRequest, sizes: (all: QuorumSize, primaries: QuorumSize)
    ) -> (write: WriteRequest, hasNewContents: Bool) {
        let read = self.locks[index].read
        guard let strict = self.locks[index].strict, let ballot = strict.ballot else {
            let request = request.with(sizes: sizes)
            if case .write(let put) = self.locks[index].purpose, !put.ifAbsent { return (request, false) }
            return (self.prepared(request, after: read.record, at: read.at), true)
        }
        self.locks[index].strict?.hasProposed = true
        var put = request.asPut
        put.limit(to: read.record)
        (put.writes, put.primaryWrites) = sizes
        put.proposal = WriteProposal(cluster: strict.cluster, ballot: ballot.second, isPlainSet: false)
        // A put that the client sent without a lock is not rebased on the read, because its coordinator has the
        // versions that were read. A restored value keeps its timestamp, even if it is written only when the key is
        // absent.
        if case .write(let original) = self.locks[index].purpose, !original.ifAbsent || original.skipsClientLimits {
            return (.put(put), false)
        }
        // The coordinator cannot prepare the put, because a write without a ballot may have replaced what was read.
        return (self.prepared(.put(put), after: read.record, at: read.at), true)
    }

    /// Processes the responses to locked writes, and ends their locks.
    mutating func endLockedWrites() {
        while !self.locks.writes.isEmpty {
            let (tag, answer) =
                self.locks.writes.removeFirst()
            guard let index = self.locks.index(of: tag) else { continue }
            if self.locks[index].isAppending, !self.locks[index].purpose.isWrite, answer.refusesAppending {
                self.locks[index].phase = .locked
                self.answer(self.locks[index].target, answer)
                continue
            }
            let id = self.locks[index].id
            var response = answer
            let isStrict = self.locks[index].strict != nil
            if isStrict, !self.locks[index].isAppending, case .failed(let failure) = answer, failure.isRetryableConflict
            {
                // The write's coordinator had already ended its grant and wrote nothing, so the lock can be retried.
                if self.locks[index].purpose.isWrite, self.now.instant < self.locks[index].deadline {
                    self.chooseOthers(index, than: nil)
                    continue
                }
                response = .failed(.overloaded)
            }
            if case .stored(_, let acks, let needed) = answer {
                // A delete of a missing key stores no ballot, so let the release withdraw the owners' promises.
                if self.locks[index].read.record.readableBytes == 0,
                    self.locks[index].purpose.put?.metadata.isEnding ?? false
                {
                    self.locks[index].strict?.hasProposed = false
                }
                if !isStrict, self.now.instant >= self.locks[index].writeBy {
                    // The lease has expired, so another holder may have locked the key without seeing this write.
                    response = .failed(.unknown(needed: needed, got: acks))
                } else if self.requestLog[id] == nil {
                    // If another node coordinated the write, log the result here too, to answer a client's retry.
                    self.requestLog.finish(id, response, at: self.now.instant)
                }
            }
            self.endLock(index, response)
        }
    }

    // MARK: - Ending a lock

    /// Releases the locks of a client's request. A lock whose write is in flight is released when that write ends.
    mutating func release(_ id: RequestID) {
        if let coordination = self.transactions.requests.removeValue(forKey: id) { return self.release(coordination) }
        guard let tag = self.locks.tags[id], let index = self.locks.index(of: tag) else { return }
        if case .writing = self.locks[index].phase { return }
        // No write will follow, so repair the stale owners now. Otherwise a `WATCH` that reads fewer owners keeps
        // failing.
        if self.now.instant < self.locks[index].writeBy { self.repairStale(index) }
        self.endLock(index, nil)
    }

    /// Releases the grants, removes the operation, and sends `response`, if any, to all waiting callers.
    mutating func endLock(_ index: Int, _ response: ClientResponse?) {
        self.releaseGrants(index)
        let operation = self.locks.remove(index)
        if case .strictGet = operation.purpose { self.forgetSharedGet(operation.id, of: operation.name) }
        guard let response else { return }
        self.answer(operation.target, response)
        for target in operation.followers { self.answer(target, response) }
    }

    /// Ends the grants at all owners that were asked.
    private mutating func releaseGrants(_ index: Int) {
        let tag = self.locks.tag(index)
        let name = self.locks[index].name
        var asked = self.locks[index].owners.prefix(self.locks[index].granted)
        if case .asking = self.locks[index].phase {
            asked = self.locks[index].owners.prefix(self.locks[index].granted + 1)
            self.locks[index].phase = .looking(again: self.now.instant)
        }
        self.locks[index].owners = []
        self.locks[index].granted = 0
        let withdraws = self.locks[index].strict?.hasProposed == false
        for node in asked {
            if node == self.me, withdraws {
                self.withdrawGrant(tag, of: self.me, for: name)
            } else if node == self.me {
                self.endGrant(tag, of: self.me, for: name)
            } else if self.peers.connected.contains(node) {
                self.send(node, .lock(withdraws ? .withdraw(tag: tag, name: name) : .release(tag: tag, name: name)))
                if self.locks[index].path == .parallel, self.awaitsGrant(index, from: node) {
                    self.noteEarlyWithdrawal(tag, of: name, at: node)
                }
            } else {
                // The owner is disconnected but may still keep the grant, so release it on reconnection.
                self.locks.releasesOwed.append(
                    ReleaseOwed(
                        node: node, tag: tag, name: name,
                        until: self.now.instant.advanced(by: self.options.lockFarewell)))
            }
        }
    }

    /// Sends the releases that could not be sent while `node` was disconnected.
    mutating func sendReleasesOwed(to node: NodeID) {
        for owed in self.locks.releasesOwed where owed.node == node {
            self.send(node, .lock(.release(tag: owed.tag, name: owed.name)))
        }
        self.locks.releasesOwed.removeAll { $0.node == node }
    }

    mutating func chooseOthers(_ index: Int, than node: NodeID?) {
        self.releaseGrants(index)
        // Use a new tag, so that a late answer to the old requests is not mistaken for an answer to the new ones.
        var operation = self.locks.remove(index)
        if let node { operation.unfit.append(node) }
        operation.path = .ordered
        operation.strict?.restart()
        let index = self.locks.place(operation)
        self.chooseOwners(index)
    }

    /// Handles lock timers: renews leases, skips silent owners, and ends expired locks and grants.
    mutating func expireLocks() {
        let now = self.now
        self.expireGrants()
        if !self.locks.releasesOwed.isEmpty { self.locks.releasesOwed.removeAll { now.instant >= $0.until } }
        self.locks.earlyWithdrawals.removeAll { now.instant >= $0.until }
        self.found.removeAll(keepingCapacity: true)
        self.locks.indices(into: &self.found) { $0.isDue(at: now.instant) }
        let due = self.found
        for index in due {
            switch self.locks[index].phase {
            case _ where self.locks[index].wantsRenewal(at: now.instant): self.renew(self.locks[index].id)
            case .writing: continue
            case .locked where !self.locks[index].owners.isEmpty: self.releaseGrants(index)
            case .locked: self.endLock(index, nil)
            case _ where now.instant >= self.locks[index].deadline: self.failLock(index)
            case .looking: self.chooseOwners(index)
            case .asking(_, isInLine: true):
                self.lookAtOwners(index)
                self.askNext(index)
            case .asking:
                let silent = self.locks[index].owners[self.locks[index].granted]
                self.peers.quiet.look(at: silent, now.instant)
                self.chooseOthers(index, than: silent)
            case .reading: self.passBySilentReaders(index)
            }
        }
        if !self.peers.quiet.isEmpty { self.failLocksCutOff() }
    }

    /// Fails the request, because too few owners have granted the lock or could read the key.
    mutating func failLock(_ index: Int, got: Int? = nil) {
        if self.locks[index].replicas.corrupt.count > self.quorum.replicas - self.quorum.majority
            || self.isLostEverywhere(self.locks[index].name.token)
        {
            return self.endLock(index, .failed(.corrupt))
        }
        self.counters.unavailable += 1
        if self.isOnlyQueued(index) { return self.endLock(index, .failed(.lockTimeout)) }
        let needed = UInt8(
            clamping: max(self.locks[index].owners.count, self.quorum.majority, self.locks[index].needs.all))
        let got = UInt8(clamping: min(got ?? self.locks[index].granted, Int(needed) - 1))
        self.endLock(index, .failed(.unavailable(needed: needed, got: got)))
    }

    /// Handles `node` becoming unreachable. Locks that wait for it use other owners, and its own grants here expire
    /// soon.
    mutating func failLocks(at node: NodeID) {
        self.locks.grants.shorten(node, to: self.now.instant.advanced(by: self.leaseAtOwner))
        self.found.removeAll(keepingCapacity: true)
        self.locks.indices(into: &self.found) { operation in
            switch operation.phase {
            case .asking, .reading: operation.replicas.readers.contains(node)
            case .looking, .locked, .writing: false
            }
        }
        let concerned = self.found
        for index in concerned {
            if self.locks[index].owners.contains(node) {
                self.chooseOthers(index, than: node)
            } else if self.locks[index].replicas.readers.contains(node) {
                self.loseReader(index, node)
            }
        }
    }

    private mutating func loseReader(_ index: Int, _ node: NodeID) {
        guard case .reading = self.locks[index].phase else {
            let hasBegun = self.locks[index].path == .quick
            return self.locks[index].replicas.removeReader(node, hasBegun: hasBegun)
        }
        guard self.locks[index].replicas.isWaiting(for: node) else { return }
        self.locks[index].replicas.setAnswer(.overloaded, of: node)
        self.compareLocked(index)
    }
}
