#if TLS
    import GyreTLS
    import NIOCore

    /// The paths of the PEM files for a client's TLS connections. If the files are renewed, new connections use the new
    /// contents.
    public struct TLSOptions: Hashable, Sendable {
        /// The certificate authorities that may sign the nodes' certificates, such as the `ca.pem` of `gyre certs`; nil
        /// for the system's trusted authorities.
        public var authorities: String?
        /// The client certificate, for a cluster that authenticates users by certificate.
        public var certificate: String?
        /// The private key of the client certificate.
        public var key: String?

        /// Creates options from the paths of the files.
        public init(authorities: String? = nil, certificate: String? = nil, key: String? = nil) {
            self.authorities = authorities
            self.certificate = certificate
            self.key = key
        }
    }

    extension ClientOptions {
        /// Creates the encryption for one client's connections. Returns nil if TLS is not configured.
        package func makeEncryption() -> ConnectionEncryption? {
            guard let tls = self.tls else { return nil }
            var pair: (chain: String, key: String)?
            // One file may contain both the certificate and its key.
            if let certificate = tls.certificate { pair = (certificate, tls.key ?? certificate) }
            let client = TLSClient(authorities: tls.authorities, certificate: pair)
            return ConnectionEncryption(
                handlers: { try client.handlers(for: $0) }, reason: { TLSFailure($0)?.description })
        }
    }
#else
    extension ClientOptions {
        /// Always returns nil, because connections are unencrypted without the `TLS` trait.
        package func makeEncryption() -> ConnectionEncryption? { nil }
    }
#endif
