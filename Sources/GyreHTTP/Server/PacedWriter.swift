import HummingbirdCore
import NIOCore

/// Writes a response body to one connection, no faster than its client reads it.
struct PacedWriter {
    /// About how much a caller should send at a time.
    static let chunkBytes = 64 << 10

    private let channel: any Channel
    /// The number of bytes written since `send` last waited for the channel's event loop.
    private var unseenBytes = 0

    init(_ channel: any Channel) { self.channel = channel }

    mutating func send(_ buffer: ByteBuffer, to out: inout any ResponseBodyWriter) async throws {
        try await out.write(buffer)
        self.unseenBytes += buffer.readableBytes
        guard self.unseenBytes >= Self.chunkBytes else { return }
        // Wait until the event loop has processed the earlier writes, because only then does a slow client block the
        // next write. Waiting also lets other requests use this thread.
        try await self.channel.eventLoop.submit {}.get()
        self.unseenBytes = 0
    }
}
