import ArgumentParser
import GyreSecurity

/// Creates or renews the CA of a cluster.
struct CertsInitCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "init",
        abstract: "Create the certificate authority (CA) that signs node and user certificates.",
        discussion: """
            To replace the CA of a running cluster:

              1. Run this command with --renew. Copy ca.pem to all nodes and clients.
              2. Renew all node and user certificates and install them.
              3. Run this command with --drop-old. Copy ca.pem again.
            """
    )

    @OptionGroup var options: CertsOptions
    @Option(help: "Cluster name, as given to 'gyre serve --cluster'. Default: gyre.") var cluster: String?
    @Option(help: "Validity period of the CA in days. Default: \(CertificateDirectory.authorityDays).") var days: Int?
    @Flag(help: "Create a new CA. The old CA stays in ca.pem, so existing certificates remain valid.")
    var renew = false
    @Flag(help: "Remove older CAs from ca.pem. Do this only when none of their certificates are still in use.")
    var dropOld = false

    func validate() throws {
        try checkDays(self.days)
        if let cluster = self.cluster, !(1...64).contains(cluster.utf8.count) {
            throw ValidationError("--cluster must be 1 to 64 bytes long, not \(cluster.utf8.count)")
        }
        if self.dropOld, self.renew || self.days != nil || self.cluster != nil {
            throw ValidationError("--drop-old cannot be combined with --renew, --days or --cluster")
        }
    }

    func run() async throws {
        try await self.options.reporting {
            let directory = self.options.directory
            let days = self.days ?? CertificateDirectory.authorityDays
            if self.dropOld {
                let made = try directory.dropOldAuthorities()
                return self.options.print(made, next: ["copy \(made.certificate) to all nodes and clients"])
            }
            if self.renew {
                let made = try directory.renewAuthority(cluster: self.cluster, days: days)
                return self.options.print(
                    made,
                    next: [
                        "1. copy \(made.certificate) to all nodes and clients",
                        """
                        2. run 'gyre certs node NAME\(self.options.words)' for each node, and renew each user \
                        certificate
                        """,
                        """
                        3. when the new certificates are installed, run 'gyre certs init \
                        --drop-old\(self.options.words)'
                        """,
                    ])
            }
            let made = try directory.makeAuthority(cluster: self.cluster ?? "gyre", days: days)
            self.options.print(made, next: ["gyre certs node n1 --host ADDRESS\(self.options.words)"])
        }
    }
}
