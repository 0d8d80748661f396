import BitCollections
import GyreBase
import GyreCausality
import GyreMessages
import GyreStorage
import NIOCore

/// Tracks everything that happens in a run, and checks every record, reply and acknowledgment against it.
///
/// The invariants are numbered as in `docs/internals/testing.md`.
struct Oracle: Sendable {
    /// The history of each key.
    var keys: [KeyHistory]
    private let keyIndices: [ObjectName: Int]
    /// The expected contents of each node's disk, including unsynced writes.
    private var twins: [[Place: NaiveRecord]]
    /// For each node, the places changed and the dots issued since the last sync, with their batch numbers.
    private var unsynced: [[(place: Place, batch: Int, dot: Dot?)]]
    /// Every dot ever issued.
    private var issued: Set<Dot> = []
    /// Each write that was applied, with the node and incarnation that applied it.
    private var applied: Set<Application> = []
    /// For each write, how many times its client has delivered it to a running node.
    private var sent: [UInt64: Int] = [:]
    var cutoffs = CutoffHistory()
    /// Whether clears are checked. This requires that all deletes come from clears. It also requires that no clock is
    /// wrong by days, because a clear uses timestamps to decide about the writes of unreachable nodes.
    var judgesClears = false

    /// Identifies a key's record on a node: its replica if `target` is nil, or else its hint for `target`.
    private struct Place: Hashable {
        let key: Int
        let target: NodeID?
    }

    private struct Application: Hashable {
        let write: UInt64
        let node: Int
        let incarnation: UInt64
        /// Whether the write is a plain `SET`. If such a write loses to a higher ballot, it runs a second time, under
        /// the lock.
        let isPlainSet: Bool
    }

    init(names: [ObjectName], nodeCount: Int, clears: Bool) {
        self.keys = names.map { KeyHistory(name: $0, isCleared: clears) }
        self.keyIndices = Dictionary(uniqueKeysWithValues: zip(names, names.indices))
        self.twins = Array(repeating: [:], count: nodeCount)
        self.unsynced = Array(repeating: [], count: nodeCount)
    }

    /// The client's number for a write, which is stored at the start of every value.
    static func write(of value: ByteBuffer) -> UInt64 { value.getInteger(at: value.readerIndex) ?? 0 }

    /// Decodes a record, which must be in canonical form.
    static func decoded(_ bytes: ByteBuffer, where place: @autoclosure () -> String) throws(Violation) -> Siblings {
        guard let siblings = try? Siblings(encoded: bytes) else {
            throw Violation("INV 1b", "\(place()): cannot decode the record")
        }
        return siblings
    }

    /// Records that a client's write has reached a node, either for the first time or as a retry.
    mutating func onSent(write: UInt64, at now: Instant) {
        if self.sent[write] == nil { self.cutoffs.onFirstSent(write, at: now) }
        self.sent[write, default: 0] += 1
    }

    // MARK: - Disks

    /// Records that a disk has written `request` in batch number `batch`. The write is not durable yet.
    mutating func onStaged(
        _ request: StorageRequest, _ outcome: StorageOutcome, node: Int, incarnation: UInt64, batch: Int
    ) throws(Violation) {
        switch (request, outcome) {
        case (.update(_, let name, let update), .updated(let record, _, _, _)):
            guard let place = self.place(name, nil) else { return }
            try self.onUpdated(update, record, place, node: node, incarnation: incarnation, batch: batch)
        case (.hint(_, .update(let target, let name, let update, _)), .updated(let record, _, _, _)):
            guard let place = self.place(name, target) else { return }
            try self.onUpdated(update, record, place, node: node, incarnation: incarnation, batch: batch)
        case (.remove(_, let objects), .removed(let gone)):
            for (object, isGone) in zip(objects, gone) where isGone {
                guard let place = self.place(object.name, nil) else { continue }
                self.twins[node][place] = nil
                self.unsynced[node].append((place, batch, nil))
            }
        case (.merge(_, let name, let record, _, _, _), .merged):
            try self.onMerged(record, self.place(name, nil), node: node, batch: batch, heals: false)
        case (.heal(_, let name, let record), .merged(_, _, let change)):
            // If the record was rewritten after the corruption, this is an ordinary merge.
            let heals = change?.before == .unreadable
            try self.onMerged(record, self.place(name, nil), node: node, batch: batch, heals: heals)
        case (.hint(_, .keep(let target, let name, let record, _)), .merged):
            try self.onMerged(record, self.place(name, target), node: node, batch: batch, heals: false)
        case (.hint(_, .drop(let target, let name, _)), .dropped(_, true)):
            guard let place = self.place(name, target) else { return }
            self.twins[node][place] = nil
            self.unsynced[node].append((place, batch, nil))
        default: break
        }
    }

    /// The index of the key's history in `keys`.
    func index(of name: ObjectName) -> Int? { self.keyIndices[name] }

    private func place(_ name: ObjectName, _ target: NodeID?) -> Place? {
        self.keyIndices[name].map { Place(key: $0, target: target) }
    }

    private mutating func onUpdated(
        _ update: Update, _ record: ByteBuffer, _ place: Place, node: Int, incarnation: UInt64, batch: Int
    ) throws(Violation) {
        let dot = try self.applyUpdate(update, place, node: node, incarnation: incarnation)
        self.unsynced[node].append((place, batch, dot))
        let siblings = try Self.decoded(record, where: "disk of node \(node)")
        for version in siblings.versions where version.dot == dot { self.keys[place.key].noteTime(of: version) }
        let actual = try self.keys[place.key].verify(siblings, where: "disk of node \(node)")
        guard self.keys[place.key].agree(actual, self.twin(node, place)) else {
            throw Violation("INV 4", self.difference(node, place, siblings, "an update"))
        }
    }

    private mutating func onMerged(
        _ record: ByteBuffer, _ place: Place?, node: Int, batch: Int, heals: Bool
    ) throws(Violation) {
        guard let place else { return }
        let siblings = try Self.decoded(record, where: "replica write at node \(node)")
        // A write that was sent early may have been lost by its coordinator, but still supersedes other values here.
        for version in siblings.versions {
            if let index = self.keys[place.key].index(of: version.dot) { self.keys[place.key].noteEscape(index) }
        }
        let incoming = try self.keys[place.key].verify(siblings, where: "replica write at node \(node)")
        self.unsynced[node].append((place, batch, nil))
        var twin = heals ? NaiveRecord() : self.twin(node, place)
        twin.merge(incoming)
        self.twins[node][place] = twin
    }

    private func twin(_ node: Int, _ place: Place) -> NaiveRecord { self.twins[node][place] ?? NaiveRecord() }

    private mutating func applyUpdate(
        _ update: Update, _ place: Place, node: Int, incarnation: UInt64
    ) throws(Violation) -> Dot? {
        let key = place.key
        let before = self.twin(node, place)
        switch update {
        case .put(let version, let seen, _, _, _, _, _, _, let proposal, _):
            guard self.issued.insert(version.dot).inserted else {
                throw Violation("INV 3", "dot \(version.dot) was issued a second time, for \(self.keys[key].text)")
            }
            let write = Self.write(of: version.value)
            let application = Application(
                write: write, node: node, incarnation: incarnation, isPlainSet: proposal?.isPlainSet ?? false)
            guard self.applied.insert(application).inserted else {
                throw Violation("INV 11", "node \(node) applied write \(write) twice")
            }
            let index = try self.keys[key].apply(version, write: write, seen: seen, proposal: proposal, before: before)
            try self.checkCount(of: write, key)
            let entry = self.keys[key].entries[index]
            var twin = before
            twin.remove(entry.superseded)
            twin.add(index, under: proposal?.ballot)
            self.twins[node][place] = twin
            return version.dot
        case .delete(let seen, _, _):
            if case .given(let context) = seen {
                try self.checkClear(of: self.keys[key].covered(by: context), key, at: node)
            }
            let removed = self.keys[key].applyDelete(seen: seen, before: before)
            var twin = before
            twin.remove(removed)
            self.twins[node][place] = twin
            return nil
        }
    }

    /// INV 11: a write takes effect at most as often as its client sent it, regardless of retries between nodes.
    private func checkCount(of write: UInt64, _ key: Int) throws(Violation) {
        let history = self.keys[key]
        let effects = history.indices(of: write).map { history.entries[$0] }.filter { !$0.lost }
        let sent = self.sent[write, default: 0]
        let plainSets = effects.count { $0.proposal?.isPlainSet ?? false }
        guard max(plainSets, effects.count - plainSets) > sent else { return }
        throw Violation(
            "INV 11",
            "write \(write) of \(history.text) took effect more often than the client sent it: dots "
                + "\(effects.map(\.dot)), attempts \(sent)"
        )
    }

    /// INV 10: a hint is dropped only when each of the `receivers` has all of its writes on disk.
    mutating func checkDrop(
        at node: Int, target: NodeID, name: ObjectName, receivers: [(node: Int, record: Siblings)]
    ) throws(Violation) {
        guard let place = self.place(name, target) else { return }
        let hint = self.twin(node, place)
        for receiver in receivers {
            let stored = try self.keys[place.key].verify(receiver.record, where: "disk of node \(receiver.node)")
            let vanished = self.keys[place.key].forgotten
            guard hint.seen.subtracting(vanished).subtracting(stored.seen).isEmpty else {
                throw Violation(
                    "INV 10",
                    "node \(node) dropped a hint for \(self.keys[place.key].text) before node "
                        + "\(receiver.node) had the write on disk"
                )
            }
        }
    }

    /// INV 10 during membership changes: a hint is dropped only when some node has all of its writes in a stored
    /// replica.
    mutating func checkDropIsKept(
        at node: Int, target: NodeID, name: ObjectName, others: [Siblings]
    ) throws(Violation) {
        guard let place = self.place(name, target) else { return }
        let hint = self.twin(node, place)
        for record in others {
            let stored = try self.keys[place.key].verify(record, where: "a disk")
            if hint.seen.subtracting(self.keys[place.key].forgotten).subtracting(stored.seen).isEmpty { return }
        }
        let local = self.twin(node, Place(key: place.key, target: nil))
        guard !hint.seen.subtracting(self.keys[place.key].forgotten).subtracting(local.seen).isEmpty else { return }
        throw Violation(
            "INV 10",
            "node \(node) dropped a hint for \(self.keys[place.key].text), although no node has all of "
                + "its writes in a stored replica"
        )
    }

    /// INV 9: a record is removed at `node` only when each of the `receivers` has all of its writes on disk.
    mutating func checkRemoval(
        at node: Int, name: ObjectName, receivers: [(node: Int, record: Siblings)]
    ) throws(Violation) {
        guard let key = self.keyIndices[name] else { return }
        for receiver in receivers {
            let stored = try self.keys[key].verify(receiver.record, where: "disk of node \(receiver.node)")
            let removed = self.twin(node, Place(key: key, target: nil))
            guard removed.seen.subtracting(self.keys[key].forgotten).subtracting(stored.seen).isEmpty else {
                throw Violation(
                    "INV 9",
                    "node \(node) removed its copy of \(self.keys[key].text) before node \(receiver.node), "
                        + "an owner, had all of it on disk"
                )
            }
        }
    }

    /// INV 2: when the owner `node` collects a tombstone, no record or hint in `others` may contain a write that it
    /// covers. Those writes must never appear again.
    mutating func onCollected(
        at node: Int, name: ObjectName, others: [(node: Int, records: [Siblings])]
    ) throws(Violation) {
        guard let key = self.keyIndices[name] else { return }
        let buried = self.twin(node, Place(key: key, target: nil)).seen
        for other in others {
            for record in other.records {
                for version in record.versions {
                    guard let index = self.keys[key].index(of: version.dot), buried.contains(index) else { continue }
                    throw Violation(
                        "INV 2",
                        "node \(node) removed the tombstone of \(self.keys[key].text) while node "
                            + "\(other.node) still had \(version.dot)"
                    )
                }
            }
        }
        self.keys[key].bury(buried)
    }

    /// Checks a disk after a sync. `stored` reads a record from that disk.
    mutating func onSynced(node: Int, stored: (RecordPlace) -> ByteBuffer?) throws(Violation) {
        let touched = self.unsynced[node]
        self.unsynced[node].removeAll(keepingCapacity: true)
        for (place, _, _) in touched {
            let siblings = try self.siblings(stored(self.recordPlace(place)), node)
            let actual = try self.keys[place.key].verify(siblings, where: "disk of node \(node)")
            guard self.keys[place.key].agree(actual, self.twin(node, place)) else {
                throw Violation("INV 4", self.difference(node, place, siblings, "a merge"))
            }
        }
    }

    private func recordPlace(_ place: Place) -> RecordPlace {
        let name = self.keys[place.key].name
        return place.target.map { RecordPlace(name, hintFor: $0) } ?? RecordPlace(name)
    }

    /// Records a crash in which only the first `kept` unsynced batches survived. Returns the number of lost dots.
    mutating func onCrash(
        node: Int, kept: Int, places: [RecordPlace], stored: (RecordPlace) -> ByteBuffer?
    ) throws(Violation) -> Int {
        var lost = 0
        for (place, batch, dot) in self.unsynced[node] where batch >= kept {
            guard let dot else { continue }
            self.keys[place.key].lose(dot)
            lost += 1
        }
        self.unsynced[node].removeAll(keepingCapacity: true)
        self.twins[node].removeAll()
        for found in places {
            guard let place = self.place(found.name, found.target) else { continue }
            let siblings = try self.siblings(stored(found), node)
            self.twins[node][place] = try self.keys[place.key].verify(
                siblings, where: "disk of node \(node) after a crash")
        }
        return lost
    }

    private func siblings(_ bytes: ByteBuffer?, _ node: Int) throws(Violation) -> Siblings {
        guard let bytes else { return Siblings() }
        return try Self.decoded(bytes, where: "disk of node \(node)")
    }

    private func difference(_ node: Int, _ place: Place, _ siblings: Siblings, _ cause: String) -> String {
        let key = place.key
        var expected: [Dot] = []
        for index in self.twin(node, place).live { expected.append(self.keys[key].entries[index].dot) }
        let role = place.target.map { " as a hint for \($0)" } ?? ""
        return
            "after \(cause), node \(node) stores \(siblings.versions.map(\.dot)) with context "
            + "\(siblings.context.entries) for \(self.keys[key].text)\(role), but the concurrent writes it "
            + "has seen are \(expected.sorted())"
    }

    // MARK: - Replies

    /// Verifies a record that is being sent to a client or a peer, and returns it as sets of writes.
    mutating func verify(
        _ siblings: Siblings, of name: ObjectName, where place: @autoclosure () -> String
    ) throws(Violation) -> NaiveRecord {
        guard let key = self.keyIndices[name] else { return NaiveRecord() }
        return try self.keys[key].verify(siblings, where: place())
    }

    /// Checks the acknowledgment of a put against `durable`, the durable records and hints of each node. Returns the
    /// number of nodes that have the write, and the entries of the attempts that have reached the quorum.
    mutating func onPutStored(
        write: UInt64, name: ObjectName, acks: Int, durable: [[Siblings]]
    ) throws(Violation) -> (copies: Int, entries: [Int]) {
        func countCopies(of dots: [Dot]) -> Int {
            durable.count { records in
                records.contains { record in dots.contains { record.context.covers($0) } }
            }
        }

        guard let key = self.keyIndices[name] else { return (acks, []) }
        self.keys[key].acknowledged.insert(write)
        let attempts = self.keys[key].indices(of: write)
        let entries = attempts.filter { countCopies(of: [self.keys[key].entries[$0].dot]) >= acks }
        if self.keys[key].isBuried(write: write) { return (acks, entries) }
        let dots = attempts.map { self.keys[key].entries[$0].dot }
        let copies = countCopies(of: dots)
        guard copies >= acks else {
            throw Violation(
                "INV 1",
                "write \(write) of \(self.keys[key].text) \(dots) has fewer durable copies "
                    + "(\(copies)) than were acknowledged (\(acks))"
            )
        }
        return (copies, entries)
    }

    /// INV 15: an acknowledged write has a later timestamp than the writes that were acknowledged before it began.
    func checkOrder(
        of write: UInt64, name: ObjectName, after earlier: [UInt64], among count: Int, isAlone: Bool
    ) throws(Violation) {
        guard let key = self.keyIndices[name] else { return }
        try self.keys[key].checkOrder(of: write, after: earlier, among: count, isAlone: isAlone)
    }

    /// Checks that an acknowledged delete is durable on at least `acks` nodes.
    mutating func onDeleteStored(removed: BitSet, name: ObjectName, acks: Int, durable: [[Siblings]]) throws(Violation)
    {
        guard let key = self.keyIndices[name] else { return }
        self.keys[key].deletedForGood.formUnion(removed)
        var dots: [Dot] = []
        for index in removed where !self.keys[key].entries[index].isBuried {
            dots.append(self.keys[key].entries[index].dot)
        }
        let copies = durable.count { records in
            records.contains { record in
                dots.allSatisfy { dot in
                    record.context.covers(dot) && !record.versions.contains { $0.dot == dot }
                }
            }
        }
        guard copies >= acks else {
            throw Violation(
                "INV 2",
                "a delete of \(dots) in \(self.keys[key].text) has fewer durable copies "
                    + "(\(copies)) than were acknowledged (\(acks))"
            )
        }
    }

    /// The writes covered by the context that a client sends with a delete.
    func declared(_ seen: Seen, name: ObjectName) -> BitSet {
        guard let key = self.keyIndices[name], case .given(let context) = seen else { return BitSet() }
        return self.keys[key].covered(by: context)
    }

    /// Returns the first write in `acknowledged` that `record` has neither seen nor replaced by a higher ballot (INV
    /// 5).
    func missing(from record: NaiveRecord, of name: ObjectName, acknowledged: [UInt64]) -> UInt64? {
        guard let key = self.keyIndices[name] else { return nil }
        return acknowledged.first { write in
            !self.keys[key].isBuried(write: write)
                && !self.keys[key].indices(of: write).contains { self.keys[key].isAccountedFor($0, in: record) }
        }
    }

    /// Checks that a write did not take effect if all its attempts were refused (INV 1b).
    func checkRefused(write: UInt64, name: ObjectName) throws(Violation) {
        guard let key = self.keyIndices[name] else { return }
        if let entry = self.keys[key].entries.first(where: { $0.write == write && !$0.lost }) {
            throw Violation(
                "INV 1b", "write \(write) of \(self.keys[key].text) was rejected but took effect as \(entry.dot)")
        }
    }

    /// Records that node `index` has permanently lost the records `lost`. `others` has the durable copies elsewhere.
    /// Returns the acknowledged writes that had no other copy, which are no longer required to exist.
    mutating func onRecordLost(
        key: Int, at index: Int, lost: [Siblings], others: [Siblings]
    ) throws(Violation) -> [UInt64] {
        var elsewhere = BitSet()
        for (node, twins) in self.twins.enumerated() where node != index {
            for (place, twin) in twins where place.key == key { elsewhere.formUnion(twin.seen) }
        }
        let gone = self.keys[key].entries.enumerated().filter { number, entry in
            !entry.isBuried && lost.contains { $0.context.covers(entry.dot) } && !elsewhere.contains(number)
                && !others.contains { $0.context.covers(entry.dot) }
        }.map(\.element)
        for entry in gone { self.keys[key].goWithDisk(entry.dot) }
        // Keep only the deletes that another copy has. If only the lost record had a delete, the value may come back.
        var deleted = BitSet()
        for index in self.keys[key].deletedForGood {
            let dot = self.keys[key].entries[index].dot
            let isKnown = others.contains { record in
                record.context.covers(dot) && !record.versions.contains { $0.dot == dot }
            }
            if isKnown { deleted.insert(index) }
        }
        self.keys[key].deletedForGood = deleted
        let writes = gone.map(\.write).filter { write in
            self.keys[key].acknowledged.contains(write)
                && self.keys[key].indices(of: write).allSatisfy { self.keys[key].entries[$0].lost }
        }
        self.keys[key].acknowledged.subtract(writes)
        return writes
    }

    /// Records that `key` is corrupted on `node`. Unsynced merges into the record can no longer be verified.
    mutating func onRotted(node: Int, key: Int) {
        self.unsynced[node].removeAll { $0.place == Place(key: key, target: nil) && $0.dot == nil }
    }

    /// Forgets the contents of a node's disk after the disk is lost.
    mutating func onDiskLost(node: Int) {
        self.unsynced[node].removeAll()
        self.twins[node].removeAll()
    }

    // MARK: - Final state

    /// Checks that the owners' final record covers every acknowledged write and contains no deleted value.
    mutating func checkFinal(_ siblings: Siblings, of name: ObjectName) throws(Violation) {
        guard let key = self.keyIndices[name] else { return }
        let record = try self.keys[key].verify(siblings, where: "final state")
        if let lost = self.missing(from: record, of: name, acknowledged: self.keys[key].acknowledged.sorted()) {
            let dots = self.keys[key].entries.filter { $0.write == lost }.map(\.dot)
            throw Violation(
                "INV 1",
                "acknowledged write \(lost) of \(self.keys[key].text) \(dots) is lost; the owners store "
                    + "\(siblings.versions.map(\.dot)) with context \(siblings.context.entries)"
            )
        }
        if let back = record.live.intersection(self.keys[key].deletedForGood).first {
            throw Violation(
                "INV 2", "\(self.keys[key].entries[back].dot) of \(self.keys[key].text) reappeared after it was deleted"
            )
        }
    }
}
