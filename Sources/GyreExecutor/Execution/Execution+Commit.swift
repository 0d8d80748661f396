import GyreBase
import GyreCausality
import GyreMessages

/// Commits the changes of the work, or confirms its reads.
extension Execution {
    /// Writes the changes of all jobs, or confirms their reads. Every write of an `Execution` starts here.
    func commit() {
        // A late job has undone an earlier job's change, so no write remains that would detect a lost lock. Read the
        // key again.
        if self.leavesLateJobs { return self.beginAgain() }
        if self.executor.store.isTimeDisputed, self.transaction.keys.contains(where: \.dependsOnTime) {
            return self.end(.failed(.clocksDisagree))
        }
        if self.repeatUnlessReadsAreFinal(isWriting: true) { return }
        if self.way != .unlocked {
            guard self.reserveWrites() else { return self.endAfterValidation(.failed(.overloaded)) }
            self.transaction.allowReserve()
        }
        if !self.preparesLists(then: self.write) { self.write() }
    }

    /// Reserves memory for writes that are larger than their requests, such as that of `SETBIT` at a high offset.
    ///
    /// This succeeds if any memory is free, even less than is needed. A node with little memory can thus still change
    /// its largest values one at a time.
    private func reserveWrites() -> Bool {
        let written = self.transaction.measureWrites()
        guard written > Reservation.freeBytes else { return true }
        var needed = self.jobs.reduce(written) { $0 - $1.work.requestBytes }
        // An atomic commit copies each value when it prepares, and again when it applies.
        if case .atomic = self.way { needed *= 3 }
        let more = needed - self.reservation.bytes
        guard more > Reservation.freeBytes else { return true }
        guard self.executor.memory.left > 0 else { return false }
        self.reservation.bytes += more
        return true
    }

    private func write() {
        switch self.way {
        case .unlocked: self.confirm()
        case .leases: if self.mode.contains(.exclusive) { self.commitInStages() } else { self.commitOnlyKey() }
        case .atomic(let id): self.encodeWrites(after: [], as: id)
        }
    }

    /// Builds the writes of the next piece of keys. No piece is sent before all are built, because the validation that
    /// follows an error would commit the pieces that the node has.
    private func encodeWrites(after pieces: [[WriteRequest]], as id: RequestID) {
        let count = self.transaction.keys.count
        let start = pieces.count * TransactionLimits.pieceKeys
        let places = start..<min(count, start + TransactionLimits.pieceKeys)
        let keys = places.count == count ? self.transaction.keys : Array(self.transaction.keys[places])
        self.executor.cache.requests(for: keys, id) { result in
            switch result {
            case .failure(let error): self.endAfterValidation(.key(error))
            case .success(let writes) where places.upperBound == count: self.commit((pieces + [writes])[...], as: id)
            case .success(let writes): self.takeTurn { self.encodeWrites(after: pieces + [writes], as: id) }
            }
        }
    }

    private func commit(_ pieces: ArraySlice<[WriteRequest]>, as id: RequestID) {
        self.isCommitting = true
        let writes = pieces[pieces.startIndex]
        let rest = pieces.dropFirst()
        self.executor.store.ask(rest.isEmpty ? .commit(id, writes) : .add(id, writes)) { failure in
            if case .tooLarge(.transactionBytes, _) = failure { return self.end(.tooLarge) }
            if let failure { return self.fail(failure) }
            if rest.isEmpty { self.end(nil) } else { self.takeTurn { self.commit(rest, as: id) } }
        }
    }

    /// Runs the next step of a large commit, after other clients if this one has had its turn.
    private func takeTurn(_ step: @escaping () -> Void) {
        self.forwardAt = self.executor.store.instant
        if self.executor.store.isTurnOver { self.executor.store.goOnLater(step) } else { step() }
    }

    /// Confirms the reads of work that holds no locks. If they may have seen part of a transaction, the work runs again
    /// under locks.
    private func confirm() {
        invariant(!self.transaction.hasWrites, "work without locks has changed a key")
        guard self.transaction.keys.count > 1, let start = self.readStart else { return self.end(nil) }
        let names = self.names + self.undeclared
        let seen = Dictionary(uniqueKeysWithValues: self.transaction.keys.map { ($0.name, $0.version) })
        self.executor.confirm(names, seen: seen, since: start, lastReadAlone: self.lastReadAlone) { mayStand in
            guard !mayStand else { return self.end(nil) }
            self.unlock()
            for job in self.jobs {
                job.work.restart()
                self.executor.run(job.work, on: names, job.mode.subtracting(.readOnly).union(.exclusive))
            }
        }
    }

    /// Ends with an error that depends on the values read. If those prove to be stale, the work runs again instead.
    func endAfterValidation(_ error: ExecutionError) {
        if error == .abandoned, self.repeatUnlessReadsAreFinal(isWriting: false) { return }
        guard self.defersValidation, case .atomic(let id) = self.way else { return self.end(error) }
        self.executor.store.ask(.validate(id)) { failure in
            if let failure { self.fail(failure) } else { self.end(error) }
        }
    }
}
