import FoundationEssentials
package import GyreBase
import GyreSystem
import SwiftASN1
import X509

extension CertifiedName {
    /// Whom a peer's certificate names, from its bytes; nil when it names nobody or more than one.
    ///
    /// Says nothing about whether the certificate can be trusted: that is for the handshake to find out.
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

/// What a certificate says, for people and for metrics. Pure value.
package struct CertificateFacts: Hashable, Sendable {
    /// The node or user; nil when the certificate is not one of Gyre's own.
    package let name: CertifiedName?
    /// The cluster whose CA it is; nil when it is none of Gyre's.
    package let authorityOf: String?
    /// The DNS names and addresses of a server.
    package let hosts: [String]
    /// Whom it was made for, and who signed it, as people read it.
    package let subject: String
    /// The name of who signed it.
    package let issuer: String
    /// Whether it signs others.
    package let isAuthority: Bool
    /// From when on it holds.
    package let begins: WallTime
    /// Until when it holds.
    package let expires: WallTime

    /// Whether it held until some time ago.
    package var hasExpired: Bool { self.expires < .current }
    /// Whether it holds already.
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

    /// What the certificates of a file say, in its order; empty when there are none in it.
    /// - Throws: `CertificateFileError` when the file cannot be read.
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

    /// Whether it may sign others. Certificates from before there were extensions may.
    var isAuthority: Bool {
        guard self.version == .v3 else { return self.isSelfIssued }
        guard case .isCertificateAuthority = try? self.extensions.basicConstraints else { return false }
        return true
    }

    /// Whether `other` was signed by this one's key.
    func hasSigned(_ other: Certificate) -> Bool {
        self.subject == other.issuer && self.isAuthority && self.publicKey.isValidSignature(other.signature, for: other)
    }
}

extension DistinguishedName {
    /// The common name, which is what people know it by; else all of it.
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
    /// Nothing before 1970.
    init(_ date: Date) { self.init(milliseconds: UInt64(max(0, date.timeIntervalSince1970)) &* 1_000) }

    var date: Date { Date(timeIntervalSince1970: Double(self.milliseconds / 1_000)) }

    /// That many days and minutes later.
    func advanced(days: Int, minutes: Int = 0) -> WallTime {
        let span = Int64(days) * 86_400_000 + Int64(minutes) * 60_000
        return WallTime(milliseconds: UInt64(clamping: Int64(clamping: self.milliseconds) + span))
    }
}
