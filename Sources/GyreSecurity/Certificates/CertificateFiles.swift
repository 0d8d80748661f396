import Crypto
import Glibc
package import GyreBase
import GyreSystem
import SwiftASN1
import X509

/// A validated certificate with its key and trusted CAs, as they were loaded from their files.
package struct LoadedCertificate: Sendable {
    /// The certificate, followed by its intermediate certificates, in DER.
    package let chain: [[UInt8]]
    /// The private key as a single PEM block.
    package let key: [UInt8]
    /// The CAs, in DER.
    package let authorities: [[UInt8]]
    /// The node or user that the certificate names, or nil if it has no Gyre identity. A server without an identity can
    /// serve only clients, because other nodes cannot identify it.
    package let name: CertifiedName?
    /// The DNS names and addresses in the certificate.
    package let hosts: [String]
    /// The earliest expiry among the certificate and its signers.
    package let expires: WallTime
    /// When the certificate or one of its signers should be renewed.
    package let renewal: CertificateRenewal
    /// A hash of the files' contents, used to detect changes.
    package let digest: [UInt8]

    /// Whether one of the CAs directly signed the DER certificate `other`.
    package func hasAuthority(of other: [UInt8]) -> Bool {
        guard let other = try? Certificate(derEncoded: other) else { return false }
        return self.authorities.contains { (try? Certificate(derEncoded: $0))?.hasSigned(other) ?? false }
    }
}

/// The three files that define the identity of a server or client and the CAs that it trusts.
///
/// Loading reads and validates them together. The result contains the bytes, so that callers never reread a file that
/// may have changed. Loading blocks on disk I/O, so it must not run on an event loop.
package struct CertificateFiles: Hashable, Sendable {
    /// What a certificate is to be used for.
    package enum Use: Sendable {
        /// For accepting connections. A node also uses its certificate for outgoing connections.
        case server
        /// For outgoing connections.
        case client
    }

    /// The maximum number of certificates between the leaf certificate and a CA.
    static let chainMax = 10

    /// The path of the file with the certificate and its intermediates.
    package var certificate: String
    /// The path of the private key file.
    package var key: String
    /// The path of the file with one or more CA certificates.
    package var authorities: String

    package init(certificate: String, key: String, authorities: String) {
        self.certificate = certificate
        self.key = key
        self.authorities = authorities
    }

    /// Reads the files and checks that a peer will accept their contents.
    /// - Parameter now: The current time. It defaults to the wall clock.
    /// - Throws: `CertificateFileError` for the first problem found.
    package func load(for use: Use = .server, now: WallTime? = nil) throws(CertificateFileError) -> LoadedCertificate {
        do throws(CertificateFileError) {
            return try self.read().checked(for: use, now: now ?? .current)
        } catch {
            // Retry once after a mismatch, because the files are replaced one at a time.
            guard error.kind == .mismatch else { throw error }
            return try self.read().checked(for: use, now: now ?? .current)
        }
    }

    /// Loads the files if their contents no longer match `digest`. Otherwise returns nil.
    package func loadIfChanged(
        since digest: [UInt8], for use: Use = .server, now: WallTime? = nil
    ) throws(CertificateFileError) -> LoadedCertificate? {
        guard try self.read().digest != digest else { return nil }
        return try self.load(for: use, now: now)
    }

    private func read() throws(CertificateFileError) -> CertificateBytes {
        let key = try Self.read(self.key)
        try Self.checkHidden(self.key, key.status)
        return CertificateBytes(
            files: self, certificate: try Self.read(self.certificate).bytes, key: key.bytes,
            authorities: try Self.read(self.authorities).bytes)
    }

    static func read(_ path: String) throws(CertificateFileError) -> SmallFile {
        let file: SmallFile
        do throws(FileError) { file = try SmallFile.read(path, bytesMax: PEMText.fileBytesMax) } catch {
            let cure =
                error.code == EACCES
                ? "give this user read permission" : "check the path, or create the files with 'gyre certs'"
            throw CertificateFileError(.unreadable, path, "cannot be read: \(error.reason)", cure: cure)
        }
        guard file.status.st_mode & S_IFMT == S_IFREG else {
            throw CertificateFileError(
                .unreadable, path, "is not a regular file", cure: "specify the path of a PEM file")
        }
        guard file.bytes.count <= PEMText.fileBytesMax else {
            throw CertificateFileError(
                .unreadable, path, "is larger than \(PEMText.fileBytesMax >> 20) MiB",
                cure: "check that this is the right file")
        }
        return file
    }

    /// Checks that other users can neither read nor modify the private key.
    ///
    /// Group read access is allowed for root's group and the groups of this process. Kubernetes gives the files of a
    /// secret to root and the pod's `fsGroup` with mode 0440, and has no other way to expose them to a non-root
    /// process.
    private static func checkHidden(_ path: String, _ status: stat) throws(CertificateFileError) {
        let user = geteuid()
        guard status.st_uid == user || status.st_uid == 0 else {
            throw CertificateFileError(
                .exposed, path, "the private key is owned by another user (UID \(status.st_uid))",
                cure: "run 'chown \(user) \(path)'")
        }
        let mode = status.st_mode & 0o777
        let isOfGroup = status.st_gid == 0 || status.st_gid == getegid() || self.groups.contains(status.st_gid)
        guard mode & 0o007 == 0, mode & 0o020 == 0, mode & 0o040 == 0 || isOfGroup else {
            let digits = String(mode, radix: 8)
            throw CertificateFileError(
                .exposed, path, "other users can read or modify the private key (mode \(digits))",
                cure: "run 'chmod 600 \(path)', or set defaultMode: 0400 on the Kubernetes secret")
        }
    }

    private static var groups: [gid_t] {
        let count = getgroups(0, nil)
        guard count > 0 else { return [] }
        var groups = [gid_t](repeating: 0, count: Int(count))
        return Array(groups.prefix(Int(max(0, getgroups(count, &groups)))))
    }

    static func blocks(of path: String, _ bytes: [UInt8]) throws(CertificateFileError) -> [PEMDocument] {
        let pem = PEMText(bytes)
        guard !pem.hasEncryptedKey else {
            throw CertificateFileError(
                .malformed, path, "the private key is protected by a passphrase, which is not supported",
                cure: "remove the passphrase with 'openssl pkey -in \(path) -out NEW'")
        }
        do { return try PEMDocument.parseMultiple(pemString: pem.text) } catch {
            throw CertificateFileError(
                .malformed, path, "contains a damaged or incomplete PEM block", cure: "copy the file again")
        }
    }

    /// Parses the certificates of a file, in order. Throws if there are none.
    static func certificates(of path: String, _ blocks: [PEMDocument]) throws(CertificateFileError) -> [Certificate] {
        var certificates: [Certificate] = []
        for bytes in blocks.compactMap(\.certificate) {
            do { certificates.append(try Certificate(derEncoded: bytes)) } catch {
                throw CertificateFileError(
                    .malformed, path, "certificate \(certificates.count + 1) in the file cannot be parsed",
                    cure: "inspect it with 'openssl x509 -text -in \(path)'")
            }
        }
        guard certificates.isEmpty else { return certificates }
        throw CertificateFileError(
            .malformed, path, "contains no certificate in PEM format",
            cure: "if it is in DER format, convert it with 'openssl x509 -inform der -in \(path)'")
    }
}
