import ArgumentParser
import GyreClient
import GyreSecurity

/// The TLS options of client commands. Each flag has an environment variable, which a node also reads.
struct TLSClientFlags: ParsableArguments {
    /// The value of `--tls-ca` that selects the system's trusted CAs.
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

    /// Returns the client's TLS options, or nil if TLS is off.
    ///
    /// - Parameter saved: the values to use if neither a flag nor the environment sets them.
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

    /// Whether `--tls-cert` or GYRE_TLS_CERT names a client certificate. In a node's environment, such as its
    /// container, the variable normally names the node's own certificate, so there it counts only if it names a user's.
    var namesCertificate: Bool {
        guard self.certificate == nil else { return true }
        guard let path = EnvironmentNames.path("TLS_CERT") else { return false }
        guard EnvironmentNames.value("DATA") != nil, let facts = try? CertificateFacts.all(in: path) else {
            return true
        }
        return facts.first?.name?.role == .user
    }
}
