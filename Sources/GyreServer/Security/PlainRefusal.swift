import GyreMessages
package import GyreTLS
import GyreWire
package import NIOCore

/// What a client without encryption is told where there has to be some, each in its own protocol.
enum PlainRefusal {
    private static let reason = "this node accepts only TLS connections"

    /// Gyre's protocol.
    static var native: ByteBuffer {
        var buffer = ByteBuffer()
        let reply = HelloReply.refused(reason: "\(self.reason); specify its CA certificate with --tls-ca FILE")
        // A text that is too long would only leave the client without a reason.
        try? FrameEncoder.encode(.helloReply(reply), into: &buffer)
        return buffer
    }

    /// The Redis protocol.
    static let redis = ByteBuffer(
        string: "-ERR \(reason); enable TLS in the client, for example with a rediss:// URL\r\n")
}

extension ServerTLS {
    /// Makes what stands first on each accepted connection, and says `refusal` to those without encryption if they may not come in.
    package func door(_ refusal: ByteBuffer) -> @Sendable () -> TLSDoor {
        { TLSDoor(self.contexts, self.handshakes, refusal: self.mode == .require ? refusal : nil) }
    }
}
