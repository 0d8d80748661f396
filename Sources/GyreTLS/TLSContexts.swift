package import NIOCore
package import NIOSSL

/// The server and client TLS contexts for a certificate, its key and the trusted CAs.
///
/// Sendable: the contexts are immutable.
package struct TLSContexts: Sendable {
    /// The context for inbound connections.
    package let server: NIOSSLContext
    /// The context for connections to other nodes. A peer is identified by the URI in its certificate, not by its host
    /// name.
    package let peer: NIOSSLContext

    /// The generation of the set of trusted CAs. It increases each time that a CA is removed.
    package let trust: Int

    /// The cipher suites for TLS 1.2. Like those of TLS 1.3, they have forward secrecy and do not use CBC.
    static let ciphers = "ECDHE+AESGCM:ECDHE+CHACHA20"
    /// How long the TLS shutdown may take.
    static let shutdownTimeout = TimeAmount.seconds(1)

    /// Creates the contexts. `chain` is in DER and begins with the local certificate, and `key` is in PEM.
    /// `authorities` are the trusted CA certificates in DER.
    ///
    /// - Throws: The TLS library's error if the input is invalid or the key does not match.
    package init(chain: [[UInt8]], key: [UInt8], authorities: [[UInt8]], trust: Int) throws {
        self.trust = trust
        func certificates(_ all: [[UInt8]]) throws -> [NIOSSLCertificate] {
            try all.map { try NIOSSLCertificate(bytes: $0, format: .der) }
        }
        let localChain = try certificates(chain).map { NIOSSLCertificateSource.certificate($0) }
        let privateKey = NIOSSLPrivateKeySource.privateKey(try NIOSSLPrivateKey(bytes: key, format: .pem))
        let roots = NIOSSLTrustRoots.certificates(try certificates(authorities))
        var server = TLSConfiguration.makeServerConfiguration(certificateChain: localChain, privateKey: privateKey)
        server.minimumTLSVersion = .tlsv12
        server.cipherSuites = Self.ciphers
        server.trustRoots = roots
        // A client certificate is optional, because clients may log in with a secret instead. If presented, it must be
        // valid.
        server.certificateVerification = .optionalVerification
        server.shutdownTimeout = Self.shutdownTimeout
        var peer = TLSConfiguration.makeClientConfiguration()
        peer.minimumTLSVersion = .tlsv12
        peer.cipherSuites = Self.ciphers
        peer.trustRoots = roots
        peer.certificateVerification = .noHostnameVerification
        peer.certificateChain = localChain
        peer.privateKey = privateKey
        peer.shutdownTimeout = Self.shutdownTimeout
        self.server = try NIOSSLContext(configuration: server)
        self.peer = try NIOSSLContext(configuration: peer)
    }

    /// The handlers that encrypt a connection to another node. Add them in this order before the protocol handler.
    package func peerHandlers() throws -> [any ChannelHandler] {
        [try NIOSSLClientHandler(context: self.peer, serverHostname: nil), TLSWitness(trust: self.trust)]
    }
}
