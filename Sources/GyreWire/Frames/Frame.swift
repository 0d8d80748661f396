import GyreBase
public import GyreMessages
import NIOCore

/// One message on a connection. Its buffers are slices of the received bytes.
///
/// The payloads by frame kind, in the notation of docs/internals/wire.md. `PeerCodec.swift` has the other kinds.
///
/// - 0x01 hello: u16 protocol version, text cluster (≤ 255), role
/// - 0x02 helloReply: reply
/// - 0x10 client request: u64 tag, u32 timeout in ms, request
/// - 0x11 client response: u64 tag, response
/// - 0x12 restore request: as 0x10, for a put with flag 32
/// - 0x43 batch: see `MessageBatch`
public enum Frame: Hashable, Sendable {
    /// The first frame, sent by the side that opened the connection.
    case hello(Hello)
    /// The answer to `hello`.
    case helloReply(HelloReply)
    /// A client's request. The client chooses `tag` for this connection, and the response repeats it.
    case request(tag: UInt64, timeoutMilliseconds: UInt32, ClientRequest)
    /// A node's response to a client.
    case response(tag: UInt64, ClientResponse)
    /// A message between nodes.
    case peer(PeerMessage)
    /// Several messages between nodes, in the order in which they were sent.
    case batch([PeerMessage])

    /// Reads the payload of one frame. Throws if bytes are left over.
    init(kind: FrameKind, decoding payload: inout ByteReader) throws(DecodeError) {
        switch kind {
        case .hello: self = .hello(try Hello(decoding: &payload))
        case .helloReply: self = .helloReply(try HelloReply(decoding: &payload))
        case .clientRequest, .restoreRequest:
            let tag = try payload.readFixed(as: UInt64.self)
            let timeout = try payload.readFixed(as: UInt32.self)
            let request = try ClientRequest(decoding: &payload)
            guard request.frameKind == kind else { throw .invalid(field: "client request") }
            self = .request(tag: tag, timeoutMilliseconds: timeout, request)
        case .clientResponse:
            let tag = try payload.readFixed(as: UInt64.self)
            self = .response(tag: tag, try ClientResponse(decoding: &payload))
        case .replicate, .replicated, .fetch, .fetched, .forward, .forwarded, .membership, .hint, .fetchHint,
            .exchange, .exchanged, .repair, .inspect, .inspected, .buckets, .ring, .list, .listed, .traced,
            .lock, .clocks, .tombstones, .access, .published, .fetchTail, .behind, .transaction, .region, .strictness,
            .cut, .clockProbe, .fetchDigests, .digests, .redis, .scanIndex, .indexScanned:
            self = .peer(try PeerMessage(kind: kind, decoding: &payload))
        case .batch: self = .batch(try MessageBatch.messages(decoding: &payload))
        }
        try payload.requireEnd()
    }
}

extension ClientRequest {
    /// The kind of frame for this request. A restore has its own kind, because its value may be longer than any other
    /// request, and a decoder must know the size limit from the frame's header.
    var frameKind: FrameKind {
        if case .write(.put(let put)) = self, put.skipsClientLimits { .restoreRequest } else { .clientRequest }
    }
}
