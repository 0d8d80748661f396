import GyreBase

/// The lifetime of a value in a put or a transaction: a varint TTL in ms. The
/// varint 2⁶⁴ − 2 and a varint expiry in ms since 1970 may precede it.
struct WireLifetime {
    /// No client sends this as a TTL, because it exceeds the range of `Int64`.
    private static let expiryMarker = UInt64.max - 1

    let milliseconds: UInt64
    let exactExpiry: WallTime?

    func encode(into buffer: inout ByteWriter) {
        if let expiry = self.exactExpiry {
            buffer.writeVarint(Self.expiryMarker)
            buffer.writeVarint(expiry.milliseconds)
        }
        buffer.writeVarint(self.milliseconds)
    }
}

extension WireLifetime {
    /// Reads what `encode` wrote.
    init(decoding buffer: inout ByteReader) throws(DecodeError) {
        let first = try buffer.readVarint()
        guard first == Self.expiryMarker else {
            self.init(milliseconds: first, exactExpiry: nil)
            return
        }
        let expiry = WallTime(milliseconds: try buffer.readVarint())
        self.init(milliseconds: try buffer.readVarint(), exactExpiry: expiry)
    }
}
