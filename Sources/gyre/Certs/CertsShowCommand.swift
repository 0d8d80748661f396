import ArgumentParser
import GyreReports
import GyreSecurity

/// Shows the contents of certificates.
struct CertsShowCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "show",
        abstract: "Show the subject, hosts, issuer and expiry of certificates.")

    @Flag(help: "Print the result or error as JSON.") var json = false
    @Argument(
        help: "Certificate files. Private key files are skipped.", completion: .file(extensions: ["pem"]),
        transform: HomePath.expanded)
    var files: [String]

    func run() async throws {
        try await reportingFailures(json: self.json) {
            var found: [(file: String, facts: CertificateFacts)] = []
            for file in self.files { found += try CertificateFacts.all(in: file).map { (file, $0) } }
            if self.json {
                let list = found.map { JSONText.object([("file", .text($0.file))] + $0.facts.fields) }
                return StandardStreams.writeLine(JSONText.object([("certificates", .list(list))]).line)
            }
            for (place, one) in found.enumerated() {
                if place > 0 { StandardStreams.writeLine("") }
                for (word, text) in [("file", one.file)] + one.facts.lines {
                    StandardStreams.writeLine(CertificateText.line(word, text))
                }
            }
            if found.isEmpty {
                StandardStreams.writeError("gyre: no certificate found; the files contain only private keys")
            }
        }
    }
}
