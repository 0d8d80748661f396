public import NIOCore

/// A large string in pages of equal size. Copies share their pages, so changing a copy duplicates only the pages that
/// are written.
public struct PagedString: Sendable {
    /// The size of each page.
    public static let pageBytes = 16 << 10
    private static let zeros = ByteBuffer(repeating: 0, count: Self.pageBytes)

    /// The last page is padded with zeros.
    private var pages: [ByteBuffer] = []
    /// The length in bytes.
    public private(set) var count = 0

    /// Copies `bytes`, so that the string does not keep the record or request alive that they are a slice of.
    public init(_ bytes: ByteBuffer = ByteBuffer()) { self.overwrite(with: bytes, at: 0) }

    /// The whole string in one buffer.
    public var bytes: ByteBuffer { self.slice(0..<self.count) }

    /// The bytes in `range`, which must lie within the string.
    public func slice(_ range: Range<Int>) -> ByteBuffer {
        precondition(range.lowerBound >= 0 && range.upperBound <= self.count, "the range is outside the string")
        var result = ByteBufferAllocator().buffer(capacity: range.count)
        var offset = range.lowerBound
        while offset < range.upperBound {
            let start = offset % Self.pageBytes
            let length = min(Self.pageBytes - start, range.upperBound - offset)
            self.pages[offset / Self.pageBytes].withUnsafeReadableBytes { page in
                _ = result.writeBytes(UnsafeRawBufferPointer(rebasing: page[start..<start + length]))
            }
            offset += length
        }
        return result
    }

    /// Writes `bytes` at `offset`. A shorter string is first extended with zeros, even if `bytes` is empty.
    public mutating func overwrite(with bytes: ByteBuffer, at offset: Int) {
        self.count = max(self.count, offset + bytes.readableBytes)
        let pageCount = (self.count + Self.pageBytes - 1) / Self.pageBytes
        self.pages.append(contentsOf: repeatElement(Self.zeros, count: pageCount - self.pages.count))
        bytes.withUnsafeReadableBytes { source in
            var done = 0
            while done < source.count {
                let start = (offset + done) % Self.pageBytes
                let length = min(Self.pageBytes - start, source.count - done)
                let piece = UnsafeRawBufferPointer(rebasing: source[done..<done + length])
                self.pages[(offset + done) / Self.pageBytes].setBytes(piece, at: start)
                done += length
            }
        }
    }
}

extension ByteBuffer {
    /// Like `PagedString.overwrite`, applied to the readable bytes.
    public mutating func overwrite(with bytes: ByteBuffer, at offset: Int) {
        self.writeRepeatingByte(0, count: Swift.max(0, offset + bytes.readableBytes - self.readableBytes))
        self.setBuffer(bytes, at: self.readerIndex + offset)
    }
}
