import GyreBase
import GyreCausality
import GyreExecutor
import GyreMessages
import GyreStorage
import NIOCore

/// One key on three owners, with the real rules for reads, writes and records but no network. So it meets in seconds what whole nodes seldom do,
/// such as a write between the drops of two owners.
struct Owners {
    enum Mistake: CaseIterable {
        case oldRules, dropSiblings, dropAtOnce, birthBackdated, oldPartWins, noEndMark, collectByClock, expireIsSet,
            writeFromOwnDisk, forgetNumbers, forgetSeen, forgetLife
    }

    private let key: ObjectName
    private let mistake: Mistake?
    private let kind: Shown.Kind?
    private let leavesPutsToStore: Bool
    private var random: SeededRandom
    private var twin = Twin()
    private var records = [Siblings](repeating: Siblings(), count: 3)
    private var counters: [UInt64] = [0, 0, 0]
    private var now = WallTime(milliseconds: 100_000)
    /// A record on its way, one that was read for a write to come, and one that a round lets each owner drop once.
    private var message = Siblings()
    private var reader: (owner: Int, record: Siblings)?
    private var listed: [Siblings?] = [nil, nil, nil]

    init(seed: UInt64, _ mistake: Mistake? = nil) throws {
        (self.key, self.mistake, self.random) = (try name("k"), mistake, SeededRandom(seed: seed))
        self.kind = [.string, .set, .hash, nil][Int(seed % 4)]
        self.leavesPutsToStore = mistake == nil && seed / 4 % 2 == 1
    }

    /// The first difference from the twin in a random history.
    mutating func run() throws -> String? {
        let mix = self.random.below(4)
        for _ in 0..<60 {
            let (owner, other) = (Int(self.random.below(3)), Int(self.random.below(3)))
            self.now = WallTime(milliseconds: self.now.milliseconds + 4)
            switch self.random.below(30) {
            case 0..<14:
                let edit = Edit(
                    self.kind, end: (self.now.milliseconds / 1_000 + 1 + self.random.below(3)) * 1_000, &self.random)
                try self.write(edit, at: owner, reading: self.random.below(6) < mix ? other : owner)
            case 14..<18: self.pass(seconds: self.random.chance(1, in: 4) ? 4 : 1)
            case 18..<19 + mix: self.records[owner].merge(self.records[other])
            case ..<24: try self.round(at: owner)
            case 24: self.drop(at: owner)
            case 25, 26: self.retire(at: owner)
            case 27: self.reader = (owner, self.records[owner])
            case 28: self.message = self.records[owner]
            default: self.records[owner].merge(self.message)
            }
            for (record, later) in [(self.records[owner], 0), (self.merged, 0), (self.merged, 1_500 as UInt64)] {
                let time = WallTime(milliseconds: self.now.milliseconds + later)
                if let text = self.twin.difference(
                    self.show(record, at: time), at: time.milliseconds, changesType: self.kind == nil)
                {
                    return text
                }
            }
        }
        guard self.mistake == nil else { return nil }
        try self.round(at: 0)
        self.reader = nil
        try self.write(.delete, at: 0, reading: 0)
        for _ in 0..<2 {
            self.pass(seconds: 5)
            self.retire(at: 0)
            try self.round(at: 0)
        }
        for owner in 0..<3 { self.drop(at: owner) }
        return self.merged.isEmpty ? nil : "something stays for ever"
    }

    private var merged: Siblings { self.records.reduce(into: Siblings()) { $0.merge($1) } }

    private func show(_ record: Siblings, at time: WallTime) -> Siblings {
        record.merged(at: time, hiddenNumbers: true)
    }

    private mutating func pass(seconds: UInt64) {
        (self.now, self.reader) = (WallTime(milliseconds: (self.now.milliseconds / 1_000 + seconds) * 1_000), nil)
    }

    private mutating func retire(at owner: Int) {
        let record = self.records[owner]
        self.records[owner] =
            self.mistake == .collectByClock
            ? record.hidingExpired(at: self.now) : record.retiringExpired(at: self.now, datedSince: nil)
    }

    private mutating func round(at owner: Int) throws {
        let record = self.merged
        self.records = [record, record, record]
        guard !record.isEmpty, record.hasRested(at: self.now) || self.mistake == .dropAtOnce else { return }
        (self.message, self.reader) = (Siblings(), nil)
        if record.isDroppable || self.mistake == .dropSiblings && record.merged(at: self.now).versions.isEmpty {
            self.listed = [record, record, record]
            return self.drop(at: owner)
        }
        guard self.mistake != .oldRules, record.versions.count > 1 || Siblings.hideNumbers(record.encoded),
            let (metadata, value) = Heads(record.versions, at: self.now).settlement
        else { return }
        var put = PutRequest(
            id: RequestID(client: 1, sequence: 1), name: self.key, seen: .overwrite, value: value, metadata: metadata)
        put.time = .zero
        try self.store(
            .settle, WriteRequest.put(put).prepared(after: record, readAt: self.now, now: self.now, birth: .zero),
            at: owner)
    }

    private mutating func drop(at owner: Int) {
        guard self.listed[owner].take() == self.records[owner] else { return }
        self.twin.noteDrop(self.records[owner].context)
        self.records[owner] = Siblings()
    }

    private mutating func write(_ edit: Edit, at owner: Int, reading other: Int) throws {
        let id = RequestID(client: 1, sequence: 1)
        if case .set(let value, let end) = edit, self.random.chance(3, in: 4) {
            let put = PutRequest(
                id: id, name: self.key, seen: .overwrite, value: ByteBuffer(string: "\(value)"),
                timeToLiveMilliseconds: end.map { $0 - self.now.milliseconds })
            try self.store(edit, put, at: owner)
            return
        }
        var read = self.records[owner]
        read.merge(self.records[other])
        if self.reader?.owner == owner, let reader = self.reader.take() { read = reader.record }
        var shown = self.show(read, at: self.now)
        if self.mistake == .forgetNumbers { shown = shown.withoutJournals() }
        var key = try KeyState(
            shown.versions.isEmpty ? .notFound(context: shown.context) : .found(record: shown.encoded), self.key,
            at: self.now
        ) { CachedJournal($0) }
        key.lock = id
        try? self.apply(edit, to: &key)
        for mayAppend in [true, false] {
            guard case .write(let write) = try key.request(id, mayAppend: mayAppend, byRules: self.mistake != .oldRules)
            else { return }
            let birth =
                self.mistake == .birthBackdated
                ? HybridTime(afterReading: nil, at: self.now) : HybridTime(wall: self.now, logical: 0)
            var put = write.prepared(
                after: self.mistake == .writeFromOwnDisk ? self.records[owner] : read, readAt: self.now, now: self.now,
                birth: birth)
            // A coordinator that has exactly what was read may prepare the put itself.
            let mayStore =
                read == self.records[owner] && read.versions.allSatisfy { $0.expiry == nil && $0.journal == nil }
            if self.leavesPutsToStore, mayStore, write.asPut.metadata.isWholeValue { put = write.asPut }
            if self.mistake == .oldRules {
                (put.value, put.metadata) = (
                    write.asPut.value,
                    Counter.carrying(read.encoded, in: write.asPut.metadata, seen: put.seen, at: self.now)
                )
            }
            if try self.store(edit, put, at: owner) { return }
        }
    }

    private func apply(_ edit: Edit, to key: inout KeyState) throws {
        switch edit {
        case .set(let value, let end): try key.put(ByteBuffer(string: "\(value)"), expiry: end)
        case .delete, .settle: key.remove()
        case .expire(let end):
            guard key.exists else { return }
            key.expire(at: end)
            if self.mistake == .expireIsSet, let value = try key.string() { try key.put(value, expiry: end) }
        case .add(.string, _, let amount): try key.increment(by: amount)
        case .add(.set, let member, _): _ = try key.change(.set) { $0.put(ByteBuffer(string: member)) }
        case .add(.hash, let member, let amount):
            try key.change(.hash) { $0.add(amount, to: ByteBuffer(string: member), at: 0) }
        case .remove(let kind, let member):
            _ = try key.change(kind == .set ? .set : .hash) { $0.remove(ByteBuffer(string: member), at: 0) }
        }
    }

    @discardableResult
    private mutating func store(_ edit: Edit, _ put: PutRequest, at owner: Int) throws -> Bool {
        self.counters[owner] += 1
        let (dot, before) = (
            Dot(node: NodeID(rawValue: UInt64(owner + 1)), counter: self.counters[owner]), self.records[owner]
        )
        let version = Version(
            dot: dot, time: put.time ?? HybridTime(wall: self.now, logical: 0),
            expiry: put.timeToLiveMilliseconds.flatMap {
                $0 == PutRequest.forever ? nil : WallTime(milliseconds: self.now.milliseconds + $0)
            },
            metadata: put.metadata, value: put.value)
        let held =
            RecordRules.merge(.absent, before.encoded, name: self.key, heals: false).write.map(StoredRecord.present)
            ?? .absent
        let update = Update.put(
            version, seen: put.seen, ifAbsent: false, now: self.now, isDated: put.time != nil,
            byRules: self.mistake != .oldRules)
        guard
            let after = try RecordRules.update(held, update, name: self.key).write.map({
                try Siblings(encoded: $0.body)
            }),
            let stored = after.versions.first(where: { $0.dot == dot })
        else { return false }
        let seen = if case .given(let context) = put.seen { context } else { before.context }
        self.twin.add(edit, stored, seen: seen, at: self.now.milliseconds)
        self.records[owner] = Siblings(
            context: after.context, sorted: try after.versions.compactMap { $0.dot == dot ? try self.spoilt($0) : $0 })
        return true
    }

    private func spoilt(_ version: Version) throws -> Version? {
        if self.mistake == .noEndMark, version.isEnded { return nil }
        let fields = version.metadata.fields.compactMap { field -> MetadataField? in
            switch (self.mistake, String(buffer: field.name)) {
            case (.forgetSeen, "\0seen"), (.forgetLife, "\0life"): return nil
            case (.oldPartWins, "\0tally"):
                // The last part has begun anew: its mark now loses against that of the write before.
                var bytes = Array(field.value.readableBytesView)
                if version.dot.node.rawValue == 3, version.dot.counter > 1,
                    bytes.suffix(2) == [UInt8(version.dot.counter - 1), 0]
                {
                    bytes[bytes.count - 2] -= 1
                }
                return MetadataField(name: field.name, value: ByteBuffer(bytes: bytes))
            default: return field
            }
        }
        return version.with(
            metadata: try VersionMetadata(contentType: version.metadata.contentType, fields: fields),
            value: version.value)
    }
}
