import GyreBase

extension ByteWriter {
    /// Appends a human-readable reason, truncated to `WireLimits.reasonBytesMax` at a character boundary.
    mutating func writeReason(_ reason: String) {
        guard reason.utf8.count > WireLimits.reasonBytesMax else { return self.writeCounted(reason) }
        let bytes = Array(reason.utf8.prefix(WireLimits.reasonBytesMax + 1))
        var end = WireLimits.reasonBytesMax
        // A byte of the form 10xxxxxx continues a character. Move back to the start of that character.
        while end > 0, bytes[end] & 0xC0 == 0x80 { end -= 1 }
        self.writeVarint(UInt64(end))
        bytes[..<end].withUnsafeBytes { self.writeBytes($0) }
    }
}

extension ByteReader {
    /// Reads what `writeReason` wrote.
    mutating func readReason() throws(DecodeError) -> String {
        try self.readCountedString(bytesMax: WireLimits.reasonBytesMax)
    }
}
