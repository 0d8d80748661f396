package import GyreBase
package import GyreMessages
package import NIOCore

/// The gossiped records of one kind that a node knows, by name.
///
/// Merging is commutative, associative and idempotent, so nodes that have received the same records have equal tables
/// and equal hashes.
package struct RecordTable<Record: GossipedRecord>: Equatable, Sendable {
    /// The records, sorted by name, at most `Record.countMax`.
    package private(set) var records: [Record] = []
    /// The stable hash of all records. It is equal on nodes that have the same records.
    package private(set) var hash: UInt64

    /// The first byte of the document, which is part of the disk format.
    private static var documentVersion: UInt8 { 0x01 }

    /// Creates an empty table.
    package init() { self.hash = StableHash.xxh3(Self.document(of: [])) }

    package subscript(_ name: Record.Name) -> Record? {
        let index = self.index(of: name)
        return index < self.records.count && self.records[index].name == name ? self.records[index] : nil
    }

    /// Merges records that are sorted by name, and returns whether the table changed.
    ///
    /// Only concurrent changes on different nodes can produce more than `Record.countMax` records. The records whose
    /// names sort first are then kept, so the result does not depend on the order of merges.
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

    /// The table's encoding on disk: a version byte, followed by the records.
    package var document: ByteBuffer { Self.document(of: self.records) }

    private static func document(of records: [Record]) -> ByteBuffer {
        var buffer = ByteWriter()
        buffer.writeInteger(Self.documentVersion)
        do { try Record.encode(records, into: &buffer) } catch {
            preconditionFailure("a table holds \(records.count) records, more than it may")
        }
        return buffer.finish()
    }

    /// Decodes a stored table. The table is empty if `document` is nil.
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
