import GyreReports
import GyreSecurity
import GyreSystem

/// How certificates are printed.
enum CertificateText {
    /// Formats a label and its value as an aligned line.
    static func line(_ word: String, _ text: String) -> String {
        word + String(repeating: " ", count: max(1, 8 - word.count)) + text
    }
}

extension CertificateFacts {
    /// A description of the certificate's subject.
    private var owner: String {
        if let name = self.name { return "\(name)" }
        return self.authorityOf.map { "the CA of cluster \($0)" } ?? self.subject
    }

    /// The labels and values for text output.
    var lines: [(String, String)] {
        var lines = [("subject", self.owner)]
        if !self.hosts.isEmpty { lines.append(("hosts", self.hosts.joined(separator: ", "))) }
        lines.append(("issuer", "'\(self.issuer)'" + (self.issuer == self.subject ? " (self-signed)" : "")))
        let mark =
            self.hasExpired ? " (expired)" : self.hasBegun ? "" : " (not valid before \(RFC3339.format(self.begins)))"
        return lines + [("expires", RFC3339.format(self.expires) + mark)]
    }

    /// The fields for JSON output.
    var fields: [(String, JSONText)] {
        [
            ("name", self.name.map { .text("\($0)") } ?? .null), ("subject", .text(self.subject)),
            ("hosts", .list(self.hosts.map { .text($0) })), ("signer", .text(self.issuer)),
            ("ca", .bool(self.isAuthority)),
            ("from", .text(RFC3339.format(self.begins))), ("until", .text(RFC3339.format(self.expires))),
        ]
    }
}

extension MadeCertificate {
    var json: JSONText {
        .object(
            [("certificate", .text(self.certificate)), ("key", self.key.map { .text($0) } ?? .null)] + self.facts.fields
        )
    }
}
