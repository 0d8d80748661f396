import GyreCausality
package import NIOCore

/// Reads a string. Only `string()` copies a large one as a whole.
extension KeyState {
    /// The value of a key that holds no collection.
    package func string() throws(KeyError) -> ByteBuffer? {
        guard self.kind == nil else { throw .wrongType }
        return self.pages?.bytes ?? self.value
    }

    /// The length of the string; 0 if the key does not exist.
    package func stringLength() throws(KeyError) -> Int {
        guard self.kind == nil else { throw .wrongType }
        return self.bytes
    }

    /// The bytes in `range`, as far as the string has them.
    package func substring(_ range: Range<Int>) throws(KeyError) -> ByteBuffer {
        let range = range.clamped(to: 0..<(try self.stringLength()))
        if let pages = self.pages { return pages.slice(range) }
        return self.value.flatMap { $0.getSlice(at: $0.readerIndex + range.lowerBound, length: range.count) }
            ?? ByteBuffer()
    }

    /// The value of a counter.
    package func integer() throws(KeyError) -> Int64? {
        guard self.kind == nil else { throw .wrongType }
        guard let text = self.value else { return nil }
        // The `value` of a paged string is empty, which is not a number either.
        guard let number = Counter.number(text) else { throw .notInteger }
        return number
    }
}
