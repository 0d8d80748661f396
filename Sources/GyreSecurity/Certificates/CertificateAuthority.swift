import Crypto
import FoundationEssentials
import GyreBase
import GyreSystem
import SwiftASN1
import X509

/// What signs the certificates of one cluster's nodes and users. Pure value, apart from the random keys that it makes.
struct CertificateAuthority {
    /// Before a certificate is made it held already: clocks differ, and one that begins tomorrow helps nobody.
    private static let backdatedMinutes = 5
    /// RFC 5280 allows common names no more.
    private static let commonNameMax = 64
    private static let uriStart = "gyre://"

    /// The cluster that is written in it.
    let cluster: String
    /// Its own certificate.
    let certificate: Certificate
    private let key: Certificate.PrivateKey

    /// The CA of a certificate and its key; nil when the certificate is none of a cluster or the key is another's.
    init?(_ certificate: Certificate, _ key: Certificate.PrivateKey) {
        guard let cluster = Self.cluster(of: certificate), certificate.publicKey == key.publicKey else { return nil }
        self.cluster = cluster
        self.certificate = certificate
        self.key = key
    }

    /// The cluster that a CA's certificate is of, from its URI name `gyre://CLUSTER`; nil for all others.
    static func cluster(of certificate: Certificate) -> String? {
        guard certificate.isAuthority, let names = try? certificate.extensions.subjectAlternativeNames else {
            return nil
        }
        for case .uniformResourceIdentifier(let uri) in names where uri.hasPrefix(Self.uriStart) {
            // One way to write and read names is enough.
            return CertifiedName(uri: uri + "/node/any")?.cluster
        }
        return nil
    }

    /// A new one, with its key as a block of PEM.
    static func make(cluster: String, days: Int, now: WallTime) throws -> (CertificateAuthority, key: PEMBlock) {
        let key = P256.Signing.PrivateKey()
        let owner = Certificate.PublicKey(key.publicKey)
        let identifier = SubjectKeyIdentifier(hash: owner)
        // No two CAs have the same name: while one replaces the other, whoever verifies looks for the signer by its name.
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
        return (authority, PEMBlock("PRIVATE KEY", Array(key.derRepresentation)))
    }

    private init(cluster: String, certificate: Certificate, key: Certificate.PrivateKey) {
        self.cluster = cluster
        self.certificate = certificate
        self.key = key
    }

    /// Makes a key and a certificate for it. It ends with the CA at the latest, since nobody would take it after that.
    func certify(
        _ role: CertifiedName.Role, _ name: String, hosts: [HostName], days: Int, now: WallTime
    ) throws -> (Certificate, key: PEMBlock) {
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
                // A node calls others as well; a user's certificate must never pass for a server's.
                try ExtendedKeyUsage(role == .node ? [.serverAuth, .clientAuth] : [.clientAuth])
                SubjectKeyIdentifier(hash: owner)
                AuthorityKeyIdentifier(
                    keyIdentifier: SubjectKeyIdentifier(hash: self.certificate.publicKey).keyIdentifier)
                SubjectAlternativeNames([.uniformResourceIdentifier(uri)] + hosts.map(\.name))
            },
            issuerPrivateKey: self.key)
        return (certificate, PEMBlock("PRIVATE KEY", Array(key.derRepresentation)))
    }

    /// 127 random bits: positive, and short enough for every reader.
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

extension Certificate {
    /// Its block of a file.
    func makeBlock() throws -> PEMBlock {
        var serializer = DER.Serializer()
        try serializer.serialize(self)
        return PEMBlock("CERTIFICATE", serializer.serializedBytes)
    }
}
