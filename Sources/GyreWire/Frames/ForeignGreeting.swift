public import NIOCore

/// The first bytes that a dialed address sends. If they are not a frame, they show which protocol it speaks instead.
public struct ForeignGreeting {
    /// What is listening at the address.
    public enum Server {
        case redis
        case http
        case unknown
    }

    private static let httpPrefix = Array("HTTP/".utf8)

    private var bytes: [UInt8] = []

    public init() {}

    /// Keeps as much of `received` as is needed to tell the protocols apart.
    public mutating func append(_ received: ByteBuffer) {
        guard self.bytes.count < Self.httpPrefix.count else { return }
        self.bytes += received.readableBytesView.prefix(Self.httpPrefix.count - self.bytes.count)
    }

    /// The kind of server that sent the bytes; nil if they can be the start of a Gyre handshake.
    public var server: Server? {
        // A frame starts with its length, and a handshake frame is so short that the first byte is zero.
        guard let first = self.bytes.first, first != 0 else { return nil }
        // A Redis server replies to a handshake with an error, which starts with a minus sign.
        if first == UInt8(ascii: "-") { return .redis }
        return self.bytes == Self.httpPrefix ? .http : .unknown
    }

    /// Describes the likely cause of a failed handshake, for the log and for `gyre status`.
    public var diagnosis: String {
        switch self.server {
        case .redis: "the address appears to be a Redis port"
        case .http: "the address appears to be an HTTP port"
        case .unknown, nil: "the server at this address does not speak Gyre's native protocol"
        }
    }
}
