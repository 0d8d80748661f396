public import NIOCore

/// Encoded frames as a sequence of buffers, which share their storage with the records that they carry.
public struct FrameParts: Sendable {
    private var parts: ArraySlice<ByteBuffer>

    /// Creates a sequence from buffers that are to be sent in this order.
    public init(_ parts: [ByteBuffer]) { self.parts = parts.filter { $0.readableBytes > 0 }[...] }

    /// Removes and returns the next bytes, at most `bytesMax` of them; nil at the end.
    public mutating func nextPiece(bytesMax: Int) -> ByteBuffer? {
        guard var piece = self.parts.first else { return nil }
        guard piece.readableBytes > bytesMax else { return self.parts.removeFirst() }
        // Move the indices by hand, because `readSlice` would copy a piece that begins more than 16 MiB into its
        // buffer.
        piece.moveWriterIndex(to: piece.readerIndex + bytesMax)
        self.parts[self.parts.startIndex].moveReaderIndex(forwardBy: bytesMax)
        return piece
    }
}
