import Crypto
import Glibc
package import GyreBase
import GyreSystem
import SwiftASN1
import X509

/// A certificate with its key and the CAs it belongs to, as they were in their files when they were checked.
package struct LoadedCertificate: Sendable {
    /// The certificate and those that lead to its CA, in DER; the own one first.
    package let chain: [[UInt8]]
    /// The key, a file of PEM with nothing else in it.
    package let key: [UInt8]
    /// The CAs, in DER.
    package let authorities: [[UInt8]]
    /// The node or user that it names; nil for one that is not of Gyre's own. Only clients can use a server with such a certificate: other
    /// nodes would not know who it is.
    package let name: CertifiedName?
    /// The DNS names and addresses in it.
    package let hosts: [String]
    /// When the first of it and its signers ends.
    package let expires: WallTime
    /// When one of them should be renewed.
    package let renewal: CertificateRenewal
    /// Changes with any byte of the files.
    package let digest: [UInt8]

    /// Whether one of the CAs has signed a certificate in DER itself.
    package func hasAuthority(of other: [UInt8]) -> Bool {
        guard let other = try? Certificate(derEncoded: other) else { return false }
        return self.authorities.contains { (try? Certificate(derEncoded: $0))?.hasSigned(other) ?? false }
    }
}

/// The three files that say who a server or client is, and whom it trusts.
///
/// Reads and checks them in one go; the result has the bytes, so that nobody reads a file again that may have changed. Blocks for the disk,
/// so never to be used on an event loop. Pure value.
package struct CertificateFiles: Hashable, Sendable {
    /// What a certificate is to be used for.
    package enum Use: Sendable {
        /// Connections are accepted with it, and a node's are also made with it.
        case server
        /// Connections are made with it.
        case client
    }

    /// Certificates between the own one and a CA, at most.
    static let chainMax = 10

    /// The file of the certificate and of those between it and its CA.
    package var certificate: String
    /// The file of its key.
    package var key: String
    /// The file of one or more CAs.
    package var authorities: String

    /// Names the files.
    package init(certificate: String, key: String, authorities: String) {
        self.certificate = certificate
        self.key = key
        self.authorities = authorities
    }

    /// Reads the files and checks that a peer will take what is in them.
    /// - Parameter now: the wall clock unless given.
    /// - Throws: `CertificateFileError` for the first thing that is wrong.
    package func load(for use: Use = .server, now: WallTime? = nil) throws(CertificateFileError) -> LoadedCertificate {
        do throws(CertificateFileError) {
            return try self.read().checked(for: use, now: now ?? .current)
        } catch {
            // Whoever replaces them does so one after the other, and may be between two of them.
            guard error.kind == .mismatch else { throw error }
            return try self.read().checked(for: use, now: now ?? .current)
        }
    }

    /// The same if any byte differs from what was loaded before; nil if none does.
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
        do throws(FileError) { file = try SmallFile.read(path, bytesMax: PEMBlock.fileBytesMax) } catch {
            let cure =
                error.code == EACCES
                ? "give this user read permission" : "check the path, or create the files with 'gyre certs'"
            throw CertificateFileError(.unreadable, path, "cannot be read: \(error.reason)", cure: cure)
        }
        guard file.status.st_mode & S_IFMT == S_IFREG else {
            throw CertificateFileError(
                .unreadable, path, "is not a regular file", cure: "specify the path of a PEM file")
        }
        guard file.bytes.count <= PEMBlock.fileBytesMax else {
            throw CertificateFileError(
                .unreadable, path, "is larger than \(PEMBlock.fileBytesMax >> 20) MiB",
                cure: "check that this is the right file")
        }
        return file
    }

    /// A key that others can read is no secret, and one that others own can be changed by them.
    ///
    /// Its group may read it if that is root's or one of this process: Kubernetes gives the files of a secret to root and to the pod's
    /// `fsGroup`, with mode 0440, and has no other way to show them to a process that is not root.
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

    static func blocks(of path: String, _ bytes: [UInt8]) throws(CertificateFileError) -> [PEMBlock] {
        do throws(PEMBlock.Problem) { return try PEMBlock.blocks(in: bytes) } catch {
            throw CertificateFileError(.malformed, path, "\(error)", cure: "copy the file again")
        }
    }

    /// The certificates of a file in its order, at least one.
    static func certificates(of path: String, _ blocks: [PEMBlock]) throws(CertificateFileError) -> [Certificate] {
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
