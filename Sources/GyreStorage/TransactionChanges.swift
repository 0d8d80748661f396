public import GyreBase
public import NIOCore

/// Writes and removals of transaction records, in order. They share one buffer, because every transaction has several.
public struct TransactionChanges: Sendable {
    /// The length that stands for a removal.
    private static let removal = UInt32.max
    /// Enough for a typical step of a transaction.
    private static let initialBytes = 1_024

    /// For each change, its storage key and its value, each preceded by its length in four bytes.
    private var bytes: ByteBuffer?

    public init() {}

    public var isEmpty: Bool { self.bytes == nil }

    /// Adds a record. The closures append its key within the table of transactions, and its value.
    public mutating func put(key: (inout ByteWriter) -> Void, value: (inout ByteWriter) -> Void) {
        self.append(key: key) { Self.writeCounted(value, into: &$0) }
    }

    /// Adds the removal of a record.
    public mutating func remove(key: (inout ByteWriter) -> Void) {
        self.append(key: key) { $0.writeInteger(Self.removal) }
    }

    /// Calls `body` with the storage key of each change, and with the value, which is nil for a removal.
    public func visit(_ body: (_ key: UnsafeRawBufferPointer, _ value: UnsafeRawBufferPointer?) -> Void) {
        self.bytes?.withUnsafeReadableBytes { bytes in
            var offset = 0
            func next() -> UnsafeRawBufferPointer? {
                let length = UInt32(bigEndian: bytes.loadUnaligned(fromByteOffset: offset, as: UInt32.self))
                offset += 4
                guard length != Self.removal else { return nil }
                offset += Int(length)
                return UnsafeRawBufferPointer(rebasing: bytes[offset - Int(length)..<offset])
            }
            while offset < bytes.count, let key = next() { body(key, next()) }
        }
    }

    /// A copy of each change, with its key within the table of transactions.
    public var records: [(key: ByteBuffer, value: ByteBuffer?)] {
        var records: [(key: ByteBuffer, value: ByteBuffer?)] = []
        self.visit { key, value in
            records.append((ByteBuffer(bytes: key.dropFirst()), value.map { ByteBuffer(bytes: $0) }))
        }
        return records
    }

    @inline(__always)
    private mutating func append(key: (inout ByteWriter) -> Void, rest: (inout ByteWriter) -> Void) {
        var writer: ByteWriter
        if var bytes = self.bytes.take() {
            writer = ByteWriter(taking: &bytes)
        } else {
            writer = ByteWriter(capacity: Self.initialBytes)
        }
        Self.writeCounted(
            { writer in
                writer.writeInteger(StorageTable.transactions.rawValue)
                key(&writer)
            }, into: &writer)
        rest(&writer)
        self.bytes = writer.finish()
    }

    @inline(__always)
    private static func writeCounted(_ body: (inout ByteWriter) -> Void, into writer: inout ByteWriter) {
        let start = writer.writerIndex
        writer.writeInteger(0 as UInt32)
        body(&writer)
        writer.setInteger(UInt32(writer.writerIndex - start - 4), at: start)
    }
}
