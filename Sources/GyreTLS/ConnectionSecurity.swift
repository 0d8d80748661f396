import NIOCore
import NIOSSL
import NIOTLS

/// What is known of a connection before the first byte of its protocol; told to its handlers as a user event.
package struct ConnectionSecurity: Sendable {
    /// Whether it is encrypted.
    package var isEncrypted: Bool
    /// The certificate that the other side showed, as DER; it comes from a trusted authority.
    package var certificate: [UInt8]?
    /// `TLSContexts.trust` of the handshake.
    package var trust: Int

    /// Joins the parts.
    package init(isEncrypted: Bool, certificate: [UInt8]? = nil, trust: Int = 0) {
        self.trust = trust
        self.isEncrypted = isEncrypted
        self.certificate = certificate
    }
}

/// Stands behind the handler that encrypts, says `ConnectionSecurity` once both sides have agreed, and goes.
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
