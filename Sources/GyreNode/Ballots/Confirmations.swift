import GyreBase
import GyreCausality
import GyreMessages
import GyreStorage
import NIOCore

/// The additional state of a lock on a strict key.
struct StrictLock {
    /// The cluster whose ballots the lock uses.
    let cluster: ClusterID
    /// The ballot that the owners are asked to promise. It is issued when the read begins.
    var ballot: WriteBallot?
    /// Whether the owners keep their promises after the lock has ended.
    var isFirm: Bool
    /// Whether a record with this ballot may have been sent, but is not known to be accepted by a majority.
    var hasProposed = false
    /// The record that the owners are confirming. The value is returned only after they have stored it.
    var confirming: ByteBuffer?
    /// The highest promise to another request that an owner has reported.
    var promised = WriteBallot.zero
    /// Whether the read found an open promise (see `OpenPromises.swift`), which only a write under this lock will
    /// close.
    var leavesPromiseOpen = false
    /// The cluster time before the first owner was read.
    var readAt = WallTime(milliseconds: 0)

    /// Resets the state after the grants were released.
    mutating func restart() { self = StrictLock(cluster: self.cluster, isFirm: self.isFirm) }
}

/// The holder's side of a locked read of a strict key: promises, and the confirmation of a record on which the owners
/// differ (docs/internals/strict-keys.md).
extension Node {
    /// The state for a new lock in this bucket; nil if the bucket is not strict.
    mutating func strictLock(in bucket: ByteBuffer, isFirm: Bool) -> StrictLock? {
        guard let cluster = self.clusterID, self.usesBallots(in: bucket) else { return nil }
        return StrictLock(cluster: cluster, isFirm: isFirm)
    }

    /// Reads the key at one owner, and asks it for a promise.
    mutating func askForPromise(_ index: Int, of node: NodeID, whole: Bool, grant: PromiseRequest.Grant? = nil) {
        guard let strict = self.locks[index].strict else { preconditionFailure("the lock is not strict") }
        let ballot = strict.ballot ?? self.ballots.counter.issue(at: self.now)
        if strict.ballot == nil {
            self.locks[index].strict?.ballot = ballot
            self.locks[index].strict?.readAt = self.now.wall
            // Renew this node's ballot lease now, so that the disk write overlaps with the requests to other owners.
            if self.locks[index].replicas.readers.first == self.me { self.leaseBallots(upTo: ballot) }
        }
        let tag = self.locks.tag(index)
        let depth: PromiseRequest.Depth =
            whole ? self.locks[index].readOptions.after.map { .tail(after: $0) } ?? .record : .digest
        let request = PromiseRequest(
            tag: tag, name: self.locks[index].name, ballot: ballot,
            grant: grant ?? .held(self.locks[index].purpose.transaction?.id.number ?? tag), depth: depth,
            isFirm: strict.isFirm)
        guard node != self.me else { return self.onPromise(from: node, request) }
        self.time(.read, tag, of: request.name, at: node)
        self.send(node, .lock(.promise(request)))
    }

    /// Restarts the read after an owner has rejected the lock's ballot as too low. The counter has already been raised.
    mutating func onOutbid(_ tag: UInt64) {
        guard let index = self.locks.index(of: tag), self.locks[index].isAwaitingOwners else { return }
        guard self.now.instant < self.locks[index].deadline else { return self.failLock(index) }
        guard self.locks[index].purpose.transaction != nil else { return self.chooseOthers(index, than: nil) }
        self.locks[index].strict?.restart()
        self.readAgain(index)
    }

    /// Handles an owner's failure to read the key or to store its confirmation.
    mutating func onLockRefused(by node: NodeID, _ tag: UInt64) {
        guard let index = self.locks.index(of: tag) else { return }
        if self.locks[index].strict?.confirming == nil { return self.onLockedReadReply(from: node, tag, .overloaded) }
        self.onConfirmed(index, by: node, .overloaded)
    }

    /// Makes sure that all owners that granted the lock store `record`, which is the merge of their answers. Returns
    /// true if no further step is needed. Otherwise the lock operation continues when the owners have answered again.
    mutating func isConfirmed(
        _ index: Int, _ record: ByteBuffer, stale: [(node: NodeID, stored: ByteBuffer)]
    ) -> Bool {
        guard let strict = self.locks[index].strict, let ballot = strict.ballot else { return true }
        if let confirmed = strict.confirming {
            self.locks[index].strict?.confirming = nil
            // The stored ballot now replaces the promise, which can therefore be withdrawn.
            self.locks[index].strict?.hasProposed = false
            if strict.hasProposed {
                self.ballots.failedSets.remove(self.locks[index].name, upTo: ballot)
                self.locks[index].strict?.leavesPromiseOpen = false
                self.copyToOtherOwners(index, confirmed)
            }
            return true
        }
        let stored = Siblings.ballot(of: strict.cluster, in: record)
        guard stored < ballot else {
            self.ballots.counter.observe(stored.number, at: self.now.instant)
            self.onOutbid(self.locks.tag(index))
            return false
        }
        var record = record
        var needsBallot = stale.contains { Siblings.ballot(of: strict.cluster, in: $0.stored) != stored }
        if case .verify(let copy) = self.locks[index].purpose, stored < Siblings.ballot(of: strict.cluster, in: copy) {
            // A ballot cannot be stored without a record. If the owners have none, use the copy that is being verified.
            if record.readableBytes == 0, !Siblings.isTail(copy) { record = copy }
            needsBallot = true
        }
        if !needsBallot, !self.locks[index].purpose.defersValidation {
            self.ballots.failedSets.remove(self.locks[index].name, upTo: stored)
        }
        let isOpen = self.findsOpenPromise(index, above: stored, in: record)
        self.locks[index].strict?.leavesPromiseOpen = isOpen
        if isOpen, self.locks[index].closesPromises(over: record, at: self.now.wall) {
            if record.readableBytes == 0 { record = Siblings(context: .ofAbsence, sorted: []).encoded }
            needsBallot = true
        }
        guard needsBallot || !stale.isEmpty else { return true }
        guard var siblings = try? Siblings(encoded: record) else {
            self.endLock(index, .failed(.conflict))
            return false
        }
        if !needsBallot, stale.allSatisfy({ (try? Siblings(encoded: $0.stored))?.agrees(with: siblings) ?? false }) {
            return true
        }
        // A `SET` needs no confirmation. It replaces the owners' records, and its ballot drops the versions that it
        // does not cover.
        if case .write(let put) = self.locks[index].purpose, WriteRequest.put(put).isPlainSet,
            siblings.dependsOnly(on: strict.cluster)
        {
            return true
        }
        if needsBallot { siblings.propose(ballot, of: strict.cluster) }
        self.confirm(index, siblings, isProposal: needsBallot, stale: stale)
        return false
    }

    private mutating func confirm(
        _ index: Int, _ siblings: Siblings, isProposal: Bool, stale: [(node: NodeID, stored: ByteBuffer)]
    ) {
        let name = self.locks[index].name
        let record = siblings.encoded
        // Extend the timeout, because storing takes longer than reading, especially for a long journal.
        self.locks[index].rounds = max(self.locks[index].rounds, 3)
        let behind = siblings.hasTail ? stale.filter { !RecordRules.fits(record, onto: $0.stored, name: name) } : []
        guard behind.isEmpty else {
            self.locks[index].allowTransfer(of: record, at: self.now.instant)
            self.locks[index].readOptions.widen(toReach: behind.map(\.stored), of: siblings)
            return self.readAgain(index)
        }
        if isProposal, self.locks[index].strict?.isFirm == false {
            self.locks[index].strict?.isFirm = true
            // Both calls below assign a new tag, so that an earlier answer cannot count as a firm promise (`isFirm`).
            guard self.locks[index].purpose.transaction != nil else { return self.chooseOthers(index, than: nil) }
            return self.readAgain(index)
        }
        self.counters.strictConfirmations += 1
        self.locks[index].strict?.confirming = record
        self.locks[index].strict?.hasProposed = isProposal
        self.locks[index].phase = .reading(since: self.now.instant)
        let tag = self.locks.tag(index)
        let dots = siblings.versions.map(\.dot)
        var keepsVersions =
            isProposal && stale.allSatisfy { ((try? Siblings(encoded: $0.stored))?.versions ?? []).map(\.dot) == dots }
        if case .verify = self.locks[index].purpose { keepsVersions = false }
        let role: RecordRole = keepsVersions ? .reaffirmation : .confirmation
        for node in self.locks[index].replicas.readers where self.locks[index].replicas.hasRead(node) {
            self.locks[index].replicas.setAnswer(nil, of: node)
            // Use `.removal`, which a nearly full disk still accepts, because a read must not fail for lack of space.
            if node != self.me {
                self.send(node, .replicate(tag: tag, name: name, record: record, need: .removal, role: role))
            } else if self.mergeRecord(record, of: name, from: .peer(node, tag: tag, need: .removal, role))
                != .accepted
            {
                self.ballots.deferred.append(.lockRefused(tag))
            }
        }
    }

    /// Handles an owner's answer to a confirmation. An owner that has stored the record counts as having returned it.
    mutating func onConfirmed(_ index: Int, by node: NodeID, _ outcome: ReplicateOutcome) {
        guard let record = self.locks[index].strict?.confirming, case .reading = self.locks[index].phase else { return }
        self.noteAnswer(index, from: node, outcome == .durable ? .record(record) : .overloaded)
    }

    /// Reads all owners again. A transaction's read gets a new tag, because it may now ask for a different promise.
    private mutating func readAgain(_ index: Int) {
        guard let transaction = self.locks[index].purpose.transaction else { return self.readLocked(index) }
        var operation = self.locks.remove(index)
        operation.replicas.removeReaders { transaction.holder($0) == nil }
        guard transaction.phase == .locked, !operation.replicas.readers.isEmpty else {
            return self.answer(operation.target, .failed(.conflict))
        }
        self.readLocked(self.locks.place(operation))
    }

    /// Sends a record with a new ballot to the owners that have not confirmed it.
    private mutating func copyToOtherOwners(_ index: Int, _ record: ByteBuffer) {
        let name = self.locks[index].name
        for owner in self.allOwners(of: name.token) {
            if self.locks[index].replicas.hasRead(owner) { continue }
            if owner != self.me, CatchUps.replacesHint(for: record) {
                self.handoff.scheduleCatchUp(of: name, for: owner, &self)
            } else if self.isReachable(owner), !self.peers.quiet.contains(owner) {
                self.repair(name, at: owner, with: record)
            } else {
                self.handoff.keepHint(for: owner, name, record, &self)
            }
        }
    }
}

extension ReadOptions {
    /// Widens the read to the part of the journal that the owners with these `records` lack, or else to the whole
    /// journal.
    fileprivate mutating func widen(toReach records: [ByteBuffer], of journal: Siblings) {
        let marks = records.compactMap { Siblings(journal: $0)?.versions.first?.journal }
        guard let own = journal.versions.first?.journal, marks.count == records.count,
            marks.allSatisfy({ $0.name == own.name }), let shortest = marks.min(by: { $0.length < $1.length }),
            shortest.length < own.length - journal.versions[0].value.readableBytes, shortest != self.after
        else {
            self.after = nil
            return
        }
        self.after = shortest
    }
}
