public import GyreBase

/// The type of a frame's payload. On the wire; never renumber. `Frame` and `PeerCodec.swift` list the payloads.
public enum FrameKind: UInt8, Sendable, CaseIterable {
    /// `Hello`, the first frame of the side that opened the connection.
    case hello = 0x01
    /// `HelloReply`, the first frame of the other side.
    case helloReply = 0x02
    /// A client's request.
    case clientRequest = 0x10
    /// The answer to a client's request.
    case clientResponse = 0x11
    /// A client's put that skips the limits for clients.
    case restoreRequest = 0x12
    /// `PeerMessage.replicate`.
    case replicate = 0x20
    /// `PeerMessage.replicated`.
    case replicated = 0x21
    /// `PeerMessage.fetch`.
    case fetch = 0x22
    /// `PeerMessage.fetched`.
    case fetched = 0x23
    /// `PeerMessage.forward`.
    case forward = 0x24
    /// `PeerMessage.forwarded`.
    case forwarded = 0x25
    /// `PeerMessage.membership`.
    case membership = 0x26
    /// `PeerMessage.hint`.
    case hint = 0x27
    /// `PeerMessage.fetchHint`.
    case fetchHint = 0x28
    /// `PeerMessage.exchange`.
    case exchange = 0x29
    /// `PeerMessage.exchanged`.
    case exchanged = 0x2A
    /// `PeerMessage.repair`.
    case repair = 0x2B
    /// `PeerMessage.inspect`.
    case inspect = 0x2C
    /// `PeerMessage.inspected`.
    case inspected = 0x2D
    /// `PeerMessage.buckets`.
    case buckets = 0x30
    /// `PeerMessage.ring`.
    case ring = 0x31
    /// `PeerMessage.list`.
    case list = 0x34
    /// `PeerMessage.listed`.
    case listed = 0x35
    /// `PeerMessage.traced`.
    case traced = 0x36
    /// `PeerMessage.lock`.
    case lock = 0x37
    /// `PeerMessage.clocks`.
    case clocks = 0x38
    /// `PeerMessage.tombstones`.
    case tombstones = 0x39
    /// `PeerMessage.access`.
    case access = 0x3A
    /// `PeerMessage.redis`, as the previous release sends it.
    case published = 0x3B
    /// `PeerMessage.fetchTail`.
    case fetchTail = 0x3C
    /// `PeerMessage.behind`.
    case behind = 0x3D
    /// `PeerMessage.transaction`.
    case transaction = 0x3E
    /// `PeerMessage.region`.
    case region = 0x3F
    /// `PeerMessage.strictness`.
    case strictness = 0x40
    /// `PeerMessage.cut`.
    case cut = 0x41
    /// `PeerMessage.clockProbe`.
    case clockProbe = 0x42
    /// Several messages between nodes (`MessageBatch`).
    case batch = 0x43
    /// `PeerMessage.fetchDigests`.
    case fetchDigests = 0x44
    /// `PeerMessage.digests`.
    case digests = 0x45
    /// `PeerMessage.redis`.
    case redis = 0x46
    /// `PeerMessage.scanIndex`.
    case scanIndex = 0x47
    /// `PeerMessage.indexScanned`.
    case indexScanned = 0x48

    /// Whether this kind is valid only during the handshake.
    public var isHandshake: Bool { self == .hello || self == .helloReply }

    /// The longest frame of that kind, header included, in bytes.
    public var bytesMax: Int {
        switch self {
        case .hello, .helloReply: WireLimits.handshakeFrameBytesMax
        case .replicate, .fetched, .forwarded, .hint, .exchange, .exchanged, .inspected, .traced, .clientResponse,
            .access, .forward, .transaction, .region:
            WireLimits.recordFrameBytesMax
        case .clientRequest: WireLimits.requestFrameBytesMax
        case .restoreRequest: WireLimits.recordFrameBytesMax
        default: WireLimits.frameBytesMax
        }
    }

    /// Whether a frame of that kind may be inside one of kind `traced`.
    var mayBeTraced: Bool {
        switch self {
        case .replicate, .fetch, .forward, .hint, .fetchHint, .fetchTail: true
        default: false
        }
    }
}

/// The limits of the protocol. Decoders check them before they allocate memory, and encoders check them too.
public enum WireLimits {
    /// The tag of the unsolicited response that a node sends when it stops. It tells the client that no unanswered
    /// request was executed.
    public static let goodbyeTag = UInt64.max
    /// The longest frame of most kinds, header included.
    public static let frameBytesMax = 16 << 20
    /// The maximum size of a client's request, including the header. It fits the largest string or collection.
    public static let requestFrameBytesMax = 40 << 20
    /// The maximum size of a frame that carries a record, including the header. It is large enough for a record to
    /// which seven coordinators have concurrently added as much as they may (`CollectionJournal.entry`). A record that
    /// did not fit in a frame could be neither read nor repaired.
    public static let recordFrameBytesMax = 256 << 20
    /// The maximum size of a frame during the handshake. It limits the memory that an unknown peer can claim.
    public static let handshakeFrameBytesMax = 4 << 10
    /// The longest cluster name in UTF-8 bytes.
    public static let clusterBytesMax = 255
    /// The longest client name in UTF-8 bytes.
    public static let clientNameBytesMax = 255
    /// The maximum length of a human-readable reason in UTF-8 bytes. Encoders truncate longer ones.
    public static let reasonBytesMax = 1_024
    /// The maximum length of the secret in a login, in bytes.
    public static let secretBytesMax = 1_024
    /// The maximum number of members in one message.
    public static let membersMax = 1_024
    /// The maximum number of nodes in the lists about one key.
    public static let ownersMax = 255
}

/// The sixteen bytes before every payload.
///
/// ```text
/// 0  u32  payload length in bytes      4  u8  frame version, 1     5  u8  kind     6  u16  reserved, zero
/// 8  u64  XXH3-64 of the payload, seeded with the eight bytes before, read as one big-endian integer
/// ```
/// All integers are big-endian. Because the seed is the rest of the header, the checksum covers every byte of the frame.
enum FrameHeader {
    /// The size of a header in bytes.
    static let bytes = 16
    /// The only frame version that exists.
    static let version: UInt8 = 1

    /// The first eight bytes, which are also the seed of the checksum.
    static func word(payloadBytes: UInt32, kind: FrameKind) -> UInt64 {
        UInt64(payloadBytes) << 32 | UInt64(Self.version) << 24 | UInt64(kind.rawValue) << 16
    }
}

/// A violation of the protocol. After such an error, the connection is closed and the error is counted.
public enum WireError: Error, Equatable, Sendable {
    /// An incoming or outgoing frame exceeds the limit that currently applies.
    case frameTooLong(bytes: Int, bytesMax: Int)
    /// The frame version is unknown. Most likely the other side speaks a different protocol.
    case unsupportedFrameVersion(UInt8)
    /// Reserved bits of the header are set.
    case reservedBitsSet(UInt16)
    /// A kind that this code does not know.
    case unknownKind(UInt8)
    /// A handshake frame after the handshake, or any other before it.
    case unexpectedKind(FrameKind)
    /// The frame was corrupted in transit.
    case checksumMismatch(FrameKind)
    /// The payload is not valid for its kind.
    case malformed(FrameKind, DecodeError)
    /// An outgoing message contains a field that the receiver would refuse.
    case unencodable(FrameKind, DecodeError)
}

extension WireError: CustomStringConvertible {
    /// The cause in one clause, for logs and error messages.
    public var description: String {
        switch self {
        case .frameTooLong(let bytes, let bytesMax): "a frame of \(bytes) bytes exceeds the limit of \(bytesMax) bytes"
        case .unsupportedFrameVersion: "the data is not in Gyre's native protocol"
        case .reservedBitsSet: "reserved bits are set in the frame header"
        case .unknownKind(let number): "unknown frame type \(number)"
        case .unexpectedKind(let kind):
            "frame type \(kind.rawValue) is not allowed \(kind.isHandshake ? "after" : "before") the handshake"
        case .checksumMismatch(let kind): "checksum mismatch in a frame of type \(kind.rawValue)"
        case .malformed(let kind, let cause): "cannot decode a frame of type \(kind.rawValue): \(cause)"
        case .unencodable(let kind, let cause): "cannot encode a frame of type \(kind.rawValue): \(cause)"
        }
    }
}
