import GyreBase
public import NIOCore

/// Splits the value of a put into several journal entries, without decoding its members.
extension Collection {
    /// An upper bound on `bytes` for an encoded whole collection, or nil if `value` is not one.
    ///
    /// The bound is tight if all members are new, as in a restore or an import.
    public static func estimatedBytes(ofEncoded value: ByteBuffer) -> Int? {
        var reader = ByteReader(value)
        guard let count = try? Self.readHead(&reader).count else { return nil }
        // `bytes` counts 16 bytes of overhead per member, and the encoding already contains at least 3 of them.
        return value.readableBytes + 13 * count
    }

    /// Splits `value` into pieces of about `pieceBytes`, and calls `body` with each. Applying the pieces in order has
    /// the same effect as applying `value`. The removed keys are in the last piece. `HiddenNumbers` are left out.
    static func forEachPiece(of value: ByteBuffer, pieceBytes: Int, _ body: (ByteBuffer) -> Void) throws(DecodeError) {
        var reader = ByteReader(value)
        let (head, count) = try Self.readHead(&reader)
        var start = reader.readableBytes
        var members = 0
        func finishPiece(_ bytes: ByteBuffer) {
            var writer = ByteWriter(capacity: head.readableBytes + 10 + bytes.readableBytes)
            writer.writeImmutableBuffer(head)
            writer.writeVarint(UInt64(members))
            writer.writeImmutableBuffer(bytes)
            body(writer.finish())
        }
        // The key of the member that filled the piece. Further values of that key must stay in the same piece.
        var lastKey: ByteBuffer?
        for _ in 0..<count {
            if let key = lastKey {
                var ahead = reader
                if try Self.skipMember(&ahead) != key {
                    finishPiece(reader.slice(ofLast: start - reader.readableBytes))
                    start = reader.readableBytes
                    members = 0
                    lastKey = nil
                }
            }
            let key = try Self.skipMember(&reader)
            members += 1
            if start - reader.readableBytes >= pieceBytes { lastKey = key }
        }
        _ = reader.readSlice(length: reader.readableBytes)
        finishPiece(reader.slice(ofLast: start))
    }

    /// Reads up to the first member. `head` is the format byte and the version vector of seen writes.
    private static func readHead(_ reader: inout ByteReader) throws(DecodeError) -> (head: ByteBuffer, count: Int) {
        var start = reader.readableBytes
        var form = try reader.readFixed(as: UInt8.self)
        if form == Self.formWithHidden {
            _ = try HiddenNumbers(decoding: &reader)
            start = reader.readableBytes
            form = try reader.readFixed(as: UInt8.self)
        }
        guard form == Self.form else { throw .invalid(field: "collection form") }
        _ = try VersionVector(decoding: &reader)
        let head = reader.slice(ofLast: start - reader.readableBytes)
        let count = try reader.readVarint()
        guard count <= UInt64(reader.readableBytes / 3) else { throw .truncated }
        return (head, Int(count))
    }
}
