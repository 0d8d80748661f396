public import GyreBase
import GyreCausality
public import NIOCore

/// A change of one object in the `TreeLog`. The encoding is frozen (docs/internals/storage-format.md).
public enum TreeChange: Hashable, Sendable {
    case write(ObjectName, RecordChange)
    /// `digest` is nil if the record was corrupt. `wasLive` is false for a tombstone.
    case removal(ObjectName, digest: RecordDigest?, wasLive: Bool)

    /// The first byte of a change.
    private enum Kind: UInt8 {
        // On disk; never renumber.
        case insert = 1
        case replace = 2
        case replaceCorrupt = 3
        case removeTombstone = 4
        case removeLive = 5
        case removeCorrupt = 6
    }

    /// The approximate size of a change in addition to its name.
    public static let overheadBytes = 24

    /// Appends a write.
    static func encode(_ change: RecordChange, of name: ObjectName, into writer: inout ByteWriter) {
        switch change.before {
        case .absent: writer.writeInteger(Kind.insert.rawValue)
        case .unreadable: writer.writeInteger(Kind.replaceCorrupt.rawValue)
        case .record(let digest):
            writer.writeInteger(Kind.replace.rawValue)
            writer.writeInteger(digest.rawValue)
        }
        name.encode(into: &writer)
        writer.writeInteger(change.after.rawValue)
        change.footprints.old.encode(into: &writer)
        change.footprints.new.encode(into: &writer)
    }

    /// Appends the removal of `stored`.
    static func encode(removalOf stored: StoredRecord, name: ObjectName, into writer: inout ByteWriter) {
        if case .present(let record) = stored {
            writer.writeInteger((record.isLive ? Kind.removeLive : .removeTombstone).rawValue)
            writer.writeInteger(record.digest.rawValue)
        } else {
            writer.writeInteger(Kind.removeCorrupt.rawValue)
        }
        name.encode(into: &writer)
    }

    /// Decodes the changes of one log entry.
    public static func all(in entry: ByteBuffer) throws(DecodeError) -> [TreeChange] {
        var reader = ByteReader(entry)
        var changes: [TreeChange] = []
        while reader.readableBytes > 0 { changes.append(try TreeChange(decoding: &reader)) }
        return changes
    }

    private init(decoding reader: inout ByteReader) throws(DecodeError) {
        guard let kind = Kind(rawValue: try reader.readFixed()) else { throw .invalid(field: "tree change") }
        var digest: RecordDigest?
        if kind == .replace || kind == .removeLive || kind == .removeTombstone {
            digest = RecordDigest(rawValue: try reader.readFixed())
        }
        let name = try ObjectName(decoding: &reader)
        switch kind {
        case .removeTombstone, .removeLive, .removeCorrupt:
            self = .removal(name, digest: digest, wasLive: kind != .removeTombstone)
        case .insert, .replace, .replaceCorrupt:
            let before = digest.map(RecordChange.Before.record) ?? (kind == .insert ? .absent : .unreadable)
            let after = RecordDigest(rawValue: try reader.readFixed())
            let old = try Footprint(decoding: &reader)
            let new = try Footprint(decoding: &reader)
            self = .write(name, RecordChange(before: before, after: after, old: old, new: new))
        }
    }
}

extension Footprint {
    private enum Flag {
        // On disk; never renumber.
        static let hasKind: UInt8 = 1
        static let hasEnd: UInt8 = 2
        static let isLargeCollection: UInt8 = 4
        static let hasMixedEnds: UInt8 = 8
    }

    fileprivate func encode(into writer: inout ByteWriter) {
        var flags: UInt8 = 0
        if self.kind != nil { flags |= Flag.hasKind }
        if self.end != .max { flags |= Flag.hasEnd }
        if self.isLargeCollection { flags |= Flag.isLargeCollection }
        if self.hasMixedEnds { flags |= Flag.hasMixedEnds }
        writer.writeInteger(flags)
        writer.writeVarint(UInt64(self.bytes))
        if let kind = self.kind { writer.writeInteger(kind.rawValue) }
        if self.end != .max { writer.writeVarint(self.end) }
        if self.hasMixedEnds { writer.writeVarint(self.endByRules) }
    }

    fileprivate init(decoding reader: inout ByteReader) throws(DecodeError) {
        self.init()
        let flags = try reader.readFixed(as: UInt8.self)
        self.bytes = UInt32(clamping: try reader.readVarint())
        self.isLargeCollection = flags & Flag.isLargeCollection != 0
        self.hasMixedEnds = flags & Flag.hasMixedEnds != 0
        if flags & Flag.hasKind != 0 { self.kind = Collection.Kind(rawValue: try reader.readFixed()) }
        if flags & Flag.hasEnd != 0 { self.end = try reader.readVarint() }
        self.endByRules = self.hasMixedEnds ? try reader.readVarint() : self.end
    }
}
