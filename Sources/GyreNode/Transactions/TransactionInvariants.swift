import GyreBase
import GyreMessages

/// The invariants of transactions (docs/internals/transactions.md).
extension Node {
    mutating func checkTransactionInvariants() throws(InvariantViolation) {
        try require(
            self.transactions.inbox.isEmpty && self.transactions.granted.isEmpty && !self.transactions.log.isUrgent,
            "work for a transaction is left over at the end of a step")
        try self.checkTransactionTotals()
        for coordination in self.transactions.coordinated.values {
            try coordination.checkInvariants()
            try require(
                self.transactions.underWay.contains(coordination.id.number),
                "a coordinated transaction is not in flight")
        }
        for part in self.transactions.parts.values {
            try part.checkInvariants()
            guard part.phase != .unlocked else { continue }
            try require(self.transactions.underWay.contains(part.grant), "a transaction with locks is not in flight")
            guard part.names.count <= InvariantViolation.scanMax else { continue }
            for name in part.names {
                try require(self.locks.grants.holder(of: name) === part, "a transaction has lost one of its locks")
            }
            for record in part.records {
                try require(part.names.contains(record.name), "a record is prepared without a lock on its key")
                try require(
                    self.transactions.prepared[record.name]?.part === part, "reads do not wait for a prepared record")
            }
        }
    }

    private mutating func checkTransactionTotals() throws(InvariantViolation) {
        var waitingWrites = 0
        var preparedKeys = 0
        var inFlight = self.transactions.coordinated.count + self.transactions.log.ended.count
        for part in self.transactions.parts.values {
            waitingWrites += part.writes.count
            preparedKeys += part.records.count
            if part.phase != .unlocked { inFlight += 1 }
        }
        // A prepared transaction stays in flight until the removal of its prepared records is durable.
        self.diskWork.visit { work in
            if case .transaction(.log(let log)) = work { inFlight += log.ended.count }
        }
        try requireTotal("transactions in flight", self.transactions.underWay.count, recounted: inFlight)
        try requireTotal("writes that wait for transactions", self.transactions.writesWaiting, recounted: waitingWrites)
        try requireTotal("prepared keys", self.transactions.prepared.count, recounted: preparedKeys)
        guard preparedKeys <= InvariantViolation.scanMax else { return }
        var preparedBytes = 0
        for part in self.transactions.parts.values {
            for record in part.records { preparedBytes += record.bytes }
        }
        try requireTotal("prepared bytes", self.transactions.preparedBytes, recounted: preparedBytes)
    }
}

extension Coordination {
    fileprivate func checkInvariants() throws(InvariantViolation) {
        for holder in self.holders {
            try require(!self.passed.contains(holder.node), "an owner that was passed by still takes part")
            try require(holder.count <= holder.places.count, "an owner has locked more keys than it was asked for")
        }
        if let combined = self.combined {
            try require(
                combined.hasQuorum || !combined.hasLocalAcceptance, "a commit was accepted without enough votes")
        }
        switch self.phase {
        case .locking: break
        case .locked, .voting:
            try require(
                self.holders.allSatisfy { $0.count == $0.places.count }, "a transaction runs without all its locks")
        case .deciding, .committed:
            try require(self.parties != nil, "a commit was proposed without deciders")
            try require(
                self.authors.allSatisfy { self.holder($0)?.hasVoted ?? false },
                "a commit was proposed without the vote of an owner whose dot it uses")
        case .pausing: try require(self.holders.isEmpty, "a paused transaction keeps locks")
        case .over: try require(false, "a finished transaction is still coordinated")
        }
    }
}

extension Participation {
    fileprivate func checkInvariants() throws(InvariantViolation) {
        if let accepted = self.accepted {
            try require(accepted.ballot <= self.promised, "a proposal was accepted above the promised ballot")
        }
        try require(self.phase == .locking || self.parties != nil, "a transaction cannot be recovered: no deciders")
        try require(self.phase == .locking || !self.isInLine, "a transaction waits for a lock after its locking phase")
        switch self.phase {
        case .locking: try require(self.records.isEmpty, "a transaction has records before it is prepared")
        case .checking: try require(self.pending > 0, "a transaction checks its records without a disk request")
        case .prepared: break
        case .merging:
            try require(self.outcome == .commit, "the records of a transaction are merged without a commit")
            try require(self.pending > 0, "a transaction merges its records without a disk request")
        case .unlocked:
            try require(self.names.isEmpty && self.records.isEmpty, "an unlocked transaction keeps locks or records")
            try require(self.writes.isEmpty && self.diskRequests.isEmpty, "requests wait for an unlocked transaction")
        }
    }
}
