import BitCollections
import GyreBase
import GyreCausality
import GyreMessages
import GyreStorage
import NIOCore

/// Every write of one key that was ever attempted at a disk, with its causal history as a plain set.
///
/// Histories are taken where writes happen: at the coordinator's disk, which the simulator sees. Against them every
/// context that a disk, a peer or a client ever gets to see is checked. Pure value; not shared between threads.
///
/// In a bucket with ballots, the sets also record which writes a ballot pins. A marked write that was never
/// acknowledged may be dropped by any higher ballot. An acknowledged one may be missing only if a write with a higher
/// ballot has replaced it. Records without ballots get neither exemption.
///
/// One more kind of write may disappear without being superseded or deleted: a write that its coordinator lost in a
/// power failure before the sync, and that no other node ever received. Later dots of the same node cover it. This is
/// safe only because a coordinator sends nothing before its local disk has the write. In runs marked `send-early`, it
/// is safe because the coordinator issues its dots under a new name after each crash. The injected bug
/// `sendBeforeOwnDisk` shows what happens otherwise.
struct KeyHistory: Sendable {
    /// One put as its coordinator applied it.
    struct Entry: Sendable {
        /// The write's name.
        let dot: Dot
        /// The client's number of the write.
        let write: UInt64
        /// A hash of the value.
        let valueHash: UInt64
        /// When its coordinator says that it was written.
        var time: HybridTime
        /// What the coordinator's record had seen once it was applied, this write included.
        var closure: BitSet
        /// Older writes that its coordinator still showed beside it.
        var siblings: BitSet
        /// What it superseded: all that its declared context covers, or all that an overwriting coordinator held.
        var superseded: BitSet
        /// The ballot under which it was written, if the key was strict.
        let proposal: WriteProposal?
        /// Later writes that superseded this one.
        var removers = BitSet()
        /// Whether a delete that covers it was attempted.
        var deleted = false
        /// Whether its coordinator's disk lost it before it was synced.
        var lost = false
        /// Whether anyone but its coordinator's disk ever held it.
        var escaped = false
        /// Whether it was safe until the last disk that held it was lost or rotted.
        var wentWithDisk = false

        /// Whether an owner has removed the tombstone that covered it: then nobody may show it again, and nobody need know of it.
        var isBuried = false

        /// Whether it may be absent without a reason.
        var vanished: Bool { self.isBuried || self.lost && !self.escaped }
    }

    /// The key, for messages.
    let name: ObjectName
    /// By index, in the order of being applied.
    private(set) var entries: [Entry] = []
    private var indices: [Dot: Int] = [:]
    private var indicesByWrite: [UInt64: [Int]] = [:]
    /// Writes told to a client as stored.
    var acknowledged: Set<UInt64> = []
    /// What acknowledged deletes removed.
    var deletedForGood = BitSet()
    /// The highest ballot that a record of the key has had.
    private var highestBallot = WriteBallot.zero
    /// Contexts that were found sound since the last write, by hash of the record.
    private var verified: Set<UInt64> = []
    /// Whether a delete may leave a value that its coordinator had seen, as a clear does with one that is new. Whoever hears of that delete first
    /// does not know of the value yet, and takes it in when it comes.
    let isCleared: Bool

    init(name: ObjectName, isCleared: Bool) {
        self.name = name
        self.isCleared = isCleared
    }

    /// The index of the write named `dot`, if it is one of this key.
    func index(of dot: Dot) -> Int? { self.indices[dot] }

    /// The puts that stored the client's write number `write`: several when a retry met a new life of a coordinator.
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

    /// Takes in a put that a coordinator is about to apply over `before`; returns its index.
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

    /// Takes in a delete that a coordinator is about to apply over `before`; returns what it removes.
    mutating func applyDelete(seen: Seen, before: NaiveRecord) -> BitSet {
        let removed = self.declared(seen, before: before)
        for index in removed { self.entries[index].deleted = true }
        self.verified.removeAll(keepingCapacity: true)
        return removed
    }

    /// The disk has dated the version under its dot, maybe later than its node did.
    mutating func noteTime(of version: Version) {
        if let index = self.indices[version.dot] { self.entries[index].time = version.time }
    }

    /// INV 15: the puts that stored `write` are dated later than those of `earlier`, which were acknowledged before it began, and so are
    /// not hidden by them where the last write wins. Only the first `count` puts of the key can have been acknowledged by then.
    /// What a node that `isAlone` no longer shows cannot come back, and so hides nothing.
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

    /// Whether both writes have ballots and the first has the higher one. It then replaces the second without having
    /// seen it.
    func outranks(_ new: Int, _ old: Int) -> Bool {
        guard let higher = self.entries[new].proposal, let lower = self.entries[old].proposal else { return false }
        return higher.ballot > lower.ballot
    }

    /// Whether `record` has seen the write at `index`, or a write that replaces it by its ballot.
    func isAccountedFor(_ index: Int, in record: NaiveRecord) -> Bool {
        record.seen.contains(index) || record.seen.contains { self.outranks($0, index) }
    }

    /// Whether the write at `index` may be missing from a record that has seen it and no write that superseded it. Any
    /// higher ballot drops a marked write that was not acknowledged, but only a later write replaces an acknowledged
    /// one.
    private func mayBeDropped(_ index: Int, from record: NaiveRecord) -> Bool {
        let entry = self.entries[index]
        guard let proposal = entry.proposal else { return false }
        if record.seen.contains(where: { self.outranks($0, index) }) { return true }
        let isAcknowledged = self.acknowledged.contains(entry.write) && self.indices(of: entry.write).last == index
        return !isAcknowledged && self.highestBallot > proposal.ballot
    }

    /// The coordinator's disk lost the write named `dot` before it was synced.
    mutating func lose(_ dot: Dot) {
        guard let index = self.indices[dot] else { return }
        self.entries[index].lost = true
        self.verified.removeAll(keepingCapacity: true)
    }

    /// The last disk that held the write named `dot` was lost or rotted.
    mutating func goWithDisk(_ dot: Dot) {
        guard let index = self.indices[dot] else { return }
        if !self.entries[index].lost { self.entries[index].wentWithDisk = true }
        self.entries[index].escaped = false
        self.lose(dot)
    }

    /// A message that left before a disk went may still bring what went with it.
    private mutating func noteReturn(in seen: BitSet) {
        for index in self.entries.indices where self.entries[index].wentWithDisk && seen.contains(index) {
            self.entries[index].wentWithDisk = false
            self.entries[index].escaped = true
            self.verified.removeAll(keepingCapacity: true)
        }
    }

    /// A tombstone that covered `writes` is collected.
    mutating func bury(_ writes: BitSet) {
        for index in writes { self.entries[index].isBuried = true }
        self.verified.removeAll(keepingCapacity: true)
    }

    /// Whether the write number `write` was deleted for good.
    func isBuried(write: UInt64) -> Bool { self.indices(of: write).contains { self.entries[$0].isBuried } }

    /// Someone other than its coordinator's disk holds the write at `index`.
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

    /// What `siblings` says as sets, once every claim in it was found to be true.
    ///
    /// INV 1b: every value was attempted. INV 3: every dot names the value it was issued for. INV 4: every context entry is
    /// a dot of this key; what is covered comes with its own past; what is covered and not shown was superseded or deleted
    /// by something that is covered, too; what is shown was not.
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

    /// Whether an entry of a context is a dot of this key. That of a clear may end just before one.
    private func isKnown(_ entry: Dot) -> Bool {
        self.indices[entry] != nil || VersionVector.ofAbsence.covers(entry)
            || self.isCleared && self.indices[Dot(node: entry.node, counter: entry.counter + 1)] != nil
    }

    /// Writes that their coordinator's disk lost before anyone else heard of them, and those whose tombstone was collected. Later dots
    /// of the same coordinator cover them, which is as good as never having been written.
    private var vanished: BitSet {
        var set = BitSet()
        for (index, entry) in self.entries.enumerated() where entry.vanished { set.insert(index) }
        return set
    }

    /// Writes that nobody is owed.
    var forgotten: BitSet { self.vanished }

    /// Whether two records say the same, writes that vanished aside.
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
                // A write that was dropped supersedes nothing.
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
