import GyreBase
import GyreCausality
import GyreMessages
import GyreRing
import GyreStorage
import NIOCore

/// Coordinates a put or delete: writes to the local disk, then to the other replicas, and then answers the client.
///
/// A record is sent to other nodes only after it is durable on the local disk. A context entry
/// `(n, c)` covers all dots of node n up to counter c. That is correct only if n never loses a dot that another node
/// has seen (docs/internals/causality.md).
extension Node {
    /// Starts a write on the local disk. If this node is a fallback, it stores the write as a hint.
    mutating func beginWrite(_ request: ClientRequest, _ write: WriteRequest, _ admission: Admission) {
        if !self.transactions.parts.isEmpty, self.waitsForTransaction(write, admission) { return }
        if !self.ballots.sets.queues.isEmpty, self.joinDelegatedSets(write, admission) { return }
        let place = admission.localIndex
        let hintTarget = admission.replicas.target(at: place)
        let (id, name) = (write.id, write.name)
        guard let update = self.update(for: write, asFallbackFor: hintTarget, admission) else {
            self.counters.overloaded += 1
            return self.answer(admission.target, .failed(.overloaded))
        }
        let tag = self.insertPut(request, write, admission)
        self.traces.keep(tag)
        self.requestLog.begin(id, tag: tag)
        if admission.isStrict {
            let ballot = admission.proposal?.ballot ?? .zero
            self.ballots.pendingWrites.insert(PendingWrites.Write(tag: tag, name: name, ballot: ballot))
            if admission.proposal?.isPlainSet ?? false { self.lockForSet(tag, name) }
        }
        if admission.replicas.lists != nil { self.visit(.writeToBothBegun) }
        if let hintTarget {
            let hint = HintRequest.update(target: hintTarget, name, consume update, at: self.now.wall)
            self.store(.hint(StorageTag(rawValue: tag), hint))
        } else {
            self.store(.update(StorageTag(rawValue: tag), name, consume update))
        }
    }

    mutating func insertPut(_ request: ClientRequest, _ write: WriteRequest, _ admission: Admission) -> UInt64 {
        self.puts.insert(
            PutOperation(
                target: admission.target, request: request, id: write.id, name: write.name,
                replicas: admission.replicas,
                localIndex: admission.localIndex, isSloppy: admission.isSloppy, started: self.now.instant,
                deadline: admission.deadline,
                resendAt: self.now.halfWay(to: admission.deadline),
                machine: PutMachine(
                    replicas: admission.replicas.all, needed: admission.needed,
                    primaries: admission.replicas.primaries, primariesNeeded: admission.primariesNeeded,
                    lists: admission.replicas.lists), generation: self.ringChange.generation,
                ballot: admission.proposal?.ballot, holdsLock: admission.proposal?.isPlainSet ?? false))
    }

    /// Answers a repeated write from the request log, and returns false if the write is not in the log. This takes
    /// precedence over any refusal, because the node may since have lost ownership of the key or begun to shut down.
    mutating func answerAgain(_ id: RequestID, _ target: ReplyTarget) -> Bool {
        // A locked write reuses the ID of its request, so it is not a duplicate.
        if case .lock = target { return false }
        guard let entry = self.requestLog[id] else { return false }
        self.counters.deduplicated += 1
        switch entry {
        case .finished(let response):
            self.answer(target, response)
        case .delegated:
            self.answer(target, .failed(.unknown(needed: UInt8(self.quorum.writes), got: 0)))
        case .running(let tag):
            guard let index = self.puts.index(of: tag), self.puts[index].followers.count < 16 else {
                self.answer(target, .failed(.overloaded))
                return true
            }
            self.puts[index].followers.append(target)
        }
        return true
    }

    private mutating func update(for write: WriteRequest, asFallbackFor target: NodeID?, _ admission: Admission)
        -> Update?
    {
        var isPlainDelete = false
        if case .delete(let delete) = write {
            isPlainDelete = !self.showsOne(in: delete.name.bucket)
            if delete.seen == .blind || isPlainDelete && !self.hasAdoptedCurrent {
                return .delete(seen: delete.seen, now: self.now.wall)
            }
        }
        let fallbackAuthor = target.map { self.handoff.fallbackAuthor(for: $0, &self) }
        guard let dot = target == nil ? self.issueDot() : self.dots.issue(as: fallbackAuthor) else { return nil }
        if isPlainDelete {
            let time = self.clocks.cluster.date(at: self.now)
            let marker = Version(dot: dot, time: time, expiry: nil, metadata: Counter.ending, value: ByteBuffer())
            return .delete(seen: write.seen, now: self.now.wall, marker: marker)
        }
        let mayDelegate = target == nil && self.mayDelegate(write, admission)
        return self.update(for: write.asPut, dot, proposal: admission.proposal, mayDelegate: mayDelegate)
    }

    /// Builds the storage update that applies `put` with the given dot.
    mutating func update(for put: PutRequest, _ dot: Dot, proposal: WriteProposal?, mayDelegate: Bool = false) -> Update
    {
        let standard = self.buckets.table.properties(of: put.name.bucket)?.timeToLiveMilliseconds
        let expiry = (put.timeToLiveMilliseconds ?? standard).flatMap { span -> WallTime? in
            guard span != PutRequest.forever else { return nil }
            // An expiry that has passed is treated as the shortest TTL.
            if let exact = put.exactExpiry { return max(exact, WallTime(milliseconds: self.now.wall.milliseconds + 1)) }
            let (end, overflow) = self.now.wall.milliseconds.addingReportingOverflow(span)
            return WallTime(milliseconds: overflow ? .max : end)
        }
        let beginsJournal =
            (put.value.readableBytes > self.options.wholeBytesMax || put.metadata.trim != nil
                || put.metadata.isOfLongList(put.value))
            && put.metadata.shownFields.isEmpty
            && !put.metadata.isEnding && !put.metadata.isAppending
            && Collection.Kind(put.metadata) != nil
        let metadata = beginsJournal ? self.metadata(ofWhole: put).appending(to: .start) : put.metadata
        let version = Version(
            dot: dot, time: put.time ?? self.clocks.cluster.date(at: self.now), expiry: expiry, metadata: metadata,
            value: put.value)
        return .put(
            version, seen: proposal == nil ? Counter.superseded(by: put.metadata, seen: put.seen) : put.seen,
            ifAbsent: put.ifAbsent,
            now: self.now.wall, collecting: self.collectingTime(for: put), isDated: put.time != nil,
            byRules: self.followsRules(put), skipsClientLimits: put.skipsClientLimits, proposal: proposal,
            mayDelegate: mayDelegate)
    }

    /// The time before which `put` removes expired plain values; nil in a bucket with `conflicts=lww`.
    private mutating func collectingTime(for put: PutRequest) -> WallTime? {
        if self.showsOne(in: put.name.bucket) { return nil }
        // An increment must build on the value that a reader sees, and not on a later sibling that has expired.
        if put.metadata.increment != nil { return self.now.wall }
        return self.clocks.watch.isSteady(at: self.now) ? self.collectedBefore(self.now) : .ended
    }

    /// Handles the local disk's reply to a coordinated write.
    mutating func onLocalWrite(_ tag: UInt64, _ outcome: StorageOutcome) {
        guard let index = self.puts.index(of: tag) else { return }
        switch outcome {
        case .updated(let record, _, let context, let change):
            if self.puts[index].replicas.target(at: self.puts[index].localIndex) == nil {
                self.noteChange(change, of: self.puts[index].name)
                self.authors.written.insert(self.puts[index].name.token)
                self.noteLength(of: context, in: self.puts[index].name)
            } else {
                self.handoff.onHintStored(
                    for: self.puts[index].replicas.owners.node(at: self.puts[index].localIndex), &self)
            }
            self.puts[index].stored = (record, context)
            self.puts[index].localDisk = self.now.instant.since(self.puts[index].started)
            if self.puts[index].replicas.lists != nil { self.visit(.writeToBothOwnDisk) }
            if self.puts[index].machine.isAnswered {
                self.noteSilent(self.puts[index], -1)
                // The client timed out on a slow disk, but the write was stored, so it is replicated like any other.
                self.writes.answeredBytes += record.readableBytes
                self.puts[index].deadline = self.now.instant.advanced(by: self.options.lateWriteTimeout)
            }
            self.puts[index].lookAt = self.now.instant.advanced(by: QuietPeers.checkInterval)
            let verdict = self.puts[index].machine.onAck(self.puts[index].localIndex)
            self.conclude(index, verdict)
            for place in self.puts[index].replicas.all where place != self.puts[index].localIndex {
                if self.isReachable(self.puts[index].replicas.node(at: place)) {
                    self.sendRecord(index, place)
                } else {
                    self.onPlaceFailed(index, place)
                }
            }
            self.endIfComplete(index)
        case .refused(let refusal):
            self.onLocalRefusal(index, refusal)
        default:
            preconditionFailure("storage answered an update with something else")
        }
    }

    /// Sends the record to the owner or fallback at `place`.
    private mutating func sendRecord(_ index: Int, _ place: Int) {
        guard let stored = self.puts[index].stored else { return }
        let tag = self.puts.tag(index)
        let name = self.puts[index].name
        let node = self.puts[index].replicas.node(at: place)
        if let target = self.puts[index].replicas.target(at: place) {
            if Siblings.isTail(stored.record) { return self.onPlaceFailed(index, place) }
            self.send(node, .hint(tag: tag, target: target, name: name, record: stored.record))
        } else {
            self.sendCopy(index, stored.record, to: node)
        }
    }

    private mutating func sendCopy(_ index: Int, _ record: ByteBuffer, to owner: NodeID) {
        let need = self.puts[index].request.diskNeed
        let role: RecordRole = self.puts[index].ballot == nil ? .copy : .proposal
        let tag = self.puts.tag(index)
        let name = self.puts[index].name
        if record.readableBytes <= Self.timedBytesMax { self.time(.write, tag, of: name, at: owner) }
        self.send(owner, .replicate(tag: tag, name: name, record: record, need: need, role: role))
    }

    /// Handles a replica that will not acknowledge the write. A fallback is asked if one is available. Otherwise this
    /// node stores a hint, which does not count toward W but lets the owner catch up when it returns.
    private mutating func onPlaceFailed(_ index: Int, _ place: Int) {
        guard self.puts[index].machine.waiting.contains(place) else { return }
        if self.askFallback(index, place) { return }
        let verdict = self.puts[index].machine.onFailure(place)
        self.leaveHint(index, place)
        self.conclude(index, verdict)
    }

    /// Sends the write to a fallback for `place`. Returns false if fallbacks are not allowed or none is available.
    private mutating func askFallback(_ index: Int, _ place: Int) -> Bool {
        // Limit the attempts: fallbacks can refuse too, and overloaded nodes would otherwise be asked forever.
        guard !self.puts[index].machine.isAnswered, self.puts[index].isSloppy,
            self.puts[index].fallbacks < self.quorums.replicasMost,
            let fallback = self.fallback(besides: self.puts[index].replicas, for: self.puts[index].name.token)
        else { return false }
        self.puts[index].replicas.replace(place, by: fallback)
        self.puts[index].machine.onFallback(place)
        self.puts[index].fallbacks += 1
        self.counters.fallbacks += 1
        if !self.puts[index].replicas.readPlaces.contains(place) { self.visit(.standInForNewOwner) }
        self.sendRecord(index, place)
        return true
    }

    /// How long a replica may be silent before a fallback replaces it. This exceeds the interval between probes.
    private static let fallbackDelay = TimeSpan.milliseconds(750)
    /// How long replicas may be silent after fallbacks have been asked.
    private static let fallbackTimeout = TimeSpan.milliseconds(500)

    /// Replaces silent replicas with fallbacks if W cannot be reached without them. If that does not help, the client
    /// is told that the outcome is unknown, and the write continues.
    private mutating func passByQuietReplicas(_ index: Int) {
        let now = self.now.instant
        let machine = self.puts[index].machine
        self.puts[index].lookAt = machine.isAnswered ? .distantFuture : now.advanced(by: QuietPeers.checkInterval)
        guard !machine.isAnswered else { return }
        let most = self.puts[index].hasPassedBy ? Self.fallbackTimeout : QuietPeers.most
        var (quiet, lost) = (SlotSet(), SlotSet())
        for place in machine.waiting {
            let span = self.peers.quiet.look(at: self.puts[index].replicas.node(at: place), now)
            if span >= Self.fallbackDelay { quiet.insert(place) }
            if span >= most { lost.insert(place) }
        }
        if !self.puts[index].hasPassedBy, machine.primariesNeeded == 0, machine.needs(quiet) {
            for place in quiet where self.askFallback(index, place) { self.puts[index].hasPassedBy = true }
            if self.puts[index].hasPassedBy { return self.endIfComplete(index) }
        }
        guard machine.needs(lost) else { return }
        self.counters.timeouts += 1
        self.conclude(index, self.puts[index].machine.onDeadline())
        self.endIfComplete(index)
    }

    /// Stores a hint for the owner at `place`, which missed the write.
    private mutating func leaveHint(_ index: Int, _ place: Int) {
        guard let stored = self.puts[index].stored else { return }
        let owner = self.puts[index].replicas.owners.node(at: place)
        guard owner != self.me else { return }
        self.handoff.noteMissed(stored.record, of: self.puts[index].name, by: owner, &self)
    }

    private mutating func onLocalRefusal(_ index: Int, _ refusal: StorageRefusal) {
        if self.puts[index].holdsLock { return self.repeatSetUnderLock(index) }
        let hasLongContext = if case .longContext = refusal { true } else { false }
        self.endUnqueuedSet(index, mayOvertake: !hasLongContext)
        let operation = self.puts.remove(index)
        if operation.machine.isAnswered {
            self.noteSilent(operation, -1)
            self.writes.answered -= 1
            return
        }
        self.requestLog.forget(operation.id)
        let failure: Failure
        switch refusal {
        case .longContext(let context): return self.delegate(operation, context: context)
        case .contextFull: failure = .fullVectorClock
        case .exists: failure = .exists
        case .hasSiblings: failure = .unresolvedSiblings
        case .journalChanged, .behind, .outbid, .promised, .superseded: failure = .conflict
        case .prepared: failure = .overloaded
        case .hintsFull:
            self.counters.hintsRefused += 1
            failure = .overloaded
        case .tooManySiblings(let limit): failure = .tooLarge(.siblings, Int(limit))
        case .recordTooLarge(let limit): failure = .tooLarge(.recordBytes, Int(limit))
        case .corrupt, .dotCovered, .malformed:
            // The local record does not reliably show the key's history, so another owner coordinates the write.
            if refusal == .corrupt { self.beginHeal(operation.name) }
            if operation.target.mayForward, operation.followers.isEmpty,
                operation.replicas.owners.contains(where: { $0 != self.me && self.isReachable($0) })
            {
                return self.forward(
                    operation.request, operation.target, replicas: operation.replicas,
                    needed: UInt8(operation.machine.needed), deadline: operation.deadline)
            }
            failure = .corrupt
        }
        for target in [operation.target] + operation.followers {
            self.answer(target, .failed(failure))
        }
    }

    /// Handles another replica's reply to a coordinated write.
    mutating func onReplicated(from node: NodeID, _ tag: UInt64, _ outcome: ReplicateOutcome) {
        guard let index = self.puts.index(of: tag), let place = self.puts[index].replicas.place(of: node) else {
            if let lock = self.locks.index(of: tag) { return self.onConfirmed(lock, by: node, outcome) }
            return self.handoff.onDelivered(to: node, tag, outcome, &self)
        }
        guard self.puts[index].stored != nil else { return }
        switch outcome {
        case .durable: self.conclude(index, self.puts[index].machine.onAck(place))
        case .superseded, .overwritten, .outbid, .uncounted:
            guard self.puts[index].machine.waiting.contains(place) else { return }
            if outcome == .superseded { self.puts[index].superseded.insert(place) }
            if self.handlesRefusalOfSet(index, at: place, outcome) { return }
            if outcome == .outbid { self.leaveHint(index, place) }
            self.conclude(index, self.puts[index].machine.onFailure(place))
        case .overloaded, .corrupt, .malformed, .hintsFull: self.onPlaceFailed(index, place)
        }
        self.endIfComplete(index)
    }

    /// Answers the client once there is a verdict. The operation continues until every replica has answered or timed
    /// out, so that each owner that misses the write gets a hint.
    private mutating func conclude(_ index: Int, _ verdict: PutMachine.Verdict) {
        if case .pending = verdict { return }
        self.endUnqueuedSet(index, mayOvertake: true)
        if case .region = self.puts[index].target {
            let response: ClientResponse = if case .stored = verdict { .transacted } else { .failed(.timeout) }
            self.answer(self.puts[index].target, response)
        } else {
            self.answerClient(index, verdict)
        }
        self.writes.answered += 1
        if let stored = self.puts[index].stored {
            self.writes.answeredBytes += stored.record.readableBytes
        } else {
            self.noteSilent(self.puts[index], 1)
        }
        if case .stored = verdict {
            self.unlockSet(index, hasFailed: false)
        } else {
            if self.puts[index].holdsLock, case .client = self.puts[index].target {
                self.noteFailedSet(of: self.puts[index].name)
            }
            self.unlockSet(index, hasFailed: true)
        }
    }

    private mutating func answerClient(_ index: Int, _ verdict: PutMachine.Verdict) {
        let response: ClientResponse
        let needed = UInt8(self.puts[index].machine.needed)
        switch verdict {
        case .pending:
            return
        case .stored(let acks):
            self.counters.writesStored += 1
            self.announce(self.puts[index].request, self.puts[index].target)
            if self.puts[index].replicas.lists != nil { self.visit(.writeToBothAnswered) }
            let context = self.puts[index].stored?.context ?? VersionVector()
            response = .stored(context: context, acks: UInt8(acks), needed: needed)
        case .unknown(let acks):
            self.counters.writesUnknown += 1
            response = .failed(.unknown(needed: needed, got: UInt8(acks)))
        }
        self.exchanges.noteClientWrite(latency: self.now.instant.since(self.puts[index].started))
        self.requestLog.finish(self.puts[index].id, response, at: self.now.instant)
        self.answer(self.puts[index].target, response)
        for target in self.puts[index].followers { self.answer(target, response) }
        let isDone = if case .stored = response { true } else { false }
        // Check first, because passing the operation to `noteSlow` copies it.
        if self.isSlow(since: self.puts[index].started) {
            self.noteSlow(self.puts[index], isDone: isDone)
        }
    }

    /// Updates `WriteLoad` for a put that was answered but still waits for the local disk. `change` is 1 when that wait
    /// begins and -1 when it ends. The put's value stays in memory, so it counts toward the memory limit.
    private mutating func noteSilent(_ operation: PutOperation, _ change: Int) {
        self.writes.silent += change
        self.writes.silentBytes += change * operation.request.valueBytes
    }

    /// Ends an answered write when no replica is outstanding, or when too many answered writes are in memory.
    private mutating func endIfComplete(_ index: Int) {
        guard self.puts[index].machine.isAnswered else { return }
        let isComplete = self.puts[index].machine.waiting.isEmpty
        let isTooMuch =
            self.writes.answered > self.options.answeredMax || self.writes.answeredBytes > self.options.answeredBytesMax
        guard isComplete || isTooMuch else { return }
        self.end(index)
    }

    private mutating func end(_ index: Int) {
        for place in self.puts[index].machine.waiting { self.leaveHint(index, place) }
        self.copyToSuperseded(index)
        self.writes.answered -= 1
        self.writes.answeredBytes -= self.puts[index].stored?.record.readableBytes ?? 0
        self.puts.discard(index)
    }

    /// Ends puts that are past their deadline, resends unacknowledged records once, and bypasses silent replicas.
    mutating func expirePuts() {
        let now = self.now
        self.found.removeAll(keepingCapacity: true)
        self.puts.indices(into: &self.found) { now.instant >= min($0.resendAt, $0.lookAt, $0.deadline) }
        let late = self.found
        for index in late {
            if now.instant >= self.puts[index].deadline {
                if !self.puts[index].machine.isAnswered { self.counters.timeouts += 1 }
                self.conclude(index, self.puts[index].machine.onDeadline())
                if self.puts[index].stored != nil {
                    self.end(index)
                } else {
                    // The operation must remain until the local disk has reported its result.
                    self.puts[index].deadline = .distantFuture
                    self.puts[index].resendAt = .distantFuture
                }
            } else if now.instant >= self.puts[index].lookAt {
                self.passByQuietReplicas(index)
            } else if self.puts[index].stored != nil {
                self.puts[index].resendAt = .distantFuture
                for place in self.puts[index].machine.waiting where place != self.puts[index].localIndex {
                    self.sendRecord(index, place)
                }
            }
        }
    }

    /// Stops waiting for acknowledgments from `node`, which has become unreachable.
    mutating func failPuts(at node: NodeID) {
        self.found.removeAll(keepingCapacity: true)
        self.puts.indices(into: &self.found) { operation in
            guard operation.stored != nil, let place = operation.replicas.place(of: node) else { return false }
            return operation.replicas.node(at: place) == node && operation.machine.waiting.contains(place)
        }
        let concerned = self.found
        for index in concerned {
            guard let place = self.puts[index].replicas.place(of: node) else { continue }
            self.onPlaceFailed(index, place)
            self.endIfComplete(index)
        }
    }
}
