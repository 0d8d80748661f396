public import GyreBase

/// A table of gossiped records or a part of it, together with the origins that the table has forgotten
/// (docs/internals/access.md#forgetting-removed-records).
///
/// Records always travel with the forgotten origins. A receiver therefore drops its outdated copy of a removed record
/// before it could merge that copy with a new record of the same name.
public struct RecordBatch<Record: GossipedRecord>: Hashable, Sendable {
    private typealias Entry = (record: Record, lineage: RecordLineage)

    /// The first records of a table are permanent, so that a cluster with few names needs no newer format.
    public static var permanentMax: Int { 1_024 }
    /// The number of removed records with an origin that a table keeps.
    public static var removedMax: Int { 1_024 }
    /// Creating a record is refused at this many ranges of forgotten origins. Each process that has created records
    /// adds one range, and each origin that is still in the table adds at most one.
    public static var rangesMax: Int { 65_536 }
    /// The number of origins that a record keeps if it is removed and created again repeatedly.
    public static var originsMax: Int { 8 }

    /// The records, sorted by name.
    public private(set) var records: [Record]
    /// The lineage of each record.
    public private(set) var lineages: [RecordLineage]
    public private(set) var forgotten = OriginSet()
    /// Whether the name of some removed record is no longer known.
    public private(set) var hasForgottenNames = false

    /// Creates a batch of permanent records, which must be sorted by name.
    public init(permanent records: [Record]) {
        self.records = records
        self.lineages = Array(repeating: .permanent, count: records.count)
    }

    /// Whether the batch must be encoded with its origins.
    public var hasOrigins: Bool {
        self.hasForgottenNames || !self.forgotten.isEmpty || self.lineages.contains { !$0.isPermanent }
    }

    /// Whether a record with a new name gets an origin.
    public var assignsOrigins: Bool { self.records.count >= Self.permanentMax || self.hasOrigins }

    /// A logical clock that advances with each change of a record that has an origin.
    private var latestStamp: UInt64 { self.lineages.lazy.map(\.stamp).max() ?? 0 }

    /// The position of the record with this name, or nil if there is none.
    public func index(of name: Record.Name) -> Int? {
        var low = 0
        var high = self.records.count
        while low < high {
            let middle = (low + high) / 2
            if self.records[middle].name < name { low = middle + 1 } else { high = middle }
        }
        return low < self.records.count && self.records[low].name == name ? low : nil
    }

    // MARK: - Changes

    /// Returns the batch that stores `record` in this table, and forgets the oldest removed records to make room.
    ///
    /// If the change creates the record, it takes the next number of `series`.
    public func change(to record: Record, series: inout OriginSeries) -> RecordBatch {
        var change = RecordBatch(permanent: [record])
        change.forgotten = self.forgotten
        change.hasForgottenNames = self.hasForgottenNames
        let index = self.index(of: record.name)
        let hasOrigin = index.map { !self.lineages[$0].isPermanent } ?? self.assignsOrigins
        guard hasOrigin, record.isRemovable else { return change }
        let stamp = min(self.latestStamp, .max - 1) + 1
        var origins = index.map { self.lineages[$0].origins } ?? []
        // Another node may be forgetting the removed record, so the new one needs an origin of its own. It also keeps
        // the recent origins, so that it merges with concurrent changes to the earlier record.
        if index.map({ self.records[$0].isRemoved && !record.isRemoved }) ?? true {
            change.forgotten = change.forgotten.union(OriginSet(Array(origins.dropLast(Self.originsMax - 1))))
            origins = (origins.suffix(Self.originsMax - 1) + [series.next(stamp: stamp)]).sorted()
        }
        change.lineages = [RecordLineage(origins: origins, stamp: stamp)]
        if record.isRemoved {
            let others = self.removedByAge.filter { $0 != index }
            change.forget(others.dropLast(Self.removedMax - 1).map { self.lineages[$0] })
        }
        return change
    }

    /// The positions of the removed records that can be forgotten, oldest first.
    private var removedByAge: [Int] {
        self.records.indices
            .filter { !self.lineages[$0].isPermanent && self.records[$0].isRemoved }
            .sorted { (self.lineages[$0].stamp, $0) < (self.lineages[$1].stamp, $1) }
    }

    private mutating func forget(_ lineages: [RecordLineage]) {
        guard !lineages.isEmpty else { return }
        self.forgotten = self.forgotten.union(OriginSet(lineages.flatMap(\.origins)))
        self.hasForgottenNames = true
    }

    // MARK: - Merging

    /// Merges two batches, and drops the records whose origins either of them has forgotten.
    ///
    /// Only concurrent changes on different nodes can produce more than `Record.countMax` records. Removed records are
    /// then forgotten first. If that is not enough, the records whose names sort first are kept.
    public func merged(with other: RecordBatch) -> RecordBatch {
        var merged = RecordBatch(permanent: [])
        merged.forgotten = self.forgotten.union(other.forgotten)
        merged.hasForgottenNames = self.hasForgottenNames || other.hasForgottenNames
        var entries = Self.merge(self.entries(without: merged.forgotten), other.entries(without: merged.forgotten))
        merged.store(entries)
        let surplus = entries.count - Record.countMax
        guard surplus > 0 else { return merged }
        let oldest = merged.removedByAge.prefix(surplus).map { entries[$0].lineage }
        merged.forget(oldest)
        entries = merged.entries(without: merged.forgotten)
        merged.store(Array(entries.prefix(Record.countMax)))
        return merged
    }

    private func entries(without forgotten: OriginSet) -> [Entry] {
        zip(self.records, self.lineages).compactMap { record, lineage in
            lineage.without(forgotten).map { (record: record, lineage: $0) }
        }
    }

    private mutating func store(_ entries: [Entry]) {
        self.records = entries.map { $0.record }
        self.lineages = entries.map { $0.lineage }
    }

    private static func merge(_ mine: [Entry], _ theirs: [Entry]) -> [Entry] {
        var merged: [Entry] = []
        merged.reserveCapacity(mine.count + theirs.count)
        var mine = mine[...]
        for entry in theirs {
            let name = entry.record.name
            while let next = mine.first, next.record.name < name { merged.append(mine.removeFirst()) }
            if let known = mine.first, known.record.name == name {
                merged.append((known.record.merged(with: entry.record), known.lineage.merged(with: entry.lineage)))
                mine.removeFirst()
            } else {
                merged.append(entry)
            }
        }
        merged.append(contentsOf: mine)
        return merged
    }

    // MARK: - Encoding

    /// Appends the records, their lineages without a count, the forgotten origins, and `hasForgottenNames`.
    public func encode(into writer: inout ByteWriter) throws(DecodeError) {
        try Record.encode(self.records, into: &writer)
        for lineage in self.lineages { lineage.encode(into: &writer) }
        self.forgotten.encode(into: &writer)
        self.hasForgottenNames.encode(into: &writer)
    }

    /// Reads what `encode` wrote. Throws unless the batch `hasOrigins`, because it would have a shorter encoding.
    public init(decoding reader: inout ByteReader) throws(DecodeError) {
        self.init(permanent: try Record.list(decoding: &reader))
        for index in self.lineages.indices { self.lineages[index] = try RecordLineage(decoding: &reader) }
        self.forgotten = try OriginSet(decoding: &reader)
        self.hasForgottenNames = try Bool(decoding: &reader)
        guard self.hasOrigins else { throw .invalid(field: "origins") }
    }
}
