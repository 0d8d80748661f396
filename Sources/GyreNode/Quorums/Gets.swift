import GyreBase
import GyreCausality
import GyreMessages
import GyreRing
import GyreStorage
import NIOCore

/// Coordinates a get. It reads one record and R − 1 digests, asks for more only if they differ or are late, and repairs
/// stale replicas.
extension Node {
    /// Starts the local read and sends the requests to other replicas.
    mutating func beginGet(_ operation: GetOperation) {
        let index = self.gets.place(operation)
        self.gets[index].readAt = self.now.wall
        if operation.strictRequest != nil { self.gets[index].promised = self.promiseToWriters(of: operation.name) }
        // Mark the get as hedged, so that it never asks an extra replica. That replica would resend a large journal
        // (`isLoad`), or send a value that the caller does not need (`checksExistence`).
        if operation.readOptions.isLoad || operation.readOptions.skipsValues && operation.readOptions.checksExistence {
            self.gets[index].hedged = true
        }
        self.traces.keep(self.gets.tag(index))
        self.readLocally(index)
        let partner = self.peers.quiet.isEmpty ? nil : self.promptPeer(among: operation.replicas.owners)
        let preferred = partner.flatMap { operation.replicas.place(of: $0) }
        let step = self.gets[index].machine.start(own: operation.localIndex, preferred: preferred)
        self.follow(index, step)
    }

    /// Reads the object from the local disk, or its hint if this node is a fallback.
    private mutating func readLocally(_ index: Int) {
        let tag = StorageTag(rawValue: self.gets.tag(index))
        let name = self.gets[index].name
        if let target = self.gets[index].replicas.target(at: self.gets[index].localIndex) {
            self.store(.hint(tag, .read(target: target, name, .record)))
        } else {
            self.store(.read(tag, name, self.gets[index].readOptions.depth))
        }
    }

    /// Ends a get. If its local read is pending, the key goes into `lateReads`, so that corruption is still healed.
    private mutating func removeGet(_ index: Int) -> GetOperation {
        let localIndex = self.gets[index].localIndex
        if self.gets[index].machine.waiting.contains(localIndex),
            self.gets[index].replicas.target(at: localIndex) == nil,
            self.lateReads.count < self.options.inFlightMax
        {
            self.lateReads[self.gets.tag(index)] = self.gets[index].name
        }
        return self.gets.remove(index)
    }

    /// Handles the local disk's reply to a coordinated read.
    mutating func onLocalRead(_ tag: UInt64, _ outcome: StorageOutcome) {
        guard let index = self.gets.index(of: tag) else {
            if let name = self.lateReads.removeValue(forKey: tag), case .refused(.corrupt) = outcome {
                self.beginHeal(name)
            }
            return
        }
        let slot = self.gets[index].localIndex
        self.gets[index].localDisk = self.now.instant.since(self.gets[index].started)
        let step: GetMachine.Step
        switch outcome {
        case .record(let record, let digest):
            if self.gets[index].replicas.target(at: slot) != nil { self.tombstones.noteHintRead(by: tag) }
            step = self.gets[index].machine.onRecord(slot, record, digest.rawValue)
        case .absent:
            step = self.gets[index].machine.onRecord(slot, ByteBuffer(), 0)
        case .refused(let refusal):
            if refusal != .prepared, self.gets[index].replicas.target(at: slot) == nil {
                self.beginHeal(self.gets[index].name)
                self.gets[index].machine.corrupt.insert(slot)
            }
            step = self.gets[index].machine.onFailure(slot)
        default:
            preconditionFailure("storage answered a read with something else")
        }
        self.follow(index, step)
    }

    /// Handles another replica's reply to a fetch, which may belong to a get, a lock, a region shipment or a heal.
    mutating func onFetched(from node: NodeID, _ tag: UInt64, _ outcome: FetchOutcome) {
        guard let index = self.gets.index(of: tag) else {
            if self.locks.index(of: tag) != nil {
                return self.onLockedReadReply(from: node, tag, outcome)
            }
            self.settleEarlyWithdrawal(tag, at: node, isGranted: true)
            if OperationKind(tag: tag) == .region { return self.onShipmentFetched(tag, outcome) }
            return self.onHealFetched(from: node, tag, outcome)
        }
        guard let slot = self.gets[index].replicas.place(of: node), slot != self.gets[index].localIndex else { return }
        if self.gets[index].machine.digestAsked.contains(slot), !self.gets[index].hedged {
            self.peers.latencies.record(node, self.now.instant.since(self.gets[index].started))
        }
        if outcome != .absent, self.gets[index].replicas.target(at: slot) != nil {
            self.tombstones.noteHintRead(by: tag)
        }
        let step: GetMachine.Step
        switch outcome {
        case .digest(let digest): step = self.gets[index].machine.onDigest(slot, digest)
        case .absent: step = self.gets[index].machine.onRecord(slot, ByteBuffer(), 0)
        case .record(let record):
            if (try? Siblings(encoded: record)) == nil {
                self.counters.malformedMessages += 1
                step = self.gets[index].machine.onFailure(slot)
            } else {
                let digest = RecordDigest(of: record, name: self.gets[index].name)
                step = self.gets[index].machine.onRecord(slot, record, digest.rawValue)
            }
        case .corrupt, .overloaded:
            if outcome == .corrupt { self.gets[index].machine.corrupt.insert(slot) }
            step = self.gets[index].machine.onFailure(slot)
        }
        self.follow(index, step)
    }

    /// Performs the step that the `GetMachine` returned.
    private mutating func follow(_ index: Int, _ step: GetMachine.Step) {
        if step != .wait, self.gets[index].machine.hasDifferences, case .get(let get) = self.gets[index].strictRequest {
            let operation = self.removeGet(index)
            let digests = operation.machine.answered.map {
                ReplicaDigest(node: operation.replicas.node(at: $0), digest: operation.machine.digest(at: $0))
            }
            return self.getUnderLock(get, operation.target, deadline: operation.deadline, digests: digests)
        }
        if step != .wait, self.gets[index].readOptions.skipsValues, self.gets[index].machine.hasDifferences {
            // A record without its value must not take part in a merge or a repair.
            var operation = self.removeGet(index)
            operation.readOptions.skipsValues = false
            return self.restartGet(operation)
        }
        switch step {
        case .wait:
            return
        case .askDigest(let slots): self.ask(index, slots, whole: false)
        case .askRecord(let slots): self.ask(index, slots, whole: true)
        case .agreed(let record):
            let operation = self.removeGet(index)
            guard operation.readOptions.suffices(record) else { return self.readWhole(operation) }
            if self.mayRevive(record, after: operation), case .get(let get) = operation.strictRequest {
                // Not firm: a ballot promise that outlived this lock would force later gets to take the lock too.
                return self.getUnderLock(get, operation.target, deadline: operation.deadline, isFirm: false)
            }
            if record.readableBytes == 0,
                operation.machine.answered.intersection(operation.replicas.primaries).isEmpty
            {
                // Only fallbacks answered. They store only hints, so the key may still exist on its owners.
                self.counters.unavailable += 1
                let failure = Failure.unavailable(needed: UInt8(operation.machine.needed), got: 0)
                self.noteSlow(operation, isDone: false)
                return self.answer(operation.target, .failed(failure))
            }
            self.counters.readsAnswered += 1
            self.exchanges.noteClientRead(latency: self.now.instant.since(operation.started))
            self.reportFallbacks(of: operation)
            self.answer(
                operation.target, self.found(record, in: operation.name.bucket, operation.readOptions, self.now.wall))
            self.noteSlow(operation, isDone: true)
        case .differ:
            let operation = self.removeGet(index)
            let record = self.merged(operation.machine.records).encoded
            guard operation.readOptions.suffices(record) else { return self.readWhole(operation) }
            self.counters.readsAnswered += 1
            self.answer(
                operation.target, self.found(record, in: operation.name.bucket, operation.readOptions, self.now.wall))
            self.noteSlow(operation, isDone: true)
            self.reportFallbacks(of: operation)
            self.repair(operation, record)
        case .short(let got):
            let operation = self.removeGet(index)
            if operation.machine.corrupt.intersection(operation.replicas.primaries) == operation.replicas.all {
                self.answer(operation.target, .failed(.corrupt))
                return self.noteSlow(operation, isDone: false)
            }
            self.counters.unavailable += 1
            let failure = Failure.unavailable(needed: UInt8(operation.machine.needed), got: UInt8(got))
            self.answer(operation.target, .failed(failure))
            self.noteSlow(operation, isDone: false)
        }
    }

    /// Makes client-side caches drop the result of a get that has counted a fallback. Changes of hints are not reported,
    /// so nothing else might ever invalidate it. To the tracking nodes, this is a record that they have not seen yet.
    private mutating func reportFallbacks(of operation: GetOperation) {
        guard self.notices.reportsStored, !operation.machine.answered.subtracting(operation.replicas.primaries).isEmpty
        else { return }
        self.notices.fallbackReads += 1
        let digest = StableHash.xxh3(self.notices.fallbackReads, self.now.wall.milliseconds, seed: self.me.rawValue)
        self.event(.stored(operation.name, digest: digest, unindexedExpiry: nil))
    }

    /// Restarts a get to read the whole record, because the tail of the journal is not enough for the reader.
    private mutating func readWhole(_ operation: GetOperation) {
        var again = operation
        again.readOptions.after = nil
        again.readOptions.skipsValues = false
        self.restartGet(again)
    }

    private mutating func restartGet(_ operation: GetOperation) {
        var again = operation
        again.machine = GetMachine(
            reachable: self.reachablePlaces(operation.replicas), needed: operation.machine.needed,
            primaries: operation.machine.primaries, primariesNeeded: operation.machine.primariesNeeded,
            avoided: operation.machine.avoided, current: operation.machine.current)
        self.beginGet(again)
    }

    private mutating func ask(_ index: Int, _ slots: SlotSet, whole: Bool) {
        let tag = self.gets.tag(index)
        for slot in slots {
            if slot == self.gets[index].localIndex {
                self.readLocally(index)
                continue
            }
            let node = self.gets[index].replicas.node(at: slot)
            let name = self.gets[index].name
            if let target = self.gets[index].replicas.target(at: slot) {
                self.send(node, .fetchHint(tag: tag, target: target, name: name, whole: whole))
            } else {
                self.time(.read, tag, of: name, at: node)
                self.send(node, self.gets[index].readOptions.fetch(tag, name, whole: whole))
            }
        }
    }

    private func merged(_ records: SmallArray<(slot: Int, record: ByteBuffer)>) -> Siblings {
        var merged = Siblings()
        for (_, record) in records where record.readableBytes > 0 {
            // The records were validated when they arrived from the disk or a peer.
            if let siblings = try? Siblings(encoded: record) { merged.merge(siblings) }
        }
        return merged
    }

    /// Sends the merged record to every owner that answered with a stale one (Dynamo §5).
    private mutating func repair(_ operation: GetOperation, _ record: ByteBuffer) {
        let digest = RecordDigest(of: record, name: operation.name)
        let primaries = operation.replicas.primaries
        for slot in operation.machine.stale(against: digest.rawValue).intersection(primaries) {
            self.counters.readRepairs += 1
            self.repair(operation.name, at: operation.replicas.node(at: slot), with: record)
        }
    }

    /// Sends a record to an owner for merging, without waiting for an acknowledgment.
    mutating func repair(_ name: ObjectName, at owner: NodeID, with record: ByteBuffer) {
        guard owner == self.me else { return self.send(owner, .replicate(tag: 0, name: name, record: record)) }
        self.mergeRecord(record, of: name, from: .readRepair)
    }

    /// Builds the client's response from a record: the live siblings that have not expired, or only the context.
    mutating func found(
        _ record: ByteBuffer, in bucket: @autoclosure () -> ByteBuffer, _ readOptions: ReadOptions, _ wall: WallTime
    ) -> ClientResponse {
        if readOptions.isRaw, record.readableBytes > 0 { return .found(record: record) }
        let record = Siblings.withoutBallots(record)
        guard record.readableBytes > 0 else { return .notFound(context: VersionVector()) }
        guard let summary = try? Siblings.peek(record) else { return .failed(.corrupt) }
        if summary.hasExpiry, self.isTimeDisputed, Self.dependsOnTime(record) { return .failed(.clocksDisagree) }
        if !readOptions.knowsJournals, !readOptions.headOnly, summary.hasJournal,
            let siblings = try? Siblings(encoded: record),
            siblings.versions.contains(where: { $0.collectionKind == .list }),
            !self.shown(siblings, in: bucket(), at: wall, toWriter: false).versions.segments.isEmpty
        {
            return .failed(.longList)
        }
        // Converting a large journal would stall the node for seconds.
        if !readOptions.knowsJournals, !readOptions.headOnly, summary.hasJournal,
            let large = Siblings.largeJournal(in: record),
            !large.isExpired(at: wall)
        {
            return .failed(.longList)
        }
        let hidesJournals = summary.hasJournal && (!readOptions.knowsJournals || summary.versionCount > 1)
        if !readOptions.headOnly, summary.versionCount == 1, !hidesJournals,
            !summary.hasExpiry || Siblings.earliestExpiry(of: record).map({ $0 > wall }) ?? false
        {
            return .found(record: record)
        }
        guard let siblings = try? Siblings(encoded: record) else { return .failed(.corrupt) }
        var shown = self.shown(siblings, in: bucket(), at: wall, toWriter: readOptions.knowsJournals)
        if shown.versions.isEmpty {
            return .notFound(context: shown.context == .ofAbsence ? VersionVector() : shown.context)
        }
        if readOptions.headOnly { shown = shown.withoutValues() }
        guard hidesJournals else { return .found(record: shown.encoded) }
        // Converting the journal would drop the note that spares the reader from loading the fields.
        if readOptions.headOnly, summary.versionCount == 1, shown.versions[0].hasPermanentFields {
            return .found(record: shown.heads().encoded)
        }
        shown = shown.withoutJournals()
        return shown.hasJournal ? .failed(.corrupt) : .found(record: shown.encoded)
    }

    /// Ends gets that are past their deadline, hedges slow ones, and bypasses silent replicas.
    mutating func expireGets() {
        let now = self.now
        self.found.removeAll(keepingCapacity: true)
        let least = self.options.hedgeDelayLeast
        self.gets.indices(into: &self.found) { operation in
            now.instant >= min(operation.deadline, operation.lookAt)
                || (!operation.hedged && now.instant.since(operation.started) >= least)
        }
        for index in self.found {
            if now.instant >= self.gets[index].deadline {
                let operation = self.removeGet(index)
                self.counters.timeouts += 1
                let machine = operation.machine
                let got = min(machine.answered.count, machine.needed - 1)
                let failure = Failure.unavailable(needed: UInt8(machine.needed), got: UInt8(got))
                self.answer(operation.target, .failed(failure))
                self.noteSlow(operation, isDone: false)
            } else if now.instant >= self.gets[index].lookAt {
                self.passByQuietReaders(index)
            } else if self.isLate(index, at: now.instant) {
                self.gets[index].hedged = true
                let step = self.gets[index].machine.onSlow()
                if step != .wait { self.counters.hedges += 1 }
                self.follow(index, step)
            }
        }
    }

    /// Treats replicas that have been silent for too long as failed.
    private mutating func passByQuietReaders(_ index: Int) {
        let (now, tag) = (self.now.instant, self.gets.tag(index))
        self.gets[index].lookedAt = now
        for slot in self.gets[index].machine.waiting where slot != self.gets[index].localIndex {
            guard self.peers.quiet.look(at: self.gets[index].replicas.node(at: slot), now) >= QuietPeers.most else {
                continue
            }
            self.follow(index, self.gets[index].machine.onFailure(slot))
            if self.gets.index(of: tag) == nil { return }
        }
    }

    private mutating func isLate(_ index: Int, at now: Instant) -> Bool {
        let waited = now.since(self.gets[index].started)
        for slot in self.gets[index].machine.waiting {
            let bound =
                self.peers.latencies.bound(self.gets[index].replicas.node(at: slot)) ?? self.options.hedgeDelayLeast
            if waited > bound { return true }
        }
        return false
    }

    /// Replaces the unreachable `node` with another replica in each get, if one is left.
    mutating func failGets(at node: NodeID) {
        self.found.removeAll(keepingCapacity: true)
        self.gets.indices(into: &self.found) { operation in
            operation.replicas.place(of: node).map { operation.replicas.node(at: $0) == node } ?? false
        }
        for index in self.found {
            guard let slot = self.gets[index].replicas.place(of: node) else { continue }
            let step = self.gets[index].machine.onFailure(slot)
            self.follow(index, step)
        }
    }
}
