import GyreBase
import GyreCausality
public import GyreMessages
import GyreRing
import NIOCore

/// A promise is open while it exceeds the stored ballot. Another owner may then store a write that was made under it, and
/// only a higher ballot keeps that write from taking effect later (docs/internals/strict-keys.md).
extension Node {
    // MARK: - Owners

    /// The highest ballot under which a lock that has ended here may have written the key.
    func promiseToEndedLocks(of name: ObjectName) -> WriteBallot {
        let earlier = self.ballots.promises.isEmpty ? nil : self.ballots.promises[name]?.earlier
        return max(earlier ?? .zero, self.openFloor(at: name.token))
    }

    /// Like `promiseToEndedLocks`, but includes the current lock holder. An owner reports this to a read without a
    /// lock.
    func promiseToWriters(of name: ObjectName) -> WriteBallot {
        let ended = self.promiseToEndedLocks(of: name)
        guard !self.locks.grants.isFree(name) else { return ended }
        // Report the highest ballot, because a transaction may run its commands before it sends this owner its ballot.
        if self.locks.grants.holder(of: name) != nil { return WriteBallot(number: .max, proposer: .max) }
        guard let current = self.ballots.promises[name]?.current, current.isFirm else { return ended }
        return max(ended, current.lastBallot)
    }

    /// Continues the background work that closes promises. Called on every tick.
    mutating func closeOpenPromises() {
        guard !self.isNoMember else { return }
        self.planFloorComparisons()
        self.closeFailedSets()
    }

    // MARK: - Readers

    /// Records the promised ballot that an owner has reported to the get or locked read with this tag.
    mutating func notePromise(_ ballot: WriteBallot, forRead tag: UInt64) {
        guard ballot > .zero else { return }
        if let index = self.gets.index(of: tag) {
            self.gets[index].promised = max(self.gets[index].promised, ballot)
        } else if let index = self.locks.index(of: tag), var strict = self.locks[index].strict {
            strict.promised = max(strict.promised, ballot)
            self.locks[index].strict = strict
        }
    }

    /// Whether a locked read has met an open promise that this cluster may close.
    mutating func findsOpenPromise(_ index: Int, above stored: WriteBallot, in record: ByteBuffer) -> Bool {
        let name = self.locks[index].name
        guard let strict = self.locks[index].strict, max(strict.promised, self.ballots.failedSets[name]) > stored
        else { return false }
        guard self.isWrittenByOtherRegion(name, record, than: strict.cluster) else { return true }
        self.ballots.failedSets.remove(name)
        return false
    }

    /// Whether an earlier write could still take effect if nothing is written under the lock of this request.
    public mutating func leavesPromiseOpen(_ id: RequestID) -> Bool {
        guard let index = self.locks.tags[id].flatMap({ self.locks.index(of: $0) }) else { return true }
        return self.locks[index].strict?.leavesPromiseOpen ?? false
    }

    /// Whether another region writes this key. A local ballot must not pin (preserve) that region's versions, because
    /// they would then reappear after that region has replaced them.
    private mutating func isWrittenByOtherRegion(_ name: ObjectName, _ record: ByteBuffer, than cluster: ClusterID)
        -> Bool
    {
        guard self.isLinked else { return false }
        if case .readOnly = self.refusal(ofWritesTo: name.bucket) { return true }
        // A missing key has no versions, and the read itself reports a corrupt record.
        guard let siblings = try? Siblings(encoded: record) else { return false }
        let pinned = siblings.ballots.entries.first { $0.cluster == cluster }?.pinned ?? []
        let members = self.ring.members.map(\.node)
        return siblings.versions.contains { !pinned.contains($0.dot) && $0.dot.node.writer(among: members) == nil }
    }

    // MARK: - Expiry

    /// Whether a strict get would report an expiry that could still be undone by a write that it has not seen.
    func mayRevive(_ record: ByteBuffer, after get: GetOperation) -> Bool {
        guard get.strictRequest != nil, !get.readOptions.isRaw, let cluster = self.clusterID else { return false }
        if Self.expires(record, after: get.readAt, by: self.now.wall) { return true }
        return get.promised > .zero && get.promised > Siblings.ballot(of: cluster, in: record)
            && get.readOptions.reportsExpiry(in: record, at: self.now.wall)
    }

    /// Whether a version of the record expires within this interval.
    static func expires(_ record: ByteBuffer, after start: WallTime, by end: WallTime) -> Bool {
        guard start < end, let earliest = Siblings.earliestExpiry(of: record), earliest <= end else { return false }
        return (try? Siblings(encoded: record))?.versions.contains { $0.isExpired(at: end) && !$0.isExpired(at: start) }
            ?? false
    }
}

extension LockOperation {
    /// Whether the locked read must close an open promise, because no write under its ballot is expected to follow.
    func closesPromises(over record: ByteBuffer, at now: WallTime) -> Bool {
        switch self.purpose {
        case .strictGet: return self.readOptions.reportsExpiry(in: record, at: now)
        case .closePromises: return true
        case .clear, .mergeSiblings, .verify: return false
        case .readModifyWrite(let expectsWrite), .transactionRead(_, _, let expectsWrite): return !expectsWrite
        case .write(let put): return record.readableBytes == 0 ? put.metadata.isEnding : put.ifAbsent
        }
    }
}

extension ReadOptions {
    /// Whether the reader may learn from this record that a value or a hash field has expired.
    func reportsExpiry(in record: ByteBuffer, at now: WallTime) -> Bool {
        guard !self.isRaw, let versions = try? Siblings(encoded: record).versions else { return false }
        return versions.contains { version in
            guard !version.metadata.isEnding else { return false }
            if version.isExpired(at: now) { return true }
            guard version.collectionKind == .hash, !self.headOnly else { return false }
            if version.journal != nil, self.knowsJournals, versions.count == 1 { return self.hasExpiringFields }
            guard !version.isLargeJournal, let fields = Collection(version) else { return false }
            return fields.count(at: now.milliseconds) < fields.count(at: 0)
        }
    }
}
