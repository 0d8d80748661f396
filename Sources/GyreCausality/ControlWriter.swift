import GyreBase
import NIOCore

/// Builds metadata from the fields of other metadata, followed by new control fields.
struct ControlWriter: ~Copyable {
    /// A longer value is stored in several fields of the same name.
    private static let pieceBytes = VersionMetadata.fieldBytesMax - 16

    private let source: VersionMetadata
    private var writer: ByteWriter
    /// The index of the byte that has the number of fields.
    private let countIndex: Int
    private var count = 0
    private var summary: VersionMetadata.Summary

    /// Copies the client's fields of `source`, and its control fields except those whose bits are in `replaced`. If
    /// `replaced` is nil, no control field is copied.
    init(copying source: VersionMetadata, without replaced: UInt16?, extraBytes: Int) {
        var writer = ByteWriter(capacity: source.encodedBytesMax + extraBytes + 16)
        var summary = VersionMetadata.Summary(collectionKind: source.summary.collectionKind, hasTerms: source.hasTerms)
        var countIndex = 1
        var count = 0
        if source.isEmpty { writer.writeInteger(0 as UInt16) }
        source.walk { walk -> Void? in
            writer.writeCounted(raw: walk[walk.type])
            countIndex = writer.writerIndex
            writer.writeInteger(0 as UInt8)
            while let (name, value) = walk.next() {
                let isControl = walk[name].first == 0
                if isControl {
                    guard let replaced else { continue }
                    let bit = ControlField(named: walk[name])?.bit ?? 0
                    guard bit & replaced == 0 else { continue }
                    summary.controls |= bit
                }
                summary.hasControls = isControl
                count += 1
                writer.writeCounted(raw: walk[name])
                writer.writeCounted(raw: walk[value])
            }
            return nil
        }
        self.source = source
        self.writer = writer
        self.countIndex = countIndex
        self.count = count
        self.summary = summary
    }

    /// Appends a control field whose value `body` writes.
    @inline(__always)
    mutating func write(_ field: ControlField, by body: (inout ByteWriter) -> Void) {
        let start = self.begin(field)
        body(&self.writer)
        self.end(field, from: start)
    }

    /// Appends a control field, unless `value` is nil.
    @inline(__always)
    mutating func write(_ field: ControlField, _ value: ByteBuffer?) {
        if let value { self.write(field) { $0.writeImmutableBuffer(value) } }
    }

    /// Writes the name and one byte for the length, and returns the index of the value.
    private mutating func begin(_ field: ControlField) -> Int {
        self.summary.controls |= field.bit
        self.summary.hasControls = true
        self.count += 1
        self.writer.writeCounted(raw: field.nameBytes)
        self.writer.writeInteger(0 as UInt8)
        return self.writer.writerIndex
    }

    private mutating func end(_ field: ControlField, from start: Int) {
        let length = self.writer.writerIndex - start
        guard length >= 0x80 else { return self.writer.setInteger(UInt8(length), at: start - 1) }
        let value = self.writer.bytes(from: start)
        self.writer.moveWriterIndex(to: start - 1)
        for offset in stride(from: 0, to: length, by: Self.pieceBytes) {
            if offset > 0 {
                self.count += 1
                self.writer.writeCounted(raw: field.nameBytes)
            }
            value[offset...].prefix(Self.pieceBytes).withUnsafeBytes { self.writer.writeCounted(raw: $0) }
        }
    }

    /// Returns the metadata. If it would have too many fields, which only forged input causes, it has no control fields.
    consuming func finish() -> VersionMetadata {
        guard self.count <= VersionMetadata.storedFieldsMax else { return self.source.with([]) }
        self.writer.setInteger(UInt8(self.count), at: self.countIndex)
        var summary = self.summary
        if !summary.hasControls { summary.controls = 0 }
        return VersionMetadata(encoded: self.writer.finish(), summary)
    }
}
