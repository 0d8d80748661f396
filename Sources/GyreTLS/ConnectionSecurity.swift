import NIOCore
import NIOSSL
import NIOTLS

/// The TLS state of a connection. Its handlers receive it as a user event before the first byte of the application
/// protocol.
package struct ConnectionSecurity: Sendable {
    package var isEncrypted: Bool
    /// The certificate that the remote end presented, in DER. It was issued by a trusted CA.
    package var certificate: [UInt8]?
    /// The value of `TLSContexts.trust` at the time of the handshake.
    package var trust: Int

    package init(isEncrypted: Bool, certificate: [UInt8]? = nil, trust: Int = 0) {
        self.trust = trust
        self.isEncrypted = isEncrypted
        self.certificate = certificate
    }
}

/// Follows the TLS handler in the pipeline. When the handshake completes, it fires `ConnectionSecurity` and removes
/// itself.
final class TLSWitness: ChannelInboundHandler, RemovableChannelHandler {
    typealias InboundIn = ByteBuffer
    typealias InboundOut = ByteBuffer

    private let trust: Int

    init(trust: Int) { self.trust = trust }

    func userInboundEventTriggered(context: ChannelHandlerContext, event: Any) {
        guard case .handshakeCompleted? = event as? TLSUserEvent else {
            return context.fireUserInboundEventTriggered(event)
        }
        let handler = try? context.pipeline.syncOperations.handler(type: NIOSSLHandler.self)
        let certificate = handler?.peerCertificate.flatMap { try? $0.toDERBytes() }
        context.fireUserInboundEventTriggered(
            ConnectionSecurity(isEncrypted: true, certificate: certificate, trust: self.trust))
        context.pipeline.syncOperations.removeHandler(self, promise: nil)
    }
}
