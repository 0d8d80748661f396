import GyreBase
import GyreCausality
import GyreMessages
import GyreRing
import GyreStorage

/// The coordinator's side of the *short path*, on which a plain `SET` of a strict key is written without first
/// collecting promises (docs/internals/strict-keys.md).
extension Node {
    /// The delay before the coordinator retries an owner that had a higher promise. By then that owner has usually
    /// stored the promised ballot, and so can say whether it has seen the `SET`.
    private static let outbidDelay = TimeSpan.milliseconds(20)

    /// Whether a `SET` may take the short path. This requires a replica set in which a rejection by all other owners
    /// proves that the `SET` had no effect.
    func hasShortPath(_ name: ObjectName, needed: Needed) -> Bool {
        let owners = self.ring.owners(of: self.ring.partition(of: name.token))
        return !self.hasOtherRing && owners.count <= 3 && needed.most == owners.count / 2 + 1
            && !self.ballots.failedSets.isFull
            && owners.allSatisfy {
                self.isReachable($0) && (self.peers.quiet.isEmpty || !self.peers.quiet.contains($0))
                    && !self.isAvoided($0)
            }
    }

    /// Whether this node would store the write first, instead of forwarding it.
    mutating func wouldCoordinate(_ write: WriteRequest) -> Bool {
        let token = write.name.token
        return self.ring.owners(of: self.ring.partition(of: token)).slot(of: self.me) != nil
            && !self.isRebuilding(token) && !self.disk.refuses(.write(write)) && !self.isStalled
    }

    /// Whether this node can coordinate a plain `SET` whose ballot was chosen earlier or elsewhere.
    mutating func admitsSet(of name: ObjectName, under ballot: WriteBallot, needed: Needed) -> Bool {
        self.ballots.counter.observe(ballot.number, at: self.now.instant)
        return self.hasShortPath(name, needed: needed) && self.locks.grants.isFree(name)
            && ballot > max(self.ballots.counter.floor, self.ballots.promises[name]?.earlier ?? .zero)
    }

    /// Takes the local lock for a put. It is held until the outcome is known.
    mutating func lockForSet(_ tag: UInt64, _ name: ObjectName) {
        let grant = LockGrantTable.LockGrant(holder: self.me, tag: tag, until: .distantFuture)
        let isTaken = self.locks.grants.take(grant, for: name)
        precondition(isTaken, "a plain SET begins although its key is locked")
        self.ballots.sets.lockingCount += 1
    }

    /// The tag of the put that holds the local lock of a key.
    func lockingSet(of name: ObjectName) -> UInt64? {
        guard self.ballots.sets.lockingCount > 0, let grant = self.locks.grants.first(for: name),
            grant.holder == self.me, OperationKind(tag: grant.tag) == .put
        else { return nil }
        return grant.tag
    }

    /// Delays a read until the `SET` of its key is decided, and returns whether it did. If the `SET`'s dot reached an
    /// owner ahead of its record, that owner could no longer prove that the `SET` had no effect.
    mutating func waitsForSet(_ request: StorageRequest) -> Bool {
        guard case .read(_, let name, _) = request, let tag = self.lockingSet(of: name) else { return false }
        self.ballots.sets.waitingReads[tag, default: []].append(request)
        return true
    }

    /// Releases the local lock of a put, if it has one.
    mutating func unlockSet(_ index: Int, hasFailed: Bool) {
        guard self.puts[index].holdsLock else { return }
        let tag = self.puts.tag(index)
        let name = self.puts[index].name
        self.puts[index].holdsLock = false
        self.ballots.sets.lockingCount -= 1
        if !self.ballots.sets.waitingReads.isEmpty {
            for read in self.ballots.sets.waitingReads.removeValue(forKey: tag) ?? [] {
                self.issue(read)
            }
        }
        self.endGrant(tag, of: self.me, for: name)
        if !self.ballots.sets.queues.isEmpty, self.ballots.sets.queues[name] != nil {
            self.ballots.deferred.append(.setEnded(name, hasFailed: hasFailed))
        }
    }

    /// Handles an owner's refusal of a plain `SET`. Returns false if the owner simply counts as failed.
    mutating func handlesRefusalOfSet(_ index: Int, at place: Int, _ outcome: ReplicateOutcome) -> Bool {
        guard self.puts[index].holdsLock else { return false }
        if outcome == .outbid, !self.puts[index].askedAgain.contains(place) {
            self.puts[index].askedAgain.insert(place)
            self.puts[index].resendAt = self.now.instant.advanced(by: Self.outbidDelay)
            return true
        }
        guard self.puts[index].superseded.count == self.puts[index].replicas.owners.count - 1 else { return false }
        // Every other owner has a higher ballot and has never seen the value, so no read can have returned it.
        self.copyToSuperseded(index)
        self.repeatSetUnderLock(index)
        return true
    }

    /// Ends a plain `SET` that is certain to have no effect. The node that received it runs it again under the lock.
    mutating func repeatSetUnderLock(_ index: Int) {
        let operation = self.puts[index]
        self.requestLog.forget(operation.id)
        for target in [operation.target] + operation.followers {
            switch (target, operation.request) {
            case (.client, .write(let write)):
                let set = QueuedSet(
                    write: write, target: target, began: operation.started, deadline: operation.deadline)
                self.ballots.sets.add(set, wasRejected: true)
            default: self.answer(target, .failed(.conflict))
            }
        }
        self.unlockSet(index, hasFailed: false)
        _ = self.puts.remove(index)
    }

    /// Sends a decided write to the owners that have a higher ballot, so that their contexts become equal.
    mutating func copyToSuperseded(_ index: Int) {
        guard !self.puts[index].superseded.isEmpty, let record = self.puts[index].stored?.record else { return }
        for place in self.puts[index].superseded {
            self.repair(self.puts[index].name, at: self.puts[index].replicas.node(at: place), with: record)
        }
    }
}
