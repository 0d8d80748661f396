import GyreBase
import GyreCausality
import GyreMembership
import GyreMessages
import NIOCore

/// The coordinator's side of a transaction before its commit: acquiring locks from all responsive owners.
extension Node {
    mutating func beginTransaction(
        _ request: RequestID, _ names: [ObjectName], defersValidation: Bool, _ target: ReplyTarget
    ) {
        let id = TransactionID(coordinator: self.me, number: self.transactions.nextTag())
        let coordination = Coordination(id, generation: self.ringChange.generation, at: self.now.instant)
        (self.transactions.coordinated[id], self.transactions.requests[request]) = (coordination, coordination)
        self.transactions.underWay.insert(id.number)
        coordination.target = target
        coordination.defersValidation = defersValidation
        self.lock(names, for: coordination, waits: true)
    }

    mutating func lock(_ names: [ObjectName], for coordination: Coordination, waits: Bool) {
        let first = coordination.keys.count
        for name in names { coordination.keyBytes += name.key.readableBytes }
        guard coordination.keyBytes <= TransactionLimits.bytesMax else {
            return self.abort(coordination, .tooLarge(.transactionBytes, TransactionLimits.bytesMax))
        }
        guard self.hasAdoptedCurrent || first + names.count <= TransactionLimits.previousKeysMax else {
            return self.abort(
                coordination,
                .badRequest(
                    "a transaction can access at most \(TransactionLimits.previousKeysMax) keys until the upgrade of "
                        + "all nodes is complete (see 'gyre status'); nothing was changed"))
        }
        (coordination.phase, coordination.waits) = (.locking, waits)
        if first == 0 {
            coordination.keys.reserveCapacity(names.count)
            coordination.holders.reserveCapacity(self.quorum.replicas)
        }
        for name in names {
            let replicas = self.replicaSet(of: name.token, isSloppy: false, isRead: false)
            for node in replicas.owners where !coordination.passed.contains(node) {
                if coordination.holder(node) == nil {
                    if self.answers(node) {
                        coordination.holders.append(Coordination.Holder(node, keyCount: names.count))
                    } else {
                        coordination.passed.append(node)
                    }
                }
                coordination.holder(node)?.places.append(coordination.keys.count)
            }
            var least = self.overlap(in: name.bucket)
            if self.quorums.each(\.majority).isBelow(least) {
                // A small W needs locks on more than a majority. If too few owners are alive, require only those.
                let alive = replicas.reachablePlaces { self.membership.isAlive($0) }
                if !replicas.suffices(alive, overlap: least) {
                    least = Needed(replicas.count(alive))
                    self.counters.lockedByFew += 1
                }
            }
            coordination.add(Coordination.Key(name: name, replicas: replicas, quorums: self.quorums, least: least))
        }
        guard coordination.lacking(from: first, { coordination.holder($0) != nil }) == nil else {
            return self.failForOwners(coordination)
        }
        self.leaveOutSlowOwners(of: coordination)
        self.continueLocking(coordination)
    }

    /// Requests all missing locks.
    ///
    /// If another request holds the first missing lock, the transaction releases all later locks and queues for that
    /// one. It thus only waits for a lock that is ordered after all locks that it has, which prevents deadlocks.
    private mutating func continueLocking(_ coordination: Coordination) {
        guard coordination.holders.allSatisfy({ $0.question == nil }) else { return }
        let missing = coordination.holders.lazy.filter { $0.count < $0.places.count }
        guard
            let first = missing.min(by: { coordination.order(of: $0, $0.count) < coordination.order(of: $1, $1.count) })
        else {
            (coordination.phase, coordination.deadline) = (.locked, .distantFuture)
            return self.reply(coordination, .transacted)
        }
        coordination.deadline = self.now.instant.advanced(by: Self.waitMost + coordination.workTime)
        guard first.isBlocked else {
            for holder in missing { self.askLocks(of: holder, coordination, most: TransactionLimits.pieceKeys) }
            return
        }
        guard coordination.waits else { return self.abort(coordination, .lockBusy) }
        let taken = coordination.order(of: first, first.count)
        for holder in coordination.holders where holder !== first {
            let before = holder.count
            while holder.count > 0, coordination.order(of: holder, holder.count - 1) > taken { holder.count -= 1 }
            holder.isBlocked = false
            if holder.count < before { self.askLocks(of: holder, coordination, most: 0) }
        }
        self.askLocks(of: first, coordination, most: 1, waits: true)
    }

    private mutating func askLocks(
        of holder: Coordination.Holder, _ coordination: Coordination, most: Int, waits: Bool = false
    ) {
        let names = holder.places[holder.count...].prefix(most).map { coordination.keys[$0].name }
        holder.round += 1
        if !waits, let name = names.first { self.time(.read, coordination.id.number, of: name, at: holder.node) }
        self.ask(
            holder, coordination, .lock(round: holder.round, keep: UInt32(holder.count), names: names, waits: waits))
    }

    mutating func ask(_ holder: Coordination.Holder, _ coordination: Coordination, _ question: TransactionMessage) {
        if holder.question == nil { holder.askedAt = self.now.instant }
        holder.question = question
        // Back off in a large transaction, because decoding a repeated request would slow a busy holder further.
        let waited = coordination.workTime > .zero ? self.now.instant.since(holder.askedAt) : .zero
        holder.repeatAt = self.now.instant.advanced(by: coordination.transferTime + waited)
        self.tell(holder.node, coordination.id, question)
    }

    mutating func onLocked(
        _ coordination: Coordination, at holder: Coordination.Holder, _ round: UInt32, count: Int, _ grant: UInt64,
        _ dot: Dot?
    ) {
        guard coordination.phase == .locking, case .lock(round, _, let names, _) = holder.question else { return }
        // A different grant number means that the holder's earlier locks have ended.
        guard holder.grant ?? grant == grant, (0...names.count).contains(count - holder.count) else {
            return self.passBy(holder.node, in: coordination)
        }
        holder.isBlocked = count < holder.count + names.count
        (holder.count, holder.grant, holder.dot, holder.question) = (count, grant, dot, nil)
        self.continueLocking(coordination)
    }

    /// Continues without an owner, or fails the attempt if the remaining owners are too few.
    mutating func passBy(_ node: NodeID, in coordination: Coordination) {
        guard let holder = coordination.holder(node), !holder.hasVoted else { return }
        coordination.holders.removeAll { $0 === holder }
        coordination.passed.append(node)
        self.tell(node, coordination.id, .release)
        if self.acceptCombinedCommit(coordination) { return }
        guard [.locking, .locked, .voting].contains(coordination.phase) else { return }
        guard coordination.isCarried(by: { coordination.holder($0) != nil }) else {
            return self.failForOwners(coordination)
        }
        if coordination.phase == .locking { self.continueLocking(coordination) }
    }

    /// Fails an attempt in which too few owners take part. The failure is retryable unless too many owners are dead or
    /// have long been silent.
    mutating func failForOwners(_ coordination: Coordination) {
        let now = self.now.instant
        if self.gaps.hasGaps, coordination.keys.contains(where: { self.isLostEverywhere($0.name.token) }) {
            return self.abort(coordination, .corrupt)
        }
        _ = self.includeSlowOwners(after: coordination)
        for node in coordination.passed where !self.isReachable(node) && self.membership.isAlive(node) {
            self.peers.quiet.look(at: node, now)
        }
        let lost = coordination.passed.filter {
            !self.membership.isAlive($0) || self.peers.quiet.silence(of: $0, at: now) >= QuietPeers.most
        }
        if let key = coordination.lacking({ !lost.contains($0) }) {
            let needed = key.least.raised(to: key.quorums.each(\.majority))
            let places = key.replicas.reachablePlaces { !lost.contains($0) }
            self.counters.unavailable += 1
            return self.abort(coordination, needed.tally(places, in: key.replicas.lists).failure)
        }
        self.releaseGrants(coordination)
        (coordination.phase, coordination.lookAt) = (.pausing, now.advanced(by: Self.lookInterval))
    }

    // MARK: - Timers

    mutating func continueCoordinating(_ coordination: Coordination) {
        let now = self.now.instant
        switch coordination.phase {
        case .over: return
        case .pausing: return self.end(coordination, .failed(.conflict))
        case .committed: return self.hintMissing(coordination)
        case .locking, .locked, .voting, .deciding:
            coordination.lookAt = now.advanced(by: TransactionState.repeatInterval)
        }
        guard now < coordination.deadline else {
            self.counters.timeouts += 1
            let needed = UInt8(self.quorum.majority)
            if coordination.phase == .deciding || coordination.parties?.all == [self.me] {
                return self.end(coordination, .failed(.unknown(needed: needed, got: 0)))
            }
            return self.abort(
                coordination, coordination.phase == .locking ? .timeout : .unavailable(needed: needed, got: 0))
        }
        if self.acceptCombinedCommit(coordination) { return }
        for holder in coordination.holders where coordination.holder(holder.node) != nil {
            if holder.question != nil, self.isTooSlow(holder, coordination) {
                self.passBy(holder.node, in: coordination)
            } else if let question = holder.question, now >= holder.repeatAt {
                self.ask(holder, coordination, question)
            } else if coordination.phase != .deciding || holder.node != self.me {
                self.tell(holder.node, coordination.id, .renew)
            }
        }
    }

    /// Whether to stop waiting for a holder. If the transaction cannot do without the holder, or is in its lock queue,
    /// it waits for as long as the holder sends any messages.
    private mutating func isTooSlow(_ holder: Coordination.Holder, _ coordination: Coordination) -> Bool {
        let now = self.now.instant
        let silence = holder.node == self.me ? .zero : self.peers.quiet.look(at: holder.node, now)
        let waited = now.since(holder.askedAt.advanced(by: coordination.transferTime))
        if waited >= TransactionState.repeatInterval, self.stopsWaiting(for: holder.node, in: coordination) {
            return true
        }
        guard waited >= TransactionState.silenceMost else { return false }
        if silence >= QuietPeers.most { return true }
        guard case .lock(_, _, _, let waits) = holder.question, !waits || silence >= TransactionState.silenceMost else {
            return false
        }
        return coordination.isCarried { $0 != holder.node && coordination.holder($0) != nil }
    }

    // MARK: - Ending a transaction

    /// Releases a transaction that the executor has finished with. A commit in progress continues.
    mutating func release(_ coordination: Coordination) {
        if coordination.phase == .locking || coordination.phase == .locked { self.abort(coordination, .conflict) }
    }

    /// Ends a transaction whose commit was not proposed.
    mutating func abort(_ coordination: Coordination, _ failure: Failure) {
        self.releaseGrants(coordination)
        self.end(coordination, .failed(failure))
    }

    mutating func releaseGrants(_ coordination: Coordination) {
        precondition(
            coordination.phase != .deciding && coordination.phase != .committed, "a proposed commit is taken back")
        for node in coordination.parties?.holders ?? coordination.holders.map(\.node) {
            self.tell(node, coordination.id, .forget)
        }
        coordination.holders = []
    }

    mutating func end(_ coordination: Coordination, _ response: ClientResponse) {
        (coordination.phase, coordination.holders) = (.over, [])
        self.transactions.coordinated[coordination.id] = nil
        self.transactions.underWay.remove(coordination.id.number)
        self.reply(coordination, response)
    }

    mutating func reply(_ coordination: Coordination, _ response: ClientResponse) {
        self.answer(coordination.target, response)
        coordination.target = .nobody
    }
}

extension Coordination {
    /// The time allowed for transferring and storing the records, at 10 MB/s, and for the work on each key.
    var transferTime: TimeSpan { .microseconds(Int64(self.bytes / 10)) + self.workTime }
}
