import GyreMessages
package import GyreTLS
import GyreWire
package import NIOCore

/// The error that a plaintext client receives when TLS is required, in each protocol.
enum PlainRefusal {
    private static let reason = "this node accepts only TLS connections"

    /// Gyre's protocol.
    static var native: ByteBuffer {
        var buffer = ByteBuffer()
        let reply = HelloReply.refused(reason: "\(self.reason); specify its CA certificate with --tls-ca FILE")
        // Encoding fails only if the text is too long, in which case the client merely gets no reason.
        try? FrameEncoder.encode(.helloReply(reply), into: &buffer)
        return buffer
    }

    /// The Redis protocol.
    static let redis = ByteBuffer(
        string: "-ERR \(reason); enable TLS in the client, for example with a rediss:// URL\r\n")
}

extension ServerTLS {
    /// Returns a factory for the first handler of each accepted connection. If TLS is required, that handler sends
    /// `refusal` to plaintext clients.
    package func door(_ refusal: ByteBuffer) -> @Sendable () -> TLSDoor {
        { TLSDoor(self.contexts, self.handshakes, refusal: self.mode == .require ? refusal : nil) }
    }
}
