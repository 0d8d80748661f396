public import GyreBase
import GyreCausality
import GyreMembership
import GyreMessages
import GyreRing
import GyreStorage
import NIOCore

/// The entry points of transactions: requests, messages, timers and disk replies.
extension Node {
    /// How long a request waits for a cluster that is being founded.
    private static let earlyMost = TimeSpan.seconds(9)

    /// Whether a transaction on these keys either commits atomically or is refused. If not, the caller must write the
    /// keys one by one.
    public mutating func commitsAtomically(_ names: [ObjectName]) -> Bool {
        if !self.hasOtherRing, self.ring.members.allSatisfy({ self.isReachable($0.node) }) { return true }
        if names.contains(where: { self.usesBallots(in: $0.bucket) }) { return true }
        var hasMajorities = true
        for name in names {
            let owners = self.replicaSet(of: name.token, isSloppy: false, isRead: false)
            let alive = owners.reachablePlaces { self.membership.isAlive($0) }
            if owners.suffices(alive, overlap: 0) { continue }
            // If one key is certain to fail, the others must not be written without it.
            let nodesNeeded = min(self.standardWrites(of: name.bucket).most, self.neededToList(name.bucket))
            guard self.allowsFallbacks(in: name.bucket), !alive.isEmpty, self.peers.reachable.count >= nodesNeeded
            else { return true }
            hasMajorities = false
        }
        return hasMajorities
    }

    /// Updates `hasMetOwners`. Transactions wait until this node has known the member records of all owners.
    mutating func noteMetOwners() {
        if !self.transactions.hasMetOwners { self.transactions.hasMetOwners = self.knowsAllOwners }
    }

    /// When this node last took part in choosing the cutoff time of a flush.
    public var lastFlush: Instant? { self.transactions.flushedAt }

    /// When a transaction with many keys on this node was last seen in progress.
    public var lastLargeTransaction: Instant? { self.transactions.largeSeenAt }

    // MARK: - Inputs

    /// Handles a request from the executor.
    mutating func onTransactionRequest(_ request: TransactionRequest, _ target: ReplyTarget, deadline: Instant? = nil) {
        switch request {
        case .begin(let id, let names, let defersValidation):
            self.noteMetOwners()
            let deadline = deadline ?? self.now.instant.advanced(by: Self.earlyMost)
            let mayAwaitOwners = deadline.since(self.now.instant) + Self.waitMost > Self.earlyMost
            if self.isNoMember && !self.isForming || self.now.instant >= deadline {
                self.answer(target, .failed(.notMember))
            } else if self.inFlight >= self.options.inFlightMax {
                self.counters.overloaded += 1
                self.answer(target, .failed(.overloaded))
            } else if mayAwaitOwners, !self.isNoMember, self.needsConnections(toLock: names) {
                self.transactions.early.append((request, target, deadline))
            } else if self.transactions.hasMetOwners {
                self.beginTransaction(id, names, defersValidation: defersValidation, target)
            } else {
                self.transactions.early.append((request, target, deadline))
            }
        case .extend(let id, let names):
            if let coordination = self.takeUp(id, target) { self.lock(names, for: coordination, waits: false) }
        case .add(let id, let writes):
            guard let coordination = self.takeUp(id, target), self.add(writes, to: coordination) else { return }
            self.reply(coordination, .transacted)
        case .commit(let id, let writes):
            if let coordination = self.takeUp(id, target) { self.commit(coordination, writes) }
        case .validate(let id):
            guard self.transactions.requests[id].map({ $0.hasDeferredReads || $0.leavesPromiseOpen }) ?? true else {
                return self.answer(target, .transacted)
            }
            if let coordination = self.takeUp(id, target) { self.commit(coordination, []) }
        case .confirm(let names, let since): self.beginProbe(names, since: since, target)
        }
    }

    private mutating func takeUp(_ id: RequestID, _ target: ReplyTarget) -> Coordination? {
        guard let coordination = self.transactions.requests[id], coordination.phase == .locked else {
            self.answer(target, .failed(.conflict))
            return nil
        }
        coordination.target = target
        return coordination
    }

    /// Handles a transaction message from another node or from this one.
    mutating func onTransaction(from node: NodeID, _ id: TransactionID, _ message: TransactionMessage) {
        let coordination = id.coordinator == self.me ? self.transactions.coordinated[id] : nil
        let part = self.transactions.parts[id]
        switch message {
        case .lock(let round, let keep, let names, let waits):
            self.onLock(part ?? self.participate(in: id, .locking), round, keep: Int(keep), names, waits: waits)
        case .locked(let round, let count, let grant, let dot, let fullDisk):
            self.stopTimer(.read, id.number, at: node)
            guard let coordination, let holder = coordination.holder(node) else { return self.tell(node, id, .release) }
            holder.fullDisk = fullDisk
            self.onLocked(coordination, at: holder, round, count: Int(count), grant, dot)
        case .refused:
            for kind in RequestClass.allCases { self.stopTimer(kind, id.number, at: node, isServed: false) }
            if let coordination { self.passBy(node, in: coordination) }
        case .renew: if let part { self.noteCoordinator(of: part) }
        case .release: if let part, part.phase == .locking { self.unlock(part) }
        case .check(let grant): self.tell(node, id, part?.grant == grant && part?.phase == .locking ? .yes : .refused)
        case .prepare(let grant, let parties, let records, let need):
            guard let part, part.grant == grant else { return self.tell(node, id, .refused) }
            self.onPrepare(part, parties, records, need: need)
        case .yes:
            self.stopTimer(.write, id.number, at: node)
            if let coordination { self.onYes(coordination, from: node) }
        case .vote(let request): self.onVote(id, request)
        case .validated: if let coordination { self.onValidated(coordination, from: node) }
        case .declined(let hasOtherRecords):
            self.stopTimer(.write, id.number, at: node, isServed: false)
            if let coordination { self.onDeclined(coordination, from: node, hasOtherRecords: hasOtherRecords) }
        case .recover(let parties, let ballot):
            self.onRecover(part ?? self.participate(in: id, .unlocked), from: node, parties, ballot)
        case .promised(let ballot, let accepted): if let part { self.onPromised(part, from: node, ballot, accepted) }
        case .accept(let parties, let proposal):
            // Accept the coordinator's proposal (ballot 0) only if the transaction is prepared here or its outcome is
            // known. Otherwise the proposal could commit a transaction that this node has aborted and forgotten.
            guard proposal.ballot > .zero || part?.phase == .prepared || part?.outcome != nil else { return }
            self.onAccept(part ?? self.participate(in: id, .unlocked), from: node, parties, proposal)
        case .accepted(let ballot):
            // Only a prepared holder accepts ballot 0, so in a combined commit this is also its vote.
            if ballot == .zero { self.stopTimer(.write, id.number, at: node) }
            if ballot == .zero, let coordination { self.onYes(coordination, from: node, hasAccepted: true) }
            if let part { self.onAccepted(part, from: node, ballot) }
        case .outcome(let outcome):
            if let coordination { self.onDecided(coordination, outcome) }
            if let part { self.onOutcome(part, outcome, from: node) } else { self.tellWhenDurable(node, id, .done) }
        case .done: if let part { self.onDone(part, from: node) }
        case .forget: if let part, part.phase != .merging { self.forget(part) }
        case .probe(let slots):
            self.tell(node, id, .probed(microseconds: self.transactions.recent.age(of: slots, at: self.now.instant)))
        case .probed(let microseconds): self.onProbed(id.number, from: node, microseconds)
        }
    }

    /// Runs the timers of transactions: retries, timeouts, recovery and delayed log writes.
    mutating func continueTransactions(random: inout SeededRandom) {
        self.noteMetOwners()
        guard self.transactions.count > 0 || !self.transactions.parts.isEmpty else { return self.writeLogIfDue() }
        let (early, now) = (self.transactions.early, self.now.instant)
        self.transactions.early = []
        for (request, target, deadline) in early { self.onTransactionRequest(request, target, deadline: deadline) }
        for coordination in self.transactions.coordinated.values.filter({ now >= $0.lookAt }).sorted(by: {
            $0.id < $1.id
        }) {
            self.continueCoordinating(coordination)
        }
        let due = self.transactions.parts.values.filter { now >= $0.recoverAt || now.since($0.since) >= Attempt.delay }
        for part in due.sorted(by: { $0.id < $1.id }) {
            if part.workTime > .zero, !part.isOverdue(at: now) { self.transactions.largeSeenAt = now }
            self.expireWaiting(for: part)
            self.expireLocks(of: part)
            if now >= part.recoverAt { self.recover(part, random: &random) }
        }
        self.expireProbes()
        self.openGates()
        self.writeLogIfDue()
    }

    /// Updates the transactions that involve `node`, which has become unreachable.
    mutating func failTransactions(at node: NodeID) {
        for coordination in self.transactions.coordinated.values.sorted(by: { $0.id < $1.id }) {
            self.passBy(node, in: coordination)
        }
        for part in self.transactions.parts.values.filter({ $0.id.coordinator == node }).sorted(by: { $0.id < $1.id }) {
            if part.phase == .locking { self.unlock(part) } else { part.recoverAt = self.now.instant }
        }
    }

    /// Does what was left for the end of the step, so that no handler runs within another.
    mutating func settleTransactions() {
        while self.transactions.hasWork {
            var inbox: [TransactionState.Letter] = []
            swap(&inbox, &self.transactions.inbox)
            let granted = self.transactions.granted
            self.transactions.granted = []
            self.transactions.hasWork = false
            for part in granted { self.takeLocks(part) }
            for (_, id, message) in inbox { self.onTransaction(from: self.me, id, message) }
            if self.transactions.inbox.isEmpty {
                // Keep the array's memory for the next messages.
                inbox.removeAll(keepingCapacity: inbox.count <= TransactionLimits.pieceKeys)
                self.transactions.inbox = inbox
            }
        }
        self.openGates()
        if self.transactions.log.isUrgent || self.draining { self.writeLog() }
    }

    // MARK: - Messages and the disk

    mutating func tell(_ node: NodeID, _ id: TransactionID, _ message: TransactionMessage) {
        guard node == self.me else { return self.send(node, .transaction(id, message)) }
        self.transactions.inbox.append((node, id, message))
        self.transactions.hasWork = true
    }

    /// Sends a message once everything logged so far is durable.
    mutating func tellWhenDurable(_ node: NodeID, _ id: TransactionID, _ message: TransactionMessage) {
        self.transactions.log.letters.append((node, id, message))
        if message != .done { (self.transactions.log.isUrgent, self.transactions.hasWork) = (true, true) }
    }

    mutating func log(_ record: TransactionRecord, of id: TransactionID) {
        self.transactions.log.changes.put(
            key: { record.kind.encodeKey(of: id, into: &$0) }, value: { record.encodeValue(of: id, into: &$0) })
    }

    mutating func logRemoval(_ kind: TransactionRecord.Kind, of id: TransactionID) {
        self.transactions.log.changes.remove { kind.encodeKey(of: id, into: &$0) }
    }

    /// Writes the log if its delay has passed. Cleanup is delayed so that it can share the next transaction's sync.
    private mutating func writeLogIfDue() {
        guard !self.transactions.log.isEmpty else { return }
        guard !self.draining else { return self.writeLog() }
        let dueAt = self.transactions.log.dueAt ?? self.now.instant.advanced(by: TransactionLog.cleanupDelay)
        self.transactions.log.dueAt = dueAt
        if self.now.instant >= dueAt { self.writeLog() }
    }

    mutating func writeLog() {
        guard !self.transactions.log.isEmpty else { return }
        let log = self.transactions.log
        self.transactions.log = TransactionLog()
        let tag = self.diskTag(.transaction(.log(log)))
        self.store(.transactions(tag, log.changes))
    }

    /// Handles the disk's reply to a request of a transaction.
    mutating func onTransactionWork(_ work: TransactionWork, _ outcome: StorageOutcome) {
        switch work {
        case .log(let log):
            for tag in log.ended { self.transactions.underWay.remove(tag) }
            for (node, id, message) in log.letters { self.tell(node, id, message) }
        case .check(let part, let tail):
            guard part.phase == .checking else { return }
            if case .record(let stored, _) = outcome, RecordRules.fits(tail.record, onto: stored, name: tail.name) {
                return
            }
            self.refuse(part)
        case .compare(let part, let name, let digest): self.onCompared(name, in: part, expected: digest, outcome)
        case .merge(let name):
            if case .refused(.corrupt) = outcome, self.replaceCorruptByCommit(name) { return }
            _ = self.replicateOutcome(outcome, name)
        }
    }

    /// Restores the transactions that an earlier incarnation left on disk.
    mutating func recoverTransactions(_ records: [(id: TransactionID, record: TransactionRecord)]) {
        for (id, record) in records {
            let part =
                self.transactions.parts[id] ?? self.participate(in: id, record.kind == .entry ? .prepared : .unlocked)
            part.recoverAt = self.now.instant
            switch record {
            case .entry(let parties, let names, let records):
                (part.parties, part.names) = (parties, names)
                for name in names { _ = self.locks.grants.ask(part.lock, for: name) }
                self.keep(records, in: part)
            case .decision(let parties, let promised, let accepted, let outcome):
                (part.parties, part.promised, part.accepted) = (parties, promised, accepted)
                (part.outcome, part.hasDecision) = (outcome, true)
            }
        }
    }

    var transactionStatus: NodeStatus.Transactions {
        let open = self.transactions.parts.values.filter { $0.phase == .prepared }.sorted {
            ($0.since, $0.id) < ($1.since, $1.id)
        }
        var status = NodeStatus.Transactions()
        status.open = open.count
        for part in open.prefix(8) where self.now.instant.since(part.since) > .seconds(2) {
            guard let voters = part.parties.map({ self.voters(of: $0).nodes }) else { continue }
            let away = voters.filter { !self.answers($0) }
            let silent = part.attempt.map { attempt in voters.filter { !attempt.answered.contains($0) } }
            for node in (away.isEmpty ? silent ?? [part.id.coordinator] : away).prefix(Quorum.replicasMax) {
                let age = UInt64(self.now.instant.since(part.since).wholeMilliseconds)
                status.waits.append(
                    NodeStatus.TransactionWait(transaction: part.id.number, node: node, milliseconds: age))
            }
        }
        return status
    }

    /// Whether `node` is reachable and has not been silent for `silenceMost`.
    func answers(_ node: NodeID) -> Bool {
        self.isReachable(node)
            && self.peers.quiet.silence(of: node, at: self.now.instant) < TransactionState.silenceMost
    }
}

extension ClientResponse {
    /// The response to a successful `TransactionRequest`.
    static var transacted: ClientResponse { .stored(context: VersionVector(), acks: 0, needed: 0) }
}
