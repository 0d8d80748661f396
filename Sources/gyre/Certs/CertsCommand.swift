import ArgumentParser
import GyreImportExport
import GyreReports
import GyreSecurity

/// Creates and shows certificates.
struct CertsCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "certs",
        abstract: "Create, renew and inspect TLS certificates.",
        discussion: """
            To set up TLS, create a certificate authority (CA), then a certificate for each node and, optionally, for \
            each user:

              gyre certs init --cluster shop
              gyre certs node n1 --host 10.0.0.1
              gyre certs user ada

            The files are written to ./certs, or to the directory given with --dir. Each node needs ca.pem and its \
            own certificate and key. Do not copy ca-key.pem to the nodes, because anyone who has it can impersonate \
            any node or user.
            """,
        subcommands: [CertsInitCommand.self, CertsNodeCommand.self, CertsUserCommand.self, CertsShowCommand.self]
    )
}

/// The options that the commands for creating certificates share.
struct CertsOptions: ParsableArguments {
    @Option(
        help: "Directory for the certificate files. Default: certs.", completion: .directory,
        transform: HomePath.expanded) var dir = "certs"
    @Flag(help: "Print the result or error as JSON.") var json = false

    var directory: CertificateDirectory { CertificateDirectory(self.dir.isEmpty ? "." : self.dir) }
    /// The `--dir` option for a suggested follow-up command. It is empty for the default directory.
    var words: String { self.dir == "certs" ? "" : " --dir \(ShellWord.quoted(self.dir))" }

    /// Runs `body` and reports its failure as all commands do.
    func reporting(_ body: () throws -> Void) async throws {
        try await reportingFailures(json: self.json) {
            do { try body() } catch let error as CertificateMakingError {
                throw CommandFailure(error.isWrongUse ? .usage : .inputOutput, error.description)
            }
        }
    }

    /// Prints the new certificate and the suggested next steps.
    func print(_ made: MadeCertificate, next: [String]) {
        if self.json { return StandardStreams.writeLine(made.json.line) }
        var lines = [("wrote", made.certificate)]
        if let key = made.key { lines.append(("", "\(key) (private key, keep it secret)")) }
        lines += made.facts.lines
        if made.olderAuthorities > 0 {
            let noun = made.olderAuthorities == 1 ? "CA" : "CAs"
            lines.append(("keeps", "\(made.olderAuthorities) older \(noun) in the same file"))
        }
        for (place, line) in next.enumerated() { lines.append((place == 0 ? "next" : "", line)) }
        for (word, text) in lines { StandardStreams.writeLine(CertificateText.line(word, text)) }
    }
}

/// Throws if `--days` is outside the supported range.
func checkDays(_ days: Int?) throws {
    guard let days, !(1...CertificateDirectory.daysMax).contains(days) else { return }
    throw ValidationError("--days must be between 1 and \(CertificateDirectory.daysMax)")
}

extension CertificateFileError: InputOutputError {}
