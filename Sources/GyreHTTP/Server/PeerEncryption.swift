import GyreClient
import GyreServer
import GyreTLS

extension GyreServer {
    /// The TLS configuration with which this process connects to nodes as a peer. Nil unless TLS is required: when it
    /// is only preferred, some nodes may not use TLS yet, and all accept plaintext.
    var peerEncryption: ConnectionEncryption? {
        guard let tls = self.tls, tls.mode == .require else { return nil }
        return ConnectionEncryption(
            handlers: { _ in try tls.contexts.peerHandlers() }, reason: { TLSFailure($0)?.description })
    }
}
