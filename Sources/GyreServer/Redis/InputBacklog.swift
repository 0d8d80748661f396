import GyreExecutor
import NIOCore

/// The bytes that a connection has received while it could not run commands. They count toward `--memory`.
///
/// They are stored in pieces, so that appending never moves much data, and memory is freed as commands are consumed.
/// The node buffers the commands instead of running them and buffering their replies, because it cannot know the size
/// of a reply in advance.
struct InputBacklog: ~Copyable {
    private static let pieceBytes = 64 << 10

    private var fullPieces = CircularBuffer<ByteBuffer>(initialCapacity: 1)
    private var lastPiece = ByteBuffer()
    private var reservation: Reservation

    init(in memory: any Memory) { self.reservation = Reservation(in: memory) }

    var bytes: Int { self.reservation.bytes }

    /// Copies the bytes, because a receive buffer can be far larger than its contents.
    mutating func append(_ bytes: ByteBuffer) {
        self.reservation.bytes += bytes.readableBytes
        var rest = bytes
        while let part = rest.readSlice(length: Self.pieceBytes - self.lastPiece.readableBytes) {
            self.lastPiece.writeImmutableBuffer(part)
            self.fullPieces.append(self.lastPiece)
            self.lastPiece = ByteBuffer()
        }
        self.lastPiece.writeImmutableBuffer(rest)
    }

    /// Removes and returns the oldest bytes; nil if the backlog is empty.
    mutating func popFirst() -> ByteBuffer? {
        guard self.bytes > 0 else { return nil }
        guard let piece = self.fullPieces.popFirst() else {
            defer { self.removeAll() }
            return self.lastPiece
        }
        self.reservation.bytes -= piece.readableBytes
        return piece
    }

    mutating func removeAll() {
        self.fullPieces.removeAll()
        self.lastPiece = ByteBuffer()
        self.reservation.bytes = 0
    }
}
