public import GyreBase
import GyreCausality
public import NIOCore

/// The parameters for checking a received record's ballot before a merge (docs/internals/strict-keys.md).
public struct BallotCheck: Hashable, Sendable {
    /// The cluster whose ballots are compared.
    public let cluster: ClusterID
    /// Whether the sender counts a successful merge as the acceptance of the record's ballot.
    public let isProposal: Bool
    /// Whether this owner has promised a higher ballot than the record has.
    public let isBelowPromise: Bool

    public init(cluster: ClusterID, isProposal: Bool, isBelowPromise: Bool) {
        self.cluster = cluster
        self.isProposal = isProposal
        self.isBelowPromise = isBelowPromise
    }
}

extension RecordChange.Effect {
    /// The effect of a merge that has turned `old` into `new`.
    init(from old: Siblings, to new: Siblings) {
        guard new.ballots != old.ballots, new.versions.allSatisfy({ old.context.covers($0.dot) }) else {
            self = .write
            return
        }
        if !new.versions.elementsEqual(old.versions, by: { $0.dot == $1.dot }) {
            self = .rollback
        } else {
            self = new.versions.elementsEqual(old.versions) { $0.isEnded == $1.isEnded } ? .ballotOnly : .write
        }
    }
}

extension RecordRules {
    /// Merges a received record, unless `check` forbids it.
    public static func merge(
        _ stored: StoredRecord, _ incoming: ByteBuffer, name: ObjectName, check: BallotCheck?
    ) -> RecordDecision {
        if let check, let refusal = self.refusal(of: incoming, over: stored, check) {
            return RecordDecision(.refused(refusal))
        }
        return self.merge(stored, incoming, name: name, heals: false)
    }

    private static func refusal(of incoming: ByteBuffer, over stored: StoredRecord, _ check: BallotCheck)
        -> StorageRefusal?
    {
        guard case .present(let record) = stored else {
            if case .corrupt = stored { return .corrupt }
            return check.isBelowPromise ? .promised : nil
        }
        let storedBallot = Siblings.ballot(of: check.cluster, in: record.body)
        let offered = Siblings.ballot(of: check.cluster, in: incoming)
        if check.isProposal, storedBallot > offered {
            guard let context = try? Siblings.context(of: record.body) else { return .corrupt }
            guard let versions = self.decoded(incoming)?.versions else { return .malformed }
            return .superseded(wasSeen: versions.contains { context.covers($0.dot) })
        }
        return check.isBelowPromise && (check.isProposal || offered > storedBallot) ? .promised : nil
    }

    /// Whether the coordinator may write with the ballot of `proposal`, which must exceed the stored ballot.
    ///
    /// A plain `SET` has a further condition, because it has not read the key and a higher ballot can later drop it. It
    /// must not supersede a version that the higher ballot would have kept, or that version would be lost too.
    static func admits(_ proposal: WriteProposal, over siblings: Siblings) -> Bool {
        proposal.ballot > siblings.ballots[proposal.cluster]
            && (!proposal.isPlainSet || siblings.dependsOnly(on: proposal.cluster))
    }

    /// The result of a proposal that adds no version: the record stays as it is, under the new ballot.
    static func unchanged(_ siblings: Siblings, under proposal: WriteProposal, _ stored: StoredRecord, name: ObjectName)
        -> RecordDecision
    {
        var siblings = siblings
        siblings.propose(proposal.ballot, of: proposal.cluster)
        let record = self.record(of: siblings, name: name)
        let change = RecordChange(stored, after: record)
        return RecordDecision(
            .updated(record.body, record.digest, context: siblings.contextAfterDelete(), change: change), write: record)
    }
}
