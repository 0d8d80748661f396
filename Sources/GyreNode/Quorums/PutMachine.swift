import GyreBase

/// Counts who has a write on disk (Dynamo §4.5; W counts distinct nodes, the coordinator's disk as one).
///
/// Each replica is a slot of the preference list, so one replica that answers twice counts once.
/// Answers once: after a verdict other than `pending`, every further input yields `pending`.
/// Pure value; not shared between threads.
package struct PutMachine: Sendable {
    /// What the coordinator knows so far.
    package enum Verdict: Equatable, Sendable {
        /// Neither W acknowledgements yet, nor the certainty that they cannot come.
        case pending
        /// At least W distinct replicas have it durable.
        case stored(acks: Int)
        /// W can no longer be reached, or not in time. `acks` replicas have it, so it may yet take effect.
        case unknown(acks: Int)
    }

    /// W.
    private let writes: Needed
    /// PW: how many of W must be primaries.
    package let primariesNeeded: Needed
    /// Places whose own owner is asked; the others have a fallback.
    private var primaries: SlotSet
    /// While the ring changes: the places of either list of owners, each of which needs its own W.
    private let lists: (SlotSet, SlotSet)?
    /// Replicas that have it durable.
    package private(set) var acked = SlotSet()
    /// Replicas that may still answer.
    package private(set) var waiting: SlotSet
    private var answered = false

    /// Waits for `needed` of the `replicas` of a key, `primariesNeeded` of them among the `primaries`.
    ///
    /// With `lists`, each of the two wants its own number.
    package init(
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

    /// W, of the list of owners that is furthest from it; a verdict counts the acknowledgements of the same list.
    package var needed: Int { self.writes.tally(self.acked, in: self.lists).needed }

    /// Whether the client has its answer.
    package var isAnswered: Bool { self.answered }

    /// The owner at `slot` cannot be reached any more and another node is asked in its place.
    package mutating func onFallback(_ slot: Int) {
        self.primaries.remove(slot)
        self.waiting.insert(slot)
    }

    /// The replica at `slot` has the write on its disk.
    package mutating func onAck(_ slot: Int) -> Verdict {
        self.waiting.remove(slot)
        self.acked.insert(slot)
        return self.verdict(expired: false)
    }

    /// The replica at `slot` refused the write or can no longer be reached.
    package mutating func onFailure(_ slot: Int) -> Verdict {
        self.waiting.remove(slot)
        return self.verdict(expired: false)
    }

    /// The deadline has passed.
    package mutating func onDeadline() -> Verdict { self.verdict(expired: true) }

    /// Whether W cannot be reached without the replicas at `slots`.
    package func needs(_ slots: SlotSet) -> Bool { !self.isEnough(self.acked.union(self.waiting.subtracting(slots))) }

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
