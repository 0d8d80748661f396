import GyreBase
import GyreStorage
import NIOCore

/// The location of a large record in a value file.
///
/// The format is frozen (docs/internals/storage-format.md). LevelDB stores each location twice: as the value of the
/// record, and in an index by file, which shows what is still live in each file.
struct ValuePlace: Hashable, Sendable {
    private static let version: UInt8 = 0x02
    /// The sizes of an encoded location, of an index entry, and of that entry's key.
    static let bytes = 21
    static let entryBytes = 29
    static let keyBytes = 17

    let file: UInt64
    let offset: UInt64
    let length: UInt32

    /// The end of the last block that the record occupies.
    var end: UInt64 { (self.offset + UInt64(self.length) + ValueFile.blockBytes - 1) & ~(ValueFile.blockBytes - 1) }

    init(file: UInt64, offset: UInt64, length: UInt32) {
        (self.file, self.offset, self.length) = (file, offset, length)
    }

    /// Decodes a LevelDB value. Returns nil if the value contains the record itself.
    init?(_ value: ByteBuffer) {
        guard value.readableBytes == Self.bytes else { return nil }
        var reader = ByteReader(value)
        guard (try? reader.readFixed(as: UInt8.self)) == Self.version,
            let file = try? reader.readFixed(as: UInt64.self),
            let offset = try? reader.readFixed(as: UInt64.self), let length = try? reader.readFixed(as: UInt32.self)
        else { return nil }
        self.init(file: file, offset: offset, length: length)
    }

    /// The length of the record that a value in LevelDB contains or refers to.
    static func recordBytes(of value: ByteBuffer) -> Int {
        ValuePlace(value).map { Int($0.length) } ?? value.readableBytes
    }

    /// Appends the encoded location, which LevelDB stores as the record's value.
    func write(into writer: inout ByteWriter) {
        writer.writeInteger(Self.version)
        writer.writeInteger(self.file)
        writer.writeInteger(self.offset)
        writer.writeInteger(self.length)
    }

    // MARK: - The index

    /// Decodes an index entry into a location and the token of its object.
    static func entry(_ key: ByteBuffer, _ value: ByteBuffer) -> (place: ValuePlace, token: Token)? {
        var (key, value) = (ByteReader(key), ByteReader(value))
        guard (try? key.readFixed(as: UInt8.self)) == StorageTable.values.rawValue,
            let file = try? key.readFixed(as: UInt64.self), let offset = try? key.readFixed(as: UInt64.self),
            let length = try? value.readFixed(as: UInt32.self), let token = try? value.readFixed(as: UInt64.self)
        else { return nil }
        return (ValuePlace(file: file, offset: offset, length: length), Token(rawValue: token))
    }

    /// The key of the index entry.
    var key: ByteBuffer {
        var writer = ByteWriter()
        self.writeKey(into: &writer)
        return writer.finish()
    }

    /// The whole index entry: a key of `keyBytes` bytes, followed by the value.
    func entry(of name: ObjectName) -> ByteBuffer {
        var writer = ByteWriter()
        self.writeKey(into: &writer)
        writer.writeInteger(self.length)
        writer.writeInteger(name.token.rawValue)
        return writer.finish()
    }

    private func writeKey(into writer: inout ByteWriter) {
        writer.writeInteger(StorageTable.values.rawValue)
        writer.writeInteger(self.file)
        writer.writeInteger(self.offset)
    }
}
