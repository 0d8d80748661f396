import GyreBase
import GyreCausality
import GyreMessages
import GyreStorage
import NIOCore

/// The coordinator's side of a commit: records, votes, the proposal, and hints for owners that took no part.
extension Node {
    /// Builds the records of these writes. If that fails, aborts the transaction and returns false.
    mutating func add(_ writes: [WriteRequest], to coordination: Coordination) -> Bool {
        do { for write in writes { try self.makeRecord(of: write, in: coordination) } } catch {
            self.abort(coordination, error)
            return false
        }
        return true
    }

    mutating func commit(_ coordination: Coordination, _ writes: [WriteRequest]) {
        guard self.add(writes, to: coordination) else { return }
        // Abort if a key that is only read has an unfinished ballot promise. The next attempt's read resolves it.
        guard !coordination.leavesPromiseOpen else { return self.abort(coordination, .conflict) }
        guard coordination.isCarried(by: { coordination.holder($0) != nil }) else {
            return self.failForOwners(coordination)
        }
        let full = coordination.holders.filter { !self.hasRoom(at: $0, for: coordination) }
        guard
            full.isEmpty
                || coordination.isCarried(by: { node in
                    coordination.holder(node) != nil && !full.contains { $0.node == node }
                })
        else {
            let failure: Failure = self.includeSlowOwners(after: coordination) ? .conflict : .diskFull
            return self.abort(coordination, failure)
        }
        if let place = coordination.keys.indices.first(where: { coordination.keys[$0].record != nil }) {
            let first = coordination.keys[place].replicas
            coordination.parties = Parties(
                holders: coordination.holders.map(\.node), deciders: first.readPlaces.map(first.node))
        }
        coordination.phase = .voting
        // A silent holder is skipped earlier, so the deadline can allow for holders that are much slower than usual.
        let timeout = Self.waitMost + coordination.transferTime * 2 + coordination.workTime * 4
        coordination.deadline = self.now.instant.advanced(by: timeout)
        guard !coordination.holders.isEmpty else { return self.end(coordination, .transacted) }
        guard let parties = coordination.parties else {
            if coordination.hasDeferredReads { return self.validateReads(of: coordination) }
            for holder in coordination.holders { self.ask(holder, coordination, .check(grant: holder.grant ?? 0)) }
            return
        }
        if self.mayCombineCommit(of: coordination) { coordination.combined = CombinedCommit() }
        for holder in coordination.holders where coordination.combined == nil || holder.node == self.me {
            self.askToPrepare(holder, coordination, parties)
        }
    }

    mutating func askToPrepare(_ holder: Coordination.Holder, _ coordination: Coordination, _ parties: Parties) {
        let records = coordination.records(of: holder)
        let grant = holder.grant ?? 0
        if let name = records.first?.name, coordination.bytes <= Self.timedBytesMax {
            self.time(.write, coordination.id.number, of: name, at: holder.node)
        }
        let reads = self.readsToValidate(at: holder, in: coordination)
        let completesQuorum = coordination.combined != nil && holder.node != self.me
        guard completesQuorum || !reads.isEmpty else {
            return self.ask(holder, coordination, .prepare(grant: grant, parties, records, need: coordination.diskNeed))
        }
        let preparation = VoteRequest.Preparation(
            parties: parties, records: records, need: coordination.diskNeed, completesQuorum: completesQuorum)
        self.ask(holder, coordination, .vote(VoteRequest(grant: grant, reads: reads, preparation: preparation)))
    }

    /// Whether a holder's disk has room for its records, as far as this node knows.
    private func hasRoom(at holder: Coordination.Holder, for coordination: Coordination) -> Bool {
        guard let room = holder.fullDisk else {
            return holder.node != self.me || self.disk.fits(transaction: coordination.records(of: holder))
        }
        let records = coordination.records(of: holder)
        return room.takes(records.map(\.record), coordination.diskNeed) && room.fits(transaction: records)
    }

    /// The put that carries out `write` on `record`, or nil for a delete that leaves no marker.
    private mutating func put(
        for write: WriteRequest, after record: ByteBuffer, at time: WallTime, isStrict: Bool
    ) -> PutRequest? {
        var write = write
        if isStrict {
            var put = write.asPut
            put.limit(to: record)
            if self.isPreparedByStore(put, after: record) { return put }
            write = .put(put)
        }
        guard case .put(let put) = self.prepared(write, after: record, at: time) else { return nil }
        return put
    }

    /// Builds the new record by applying a write to the record that was read. The write uses the dot of one holder, the
    /// author, which has issued no other dot for the key since the read.
    private mutating func makeRecord(of write: WriteRequest, in coordination: Coordination) throws(Failure) {
        guard let place = coordination.place(of: write.name), let read = coordination.keys[place].read else {
            throw .badRequest("a transaction cannot write a key that it has not read")
        }
        if let failure = self.refusal(of: write) { throw failure }
        let (replicas, quorums) = (coordination.keys[place].replicas, coordination.keys[place].quorums)
        let needed = self.needed(by: write, in: quorums)?.all ?? quorums.each(\.writes)
        let tally = needed.tally(self.reachablePlaces(replicas), in: replicas.lists)
        guard tally.isEnough else { throw tally.failure }
        coordination.keys[place].least = coordination.keys[place].least.raised(to: needed)
        var update = Update.delete(seen: write.seen)
        let proposal = coordination.keys[place].proposal
        if let put = self.put(
            for: write, after: read.record, at: read.at, isStrict: proposal != nil)
        {
            let isEnding = put.metadata.isEnding
            if !isEnding { coordination.diskNeed = min(coordination.diskNeed, put.diskNeed) }
            var holders: [Coordination.Holder] = []
            holders.reserveCapacity(replicas.owners.count)
            for place in replicas.readPlaces {
                guard let holder = coordination.holder(replicas.node(at: place)), holder.dot != nil else { continue }
                let hasRoom = holder.fullDisk?.coordinates(put.diskNeed, bytes: put.value.readableBytes) ?? true
                if hasRoom || isEnding { holders.append(holder) }
            }
            if let context = RecordRules.longContext(of: read.record) {
                self.noteLength(of: context, in: put.name)
                let preferred = holders.filter { holder in holder.dot.map { context.counter(of: $0.node) > 0 } ?? false
                }
                if !preferred.isEmpty { holders = preferred }
            }
            guard let author = holders.first(where: { $0.node == self.me }) ?? holders.first, let dot = author.dot
            else { throw .diskFull }
            if !coordination.authors.contains(author.node) { coordination.authors.append(author.node) }
            update = self.update(for: put, dot, proposal: proposal)
        }
        // This fails if the record already covers the dot, because the author lost its lock and wrote the key again.
        guard let record = RecordRules.updated(read.record, update, name: write.name) else {
            let isFull = RecordRules.longContext(of: read.record)?.entries.count == VersionVector.actorsMax
            throw isFull ? .fullVectorClock : .conflict
        }
        coordination.keys[place].record = record
        coordination.bytes += record.readableBytes
        guard coordination.bytes <= TransactionLimits.bytesMax else {
            throw .tooLarge(.transactionBytes, TransactionLimits.bytesMax)
        }
    }

    /// Handles a yes vote: the holder has prepared, or its locks still stand. With `hasAccepted`, it has also accepted
    /// the commit and needs no proposal.
    mutating func onYes(_ coordination: Coordination, from node: NodeID, hasAccepted: Bool = false) {
        guard [.voting, .deciding, .committed].contains(coordination.phase), let holder = coordination.holder(node),
            !holder.hasVoted
        else { return }
        (holder.hasVoted, holder.question) = (true, nil)
        if coordination.phase == .committed { return self.hintMissing(coordination) }
        if coordination.phase == .deciding, let parties = coordination.parties, parties.deciders.contains(node) {
            if !hasAccepted { self.tell(node, coordination.id, .accept(parties, .first)) }
            self.onCombinedVote(coordination)
        }
        if coordination.phase == .voting, coordination.combined != nil, let parties = coordination.parties {
            invariant(node == self.me, "a holder has voted before it was asked")
            return self.proposeCombinedCommit(coordination, parties)
        }
        guard coordination.phase == .voting, coordination.isCarried(by: { coordination.holder($0)?.hasVoted ?? false })
        else { return }
        guard let parties = coordination.parties else {
            self.releaseGrants(coordination)
            return self.end(coordination, .transacted)
        }
        coordination.phase = .deciding
        coordination.deadline = self.now.instant.advanced(by: Self.waitMost + coordination.workTime)
        self.proposeCommit(
            of: coordination.id, parties, to: parties.deciders.filter { coordination.holder($0)?.hasVoted ?? false })
    }

    /// Handles a holder's statement that it will never prepare the transaction.
    mutating func onDeclined(_ coordination: Coordination, from node: NodeID, hasOtherRecords: Bool) {
        if hasOtherRecords, let holder = coordination.holder(node) { self.noteDifference(at: holder, in: coordination) }
        if self.abortIfAllDeclined(coordination, latest: node) { return }
        // Abort at once, without the pause of `failForOwners`, because the next attempt repairs the holder.
        if hasOtherRecords, coordination.phase == .voting,
            !coordination.isCarried(by: { $0 != node && coordination.holder($0) != nil })
        {
            return self.abort(coordination, .conflict)
        }
        self.passBy(node, in: coordination)
    }

    mutating func onDecided(_ coordination: Coordination, _ outcome: TransactionOutcome) {
        switch (coordination.phase, outcome) {
        case (.voting, .abort): self.abort(coordination, .conflict)
        case (.deciding, .abort) where self.isAbortCertain(of: coordination): self.end(coordination, .failed(.conflict))
        case (.deciding, .abort):
            // The abort may come from a recovery that ran after the commit was applied and forgotten.
            self.end(coordination, .failed(.unknown(needed: UInt8(self.quorum.majority), got: 0)))
        case (.deciding, .commit):
            self.counters.transactionsCommitted += 1
            (coordination.phase, coordination.lookAt) = (.committed, self.now.instant)
            coordination.deadline = self.now.instant.advanced(by: self.options.lateWriteTimeout).advanced(
                by: coordination.transferTime)
            self.reply(coordination, .transacted)
            self.hintMissing(coordination)
        default: break
        }
    }

    /// Whether an `abort` outcome proves that the transaction did not commit. A recovery also reports `abort` for a
    /// commit that the deciders have forgotten. They forget it only after every holder has learned of it, so the abort
    /// is certain if this node is a holder.
    private func isAbortCertain(of coordination: Coordination) -> Bool {
        // After the deadline, the others may have removed this node, and have finished without it.
        self.now.instant < coordination.deadline && coordination.parties?.holders.contains(self.me) == true
    }

    /// Stores the next batch of records as hints for the owners that have not prepared them. Does nothing until all
    /// votes have arrived or the deadline has passed.
    mutating func hintMissing(_ coordination: Coordination) {
        let areAllIn = coordination.holders.allSatisfy(\.hasVoted)
        if areAllIn, coordination.passed.isEmpty { return self.end(coordination, .transacted) }
        guard areAllIn || self.now.instant >= coordination.deadline, self.diskWork.count < self.options.inFlightMax / 2
        else {
            return
        }
        for key in coordination.keys.suffix(TransactionLimits.pieceKeys) {
            guard let record = key.record else { continue }
            for node in key.replicas.owners where coordination.holder(node)?.hasVoted != true {
                if node == self.me {
                    self.repair(key.name, at: node, with: record)
                } else {
                    if !CatchUps.replacesHint(for: record) { self.probe(node, with: record, of: key.name) }
                    self.handoff.noteMissed(record, of: key.name, by: node, &self)
                }
            }
        }
        coordination.keys.removeLast(min(coordination.keys.count, TransactionLimits.pieceKeys))
        if coordination.keys.isEmpty { self.end(coordination, .transacted) }
    }
}

extension Coordination {
    /// The records that the transaction writes to a holder's keys.
    fileprivate func records(of holder: Holder) -> [NamedRecord] {
        var records: [NamedRecord] = []
        records.reserveCapacity(holder.places.count)
        for place in holder.places {
            if let record = self.keys[place].record {
                records.append(NamedRecord(name: self.keys[place].name, record: record))
            }
        }
        return records
    }
}
