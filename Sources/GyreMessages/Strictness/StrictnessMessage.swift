/// What the members of a cluster tell each other about strict keys; safe to lose, repeat and reorder.
public enum StrictnessMessage: Hashable, Sendable {
    /// Gossip that replicates the `StrictnessRecord`s.
    case table(GossipMessage<StrictnessRecord>)
    /// The sender's progress in switching buckets to strict mode.
    case progress(SwitchProgress)
}

/// One node's progress in switching buckets to strict keys.
public struct SwitchProgress: Hashable, Sendable {
    /// The steps of a *round*, one attempt to switch a set of buckets. A node begins a step when all members have
    /// finished the previous one.
    public enum Stage: UInt8, Comparable, Sendable {
        // On the wire; never renumber.
        /// The node knows which buckets are switching.
        case started = 0
        /// The operations that the node began before the round have ended.
        case settled = 1
        /// The node has delivered its hints.
        case delivered = 2
        /// The node has compared its partitions with their other owners.
        case repaired = 3

        /// Earlier stages are smaller.
        public static func < (a: Self, b: Self) -> Bool { a.rawValue < b.rawValue }
    }

    /// The buckets that the node is ready to switch: it uses ballots for them, but their phase is still `notStrict`.
    /// Each is identified by its `StrictnessRecord.fingerprint`.
    public var candidates: [UInt64]
    /// A hash of the buckets that are switching, the ring and the members; 0 if the node is not in a round.
    public var round: UInt64
    /// The last step of that round that the node has finished.
    public var stage: Stage
    /// Whether the node may store keys of the switching buckets. It does not change from `Stage.delivered` on.
    public var mayHaveKeys: Bool

    /// The defaults describe a node that has nothing to switch.
    public init(candidates: [UInt64] = [], round: UInt64 = 0, stage: Stage = .started, mayHaveKeys: Bool = false) {
        self.candidates = candidates
        self.round = round
        self.stage = stage
        self.mayHaveKeys = mayHaveKeys
    }
}
