import GyreBase
import GyreCausality
import GyreMessages
import GyreRing
import GyreStorage
import NIOCore

/// A received record of a strict key on its way to the disk.
struct BallotMerge {
    /// The role of the record, which determines the promises that it must respect.
    enum Standing {
        /// A write whose sender counts this node's answer as the acceptance of its ballot.
        case proposal
        /// A confirmation from the lock's holder, sent with this tag.
        case confirmation(holder: NodeID, tag: UInt64, changesVersions: Bool)
        /// A hint, a repair or a record of another region.
        case copy
        /// A copy for a partition that this node is still fetching from all its owners, and for which it does not count
        /// toward a quorum yet.
        case filling
        /// A copy for a partition that cannot be locked until it has been fetched from every node that may store it.
        case unverifiable
        /// A copy whose verification found that a majority has accepted a different ballot. It is not verified again.
        case outdated
        /// A record whose ballot a majority has accepted, so storing it cannot break a promise.
        case chosen
    }

    /// The maximum number of records that wait for the lock of one key.
    static let waitingMax = 256

    let tag: StorageTag
    let name: ObjectName
    let record: ByteBuffer
    let cluster: ClusterID
    let ballot: WriteBallot
    let kind: MergeKind
    let receivedAt: WallTime?
    var standing: Standing
}

/// The rules by which an owner accepts records of strict keys (docs/internals/strict-keys.md).
extension Node {
    /// Handles the merge of a record to which promises apply. Returns false for any other record.
    mutating func mergesUnderBallot(
        _ entry: NamedRecord, tag: StorageTag, from source: MergeSource, receivedAt: WallTime?
    ) -> Bool {
        var standing = BallotMerge.Standing.copy
        switch source {
        case .peer(_, _, _, .proposal): standing = .proposal
        case .peer(let node, let tag, _, let role) where role != .copy:
            standing = .confirmation(holder: node, tag: tag, changesVersions: role == .confirmation)
        case .verification: standing = .chosen
        case .exchange(let tag, _, _) where self.isInGap(entry.name.token) && self.exchanges.fillsGap(tag):
            standing = .filling
        // A hint that waits for a lock is excluded, because it could reach the disk after the gap has closed.
        case .localHint where self.isInGap(entry.name.token) && !self.holdsBackMerges(of: entry.name):
            standing = .filling
        case .exchange(_, isRingChange: true, _) where self.lacksMajority(for: entry.name.token):
            standing = .unverifiable
        case .exchange(_, isRingChange: true, _):
            let base = self.ringChange.baseRing
            if !base.owners(of: base.partition(of: entry.name.token)).contains(self.me) { standing = .filling }
        case .peer, .readRepair, .localHint, .exchange, .servedExchange, .transaction, .region: break
        }
        guard let cluster = self.clusterID else { return false }
        let ballot = Siblings.ballot(of: cluster, in: entry.record)
        if case .confirmation = standing {} else if ballot == .zero { return false }
        self.ballots.counter.observe(ballot.number, at: self.now.instant)
        // Skip the ballot checks for a copy in a bucket that is no longer strict, because they could need a majority.
        if case .copy = standing, !self.usesBallots(in: entry.name.bucket), self.ballots.promises[entry.name] == nil {
            return false
        }
        self.submit(
            BallotMerge(
                tag: tag, name: entry.name, record: entry.record, cluster: cluster, ballot: ballot,
                kind: source.kind, receivedAt: receivedAt, standing: standing))
        return true
    }

    /// Passes a record to the disk, or lets it wait for the lock of its key.
    mutating func submit(_ merge: BallotMerge) {
        let promise = self.ballots.promises.isEmpty ? nil : self.ballots.promises[merge.name]
        if case .confirmation(let holder, let tag, let changesVersions) = merge.standing {
            guard let current = promise?.current, current.holder == holder, current.tag == tag else {
                return self.ballots.deferred.append(.storage(merge.tag.rawValue, .promised))
            }
            self.write(merge, isProposal: true, isBelowPromise: false)
            // A new ballot can drop a value that was already sent to other regions and the change feed. Other regions
            // need the ballot in any case, or their records would differ.
            if merge.ballot == current.ballot, changesVersions || self.isLinked { self.logChange(of: merge.name) }
            return
        }
        let isProposal = if case .proposal = merge.standing { true } else { false }
        if promise?.current?.ballot == merge.ballot.first {
            return self.write(merge, isProposal: isProposal, isBelowPromise: false)
        }
        if promise?.current != nil || self.isPrepared(merge.name) { return self.delay(merge) }

        var promised = promise?.earlier.first ?? .zero
        switch merge.standing {
        case .chosen, .unverifiable: promised = .zero
        case .filling: break
        case .proposal, .confirmation, .copy, .outdated:
            if !self.isRebuildingDisk(at: merge.name.token) {
                promised = max(promised, self.ballots.counter.promiseFloor)
            }
        }
        self.write(merge, isProposal: isProposal, isBelowPromise: merge.ballot < promised)
    }

    /// Whether records from nodes other than the lock holder must wait until the lock of this key ends.
    func holdsBackMerges(of name: ObjectName) -> Bool {
        self.ballots.promises[name]?.current != nil || self.isPrepared(name)
    }

    /// Whether the merge with this tag waits for the lock of its key or for a verification, and not for the disk.
    func isDelayed(_ tag: UInt64, of name: ObjectName?) -> Bool {
        guard let name else { return false }
        let verifications = self.ballots.verifications
        return self.ballots.promises[name]?.merges.contains { $0.tag.rawValue == tag } ?? false
            || verifications.running[tag] != nil || verifications.queue.contains { $0.merge.tag.rawValue == tag }
    }

    /// Refuses the records that wait for the keys of a transaction which cannot be decided now.
    mutating func refuseMerges(waitingFor part: Participation) {
        for name in part.names {
            guard var promise = self.ballots.promises[name], !promise.merges.isEmpty else { continue }
            for merge in promise.merges { self.ballots.deferred.append(.storage(merge.tag.rawValue, .prepared)) }
            promise.merges = []
            self.ballots.promises[name] = promise.isEmpty ? nil : promise
        }
    }

    /// Whether a prepared transaction has locked the key. Such a lock survives a restart, but its promise does not.
    private func isPrepared(_ name: ObjectName) -> Bool {
        !self.transactions.parts.isEmpty && (self.locks.grants.holder(of: name)?.phase ?? .locking) != .locking
    }

    private mutating func delay(_ merge: BallotMerge) {
        guard (self.ballots.promises[merge.name]?.merges.count ?? 0) < BallotMerge.waitingMax else {
            return self.ballots.deferred.append(.storage(merge.tag.rawValue, .prepared))
        }
        self.ballots.promises[merge.name, default: Promise()].merges.append(merge)
    }

    private mutating func write(_ merge: BallotMerge, isProposal: Bool, isBelowPromise: Bool) {
        let tag = merge.tag.rawValue
        if isBelowPromise, !isProposal { self.ballots.verifications.doubted[tag] = merge }
        self.ballots.pendingWrites.insert(PendingWrites.Write(tag: tag, name: merge.name, ballot: merge.ballot))
        let check =
            isProposal || isBelowPromise
            ? BallotCheck(cluster: merge.cluster, isProposal: isProposal, isBelowPromise: isBelowPromise) : nil
        // Bypass `store`, which only delays requests for prepared transactions. No such transaction can have this key.
        self.effects.append(
            .store(
                .merge(
                    merge.tag, merge.name, record: merge.record, kind: merge.kind,
                    receivedAt: merge.receivedAt, check: check)))
    }

    /// The disk has answered a proposal or a confirmation of `node`, which may be this one.
    mutating func onProposalMerged(
        from node: NodeID, _ tag: UInt64, _ name: ObjectName, bytes: Int, _ outcome: StorageOutcome
    ) {
        // A rebuilding node does not know what its lost disk had accepted, so its answer cannot count toward a
        // majority.
        let isRebuilding = self.isRebuilding(name.token)
        let answer: ReplicateOutcome
        switch outcome {
        case .refused(.behind): return self.onReplicaMerged(from: node, tag, name, bytes: bytes, outcome)
        case .refused(.superseded(let wasSeen)): answer = wasSeen || isRebuilding ? .overwritten : .superseded
        case .refused(.promised):
            if node != self.me { self.tellBallotCounter(to: node) }
            answer = .outbid
        default:
            let merged = self.replicateOutcome(outcome, name)
            answer = merged == .durable && isRebuilding ? .uncounted : merged
        }
        self.writes.recordBytes -= bytes
        if node == self.me {
            self.onReplicated(from: node, tag, answer)
        } else {
            self.send(node, .replicated(tag: tag, answer))
        }
    }
}
