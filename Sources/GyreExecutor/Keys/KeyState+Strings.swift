import GyreCausality
public import NIOCore

/// Reads a string value. Only `string()` copies the whole of a large string.
extension KeyState {
    /// Returns the string, or nil if the key does not exist.
    public func string() throws(KeyError) -> ByteBuffer? {
        guard self.kind == nil else { throw .wrongType }
        return self.pages?.bytes ?? self.value
    }

    /// The length of the string; 0 if the key does not exist.
    public func stringLength() throws(KeyError) -> Int {
        guard self.kind == nil else { throw .wrongType }
        return self.bytes
    }

    /// Returns the bytes in `range`, clamped to the length of the string.
    public func substring(_ range: Range<Int>) throws(KeyError) -> ByteBuffer {
        let range = range.clamped(to: 0..<(try self.stringLength()))
        if let pages = self.pages { return pages.slice(range) }
        return self.value.flatMap { $0.getSlice(at: $0.readerIndex + range.lowerBound, length: range.count) }
            ?? ByteBuffer()
    }

    /// Returns the value as an integer, or nil if the key does not exist.
    public func integer() throws(KeyError) -> Int64? {
        guard self.kind == nil else { throw .wrongType }
        guard let text = self.value else { return nil }
        // A paged string has an empty `value`, so it correctly fails as not an integer.
        guard let number = Counter.number(text) else { throw .notInteger }
        return number
    }
}
