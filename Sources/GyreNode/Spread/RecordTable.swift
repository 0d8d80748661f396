package import GyreBase
package import GyreMessages
package import NIOCore

/// The records of one kind that one node knows, by name.
///
/// Merging is commutative, associative and idempotent, so nodes that have heard the same are equal and have equal hashes.
/// Pure value with one owner, the node.
package struct RecordTable<Record: GossipedRecord>: Equatable, Sendable {
    /// The records, sorted by name, at most `Record.countMax`.
    package private(set) var records: [Record] = []
    /// The stable hash of all records; equal on nodes that agree.
    package private(set) var hash: UInt64

    /// The first byte of the document. On disk.
    private static var documentVersion: UInt8 { 0x01 }

    /// Nothing is known.
    package init() { self.hash = StableHash.xxh3(Self.document(of: [])) }

    /// The record of that name.
    package subscript(_ name: Record.Name) -> Record? {
        let index = self.index(of: name)
        return index < self.records.count && self.records[index].name == name ? self.records[index] : nil
    }

    /// Takes records in, sorted by name; true when something is news.
    ///
    /// More than `Record.countMax` can only come from changes through many nodes that did not hear of each other;
    /// then the ones with the first names are kept, which every order of merging ends with.
    package mutating func merge(sorted news: [Record]) -> Bool {
        var merged: [Record] = []
        merged.reserveCapacity(self.records.count + news.count)
        var mine = self.records[...]
        for record in news {
            while let next = mine.first, next.name < record.name { merged.append(mine.removeFirst()) }
            if let known = mine.first, known.name == record.name {
                merged.append(known.merged(with: record))
                mine.removeFirst()
            } else {
                merged.append(record)
            }
        }
        merged.append(contentsOf: mine)
        if merged.count > Record.countMax { merged.removeLast(merged.count - Record.countMax) }
        guard merged != self.records else { return false }
        self.records = merged
        self.hash = StableHash.xxh3(Self.document(of: merged))
        return true
    }

    private func index(of name: Record.Name) -> Int {
        var low = 0
        var high = self.records.count
        while low < high {
            let middle = (low + high) / 2
            if self.records[middle].name < name { low = middle + 1 } else { high = middle }
        }
        return low
    }

    // MARK: - On disk

    /// The bytes that keep the table: a version byte, then the records.
    package var document: ByteBuffer { Self.document(of: self.records) }

    private static func document(of records: [Record]) -> ByteBuffer {
        var buffer = ByteWriter()
        buffer.writeInteger(Self.documentVersion)
        do { try Record.encode(records, into: &buffer) } catch {
            preconditionFailure("a table holds \(records.count) records, more than it may")
        }
        return buffer.finish()
    }

    /// Reads what `document` wrote; an empty table when nothing was kept.
    package init(document: ByteBuffer?) throws(DecodeError) {
        self.init()
        guard let document else { return }
        var rest = ByteReader(document)
        guard try rest.readFixed(as: UInt8.self) == Self.documentVersion else {
            throw .invalid(field: "document version")
        }
        let records = try Record.list(decoding: &rest)
        try rest.requireEnd()
        _ = self.merge(sorted: records)
    }
}
