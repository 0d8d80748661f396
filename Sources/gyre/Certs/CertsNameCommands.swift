import ArgumentParser
import GyreMembership
import GyreSecurity

/// Creates or renews a node certificate.
struct CertsNodeCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "node",
        abstract: "Create or renew a node certificate.",
        discussion: """
            The certificate is always valid for localhost, 127.0.0.1 and ::1. A renewed certificate keeps its \
            previous hosts unless you pass --host. A running node reloads changed certificate files automatically.
            """
    )

    @OptionGroup var options: CertsOptions
    @Argument(help: "Node name, as given to 'gyre serve --name'.") var name: String
    @Option(help: "Host name or IP address that clients and other nodes use to reach the node. Can be repeated.")
    var host: [String] = []
    @Option(help: "Validity period in days, limited by the CA's expiry. Default: \(CertificateDirectory.days).")
    var days: Int?

    func validate() throws {
        try checkDays(self.days)
        guard MemberRecord.isName(self.name) else {
            throw ValidationError(
                """
                invalid node name '\(self.name)'; use 1 to \(MemberRecord.nameBytesMax) characters from A-Z a-z 0-9 . \
                _ -
                """
            )
        }
    }

    func run() async throws {
        try await self.options.reporting {
            let directory = self.options.directory
            let made = try directory.certify(
                .node, self.name, hosts: self.host, days: self.days ?? CertificateDirectory.days)
            let cluster = made.facts.name?.cluster ?? "gyre"
            let clusterOption = cluster == "gyre" ? "" : " --cluster \(ShellWord.quoted(cluster))"
            self.options.print(
                made,
                next: [
                    "copy both files and \(directory.authorities) to the node, then start it with:",
                    "gyre serve --name \(self.name)\(clusterOption) --tls-cert \(self.name).pem"
                        + " --tls-key \(self.name)-key.pem --tls-ca ca.pem …",
                ])
        }
    }
}

/// Creates or renews a user certificate.
struct CertsUserCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "user",
        abstract: "Create or renew a certificate that a user can present instead of a password.",
        discussion: "A certificate only proves the user's identity. Use 'gyre user' to grant permissions."
    )

    @OptionGroup var options: CertsOptions
    @Argument(help: "The user's name.") var name: String
    @Option(help: "Validity period in days, limited by the CA's expiry. Default: \(CertificateDirectory.days).")
    var days: Int?

    func validate() throws {
        try checkDays(self.days)
        guard (1...64).contains(self.name.utf8.count), !self.name.unicodeScalars.contains(where: TerminalText.isActive)
        else { throw ValidationError("a user name must be 1 to 64 bytes long and contain no control characters") }
    }

    func run() async throws {
        try await self.options.reporting {
            let directory = self.options.directory
            let made = try directory.certify(.user, self.name, hosts: [], days: self.days ?? CertificateDirectory.days)
            self.options.print(made, next: ["give both files and \(directory.authorities) to \(self.name)"])
        }
    }
}
