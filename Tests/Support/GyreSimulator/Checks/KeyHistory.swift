import BitCollections
import GyreBase
import GyreCausality
import GyreMessages
import GyreStorage
import NIOCore

/// Every write of one key that reached a disk, with its causal history as a plain set.
///
/// Writes are recorded at the coordinator's disk, which the simulator observes. Every causal context that a disk, a
/// peer or a client sees is checked against them.
///
/// In a bucket with ballots, the sets also record which writes a ballot pins. A marked write that was never
/// acknowledged may be dropped by any higher ballot. An acknowledged one may be missing only if a write with a higher
/// ballot has replaced it. Records without ballots get neither exemption.
///
/// One more kind of write may disappear without being superseded or deleted: a write that its coordinator lost in a
/// power failure before the sync, and that no other node ever received. Later dots of the same node cover it. This is
/// safe only because a coordinator sends nothing before its local disk has the write. The injected bug
/// `sendBeforeOwnDisk` shows what happens otherwise.
struct KeyHistory: Sendable {
    /// One put as its coordinator applied it.
    struct Entry: Sendable {
        let dot: Dot
        /// The number that the client gave the write.
        let write: UInt64
        /// A hash of the value.
        let valueHash: UInt64
        /// The timestamp that the coordinator assigned.
        var time: HybridTime
        /// The causal history of the coordinator's record after the put, including this write.
        var closure: BitSet
        /// The older writes that remained as siblings on the coordinator.
        var siblings: BitSet
        /// The writes that this one superseded: those covered by the client's context or, for an overwrite, those
        /// stored on the coordinator.
        var superseded: BitSet
        /// The ballot under which it was written, if the key was strict.
        let proposal: WriteProposal?
        /// Later writes that superseded this one.
        var removers = BitSet()
        /// Whether a delete that covers it was attempted.
        var deleted = false
        /// Whether its coordinator's disk lost it before it was synced.
        var lost = false
        /// Whether the write was ever stored anywhere other than on its coordinator's disk.
        var escaped = false
        /// Whether the write was durable until its last copy was lost or corrupted.
        var wentWithDisk = false

        /// Whether an owner has collected the tombstone that covered the write. The write must then never reappear, and
        /// contexts need not cover it.
        var isBuried = false

        /// Whether the write may be absent although nothing superseded or deleted it.
        var vanished: Bool { self.isBuried || self.lost && !self.escaped }
    }

    /// The key, for error messages.
    let name: ObjectName
    /// The writes, in the order in which they were applied.
    private(set) var entries: [Entry] = []
    private var indices: [Dot: Int] = [:]
    private var indicesByWrite: [UInt64: [Int]] = [:]
    /// The writes that were acknowledged to a client.
    var acknowledged: Set<UInt64> = []
    /// The writes that acknowledged deletes have removed.
    var deletedForGood = BitSet()
    /// The highest ballot that a record of the key has had.
    private var highestBallot = WriteBallot.zero
    /// The hashes of the records that have passed verification since the history last changed.
    private var verified: Set<UInt64> = []
    /// Whether clients clear this key's bucket. Unlike other deletes, a clear can spare a recent value that its
    /// coordinator has seen. A replica that receives the delete first does not know that value yet, and accepts it when
    /// it arrives.
    let isCleared: Bool

    init(name: ObjectName, isCleared: Bool) {
        self.name = name
        self.isCleared = isCleared
    }

    /// The index of the write with this dot, or nil if it is not a write to this key.
    func index(of dot: Dot) -> Int? { self.indices[dot] }

    /// The indices of the puts that stored the client's write number `write`. There are several if a retry reached a
    /// new incarnation of the coordinator.
    func indices(of write: UInt64) -> [Int] { self.indicesByWrite[write] ?? [] }

    /// The writes that `context` covers.
    func covered(by context: VersionVector) -> BitSet {
        var set = BitSet()
        for entry in context.entries {
            for (index, known) in self.entries.enumerated()
            where known.dot.node == entry.node && known.dot.counter <= entry.counter {
                set.insert(index)
            }
        }
        return set
    }

    /// Records a put that a coordinator is about to apply to the record `before`. Returns its index.
    mutating func apply(_ version: Version, write: UInt64, seen: Seen, proposal: WriteProposal?, before: NaiveRecord)
        throws(Violation) -> Int
    {
        guard self.indices[version.dot] == nil else {
            throw Violation("INV 3", "dot \(version.dot) was issued twice for \(self.text)")
        }
        let superseded = self.declared(seen, before: before)
        let index = self.entries.count
        var closure = before.seen
        if case .given(let context) = seen { closure.formUnion(self.covered(by: context)) }
        closure.insert(index)
        self.entries.append(
            Entry(
                dot: version.dot, write: write, valueHash: StableHash.xxh3(version.value), time: version.time,
                closure: closure, siblings: before.live.subtracting(superseded), superseded: superseded,
                proposal: proposal))
        self.indices[version.dot] = index
        self.indicesByWrite[write, default: []].append(index)
        for old in superseded { self.entries[old].removers.insert(index) }
        self.verified.removeAll(keepingCapacity: true)
        return index
    }

    /// Records a delete that a coordinator is about to apply to the record `before`. Returns the writes that it
    /// removes.
    mutating func applyDelete(seen: Seen, before: NaiveRecord) -> BitSet {
        let removed = self.declared(seen, before: before)
        for index in removed { self.entries[index].deleted = true }
        self.verified.removeAll(keepingCapacity: true)
        return removed
    }

    /// Records the timestamp that the disk stored for a version, which may be later than the one that the node
    /// assigned.
    mutating func noteTime(of version: Version) {
        if let index = self.indices[version.dot] { self.entries[index].time = version.time }
    }

    /// INV 15: checks that the puts of `write` have later timestamps than the writes in `earlier`, which were
    /// acknowledged before it began. Otherwise last-write-wins would hide it.
    ///
    /// Only the first `count` puts of the key can have been acknowledged by then. In a single-node cluster (`isAlone`),
    /// a value that is no longer stored cannot reappear, so it hides nothing.
    func checkOrder(of write: UInt64, after earlier: [UInt64], among count: Int, isAlone: Bool) throws(Violation) {
        for old in earlier.flatMap({ self.indices(of: $0) }) where old < count && !self.entries[old].lost {
            for new in self.indices(of: write)
            where !self.entries[new].superseded.contains(old) && !self.outranks(new, old) {
                let (a, b) = (self.entries[old], self.entries[new])
                guard (a.time, a.dot) > (b.time, b.dot), !isAlone || b.siblings.contains(old) else { continue }
                throw Violation(
                    "INV 15",
                    "write \(write) of \(self.text) has the timestamp \(b.time.wall.milliseconds) ms (dot "
                        + "\(b.dot)) and is hidden by \(a.dot) with the timestamp \(a.time.wall.milliseconds) ms, "
                        + "which was acknowledged before the write began"
                )
            }
        }
    }

    /// Whether the write at index `new` has a higher ballot than the write at `old`, and so replaces it without having
    /// seen it. False unless both have ballots.
    func outranks(_ new: Int, _ old: Int) -> Bool {
        guard let higher = self.entries[new].proposal, let lower = self.entries[old].proposal else { return false }
        return higher.ballot > lower.ballot
    }

    /// Whether `record` has seen either the write at `index` or a write with a higher ballot.
    func isAccountedFor(_ index: Int, in record: NaiveRecord) -> Bool {
        record.seen.contains(index) || record.seen.contains { self.outranks($0, index) }
    }

    /// Whether a higher ballot excuses the absence of the write at `index` from a record whose context covers it. Any
    /// higher ballot may drop an unacknowledged write that has a ballot. An acknowledged write may be missing only if
    /// the record has seen a write with a higher ballot.
    private func mayBeDropped(_ index: Int, from record: NaiveRecord) -> Bool {
        let entry = self.entries[index]
        guard let proposal = entry.proposal else { return false }
        if record.seen.contains(where: { self.outranks($0, index) }) { return true }
        let isAcknowledged = self.acknowledged.contains(entry.write) && self.indices(of: entry.write).last == index
        return !isAcknowledged && self.highestBallot > proposal.ballot
    }

    /// Records that the coordinator's disk lost the write with this dot before syncing it.
    mutating func lose(_ dot: Dot) {
        guard let index = self.indices[dot] else { return }
        self.entries[index].lost = true
        self.verified.removeAll(keepingCapacity: true)
    }

    /// Records that the last copy of the write with this dot was lost or corrupted.
    mutating func goWithDisk(_ dot: Dot) {
        guard let index = self.indices[dot] else { return }
        if !self.entries[index].lost { self.entries[index].wentWithDisk = true }
        self.entries[index].escaped = false
        self.lose(dot)
    }

    /// Notes lost writes that have reappeared. A message sent before the disk was lost can still deliver them.
    private mutating func noteReturn(in seen: BitSet) {
        for index in self.entries.indices where self.entries[index].wentWithDisk && seen.contains(index) {
            self.entries[index].wentWithDisk = false
            self.entries[index].escaped = true
            self.verified.removeAll(keepingCapacity: true)
        }
    }

    /// Records that a tombstone covering `writes` was garbage-collected.
    mutating func bury(_ writes: BitSet) {
        for index in writes { self.entries[index].isBuried = true }
        self.verified.removeAll(keepingCapacity: true)
    }

    /// Whether the write number `write` was deleted and its tombstone collected.
    func isBuried(write: UInt64) -> Bool { self.indices(of: write).contains { self.entries[$0].isBuried } }

    /// Records that the write at `index` is stored somewhere other than on its coordinator's disk.
    mutating func noteEscape(_ index: Int) { self.entries[index].escaped = true }

    private func declared(_ seen: Seen, before: NaiveRecord) -> BitSet {
        switch seen {
        case .given(let context): self.covered(by: context)
        case .overwrite: before.live
        case .blind: BitSet()
        }
    }

    /// The key's bytes as text.
    var text: String { String(buffer: self.name.key) }

    /// Verifies a record against the history, and returns it as sets of writes.
    ///
    /// - INV 1b: Every value comes from an attempted write.
    /// - INV 3: Every dot has the value for which it was issued.
    /// - INV 4: Every context entry is a dot of this key. The context covers the causal past of each write that it
    ///   covers. A covered write is absent only if it was deleted, or superseded by another covered write. A superseded
    ///   write is never present.
    mutating func verify(_ siblings: Siblings, where place: @autoclosure () -> String) throws(Violation) -> NaiveRecord
    {
        var record = NaiveRecord()
        for version in siblings.versions {
            guard let index = self.indices[version.dot] else {
                throw Violation(
                    "INV 1b", "\(place()): \(self.text) contains dot \(version.dot), which was not issued to any put")
            }
            guard self.entries[index].valueHash == StableHash.xxh3(version.value) else {
                throw Violation("INV 3", "\(place()): \(self.text) has the wrong value for dot \(version.dot)")
            }
            guard !self.entries[index].isBuried else {
                throw Violation(
                    "INV 2",
                    "\(place()): \(self.text) contains \(version.dot), although its tombstone was garbage-collected")
            }
            if !siblings.ballots.marks(version.dot) { record.unmarked.insert(index) }
            if siblings.ballots.entries.first?.pinned.contains(version.dot) ?? false { record.pinned.insert(index) }
        }
        record.ballot = siblings.ballots.entries.first?.ballot ?? .zero
        self.highestBallot = max(self.highestBallot, record.ballot)
        for entry in siblings.context.entries where !self.isKnown(entry) {
            throw Violation(
                "INV 4", "\(place()): the context of \(self.text) contains \(entry), which is not a write to this key")
        }
        record.seen = self.covered(by: siblings.context)
        self.noteReturn(in: record.seen)
        let key = record.stableHash
        if self.verified.contains(key) { return record }
        try self.verifyPast(of: record, where: place())
        self.verified.insert(key)
        return record
    }

    /// Whether a context entry is a dot of this key. The context of a clear may also end just before such a dot.
    private func isKnown(_ entry: Dot) -> Bool {
        self.indices[entry] != nil || VersionVector.ofAbsence.covers(entry)
            || self.isCleared && self.indices[Dot(node: entry.node, counter: entry.counter + 1)] != nil
    }

    /// The writes that were lost before they left their coordinator's disk, and those whose tombstones were collected.
    /// Later dots of the same coordinator cover them, so the checks treat them as never written.
    private var vanished: BitSet {
        var set = BitSet()
        for (index, entry) in self.entries.enumerated() where entry.vanished { set.insert(index) }
        return set
    }

    /// The writes that no replica is required to have.
    var forgotten: BitSet { self.vanished }

    /// Whether two records are equal, ignoring the writes in `vanished`.
    func agree(_ a: NaiveRecord, _ b: NaiveRecord) -> Bool {
        if a == b { return true }
        return a.unmarked == b.unmarked && a.pinned == b.pinned && a.ballot == b.ballot
            && a.seen.subtracting(self.vanished) == b.seen.subtracting(self.vanished)
    }

    private func verifyPast(of record: NaiveRecord, where place: @autoclosure () -> String) throws(Violation) {
        let vanished = self.vanished
        let live = record.live
        for index in record.seen {
            let entry = self.entries[index]
            if entry.vanished { continue }
            let past = self.isCleared ? entry.closure.subtracting(entry.siblings) : entry.closure
            if let missing = past.subtracting(record.seen).subtracting(vanished).first {
                throw Violation(
                    "INV 4",
                    "\(place()): the context of \(self.text) covers \(entry.dot) but not its "
                        + "predecessor \(self.entries[missing].dot)"
                )
            }
            let removers = entry.removers.subtracting(vanished).intersection(record.seen)
            if live.contains(index) {
                // A superseding write does not count if a higher ballot may have dropped it.
                guard removers.contains(where: { live.contains($0) || !self.mayBeDropped($0, from: record) }) else {
                    continue
                }
                throw Violation("INV 4", "\(place()): \(self.text) still contains \(entry.dot), which was superseded")
            } else if removers.isEmpty, !entry.deleted, !self.mayBeDropped(index, from: record) {
                throw Violation(
                    "INV 4",
                    "\(place()): the context of \(self.text) covers \(entry.dot), but that value is "
                        + "missing and was never superseded"
                )
            }
        }
    }
}
