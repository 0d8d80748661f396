import ArgumentParser
import GyreClient
import GyreSecurity

/// How a command encrypts its connections. Each flag has a variable beside it, the same that a node reads.
struct TLSClientFlags: ParsableArguments {
    /// Stands in the place of a file for the authorities that the system trusts.
    static let system = "system"

    @Option(
        name: .customLong("tls-ca"),
        help: """
            Use TLS and trust the certificate authorities (CAs) in this file. The value 'system' uses the system's \
            CAs. Default: GYRE_TLS_CA.
            """,
        completion: .file(), transform: HomePath.expanded)
    var authorities: String?
    @Option(
        name: .customLong("tls-cert"),
        help: """
            Client certificate to authenticate with. The file must include the private key unless --tls-key is given. \
            Default: GYRE_TLS_CERT.
            """,
        completion: .file(), transform: HomePath.expanded)
    var certificate: String?
    @Option(
        name: .customLong("tls-key"), help: "Private key file for --tls-cert. Default: GYRE_TLS_KEY.",
        completion: .file(), transform: HomePath.expanded)
    var key: String?

    /// What the client is told; nil for connections that are not encrypted.
    /// - Parameter saved: what counts where neither a flag nor the environment says.
    func options(saved: TLSOptions) throws(CommandFailure) -> TLSOptions? {
        let certificate = self.certificate ?? EnvironmentNames.path("TLS_CERT")
        guard let authorities = self.authorities ?? EnvironmentNames.path("TLS_CA") ?? saved.authorities else {
            if self.certificate == nil, self.key == nil, saved.certificate == nil { return nil }
            throw CommandFailure(.usage, "a client certificate requires TLS; add --tls-ca FILE")
        }
        return TLSOptions(
            authorities: authorities == Self.system ? nil : authorities, certificate: certificate ?? saved.certificate,
            key: self.key ?? EnvironmentNames.path("TLS_KEY") ?? (certificate == nil ? saved.key : nil))
    }

    /// Whether the flag or the environment names a certificate to be known by. In the environment of a node, as in its container, the
    /// variable is that node's setting, unless the certificate is a user's.
    var namesCertificate: Bool {
        guard self.certificate == nil else { return true }
        guard let path = EnvironmentNames.path("TLS_CERT") else { return false }
        guard EnvironmentNames.value("DATA") != nil, let facts = try? CertificateFacts.all(in: path) else {
            return true
        }
        return facts.first?.name?.role == .user
    }
}
