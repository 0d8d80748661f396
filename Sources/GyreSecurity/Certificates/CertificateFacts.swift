import FoundationEssentials
package import GyreBase
import GyreSystem
import SwiftASN1
import X509

extension CertifiedName {
    /// Extracts the identity from a peer's DER certificate. Returns nil unless it has exactly one Gyre identity.
    ///
    /// This does not verify the certificate. The TLS handshake does that.
    package init?(certificate der: [UInt8]) {
        guard let certificate = try? Certificate(derEncoded: der) else { return nil }
        self.init(certificate)
    }

    init?(_ certificate: Certificate) {
        guard let names = try? certificate.extensions.subjectAlternativeNames else { return nil }
        let uris = names.compactMap { name -> String? in
            guard case .uniformResourceIdentifier(let uri) = name, uri.hasPrefix("gyre:") else { return nil }
            return uri
        }
        guard uris.count == 1 else { return nil }
        self.init(uri: uris[0])
    }
}

/// A summary of a certificate, for display and metrics.
package struct CertificateFacts: Hashable, Sendable {
    /// The node or user. Nil if the certificate has no Gyre identity.
    package let name: CertifiedName?
    /// The cluster of which this is the CA. Nil if the certificate is not a Gyre CA.
    package let authorityOf: String?
    /// The DNS names and addresses of a server.
    package let hosts: [String]
    /// The subject's name, for display.
    package let subject: String
    /// The issuer's name, for display.
    package let issuer: String
    /// Whether this is a CA certificate.
    package let isAuthority: Bool
    /// The start of the validity period.
    package let begins: WallTime
    /// The end of the validity period.
    package let expires: WallTime

    package var hasExpired: Bool { self.expires < .current }
    /// Whether the validity period has started.
    package var hasBegun: Bool { self.begins <= .current }

    init(_ certificate: Certificate) {
        self.name = CertifiedName(certificate)
        self.authorityOf = CertificateAuthority.cluster(of: certificate)
        let names = (try? certificate.extensions.subjectAlternativeNames) ?? SubjectAlternativeNames()
        self.hosts = names.compactMap { HostName($0)?.text }
        self.subject = certificate.subject.shortText
        self.issuer = certificate.issuer.shortText
        self.isAuthority = certificate.isAuthority
        self.begins = certificate.begins
        self.expires = certificate.expires
    }

    /// Summarizes the certificates in a file, in order. The result is empty if the file contains only keys.
    /// - Throws: `CertificateFileError` if the file cannot be read.
    package static func all(in path: String) throws(CertificateFileError) -> [CertificateFacts] {
        let file = try CertificateFiles.read(path)
        let blocks = try CertificateFiles.blocks(of: path, file.bytes)
        guard blocks.contains(where: { !$0.isKey }) || blocks.isEmpty else { return [] }
        return try CertificateFiles.certificates(of: path, blocks).map { CertificateFacts($0) }
    }
}

extension Certificate {
    var begins: WallTime { WallTime(self.notValidBefore) }
    var expires: WallTime { WallTime(self.notValidAfter) }
    var isSelfIssued: Bool { self.subject == self.issuer }

    /// Whether this is a CA certificate. Certificates older than X.509 v3 have no extensions, and count as CAs if they
    /// are self-issued.
    var isAuthority: Bool {
        guard self.version == .v3 else { return self.isSelfIssued }
        guard case .isCertificateAuthority = try? self.extensions.basicConstraints else { return false }
        return true
    }

    /// Whether `other` was signed with this certificate's key.
    func hasSigned(_ other: Certificate) -> Bool {
        self.subject == other.issuer && self.isAuthority && self.publicKey.isValidSignature(other.signature, for: other)
    }
}

extension DistinguishedName {
    /// The common name, or the full name if there is none.
    fileprivate var shortText: String {
        for part in self {
            for attribute in part where attribute.type == .RDNAttributeType.commonName {
                if let text = String(attribute.value) { return text }
            }
        }
        return self.description
    }
}

extension WallTime {
    /// Dates before 1970 are clamped to 1970.
    init(_ date: Date) { self.init(milliseconds: UInt64(max(0, date.timeIntervalSince1970)) &* 1_000) }

    var date: Date { Date(timeIntervalSince1970: Double(self.milliseconds / 1_000)) }

    func advanced(days: Int, minutes: Int = 0) -> WallTime {
        let span = Int64(days) * 86_400_000 + Int64(minutes) * 60_000
        return WallTime(milliseconds: UInt64(clamping: Int64(clamping: self.milliseconds) + span))
    }
}
