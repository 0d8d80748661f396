import GyreBase
import GyreMessages

/// One node's part in bringing the strict guarantee into force. It is kept only in memory: a node that restarts repeats
/// its part.
struct Switchover {
    /// How often the node checks the buckets when no message or record prompts it.
    static let reviewInterval = TimeSpan.milliseconds(100)
    /// How often unchanged progress is sent again.
    static let resendInterval = TimeSpan.seconds(1)

    /// The work for one set of switching buckets, one ring and one set of members.
    struct Round {
        /// A hash of the buckets, the ring and the members, so it is equal on nodes that agree on them. Never 0.
        let id: UInt64
        /// The `switching` records, sorted by name.
        let records: [StrictnessRecord]
        /// The operations from before the round that are still in flight.
        var earlierOperations: [UInt64]
        /// The last step that this node has finished.
        var stage = SwitchProgress.Stage.started
        /// Whether this node may hold keys of the buckets, in its store or in hints.
        var mayHaveKeys = false
        /// The purpose of this node's comparisons, once they have been planned.
        var repair: ExchangePurpose?
    }

    /// The current round; nil while no bucket is switching, and while the ring changes.
    var round: Round?
    /// The number of repairs planned so far. It numbers each repair, so that exchanges of an abandoned one are ignored.
    var repairCount: UInt64 = 0
    /// The last progress of each member, including this node. Nothing depends on the dictionary's order.
    private var progress: [NodeID: SwitchProgress] = [:]
    private var reviewAt = Instant.start
    private var resendAt = Instant.start

    /// Makes the next tick review the buckets.
    mutating func wake() { self.reviewAt = .start }

    /// Whether a review is due. If so, the next one is scheduled.
    mutating func beginReview(at now: Instant) -> Bool {
        guard now >= self.reviewAt else { return false }
        self.reviewAt = now.advanced(by: Self.reviewInterval)
        return true
    }

    /// Records the progress of a peer.
    mutating func note(_ progress: SwitchProgress, of node: NodeID) {
        if self.progress.updateValue(progress, forKey: node) != progress { self.wake() }
    }

    /// Records this node's progress, and returns whether it must be sent to the peers.
    mutating func noteLocal(_ progress: SwitchProgress, me: NodeID, at now: Instant) -> Bool {
        let isNews = self.progress[me, default: SwitchProgress()] != progress
        self.note(progress, of: me)
        guard isNews || (progress != SwitchProgress() && now >= self.resendAt) else { return false }
        self.resendAt = now.advanced(by: Self.resendInterval)
        return true
    }

    /// Forgets the progress of nodes that are no longer members.
    mutating func retain(_ members: [NodeID]) { self.progress = self.progress.filter { members.contains($0.key) } }

    /// The `records` that every one of `members` has reported as ready to become strict.
    func agreed(_ records: [StrictnessRecord], by members: [NodeID]) -> [StrictnessRecord] {
        var agreed = records
        for member in members where !agreed.isEmpty {
            let named = Set(self.progress[member]?.candidates ?? [])
            agreed.removeAll { !named.contains($0.fingerprint) }
        }
        return agreed
    }

    /// The last step of the current round that all `members` have finished.
    func stage(ofAll members: [NodeID]) -> SwitchProgress.Stage {
        let stages = members.map { member -> SwitchProgress.Stage in
            guard let progress = self.progress[member], progress.round == self.round?.id else { return .started }
            return progress.stage
        }
        return stages.min() ?? .started
    }

    /// Whether one of `members` may hold keys of the switching buckets. Meaningful once all have delivered their hints.
    func mayHaveKeys(among members: [NodeID]) -> Bool { members.contains { self.progress[$0]?.mayHaveKeys ?? true } }
}
