package import NIOCore
package import NIOSSL

/// A certificate with its key and the authorities that are trusted, ready for both sides of a connection.
///
/// Sendable: contexts are never changed once they are made.
package struct TLSContexts: Sendable {
    /// For connections that others open.
    package let server: NIOSSLContext
    /// For connections to other nodes. Who is at the other end is said by its certificate's URI, not by its host name.
    package let peer: NIOSSLContext

    /// Counts how often an authority was dropped before these were made.
    package let trust: Int

    /// For TLS 1.2: forward secrecy and no CBC, as TLS 1.3 has it anyway.
    static let ciphers = "ECDHE+AESGCM:ECDHE+CHACHA20"
    /// How long the end of a connection may take to be agreed on.
    static let shutdownTimeout = TimeAmount.seconds(1)

    /// Reads `chain` in DER, the own certificate first, its `key` in PEM, and the `authorities` in DER that certificates of others must come
    /// from.
    /// - Throws: what the library says of bytes that it cannot read, or of a key that does not fit.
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
        // Clients may have a certificate instead of a secret; what they show must be good.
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

    /// What makes a connection to another node encrypted, to be added in this order before the handler that speaks.
    package func peerHandlers() throws -> [any ChannelHandler] {
        [try NIOSSLClientHandler(context: self.peer, serverHostname: nil), TLSWitness(trust: self.trust)]
    }
}
