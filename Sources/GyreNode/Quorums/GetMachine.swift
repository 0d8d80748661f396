public import GyreBase
public import NIOCore

/// Decides which replicas a get reads, what it asks of each, and when it is complete (Dynamo §4.5 and §5, read repair).
///
/// One replica returns its record, and R − 1 others return a digest of their causal state. If the digests are equal,
/// the read is complete. Otherwise one record is fetched for each distinct digest, and the caller must merge them and
/// repair the stale replicas. A failed or slow replica is replaced by one that has not been asked yet, if any.
///
/// A replica is identified by its slot, its index in the preference list. An absent object has digest 0 and an empty
/// record.
public struct GetMachine: Sendable {
    /// The caller's next action.
    public enum Step: Equatable, Sendable {
        /// Wait for outstanding answers.
        case wait
        /// Ask these replicas for a digest.
        case askDigest(SlotSet)
        /// Ask these replicas for the whole record.
        case askRecord(SlotSet)
        /// R replicas agree on this record, which is empty if the object is absent.
        case agreed(ByteBuffer)
        /// R replicas have answered and they differ. The caller merges `records`.
        case differ
        /// Fewer than R replicas can answer.
        case short(got: Int)
    }

    /// R, the number of replicas that must answer.
    public let needed: Int
    /// PR: how many of the R answers must come from owners rather than fallbacks.
    public let primariesNeeded: Int
    /// The slots that are served by an owner. The other slots are served by a fallback, which stores only hints.
    public let primaries: SlotSet
    /// Slow owners, which are asked after the other owners.
    public let avoided: SlotSet
    /// The owners that are not catching up, unless that is all of them. One of these must answer too. If none does, all
    /// other owners are asked.
    public let current: SlotSet?
    /// The owner that is asked before the others, if any.
    private var preferred = SlotSet()
    /// Reachable replicas that have not been asked yet.
    public private(set) var idle: SlotSet
    /// Replicas asked for a digest that have not answered.
    public private(set) var digestAsked = SlotSet()
    /// Replicas asked for the record that have not answered.
    public private(set) var recordAsked = SlotSet()
    /// Replicas whose digest is known.
    public private(set) var answered = SlotSet()
    /// Replicas that have reported a corrupt record.
    public var corrupt = SlotSet()
    /// The full records received, at most one per replica.
    public private(set) var records = SmallArray<(slot: Int, record: ByteBuffer)>()
    private var digests: InlineArray<7, UInt64> = InlineArray(repeating: 0)

    /// Creates a read that needs answers from `needed` of the `reachable` replicas, including `primariesNeeded` of the
    /// `primaries`.
    public init(
        reachable: SlotSet, needed: Int, primaries: SlotSet? = nil, primariesNeeded: Int = 0,
        avoided: SlotSet = SlotSet(), current: SlotSet? = nil
    ) {
        precondition(needed >= 1, "R of \(needed)")
        self.idle = reachable
        self.avoided = avoided
        self.current = current
        self.needed = needed
        self.primaries = primaries ?? reachable
        self.primariesNeeded = primariesNeeded
    }

    /// Replicas that were asked and have not answered.
    public var waiting: SlotSet { self.digestAsked.union(self.recordAsked) }

    /// The digest of a replica that has answered.
    public func digest(at slot: Int) -> UInt64 { self.digests[slot] }

    /// Whether two replicas have shown different digests.
    public var hasDifferences: Bool {
        self.answered.first.map { !self.stale(against: self.digests[$0]).isEmpty } ?? false
    }

    /// Starts the read. The caller reads the full record at `own`, the coordinator's slot, and the returned step
    /// requests digests from other replicas. The replica at `preferred` is asked first, if it is a prompt owner.
    public mutating func start(own: Int, preferred: Int? = nil) -> Step {
        if let preferred { self.preferred.insert(preferred) }
        invariant(self.idle.contains(own), "the coordinator's slot \(own) is not reachable")
        self.idle.remove(own)
        self.recordAsked.insert(own)
        return self.next()
    }

    /// Handles a digest from the replica at `slot`. The digest is 0 if the replica has no record.
    public mutating func onDigest(_ slot: Int, _ digest: UInt64) -> Step {
        guard self.digestAsked.contains(slot) else { return self.next() }
        self.digestAsked.remove(slot)
        self.answered.insert(slot)
        self.digests[slot] = digest
        return self.next()
    }

    /// Handles a record from the replica at `slot`. If the replica has none, `record` is empty and `digest` is 0.
    public mutating func onRecord(_ slot: Int, _ record: ByteBuffer, _ digest: UInt64) -> Step {
        guard self.recordAsked.contains(slot) || self.digestAsked.contains(slot) else { return self.next() }
        self.recordAsked.remove(slot)
        self.digestAsked.remove(slot)
        self.answered.insert(slot)
        self.digests[slot] = digest
        self.records.append((slot, record))
        return self.next()
    }

    /// Handles the failure of the replica at `slot`, and asks another replica if possible.
    public mutating func onFailure(_ slot: Int) -> Step {
        self.idle.remove(slot)
        self.digestAsked.remove(slot)
        self.recordAsked.remove(slot)
        if !self.records.contains(where: { $0.slot == slot }) { self.answered.remove(slot) }
        return self.next()
    }

    /// Hedges a slow read by asking one more replica, if one is left.
    public mutating func onSlow() -> Step {
        guard let slot = self.next(from: self.idle) else { return .wait }
        self.idle.remove(slot)
        var asked = SlotSet()
        asked.insert(slot)
        if self.recordAsked.isEmpty {
            self.digestAsked.insert(slot)
            return .askDigest(asked)
        }
        self.recordAsked.insert(slot)
        return .askRecord(asked)
    }

    /// Returns the replicas whose digest differs from `digest`. They are stale and need the merged record.
    public func stale(against digest: UInt64) -> SlotSet {
        var slots = SlotSet()
        for slot in self.answered where self.digests[slot] != digest { slots.insert(slot) }
        return slots
    }

    /// Determines the next step from the answers received so far.
    public mutating func next() -> Step {
        let promised = self.answered.union(self.waiting)
        if !self.isEnough(promised) {
            var asked = SlotSet()
            while let slot = self.missing(from: promised.union(asked), idle: self.idle.subtracting(asked)) {
                asked.insert(slot)
            }
            self.idle = self.idle.subtracting(asked)
            if !self.isEnough(promised.union(asked)) {
                // Wait for the outstanding answers first, so that `got` is the number of replicas that really answered.
                return self.waiting.isEmpty ? .short(got: self.answered.count) : .wait
            }
            self.digestAsked = self.digestAsked.union(asked)
            return .askDigest(asked)
        }
        if let current = self.current, let step = self.stepToReach(current) { return step }
        guard self.isEnough(self.answered) else { return .wait }
        return self.conclusion()
    }

    /// Returns nil once one of the `current` owners has answered, or no owner is left to wait for.
    private mutating func stepToReach(_ current: SlotSet) -> Step? {
        guard self.answered.intersection(current).isEmpty else { return nil }
        guard self.waiting.intersection(current).isEmpty else { return .wait }
        var asked = self.idle.intersection(self.primaries)
        if let slot = self.next(from: asked.intersection(current)) {
            asked = SlotSet()
            asked.insert(slot)
        }
        guard !asked.isEmpty else {
            guard self.waiting.intersection(self.primaries).isEmpty else { return .wait }
            // The current owners have failed, so the key may exist although the others lack it.
            let isUnproven = !current.isEmpty && self.stale(against: 0).isEmpty
            return isUnproven ? .short(got: min(self.answered.count, self.needed - 1)) : nil
        }
        self.idle = self.idle.subtracting(asked)
        self.digestAsked = self.digestAsked.union(asked)
        return .askDigest(asked)
    }

    private func isEnough(_ slots: SlotSet) -> Bool {
        slots.count >= self.needed && slots.intersection(self.primaries).count >= self.primariesNeeded
    }

    /// Returns the next replica to ask in addition to `slots`, or nil if `slots` suffice or no replica is left.
    private func missing(from slots: SlotSet, idle: SlotSet) -> Int? {
        if slots.intersection(self.primaries).count < self.primariesNeeded {
            return self.next(from: idle.intersection(self.primaries))
        }
        return slots.count < self.needed ? self.next(from: idle) : nil
    }

    /// Picks an idle replica. Owners are preferred, because fallbacks store only hints.
    private func next(from idle: SlotSet) -> Int? {
        var owners = idle.intersection(self.primaries)
        if let current = self.current, !owners.intersection(current).isEmpty { owners = owners.intersection(current) }
        let prompt = owners.subtracting(self.avoided)
        return prompt.intersection(self.preferred).first ?? prompt.first ?? owners.first ?? idle.first
    }

    private mutating func conclusion() -> Step {
        if self.records.count == 1, self.stale(against: self.digests[self.records[0].slot]).isEmpty {
            return .agreed(self.records[0].record)
        }
        var missing = SlotSet()
        var distinct: [UInt64] = []
        for slot in self.answered where !distinct.contains(self.digests[slot]) {
            let digest = self.digests[slot]
            distinct.append(digest)
            if digest != 0, !self.records.contains(where: { self.digests[$0.slot] == digest }) { missing.insert(slot) }
        }
        if missing.isEmpty {
            guard distinct.count == 1 else { return .differ }
            return .agreed(self.records.first { self.digests[$0.slot] == distinct[0] }?.record ?? ByteBuffer())
        }
        if !self.recordAsked.isEmpty { return .wait }
        self.recordAsked = missing
        return .askRecord(missing)
    }
}
