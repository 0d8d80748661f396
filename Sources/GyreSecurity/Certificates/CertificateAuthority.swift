import Crypto
import FoundationEssentials
import GyreBase
import GyreSystem
import SwiftASN1
import X509

/// The CA that signs the certificates of one cluster's nodes and users.
struct CertificateAuthority {
    /// Certificates are backdated, so that they are immediately valid on machines whose clocks are behind.
    private static let backdatedMinutes = 5
    /// The maximum length of a common name in RFC 5280.
    private static let commonNameMax = 64
    private static let uriStart = "gyre://"

    /// The cluster named in the CA's certificate.
    let cluster: String
    let certificate: Certificate
    private let key: Certificate.PrivateKey

    /// Returns nil if the certificate is not a cluster's CA certificate, or if the key does not match it.
    init?(_ certificate: Certificate, _ key: Certificate.PrivateKey) {
        guard let cluster = Self.cluster(of: certificate), certificate.publicKey == key.publicKey else { return nil }
        self.cluster = cluster
        self.certificate = certificate
        self.key = key
    }

    /// Returns the cluster named in a CA certificate's URI name, `gyre://CLUSTER`. Returns nil for any other
    /// certificate.
    static func cluster(of certificate: Certificate) -> String? {
        guard certificate.isAuthority, let names = try? certificate.extensions.subjectAlternativeNames else {
            return nil
        }
        for case .uniformResourceIdentifier(let uri) in names where uri.hasPrefix(Self.uriStart) {
            // Append a dummy node name to reuse the parser of `CertifiedName`.
            return CertifiedName(uri: uri + "/node/any")?.cluster
        }
        return nil
    }

    /// Creates a CA, and returns it with its private key as a PEM block.
    static func make(cluster: String, days: Int, now: WallTime) throws -> (CertificateAuthority, key: PEMDocument) {
        let key = P256.Signing.PrivateKey()
        let owner = Certificate.PublicKey(key.publicKey)
        let identifier = SubjectKeyIdentifier(hash: owner)
        // Give each CA a unique name. Verifiers look up the issuer by name, and two CAs coexist during a renewal.
        let mark = " CA " + hexadecimal(identifier.keyIdentifier.prefix(4))
        let name = try DistinguishedName { CommonName(Self.cut(cluster, Self.commonNameMax - mark.count) + mark) }
        let any = CertifiedName(cluster: cluster, role: .node, name: "any").description
        let certificate = try Certificate(
            version: .v3, serialNumber: Self.makeSerialNumber(), publicKey: owner,
            notValidBefore: now.advanced(days: 0, minutes: -Self.backdatedMinutes).date,
            notValidAfter: now.advanced(days: days).date, issuer: name, subject: name,
            signatureAlgorithm: .ecdsaWithSHA256,
            extensions: try Certificate.Extensions {
                Critical(BasicConstraints.isCertificateAuthority(maxPathLength: 0))
                Critical(KeyUsage(keyCertSign: true, cRLSign: true))
                identifier
                SubjectAlternativeNames([.uniformResourceIdentifier(String(any.dropLast("/node/any".count)))])
            },
            issuerPrivateKey: Certificate.PrivateKey(key))
        let authority = CertificateAuthority(cluster: cluster, certificate: certificate, key: .init(key))
        return (authority, PEMDocument(type: "PRIVATE KEY", derBytes: Array(key.derRepresentation)))
    }

    private init(cluster: String, certificate: Certificate, key: Certificate.PrivateKey) {
        self.cluster = cluster
        self.certificate = certificate
        self.key = key
    }

    /// Generates a key and issues a certificate for it. The certificate expires no later than the CA, because peers
    /// would reject it after that.
    func certify(
        _ role: CertifiedName.Role, _ name: String, hosts: [HostName], days: Int, now: WallTime
    ) throws -> (Certificate, key: PEMDocument) {
        let key = P256.Signing.PrivateKey()
        let owner = Certificate.PublicKey(key.publicKey)
        let uri = CertifiedName(cluster: self.cluster, role: role, name: name).description
        let certificate = try Certificate(
            version: .v3, serialNumber: Self.makeSerialNumber(), publicKey: owner,
            notValidBefore: max(now.advanced(days: 0, minutes: -Self.backdatedMinutes), self.certificate.begins).date,
            notValidAfter: min(now.advanced(days: days), self.certificate.expires).date,
            issuer: self.certificate.subject,
            subject: try DistinguishedName { CommonName(Self.cut(name, Self.commonNameMax)) },
            signatureAlgorithm: .ecdsaWithSHA256,
            extensions: try Certificate.Extensions {
                Critical(BasicConstraints.notCertificateAuthority)
                Critical(KeyUsage(digitalSignature: true))
                // A node also connects to other nodes as a client. A user certificate must never be valid for a server.
                try ExtendedKeyUsage(role == .node ? [.serverAuth, .clientAuth] : [.clientAuth])
                SubjectKeyIdentifier(hash: owner)
                AuthorityKeyIdentifier(
                    keyIdentifier: SubjectKeyIdentifier(hash: self.certificate.publicKey).keyIdentifier)
                SubjectAlternativeNames([.uniformResourceIdentifier(uri)] + hosts.map(\.name))
            },
            issuerPrivateKey: self.key)
        return (certificate, PEMDocument(type: "PRIVATE KEY", derBytes: Array(key.derRepresentation)))
    }

    /// Returns a random 127-bit serial number, which is positive and short enough for every implementation.
    private static func makeSerialNumber() -> Certificate.SerialNumber {
        var random = SystemRandomNumberGenerator()
        var bytes = (0..<16).map { _ in UInt8.random(in: 0...255, using: &random) }
        bytes[0] = bytes[0] & 0x7F | 0x40
        return Certificate.SerialNumber(bytes: bytes)
    }

    private static func cut(_ text: String, _ count: Int) -> String {
        String(String.UnicodeScalarView(text.unicodeScalars.prefix(count)))
    }
}
