import GyreBase
import GyreCausality
import GyreMessages
import GyreStorage

/// A holder's side of a `VoteRequest`: it promises the ballots, compares its records, and then votes.
extension Node {
    mutating func onVote(_ id: TransactionID, _ request: VoteRequest) {
        guard let part = self.transactions.parts[id] else {
            return self.tell(id.coordinator, id, .declined(hasOtherRecords: false))
        }
        self.noteCoordinator(of: part)
        switch part.phase {
        case .locking: if part.voteRequest == nil { self.beginValidation(of: request, in: part) }
        case .checking: break
        case .prepared, .merging:
            self.tellVote(of: part, withAcceptance: request.preparation?.completesQuorum ?? false)
        case .unlocked:
            // The coordinator may abort on `declined`, so a holder that may have accepted the commit must not send it.
            if let outcome = part.outcome {
                self.tell(id.coordinator, id, .outcome(outcome))
            } else if part.accepted == nil {
                self.tell(id.coordinator, id, .declined(hasOtherRecords: false))
            }
        }
    }

    /// Sends the vote to the coordinator as soon as the prepared records are on disk.
    mutating func tellVote(of part: Participation, withAcceptance: Bool) {
        let vote: TransactionMessage = withAcceptance && part.accepted == .first ? .accepted(.zero) : .yes
        self.tellWhenDurable(part.id.coordinator, part.id, vote)
    }

    private mutating func beginValidation(of request: VoteRequest, in part: Participation) {
        guard part.grant == request.grant, part.answer != nil,
            request.reads.allSatisfy({ $0.position < part.names.count })
        else { return self.decline(part, hasOtherRecords: false) }
        part.voteRequest = request
        part.uncompared = request.reads[...]
        for read in request.reads {
            let name = part.names[Int(read.position)]
            guard self.mayPromise(for: name) else { return self.decline(part, hasOtherRecords: false) }
            guard self.promiseTentatively(read.ballot, for: name, to: part) else {
                if part.id.coordinator != self.me { self.tellBallotCounter(to: part.id.coordinator) }
                return self.decline(part, hasOtherRecords: true)
            }
            // The comparison must see every write that was accepted before the promise.
            for tag in self.ballots.pendingWrites.tags(of: name) { self.wait(for: tag, part) }
            let promised = self.promiseToEndedLocks(of: name)
            if promised > .zero { part.earlierPromises[name] = promised }
        }
        if !part.earlierPromises.isEmpty {
            for written in request.preparation?.records ?? [] { part.earlierPromises[written.name] = nil }
        }
        if part.pending == 0 { self.continueValidation(of: request, in: part) }
    }

    /// Reads the next digests, or votes if all have matched.
    mutating func continueValidation(of request: VoteRequest, in part: Participation) {
        invariant(part.phase == .locking && part.pending == 0, "a validation continues before the disk has answered")
        for read in part.uncompared.prefix(TransactionLimits.pieceKeys) {
            let name = part.names[Int(read.position)]
            let tag = self.diskTag(.transaction(.compare(part, name, digest: read.digest)))
            self.wait(for: tag.rawValue, part)
            // If another request was promised a ballot for the key, read the record too. Its stored ballot shows
            // whether that request's write has arrived.
            let depth: ReadDepth = part.earlierPromises[name] == nil ? .digest : .tail(after: .start)
            self.issue(.read(tag, name, depth))
        }
        part.uncompared = part.uncompared.dropFirst(TransactionLimits.pieceKeys)
        guard part.pending == 0 else { return }
        guard let preparation = request.preparation else {
            part.voteRequest = nil
            return self.tell(part.id.coordinator, part.id, .validated)
        }
        self.prepare(part, preparation.parties, preparation.records, need: preparation.need)
    }

    /// The disk has returned the digest of a record that the coordinator has read elsewhere.
    mutating func onCompared(_ name: ObjectName, in part: Participation, expected: UInt64, _ outcome: StorageOutcome) {
        var found = self.fetchOutcome(outcome, name)
        var stored = WriteBallot.zero
        if case .record(let record, let digest) = outcome, let cluster = self.clusterID {
            found = .digest(digest.rawValue)
            stored = Siblings.ballot(of: cluster, in: record)
        }
        let hasOpenPromise = part.earlierPromises[name, default: .zero] > stored
        guard part.phase == .locking, hasOpenPromise || found != (expected == 0 ? .absent : .digest(expected)) else {
            return
        }
        self.decline(part, hasOtherRecords: true)
    }

    /// Ends the locks of a holder that has never prepared the transaction, and tells the coordinator that it never
    /// will.
    mutating func decline(_ part: Participation, hasOtherRecords: Bool) {
        precondition(part.phase == .locking || part.phase == .checking, "a prepared transaction is declined")
        self.unlock(part)
        self.tell(part.id.coordinator, part.id, .declined(hasOtherRecords: hasOtherRecords))
    }
}
