import GyreBase
import GyreCausality
import GyreStorage
import NIOCore

/// Injected bugs in the disk requests of strict keys.
extension SimDisk {
    /// The requests that the disk carries out in place of `request`. The last one provides the reply.
    func withBallotBug(_ bug: PlantedBug?, _ request: StorageRequest) -> [StorageRequest] {
        switch (bug, request) {
        case (.setOverUnmarked, .update(let tag, let name, let update)):
            guard let old = update.proposal else { return [request] }
            let proposal = WriteProposal(cluster: old.cluster, ballot: old.ballot, isPlainSet: false)
            return [.update(tag, name, update.with(proposal))]
        case (.keepLowerBallots, .update(let tag, let name, let update)):
            // Store the ballot first, and then write the value without a ballot, so that no higher ballot drops it.
            var record = self.siblings(name)
            guard let proposal = update.proposal, !proposal.isPlainSet, !record.isEmpty,
                proposal.ballot > record.ballots[proposal.cluster]
            else { return [request] }
            record.propose(proposal.ballot, of: proposal.cluster)
            return [.merge(tag, name, record: record.encoded), .update(tag, name, update.with(nil))]
        default:
            return [request]
        }
    }

    /// Falsifies the disk's reply: a refused proposal is accepted or misreported, or tombstones are listed without
    /// ballots.
    func withBallotBug(_ bug: PlantedBug?, _ outcome: StorageOutcome, of request: StorageRequest) -> StorageOutcome {
        if bug == .forgetTombstoneBallot, case .endings = request, case .listed(var page) = outcome {
            page.entries = page.entries.map(\.withoutBallots)
            return .listed(page)
        }
        guard bug != nil, case .refused(let refusal) = outcome,
            case .merge(_, let name, let record, _, _, let check?) = request, check.isProposal
        else { return outcome }
        let ballot = Siblings.ballot(of: check.cluster, in: record)
        let isLocked = ballot == ballot.second
        switch (bug, refusal) {
        case (.countSuperseded, .superseded) where isLocked,
            (.countRefusedSet, .superseded) where !isLocked,
            (.countBelowPromise, .promised):
            return .merged(RecordDigest(of: record, name: name), clash: false, change: nil)
        case (.repeatIfSeen, .superseded):
            return .refused(.superseded(wasSeen: false))
        default:
            return outcome
        }
    }
}

extension Update {
    fileprivate var proposal: WriteProposal? {
        if case .put(_, _, _, _, _, _, _, _, let proposal, _) = self { proposal } else { nil }
    }

    fileprivate func with(_ proposal: WriteProposal?) -> Update {
        guard
            case .put(
                let version, let seen, let ifAbsent, let now, let collecting, let isDated, let byRules, let skips, _, _) =
                self
        else { return self }
        return .put(
            version, seen: seen, ifAbsent: ifAbsent, now: now, collecting: collecting, isDated: isDated,
            byRules: byRules, skipsClientLimits: skips, proposal: proposal)
    }
}

extension ListedObject {
    fileprivate var withoutBallots: ListedObject {
        guard let siblings = try? Siblings(encoded: self.record) else { return self }
        let record = Siblings(context: siblings.context, sorted: siblings.versions).encoded
        return ListedObject(
            name: self.name, digest: self.digest, record: record, hasExpiry: self.hasExpiry, isLive: self.isLive)
    }
}
