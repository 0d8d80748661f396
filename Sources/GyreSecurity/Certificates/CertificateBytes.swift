import Crypto
import GyreBase
import GyreSystem
import SwiftASN1
import X509

/// The contents of the certificate, key and CA files, and their validation.
struct CertificateBytes {
    let files: CertificateFiles
    let certificate: [UInt8]
    let key: [UInt8]
    let authorities: [UInt8]

    /// A hash of the three files' contents. Each is hashed separately, so moving bytes between files changes the
    /// result.
    var digest: [UInt8] {
        var hash = SHA256()
        for bytes in [self.certificate, self.key, self.authorities] {
            hash.update(data: SHA256.hash(data: bytes).bytes)
        }
        return hash.finalize().bytes
    }

    func checked(
        for use: CertificateFiles.Use, now: WallTime
    ) throws(CertificateFileError) -> LoadedCertificate {
        let chain = try self.certificates(self.files.certificate, self.certificate)
        let leaf = chain[0]
        let key = try self.matchingKey(chain)
        try self.checkDates(leaf, now)
        try self.checkUse(leaf, use)
        let roots = try self.certificates(self.files.authorities, self.authorities)
        let signers = try self.signers(of: leaf, chain, roots, now)
        return LoadedCertificate(
            chain: try self.bytes(chain), key: Array(key.pemString.utf8), authorities: try self.bytes(roots),
            name: CertifiedName(leaf), hosts: CertificateFacts(leaf).hosts,
            expires: signers.map(\.expires).reduce(leaf.expires, min),
            renewal: CertificateRenewal(leaf, signers: signers), digest: self.digest)
    }

    private func certificates(_ path: String, _ bytes: [UInt8]) throws(CertificateFileError) -> [Certificate] {
        try CertificateFiles.certificates(of: path, CertificateFiles.blocks(of: path, bytes))
    }

    private func bytes(_ certificates: [Certificate]) throws(CertificateFileError) -> [[UInt8]] {
        do { return try certificates.map { try $0.serializeAsPEM().derBytes } } catch {
            throw CertificateFileError(.malformed, self.files.certificate, "\(error)", cure: "create a new certificate")
        }
    }

    // MARK: - The key

    /// Returns the key that matches the certificate. The file may contain other keys, as it briefly does during a
    /// renewal.
    private func matchingKey(_ chain: [Certificate]) throws(CertificateFileError) -> PEMDocument {
        let path = self.files.key
        let blocks = try CertificateFiles.blocks(of: path, self.key).filter(\.isKey)
        guard !blocks.isEmpty else {
            throw CertificateFileError(
                .malformed, path, "contains no private key in PEM format",
                cure: "use the key file, which has a header such as BEGIN PRIVATE KEY")
        }
        var others: [Certificate.PublicKey] = []
        for block in blocks {
            guard let key = Certificate.PrivateKey(block) else { continue }
            if key.publicKey == chain[0].publicKey { return block }
            others.append(key.publicKey)
        }
        guard !others.isEmpty else {
            throw CertificateFileError(
                .malformed, path, "the type or size of the private key is not supported",
                cure: "use ECDSA with P-256 or P-384, or RSA with 2048 bits or more")
        }
        let isOfLater = chain.dropFirst().contains { others.contains($0.publicKey) }
        throw CertificateFileError(
            .mismatch, path, "the private key does not match the certificate in \(self.files.certificate)",
            cure: isOfLater
                ? "move the matching certificate to the top of that file" : "copy both files again from their source")
    }

    // MARK: - The certificate

    private func checkDates(_ leaf: Certificate, _ now: WallTime) throws(CertificateFileError) {
        let path = self.files.certificate
        guard leaf.begins <= now else {
            throw CertificateFileError(
                .notYetValid, path,
                """
                the certificate is not valid before \(RFC3339.format(leaf.begins)), and the system time is \
                \(RFC3339.format(now))
                """,
                cure: "correct the clock or wait")
        }
        guard now <= leaf.expires else {
            throw CertificateFileError(
                .expired, path, "the certificate expired on \(RFC3339.format(leaf.expires))", cure: Self.renewal(leaf))
        }
    }

    private static func renewal(_ leaf: Certificate) -> String {
        guard let name = CertifiedName(leaf) else { return "request a new one from its issuer" }
        return "renew it with 'gyre certs \(name.role.rawValue) \(name.name)'"
    }

    /// If the certificate has an extended key usage, checks that it permits `use`.
    private func checkUse(_ leaf: Certificate, _ use: CertificateFiles.Use) throws(CertificateFileError) {
        guard let uses = try? leaf.extensions.extendedKeyUsage, !uses.contains(.any) else { return }
        let path = self.files.certificate
        let name = CertifiedName(leaf)
        if use == .server, !uses.contains(.serverAuth) {
            throw CertificateFileError(
                .unsuitable, path,
                "the certificate was issued for a client\(name.map { " (\($0))" } ?? ""), not for a server",
                cure: "create a node certificate with 'gyre certs node NAME'")
        }
        if use == .client || name?.role == .node, !uses.contains(.clientAuth) {
            throw CertificateFileError(
                .unsuitable, path,
                "the certificate does not allow client authentication, which outgoing connections require",
                cure: "request one with the extended key usages 'server auth' and 'client auth'")
        }
    }

    // MARK: - The signers

    /// Returns the intermediate certificates between `leaf` and a CA, followed by that CA.
    ///
    /// This anticipates the verification that peers perform in the TLS handshake, so that an error can name the file.
    /// Like BoringSSL, it requires a self-signed CA.
    private func signers(
        of leaf: Certificate, _ chain: [Certificate], _ roots: [Certificate], _ now: WallTime
    ) throws(CertificateFileError) -> [Certificate] {
        let path = self.files.authorities
        var search = SignerSearch(roots: roots, others: Array(chain.dropFirst()) + roots.filter { !$0.isSelfIssued })
        if let found = search.path(from: leaf, where: { $0.begins <= now && now <= $0.expires }) { return found }
        if let found = search.path(from: leaf, where: { _ in true }) {
            let old = found.first { now > $0.expires || $0.begins > now } ?? leaf
            let name = CertificateFacts(old).subject
            throw CertificateFileError(
                .expired, path,
                "the CA '\(name)', which signed \(self.files.certificate), has expired or is not valid yet",
                cure: "renew the CA (with 'gyre certs init --renew' if Gyre created it)")
        }
        let last = search.furthest ?? leaf
        let issuer = CertificateFacts(last).issuer
        throw CertificateFileError(
            .untrusted, path, "does not contain the CA '\(issuer)', which signed \(self.files.certificate)",
            cure: "add that CA's certificate to this file")
    }
}

/// Searches for a chain from a certificate to a CA. Not `Sendable`: it has one owner.
private struct SignerSearch {
    /// The maximum number of signatures to check. A file may contain many certificates with the same name.
    private static let checksMax = 200

    let roots: [Certificate]
    let others: [Certificate]
    private(set) var furthest: Certificate?
    private var checks = 0

    init(roots: [Certificate], others: [Certificate]) {
        self.roots = roots.filter(\.isSelfIssued)
        self.others = others
    }

    mutating func path(from leaf: Certificate, where isFit: (Certificate) -> Bool) -> [Certificate]? {
        self.checks = 0
        if self.roots.contains(leaf) { return [] }
        return self.path([leaf], isFit)
    }

    private mutating func path(_ way: [Certificate], _ isFit: (Certificate) -> Bool) -> [Certificate]? {
        guard let tip = way.last, way.count <= CertificateFiles.chainMax else { return nil }
        self.furthest = tip
        for root in self.roots where isFit(root) && self.hasSigned(root, tip) { return Array(way.dropFirst()) + [root] }
        for other in self.others where isFit(other) && !way.contains(other) && self.hasSigned(other, tip) {
            if let found = self.path(way + [other], isFit) { return found }
        }
        return nil
    }

    private mutating func hasSigned(_ signer: Certificate, _ other: Certificate) -> Bool {
        guard signer.subject == other.issuer, self.checks < Self.checksMax else { return false }
        self.checks += 1
        return signer.hasSigned(other)
    }
}

extension Certificate.PrivateKey {
    /// Parses a private key. Returns nil for a type that BoringSSL's default settings, and therefore peers, do not
    /// accept.
    init?(_ block: PEMDocument) {
        guard let key = try? Certificate.PrivateKey(pemDocument: block) else { return nil }
        guard
            P256.Signing.PublicKey(key.publicKey) != nil || P384.Signing.PublicKey(key.publicKey) != nil
                || key.supportedSignatureAlgorithms.contains(.sha256WithRSAEncryption)
        else { return nil }
        self = key
    }
}

extension SHA256Digest {
    var bytes: [UInt8] { Array(self) }
}
