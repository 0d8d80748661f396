import NIOCore

/// The first bytes that a dialled address sends. If they are not a frame, they show which protocol it speaks instead.
struct ForeignGreeting {
    private static let http = Array("HTTP/".utf8)

    private var bytes: [UInt8] = []

    /// Keeps as much of `received` as is needed to tell the protocols apart.
    mutating func append(_ received: ByteBuffer) {
        guard self.bytes.count < Self.http.count else { return }
        self.bytes += received.readableBytesView.prefix(Self.http.count - self.bytes.count)
    }

    /// The likely mistake, for the log and for `gyre status`.
    var diagnosis: String {
        if self.bytes == Self.http { return "the address appears to be an HTTP port" }
        // A Redis server replies to a handshake with an error, which starts with a minus sign.
        if self.bytes.first == UInt8(ascii: "-") { return "the address appears to be a Redis port" }
        return "the server at this address does not speak Gyre's native protocol"
    }
}
