import GyreBase
public import GyreMessages
public import NIOCore

/// Frames for the previous release. Decoders need no such switch, because they recognize its messages by their kinds.
extension FrameEncoder {
    /// Appends a frame, in the form of the previous release if `forPreviousRelease` is true.
    public static func encode(_ frame: Frame, forPreviousRelease: Bool, into buffer: inout ByteBuffer) throws(WireError)
    {
        guard forPreviousRelease else { return try Self.encode(frame, into: &buffer) }
        switch frame {
        case .helloReply(.refused(let reason, let cause)):
            try Self.encode(HelloReply.refused(reason: cause.textPrefix + reason), into: &buffer)
        case .request(let tag, let timeout, .admin(let request)):
            try Self.encode(.admin(request.forPreviousRelease), tag: tag, timeoutMilliseconds: timeout, into: &buffer)
        case .peer(.forward(let tag, let timeout, .admin(let request))):
            let translated = ClientRequest.admin(request.forPreviousRelease)
            try Self.encode(PeerMessage.forward(tag: tag, timeoutMilliseconds: timeout, translated), into: &buffer)
        case .response(let tag, let response): try Self.append(.clientResponse, tag, response, to: &buffer)
        case .peer(.forwarded(let tag, let response)): try Self.append(.forwarded, tag, response, to: &buffer)
        case .peer(.redis(let message)):
            guard let (channel, text) = message.published else { return }
            try Self.append(.published, to: &buffer) { $0.write(channel, text) }
        default: try Self.encode(frame, into: &buffer)
        }
    }

    /// Translates the requests that a client has encoded before it learned the node's release. Removes and returns those
    /// that must not be sent to it.
    public static func translateForPreviousRelease(
        _ buffer: inout ByteBuffer
    ) throws(WireError) -> [(tag: UInt64, refusal: Failure)] {
        var decoder = FrameDecoder(handshakeDone: true)
        decoder.append(buffer)
        buffer = ByteBuffer()
        var refused: [(tag: UInt64, refusal: Failure)] = []
        while let frame = try decoder.next() {
            if case .request(let tag, _, let request) = frame, let refusal = request.refusalForPreviousRelease {
                refused.append((tag, refusal))
            } else {
                try Self.encode(frame, forPreviousRelease: true, into: &buffer)
            }
        }
        return refused
    }

    private static func append(
        _ kind: FrameKind, _ tag: UInt64, _ response: ClientResponse, to buffer: inout ByteBuffer
    )
        throws(WireError)
    {
        try Self.append(kind, to: &buffer) { out throws(DecodeError) in
            out.writeInteger(tag)
            try response.encodeForPreviousRelease(into: &out)
        }
    }
}

extension PeerMessage {
    /// Whether the message is the same for the previous release, and can therefore be added to a batch for it.
    public var needsNoTranslation: Bool {
        switch self {
        case .forwarded(_, .failed), .forwarded(_, .done), .forward(_, _, .admin), .redis: false
        default: true
        }
    }
}
