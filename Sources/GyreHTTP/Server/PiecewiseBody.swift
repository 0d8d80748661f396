import HummingbirdCore
import NIOCore

/// A response body that is encoded while it is sent, so that it is never in memory as a whole.
protocol PiecewiseBody: Sendable {
    /// The size of the body's source data, which stays in memory until the response has been sent.
    var retainedBytes: Int { get }
    var pieceCount: Int { get }
    /// Appends one piece, which has a bounded size.
    func write(piece index: Int, into buffer: inout ByteBuffer)
}

extension PiecewiseBody {
    /// All pieces in one buffer.
    var whole: ByteBuffer {
        var buffer = ByteBuffer()
        for index in 0..<self.pieceCount { self.write(piece: index, into: &buffer) }
        return buffer
    }

    /// Computes the length of the body, which requires encoding all of it.
    func encodedBytes() async -> Int {
        var buffer = ByteBuffer()
        var bytes = 0
        for index in 0..<self.pieceCount {
            buffer.clear()
            self.write(piece: index, into: &buffer)
            bytes += buffer.readableBytes
            await Task.yield()
        }
        return bytes
    }

    /// Sends all pieces and ends the response.
    func send(to out: inout any ResponseBodyWriter, over channel: any Channel) async throws {
        var writer = PacedWriter(channel)
        var buffer = ByteBuffer()
        for index in 0..<self.pieceCount {
            if buffer.readableBytes >= PacedWriter.chunkBytes {
                try await writer.send(buffer, to: &out)
                buffer = ByteBuffer()
            }
            self.write(piece: index, into: &buffer)
        }
        try await writer.send(buffer, to: &out)
        try await out.finish(nil)
    }
}
