import GyreBase

/// Counts the replicas that have a write on disk (Dynamo §4.5). W counts distinct nodes, including the coordinator.
///
/// Replicas are identified by their slot in the preference list, so a replica that answers twice counts once. The
/// machine gives only one verdict, after which every input returns `pending`.
public struct PutMachine: Sendable {
    /// The outcome of the write so far.
    public enum Verdict: Equatable, Sendable {
        /// Fewer than W replicas have acknowledged the write, but W can still be reached.
        case pending
        /// The write is durable on at least W distinct replicas.
        case stored(acks: Int)
        /// W cannot be reached, or the deadline has passed. `acks` replicas store the write, so it may still take
        /// effect.
        case unknown(acks: Int)
    }

    /// W.
    private let writes: Needed
    /// PW: how many of the W acknowledgments must come from owners rather than fallbacks.
    public let primariesNeeded: Needed
    /// The slots that are served by an owner. The other slots are served by a fallback.
    private var primaries: SlotSet
    /// During a ring change, the slots of the owners in each ring. Each ring needs its own W.
    private let lists: (SlotSet, SlotSet)?
    /// Replicas on which the write is durable.
    public private(set) var acked = SlotSet()
    /// Replicas that may still answer.
    public private(set) var waiting: SlotSet
    private var answered = false

    /// Waits for `needed` of the `replicas` of a key, including `primariesNeeded` of the `primaries`.
    ///
    /// If `lists` is given, each of the two rings must reach its own quorum.
    public init(
        replicas: SlotSet, needed: Needed, primaries: SlotSet? = nil, primariesNeeded: Needed = 0,
        lists: (SlotSet, SlotSet)? = nil
    ) {
        precondition(!needed.isBelow(1), "W of \(needed)")
        self.waiting = replicas
        self.writes = needed
        self.primaries = primaries ?? replicas
        self.primariesNeeded = primariesNeeded
        self.lists = lists
    }

    /// W. During a ring change, it is the W of the ring that lacks more acknowledgments, which `Verdict` also counts
    /// in.
    public var needed: Int { self.writes.tally(self.acked, in: self.lists).needed }

    /// Whether the client has its answer.
    public var isAnswered: Bool { self.answered }

    /// Notes that a fallback has replaced the owner at `slot`.
    public mutating func onFallback(_ slot: Int) {
        self.primaries.remove(slot)
        self.waiting.insert(slot)
    }

    /// The replica at `slot` has the write on its disk.
    public mutating func onAck(_ slot: Int) -> Verdict {
        self.waiting.remove(slot)
        self.acked.insert(slot)
        return self.verdict(expired: false)
    }

    /// The replica at `slot` refused the write or can no longer be reached.
    public mutating func onFailure(_ slot: Int) -> Verdict {
        self.waiting.remove(slot)
        return self.verdict(expired: false)
    }

    /// The deadline has passed.
    public mutating func onDeadline() -> Verdict { self.verdict(expired: true) }

    /// Whether W cannot be reached without the replicas at `slots`.
    public func needs(_ slots: SlotSet) -> Bool { !self.isEnough(self.acked.union(self.waiting.subtracting(slots))) }

    private mutating func verdict(expired: Bool) -> Verdict {
        invariant(self.acked.subtracting(self.waiting) == self.acked, "an acknowledged replica is waited for")
        if self.answered { return .pending }
        let acks = self.writes.tally(self.acked, in: self.lists).got
        if self.isEnough(self.acked) {
            self.answered = true
            return .stored(acks: acks)
        }
        if expired || !self.isEnough(self.acked.union(self.waiting)) {
            self.answered = true
            return .unknown(acks: acks)
        }
        return .pending
    }

    private func isEnough(_ slots: SlotSet) -> Bool {
        self.writes.tally(slots, in: self.lists).isEnough
            && self.primariesNeeded.tally(slots.intersection(self.primaries), in: self.lists).isEnough
    }
}
