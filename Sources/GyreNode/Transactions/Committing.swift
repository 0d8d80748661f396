import GyreBase
import GyreCausality
import GyreMessages
import GyreStorage
import NIOCore

/// The coordinator's side of a commit: records, votes, the proposal, and hints for owners that took no part.
extension Node {
    mutating func commit(_ own: Coordination, _ writes: [WriteRequest]) {
        do { for write in writes { try self.makeRecord(of: write, in: own) } } catch { return self.abort(own, error) }
        // The next attempt closes the promise when it reads the key.
        guard !own.leavesPromiseOpen else { return self.abort(own, .conflict) }
        guard own.isCarried(by: { own.holder($0) != nil }) else { return self.failForOwners(own) }
        let full = own.holders.filter { !self.hasRoom(at: $0, for: own) }
        guard
            full.isEmpty || own.isCarried(by: { node in own.holder(node) != nil && !full.contains { $0.node == node } })
        else {
            let failure: Failure = self.includeSlowOwners(after: own) ? .conflict : .diskFull
            return self.abort(own, failure)
        }
        if let first = own.keys.first(where: { $0.record != nil })?.replicas {
            own.parties = Parties(holders: own.holders.map(\.node), deciders: first.readPlaces.map(first.node))
        }
        own.phase = .voting
        own.deadline = self.now.instant.advanced(by: Self.waitMost).advanced(by: own.transferTime * 2)
        guard !own.holders.isEmpty else { return self.end(own, .transacted) }
        guard let parties = own.parties else {
            if own.hasDeferredReads { return self.validateReads(of: own) }
            for holder in own.holders { self.ask(holder, own, .check(grant: holder.grant ?? 0)) }
            return
        }
        if self.mayCombineCommit(of: own) { own.combined = CombinedCommit() }
        for holder in own.holders where own.combined == nil || holder.node == self.me {
            self.askToPrepare(holder, own, parties)
        }
    }

    mutating func askToPrepare(_ holder: Coordination.Holder, _ own: Coordination, _ parties: Parties) {
        let records = own.records(of: holder)
        let grant = holder.grant ?? 0
        if let name = records.first?.name, own.bytes <= Self.timedBytesMax {
            self.time(.write, own.id.number, of: name, at: holder.node)
        }
        let reads = self.readsToValidate(at: holder, in: own)
        let completesQuorum = own.combined != nil && holder.node != self.me
        guard completesQuorum || !reads.isEmpty else {
            return self.ask(holder, own, .prepare(grant: grant, parties, records, need: own.diskNeed))
        }
        let preparation = VoteRequest.Preparation(
            parties: parties, records: records, need: own.diskNeed, completesQuorum: completesQuorum)
        self.ask(holder, own, .vote(VoteRequest(grant: grant, reads: reads, preparation: preparation)))
    }

    /// Whether a holder's disk takes its records, as far as this node knows.
    private func hasRoom(at holder: Coordination.Holder, for own: Coordination) -> Bool {
        guard let room = holder.fullDisk else {
            return holder.node != self.me || self.disk.fits(transaction: own.records(of: holder))
        }
        let records = own.records(of: holder)
        return room.takes(records.map(\.record), own.diskNeed) && room.fits(transaction: records)
    }

    /// Applies a write to what all holders have, under the dot of one of them. That one has issued no other dot for the key since it was read.
    private mutating func makeRecord(of write: WriteRequest, in own: Coordination) throws(Failure) {
        guard let place = own.places[write.name], let read = own.keys[place].read else {
            throw .badRequest("a transaction cannot write a key that it has not read")
        }
        if let failure = self.refusal(of: write) { throw failure }
        let (replicas, quorums) = (own.keys[place].replicas, own.keys[place].quorums)
        let needed = self.needed(by: write, in: quorums)?.all ?? quorums.each(\.writes)
        let tally = needed.tally(self.reachablePlaces(replicas), in: replicas.lists)
        guard tally.isEnough else { throw tally.failure }
        own.keys[place].least = own.keys[place].least.raised(to: needed)
        var update = Update.delete(seen: write.seen)
        let proposal = own.keys[place].proposal
        let limited = proposal == nil ? write : .put(write.asPut(limitedTo: read.record))
        if case .put(let put) = self.prepared(limited, after: read.record, at: read.at, latest: read.latest) {
            let isEnding = put.metadata.isEnding
            if !isEnding { own.diskNeed = min(own.diskNeed, put.diskNeed) }
            var holders = replicas.readPlaces.compactMap { own.holder(replicas.node(at: $0)) }.filter {
                let hasRoom = $0.fullDisk?.coordinates(put.diskNeed, bytes: put.value.readableBytes) ?? true
                return $0.dot != nil && (hasRoom || isEnding)
            }
            if let context = RecordRules.longContext(of: read.record) {
                self.noteLength(of: context, token: put.name.token)
                let preferred = holders.filter { holder in holder.dot.map { context.counter(of: $0.node) > 0 } ?? false
                }
                if !preferred.isEmpty { holders = preferred }
            }
            if let author = holders.first(where: { $0.node == self.me }) ?? holders.first, let dot = author.dot {
                if !own.authors.contains(author.node) { own.authors.append(author.node) }
                update = self.update(for: put, dot, proposal: proposal)
            } else {
                // Older programs give no dots when their disks are full, and must still delete.
                // A name that is used once claims no other write.
                let name = self.authors.drawTemporary()
                guard isEnding, let dot = self.dots.issue(as: name) else { throw .diskFull }
                update = self.update(for: put, dot, proposal: proposal)
            }
        }
        // Fails where the author's lock has ended, and a later dot of it was read.
        guard let record = RecordRules.updated(read.record, update, name: write.name) else { throw .conflict }
        own.keys[place].record = record
        own.bytes += record.readableBytes
        guard own.bytes <= TransactionLimits.bytesMax else {
            throw .tooLarge(limit: UInt64(TransactionLimits.bytesMax))
        }
    }

    /// A holder has prepared, or its locks still stand. With `hasAccepted`, it needs no proposal.
    mutating func onYes(_ own: Coordination, from node: NodeID, hasAccepted: Bool = false) {
        guard [.voting, .deciding, .committed].contains(own.phase), let holder = own.holder(node), !holder.hasVoted
        else { return }
        (holder.hasVoted, holder.question) = (true, nil)
        if own.phase == .committed { return self.hintMissing(own) }
        if own.phase == .deciding, let parties = own.parties, parties.deciders.contains(node) {
            if !hasAccepted { self.tell(node, own.id, .accept(parties, .first)) }
            self.onCombinedVote(own)
        }
        if own.phase == .voting, own.combined != nil, let parties = own.parties {
            invariant(node == self.me, "a holder has voted before it was asked")
            return self.proposeCombinedCommit(own, parties)
        }
        guard own.phase == .voting, own.isCarried(by: { own.holder($0)?.hasVoted ?? false }) else { return }
        guard let parties = own.parties else {
            self.letGo(own)
            return self.end(own, .transacted)
        }
        (own.phase, own.deadline) = (.deciding, self.now.instant.advanced(by: Self.waitMost))
        self.proposeCommit(of: own.id, parties, to: parties.deciders.filter { own.holder($0)?.hasVoted ?? false })
    }

    /// A holder will never prepare the transaction.
    mutating func onDeclined(_ own: Coordination, from node: NodeID, hasOtherRecords: Bool) {
        if hasOtherRecords, let holder = own.holder(node) { self.noteDifference(at: holder, in: own) }
        if self.abortIfAllDeclined(own, latest: node) { return }
        // The next attempt repairs the holder, so it need not pause as it does for missing owners.
        if hasOtherRecords, own.phase == .voting, !own.isCarried(by: { $0 != node && own.holder($0) != nil }) {
            return self.abort(own, .conflict)
        }
        self.passBy(node, in: own)
    }

    mutating func onDecided(_ own: Coordination, _ outcome: TransactionOutcome) {
        switch (own.phase, outcome) {
        case (.voting, .abort): self.abort(own, .conflict)
        case (.deciding, .abort) where self.isAbortCertain(of: own): self.end(own, .failed(.conflict))
        case (.deciding, .abort):
            // It may be that of a recovery which came after a commit was forgotten.
            self.end(own, .failed(.unknown(needed: UInt8(self.quorum.majority), got: 0)))
        case (.deciding, .commit):
            self.counters.transactionsCommitted += 1
            (own.phase, own.lookAt) = (.committed, self.now.instant)
            own.deadline = self.now.instant.advanced(by: self.options.lateWriteTimeout).advanced(by: own.transferTime)
            self.reply(own, .transacted)
            self.hintMissing(own)
        default: break
        }
    }

    /// A commit is forgotten only after every holder has learned of it. If this node is a holder, none was forgotten.
    private func isAbortCertain(of own: Coordination) -> Bool {
        // After the deadline, the others may have removed this node, and have finished without it.
        self.now.instant < own.deadline && own.parties?.holders.contains(self.me) == true
    }

    /// Keeps the next piece of the records for owners that have not prepared them, once no vote is waited for.
    mutating func hintMissing(_ own: Coordination) {
        let areAllIn = own.holders.allSatisfy(\.hasVoted)
        if areAllIn, own.passed.isEmpty { return self.end(own, .transacted) }
        guard areAllIn || self.now.instant >= own.deadline, self.diskWork.count < self.options.inFlightMax / 2 else {
            return
        }
        for key in own.keys.suffix(TransactionState.pieceMax) {
            guard let record = key.record else { continue }
            for node in key.replicas.owners where own.holder(node)?.hasVoted != true {
                if node == self.me {
                    self.repair(key.name, at: node, with: record)
                } else {
                    if !CatchUps.replacesHint(for: record) { self.probe(node, with: record, of: key.name) }
                    self.handoff.noteMissed(record, of: key.name, by: node, &self)
                }
            }
        }
        own.keys.removeLast(min(own.keys.count, TransactionState.pieceMax))
        if own.keys.isEmpty { self.end(own, .transacted) }
    }
}

extension Coordination {
    /// What is written of a holder's keys.
    fileprivate func records(of holder: Holder) -> [NamedRecord] {
        holder.places.compactMap { place in
            self.keys[place].record.map { NamedRecord(name: self.keys[place].name, record: $0) }
        }
    }
}
