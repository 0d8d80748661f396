import GyreBase
public import GyreMessages
public import NIOCore

/// Appends messages to a buffer as frames, so that many can be sent in one write.
///
/// If a frame exceeds its limit, or has a field that the receiver would refuse, encoding throws a typed error and
/// leaves the buffer unchanged. The functions have no state, and are thread-safe.
public enum FrameEncoder {
    /// Appends the frame that opens a handshake.
    public static func encode(_ hello: Hello, into buffer: inout ByteBuffer) throws(WireError) {
        try Self.append(.hello, to: &buffer) { out throws(DecodeError) in try hello.encode(into: &out) }
    }

    /// Appends the reply to a handshake.
    public static func encode(_ reply: HelloReply, into buffer: inout ByteBuffer) throws(WireError) {
        try Self.append(.helloReply, to: &buffer) { out throws(DecodeError) in try reply.encode(into: &out) }
    }

    /// Appends a client's request.
    public static func encode(
        _ request: ClientRequest, tag: UInt64, timeoutMilliseconds: UInt32, into buffer: inout ByteBuffer
    ) throws(WireError) {
        try Self.append(request.frameKind, to: &buffer) { out throws(DecodeError) in
            out.writeInteger(tag)
            out.writeInteger(timeoutMilliseconds)
            try request.encode(into: &out)
        }
    }

    /// Appends the answer to a client's request.
    public static func encode(
        _ response: ClientResponse, tag: UInt64, into buffer: inout ByteBuffer
    ) throws(WireError) {
        try Self.append(.clientResponse, to: &buffer) { out throws(DecodeError) in
            out.writeInteger(tag)
            try response.encode(into: &out)
        }
    }

    /// Appends a message between nodes.
    public static func encode(_ message: PeerMessage, into buffer: inout ByteBuffer) throws(WireError) {
        try Self.append(message.kind, to: &buffer) { out throws(DecodeError) in try message.encode(into: &out) }
    }

    /// Appends any frame.
    public static func encode(_ frame: Frame, into buffer: inout ByteBuffer) throws(WireError) {
        switch frame {
        case .hello(let hello): try Self.encode(hello, into: &buffer)
        case .helloReply(let reply): try Self.encode(reply, into: &buffer)
        case .request(let tag, let timeout, let request):
            try Self.encode(request, tag: tag, timeoutMilliseconds: timeout, into: &buffer)
        case .response(let tag, let response): try Self.encode(response, tag: tag, into: &buffer)
        case .peer(let message): try Self.encode(message, into: &buffer)
        case .batch(let messages):
            try Self.append(.batch, to: &buffer) { out throws(DecodeError) in
                try MessageBatch.encode(messages, into: &out)
            }
        }
    }

    /// Encodes a message with long records without copying them. Computing the checksum still reads them.
    public static func parts(of message: PeerMessage) throws(WireError) -> FrameParts {
        try Self.parts(message.kind) { out throws(DecodeError) in try message.encode(into: &out) }
    }

    /// Encodes a response with long records without copying them. Computing the checksum still reads them.
    public static func parts(of response: ClientResponse, tag: UInt64) throws(WireError) -> FrameParts {
        try Self.parts(.clientResponse) { out throws(DecodeError) in
            out.writeInteger(tag)
            try response.encode(into: &out)
        }
    }

    private static func parts(
        _ kind: FrameKind, body: (inout ByteWriter) throws(DecodeError) -> Void
    ) throws(WireError) -> FrameParts {
        var out = ByteWriter.inParts()
        do throws(DecodeError) { try body(&out) } catch { throw .unencodable(kind, error) }
        let payload = out.finishParts()
        let payloadBytes = payload.reduce(0) { $0 + $1.readableBytes }
        let bytes = FrameHeader.bytes + payloadBytes
        guard bytes <= kind.bytesMax else { throw .frameTooLong(bytes: bytes, bytesMax: kind.bytesMax) }
        let word = FrameHeader.word(payloadBytes: UInt32(payloadBytes), kind: kind)
        let hash = RunningHash(seed: word)
        for part in payload { part.withUnsafeReadableBytes { hash.add($0) } }
        var header = ByteBuffer(integer: word)
        header.writeInteger(hash.value)
        return FrameParts([header] + payload)
    }

    /// Leaves room for the header, lets `body` write the payload, then fills the header in.
    @inline(__always)
    static func append(
        _ kind: FrameKind, to buffer: inout ByteBuffer, body: (inout ByteWriter) throws(DecodeError) -> Void
    ) throws(WireError) {
        var out = ByteWriter(taking: &buffer)
        let start = out.writerIndex
        do throws(WireError) {
            try Self.append(kind, to: &out, at: start, body: body)
        } catch {
            out.moveWriterIndex(to: start)
            buffer = out.finish()
            throw error
        }
        buffer = out.finish()
    }

    @inline(__always)
    private static func append(
        _ kind: FrameKind, to out: inout ByteWriter, at start: Int,
        body: (inout ByteWriter) throws(DecodeError) -> Void
    ) throws(WireError) {
        out.writeInteger(UInt64(0))
        out.writeInteger(UInt64(0))
        do throws(DecodeError) { try body(&out) } catch { throw .unencodable(kind, error) }
        let bytes = out.writerIndex - start
        let bytesMax = kind.bytesMax
        guard bytes <= bytesMax else { throw .frameTooLong(bytes: bytes, bytesMax: bytesMax) }
        let word = FrameHeader.word(payloadBytes: UInt32(bytes - FrameHeader.bytes), kind: kind)
        out.setInteger(word, at: start)
        out.setInteger(out.xxh3(from: start + FrameHeader.bytes, seed: word), at: start + 8)
    }
}
