import GyreBase
import GyreCausality
import GyreMembership
import GyreMessages
import NIOCore

/// The coordinator's side of a transaction until its commit: locks at all owners that answer.
extension Node {
    mutating func beginTransaction(
        _ request: RequestID, _ names: [ObjectName], defersValidation: Bool, _ target: ReplyTarget
    ) {
        let id = TransactionID(coordinator: self.me, number: self.transactions.nextTag())
        let own = Coordination(id, generation: self.ringChange.generation, at: self.now.instant)
        (self.transactions.coordinated[id.number], self.transactions.requests[request]) = (own, own)
        self.transactions.underWay.insert(id.number)
        own.target = target
        own.defersValidation = defersValidation
        self.lock(names, for: own, waits: true)
    }

    mutating func lock(_ names: [ObjectName], for own: Coordination, waits: Bool) {
        let first = own.keys.count
        (own.phase, own.waits) = (.locking, waits)
        for name in names {
            let replicas = self.replicaSet(of: name.token, isSloppy: false, isRead: false)
            for node in replicas.owners where !own.passed.contains(node) {
                if own.holder(node) == nil {
                    if self.answers(node) {
                        own.holders.append(Coordination.Holder(node))
                    } else {
                        own.passed.append(node)
                    }
                }
                own.holder(node)?.places.append(own.keys.count)
            }
            var least = self.overlap(in: name.bucket)
            if self.quorums.each(\.majority).isBelow(least) {
                // With a small W, what only dead owners have cannot be waited for.
                let alive = replicas.reachablePlaces { self.membership.isAlive($0) }
                if !replicas.suffices(alive, overlap: least) {
                    least = Needed(replicas.count(alive))
                    self.counters.lockedByFew += 1
                }
            }
            own.places[name] = own.keys.count
            own.keys.append(Coordination.Key(name: name, replicas: replicas, quorums: self.quorums, least: least))
        }
        guard own.lacking(from: first, { own.holder($0) != nil }) == nil else { return self.failForOwners(own) }
        self.leaveOutSlowOwners(of: own)
        self.continueLocking(own)
    }

    /// Asks for all locks that are missing. Where the first of them is taken, it gives back all behind it and waits there: so a transaction only ever
    /// waits for a lock above all that it has, and no two wait for each other.
    private mutating func continueLocking(_ own: Coordination) {
        guard own.holders.allSatisfy({ $0.question == nil }) else { return }
        let missing = own.holders.filter { $0.count < $0.places.count }
        guard let first = missing.min(by: { own.order(of: $0, $0.count) < own.order(of: $1, $1.count) }) else {
            (own.phase, own.deadline) = (.locked, .distantFuture)
            return self.reply(own, .transacted)
        }
        own.deadline = self.now.instant.advanced(by: Self.waitMost)
        guard first.isBlocked else {
            for holder in missing { self.askLocks(of: holder, own, most: TransactionState.pieceMax) }
            return
        }
        guard own.waits else { return self.abort(own, .lockBusy) }
        let taken = own.order(of: first, first.count)
        for holder in own.holders where holder !== first {
            let before = holder.count
            while holder.count > 0, own.order(of: holder, holder.count - 1) > taken { holder.count -= 1 }
            holder.isBlocked = false
            if holder.count < before { self.askLocks(of: holder, own, most: 0) }
        }
        self.askLocks(of: first, own, most: 1, waits: true)
    }

    private mutating func askLocks(of holder: Coordination.Holder, _ own: Coordination, most: Int, waits: Bool = false)
    {
        let names = holder.places[holder.count...].prefix(most).map { own.keys[$0].name }
        holder.round += 1
        if !waits, let name = names.first { self.time(.read, own.id.number, of: name, at: holder.node) }
        self.ask(holder, own, .lock(round: holder.round, keep: UInt32(holder.count), names: names, waits: waits))
    }

    mutating func ask(_ holder: Coordination.Holder, _ own: Coordination, _ question: TransactionMessage) {
        if holder.question == nil { holder.askedAt = self.now.instant }
        holder.question = question
        holder.repeatAt = self.now.instant.advanced(by: own.transferTime)
        self.tell(holder.node, own.id, question)
    }

    mutating func onLocked(
        _ own: Coordination, at holder: Coordination.Holder, _ round: UInt32, count: Int, _ grant: UInt64, _ dot: Dot?
    ) {
        guard own.phase == .locking, case .lock(round, _, let names, _) = holder.question else { return }
        // Under another number, the earlier locks have ended meanwhile.
        guard holder.grant ?? grant == grant, (0...names.count).contains(count - holder.count) else {
            return self.passBy(holder.node, in: own)
        }
        holder.isBlocked = count < holder.count + names.count
        (holder.count, holder.grant, holder.dot, holder.question) = (count, grant, dot, nil)
        self.continueLocking(own)
    }

    /// Goes on without an owner, if the others are enough.
    mutating func passBy(_ node: NodeID, in own: Coordination) {
        guard let holder = own.holder(node), !holder.hasVoted else { return }
        own.holders.removeAll { $0 === holder }
        own.passed.append(node)
        self.tell(node, own.id, .release)
        if self.acceptCombinedCommit(own) { return }
        guard [.locking, .locked, .voting].contains(own.phase) else { return }
        guard own.isCarried(by: { own.holder($0) != nil }) else { return self.failForOwners(own) }
        if own.phase == .locking { self.continueLocking(own) }
    }

    /// Too few owners take part. Another attempt is worth it unless too many are dead or have been silent for long.
    mutating func failForOwners(_ own: Coordination) {
        let now = self.now.instant
        _ = self.includeSlowOwners(after: own)
        for node in own.passed where !self.isReachable(node) && self.membership.isAlive(node) {
            self.peers.quiet.look(at: node, now)
        }
        let lost = own.passed.filter {
            !self.membership.isAlive($0) || self.peers.quiet.silence(of: $0, at: now) >= QuietPeers.most
        }
        if let key = own.lacking({ !lost.contains($0) }) {
            let needed = key.least.raised(to: key.quorums.each(\.majority))
            let places = key.replicas.reachablePlaces { !lost.contains($0) }
            self.counters.unavailable += 1
            return self.abort(own, needed.tally(places, in: key.replicas.lists).failure)
        }
        self.letGo(own)
        (own.phase, own.lookAt) = (.pausing, now.advanced(by: Self.lookInterval))
    }

    // MARK: - Time

    mutating func continueCoordinating(_ own: Coordination) {
        let now = self.now.instant
        switch own.phase {
        case .over: return
        case .pausing: return self.end(own, .failed(.conflict))
        case .committed: return self.hintMissing(own)
        case .locking, .locked, .voting, .deciding: own.lookAt = now.advanced(by: TransactionState.repeatInterval)
        }
        guard now < own.deadline else {
            self.counters.timeouts += 1
            let needed = UInt8(self.quorum.majority)
            if own.phase == .deciding || own.parties?.all == [self.me] {
                return self.end(own, .failed(.unknown(needed: needed, got: 0)))
            }
            return self.abort(own, own.phase == .locking ? .timeout : .unavailable(needed: needed, got: 0))
        }
        if self.acceptCombinedCommit(own) { return }
        for holder in own.holders where own.holder(holder.node) != nil {
            if holder.question != nil, self.isTooSlow(holder, own) {
                self.passBy(holder.node, in: own)
            } else if let question = holder.question, now >= holder.repeatAt {
                self.ask(holder, own, question)
            } else if own.phase != .deciding || holder.node != self.me {
                self.tell(holder.node, own.id, .renew)
            }
        }
    }

    /// An owner that is needed, or at which the transaction stands in line, is waited for as long as it says anything at all.
    private mutating func isTooSlow(_ holder: Coordination.Holder, _ own: Coordination) -> Bool {
        let now = self.now.instant
        let silence = holder.node == self.me ? .zero : self.peers.quiet.look(at: holder.node, now)
        let waited = now.since(holder.askedAt.advanced(by: own.transferTime))
        if waited >= TransactionState.repeatInterval, self.stopsWaiting(for: holder.node, in: own) { return true }
        guard waited >= TransactionState.silenceMost else { return false }
        if silence >= QuietPeers.most { return true }
        guard case .lock(_, _, _, let waits) = holder.question, !waits || silence >= TransactionState.silenceMost else {
            return false
        }
        return own.isCarried { $0 != holder.node && own.holder($0) != nil }
    }

    // MARK: - The end

    /// The executor is done with a transaction. A commit that is under way goes on.
    mutating func release(_ own: Coordination) {
        if own.phase == .locking || own.phase == .locked { self.abort(own, .conflict) }
    }

    /// Ends a transaction whose commit was not proposed.
    mutating func abort(_ own: Coordination, _ failure: Failure) {
        self.letGo(own)
        self.end(own, .failed(failure))
    }

    mutating func letGo(_ own: Coordination) {
        precondition(own.phase != .deciding && own.phase != .committed, "a proposed commit is taken back")
        for node in own.parties?.holders ?? own.holders.map(\.node) { self.tell(node, own.id, .forget) }
        own.holders = []
    }

    mutating func end(_ own: Coordination, _ response: ClientResponse) {
        (own.phase, own.holders) = (.over, [])
        self.transactions.coordinated[own.id.number] = nil
        self.transactions.underWay.remove(own.id.number)
        self.reply(own, response)
    }

    mutating func reply(_ own: Coordination, _ response: ClientResponse) {
        self.answer(own.target, response)
        own.target = .nobody
    }
}

extension Coordination {
    /// What its records may take on their way to a disk, at 10 MB a second.
    var transferTime: TimeSpan { .microseconds(Int64(self.bytes / 10)) }
}
