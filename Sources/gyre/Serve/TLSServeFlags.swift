import ArgumentParser
import GyreAdmin
import GyreSecurity
import GyreServer
import GyreTLS

/// The TLS options of `gyre serve`.
struct TLSServeFlags: ParsableArguments {
    @Option(
        name: .customLong("tls"),
        help: """
            TLS mode: off, prefer (also accept unencrypted connections) or require. Default: require if certificate \
            files are given. Without them, a node that listens on an address other than loopback needs --tls off.
            """,
        completion: .list(["off", "prefer", "require"]))
    var mode: String?
    @Option(
        name: .customLong("tls-cert"), help: "Certificate file of this node. Create one with 'gyre certs'.",
        completion: .file())
    var certificate: String?
    @Option(name: .customLong("tls-key"), help: "Private key file for --tls-cert.", completion: .file()) var key:
        String?
    @Option(
        name: .customLong("tls-ca"),
        help: "File with the certificate authorities (CAs) that sign node and user certificates.",
        completion: .file())
    var authorities: String?

    /// The names of these settings.
    static let names = ["tls", "tls-cert", "tls-key", "tls-ca"]

    /// Returns the node's TLS settings, or nil if TLS is off.
    func settings(_ settings: ServeSettings) throws -> TLSSettings? {
        let mode = try settings.mode(self.mode, "tls", mustBe: "off, prefer or require", on: "require") {
            TLSMode(rawValue: $0)
        }
        guard mode != .off else { return nil }
        // GYRE_TLS_CA is often exported for client commands. Ignore it if it is `system` or the only TLS setting.
        let isOfCommands = { settings.origins["tls-ca"] == .environment }
        if settings.text(self.authorities, "tls-ca") == TLSClientFlags.system, isOfCommands() {
            settings.ignoreVariable(of: "tls-ca")
        }
        var files = [("tls-cert", self.certificate), ("tls-key", self.key)].map { ($0, settings.text($1, $0)) }
        if mode == nil, files.allSatisfy({ $0.1 == nil }), isOfCommands() {
            StandardStreams.writeError(
                "gyre: GYRE_TLS_CA is ignored because this node has no certificate; TLS is off")
            settings.ignoreVariable(of: "tls-ca")
        }
        files.append(("tls-ca", settings.text(self.authorities, "tls-ca")))
        guard mode != nil || files.contains(where: { $0.1 != nil }) else { return nil }
        let missing = files.filter { $0.1 == nil }.map(\.0)
        guard let certificate = files[0].1, let key = files[1].1, let authorities = files[2].1 else {
            let variable = (["tls"] + files.map(\.0)).first { settings.origins[$0] == .environment }
            let cause = variable.map { " because GYRE_\(EnvironmentNames.spelt($0)) is set" } ?? ""
            let flags = missing.map { "--\($0)" }.joined(separator: ", ")
            throw CommandFailure(
                .usage,
                "TLS is enabled\(cause), so you must also set \(flags); create the files with 'gyre certs init' "
                    + "and 'gyre certs node NAME'"
            )
        }
        var result = TLSSettings(
            CertificateFiles(
                certificate: HomePath.expanded(certificate), key: HomePath.expanded(key),
                authorities: HomePath.expanded(authorities)))
        result.mode = mode ?? .require
        return result
    }
}
