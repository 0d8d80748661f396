import Glibc
import GyreBase
import GyreSystem
import SwiftASN1
import X509

/// A failure to create a certificate, with a human-readable message.
package struct CertificateMakingError: Error, CustomStringConvertible {
    /// True for a usage error, and false if a file could not be read or written.
    package let isWrongUse: Bool
    package let description: String

    init(wrongUse description: String) {
        self.isWrongUse = true
        self.description = description
    }

    init(_ error: any Error & CustomStringConvertible) {
        self.isWrongUse = false
        self.description = error.description
    }
}

/// Describes a certificate that was written to disk.
package struct MadeCertificate: Sendable {
    /// The path of the certificate file.
    package let certificate: String
    /// The path of the key file, or nil if the key did not change.
    package fileprivate(set) var key: String?
    package let facts: CertificateFacts
    /// The number of other CAs in the file.
    package fileprivate(set) var olderAuthorities = 0
}

/// The directory in which an operator creates a cluster's certificates. It contains `ca.pem` and `ca-key.pem`, and
/// `NAME.pem` and `NAME-key.pem` for each node and user. The methods block on disk I/O.
package struct CertificateDirectory: Sendable {
    /// The default validity period of a CA.
    package static let authorityDays = 3_650
    /// The default validity period of node and user certificates.
    package static let days = 365
    /// The maximum validity period.
    package static let daysMax = 36_500

    package let path: String

    /// The directory need not exist yet. It is created when needed.
    package init(_ path: String) { self.path = path.count > 1 && path.last == "/" ? String(path.dropLast()) : path }

    /// The path of the file with the CA certificates.
    package var authorities: String { self.path + "/ca.pem" }
    private var authorityKey: String { self.path + "/ca-key.pem" }

    // MARK: - The CA

    /// Creates the first CA. Fails if a CA already exists.
    package func makeAuthority(cluster: String, days: Int) throws(CertificateMakingError) -> MadeCertificate {
        try self.makeDirectory()
        return try self.locked { () throws(CertificateMakingError) in
            for file in [self.authorities, self.authorityKey] where SmallFile.exists(file) {
                throw CertificateMakingError(
                    wrongUse: """
                        \(file) already exists, and certificates may depend on it; to add a new CA, run 'gyre certs \
                        init --renew'
                        """
                )
            }
            let (authority, key) = try self.made {
                try CertificateAuthority.make(cluster: cluster, days: days, now: .current)
            }
            // Write the certificate last, so that it never exists without its key.
            try self.write([key], to: self.authorityKey, mode: 0o600)
            return try self.write(authority, and: [])
        }
    }

    /// Creates a new CA and keeps the old one in `ca.pem`. Nodes and clients receive the new CA at different times, and
    /// must trust each other in the meantime.
    /// - Parameter cluster: The cluster's name, or nil to use the name in the old CA.
    package func renewAuthority(cluster: String?, days: Int) throws(CertificateMakingError) -> MadeCertificate {
        try self.locked { () throws(CertificateMakingError) in
            let (old, all) = try self.readAuthorities()
            guard cluster == nil || cluster == old.cluster else {
                throw CertificateMakingError(
                    wrongUse: """
                        \(self.authorities) is the CA of cluster '\(old.cluster)'; use a different --dir for cluster \
                        '\(cluster ?? "")'
                        """
                )
            }
            let (authority, key) = try self.made {
                try CertificateAuthority.make(cluster: old.cluster, days: days, now: .current)
            }
            // The old CA remains the signer until the new key has been written.
            let made = try self.write(authority, and: all.filter { $0.expires > .current })
            try self.write([key], to: self.authorityKey, mode: 0o600)
            return made
        }
    }

    /// Removes all CAs except the current signer from `ca.pem`.
    package func dropOldAuthorities() throws(CertificateMakingError) -> MadeCertificate {
        try self.locked { () throws(CertificateMakingError) in
            var made = try self.write(self.readAuthorities().0, and: [])
            made.key = nil
            return made
        }
    }

    private func write(
        _ authority: CertificateAuthority, and others: [Certificate]
    ) throws(CertificateMakingError) -> MadeCertificate {
        let blocks = try self.made { try ([authority.certificate] + others).map { try $0.serializeAsPEM() } }
        try self.write(blocks, to: self.authorities, mode: 0o644)
        return MadeCertificate(
            certificate: self.authorities, key: self.authorityKey, facts: CertificateFacts(authority.certificate),
            olderAuthorities: others.count)
    }

    /// Returns the signing CA, which is the one that matches the private key, and all certificates in `ca.pem`.
    private func readAuthorities() throws(CertificateMakingError) -> (CertificateAuthority, [Certificate]) {
        guard SmallFile.exists(self.authorities) else {
            throw CertificateMakingError(
                wrongUse:
                    "no CA found in \(self.path); create one with 'gyre certs init', or select its directory with --dir"
            )
        }
        do throws(CertificateFileError) {
            let blocks = try CertificateFiles.blocks(
                of: self.authorities, CertificateFiles.read(self.authorities).bytes)
            let all = try CertificateFiles.certificates(of: self.authorities, blocks)
            let keyFile = try CertificateFiles.read(self.authorityKey)
            let keys = try CertificateFiles.blocks(of: self.authorityKey, keyFile.bytes)
            for key in keys.compactMap({ Certificate.PrivateKey($0) }) {
                for certificate in all {
                    if let authority = CertificateAuthority(certificate, key) { return (authority, all) }
                }
            }
            throw CertificateFileError(
                .mismatch, self.authorityKey, "the private key does not match any CA in \(self.authorities)",
                cure: "copy both files again from their source")
        } catch { throw CertificateMakingError(error) }
    }

    // MARK: - Nodes and users

    /// Issues a certificate, or renews the existing one.
    /// - Parameter hosts: Host names and addresses in addition to the loopback names. If it is empty, the hosts of the
    ///   old certificate are kept, so that the new one works wherever the old one did.
    package func certify(
        _ role: CertifiedName.Role, _ name: String, hosts: [String], days: Int
    ) throws(CertificateMakingError) -> MadeCertificate {
        try self.locked { () throws(CertificateMakingError) in
            let (authority, _) = try self.readAuthorities()
            guard authority.certificate.expires > .current else {
                let end = RFC3339.format(authority.certificate.expires)
                throw CertificateMakingError(
                    wrongUse: "the CA expired on \(end); renew it with 'gyre certs init --renew'")
            }
            let wanted = CertifiedName(cluster: authority.cluster, role: role, name: name)
            // The name is escaped in the URI, so it contains no characters that are special in a path.
            let file = self.path + "/" + wanted.description.split(separator: "/")[3]
            let old = try self.previous(file, wanted)
            let names = try Self.hostNames(role, hosts, old: old.certificate)
            let (certificate, key) = try self.made {
                try authority.certify(role, name, hosts: names, days: days, now: .current)
            }
            let block = try self.made { try certificate.serializeAsPEM() }
            // Keep the old key until the new certificate is written. A server may read the files at any moment, and the
            // power may fail.
            try self.write([key] + old.keys, to: file + "-key.pem", mode: 0o600)
            try self.write([block], to: file + ".pem", mode: 0o644)
            if !old.keys.isEmpty { try self.write([key], to: file + "-key.pem", mode: 0o600) }
            return MadeCertificate(
                certificate: file + ".pem", key: file + "-key.pem", facts: CertificateFacts(certificate))
        }
    }

    /// Returns the certificate and keys that will be replaced. Throws if the files belong to another identity. For
    /// example, a node called `ca` must not overwrite the CA's files.
    private func previous(
        _ file: String, _ wanted: CertifiedName
    ) throws(CertificateMakingError) -> (certificate: Certificate?, keys: [PEMDocument]) {
        func refusal(_ path: String) -> CertificateMakingError {
            CertificateMakingError(
                wrongUse: "\(path) already exists and does not belong to \(wanted); move it or use a different --dir")
        }
        var certificate: Certificate?
        var keys: [PEMDocument] = []
        if SmallFile.exists(file + ".pem") {
            let blocks = try? CertificateFiles.blocks(of: file, CertificateFiles.read(file + ".pem").bytes)
            let found = (try? CertificateFiles.certificates(of: file, blocks ?? []))?.first
            guard let found, CertifiedName(found) == wanted else { throw refusal(file + ".pem") }
            certificate = found
        }
        if SmallFile.exists(file + "-key.pem") {
            let blocks = try? CertificateFiles.blocks(of: file, CertificateFiles.read(file + "-key.pem").bytes)
            guard let blocks, !blocks.isEmpty, blocks.allSatisfy(\.isKey) else { throw refusal(file + "-key.pem") }
            if let owner = certificate?.publicKey {
                keys = blocks.filter { Certificate.PrivateKey($0)?.publicKey == owner }
            }
        }
        return (certificate, keys)
    }

    private static func hostNames(
        _ role: CertifiedName.Role, _ texts: [String], old: Certificate?
    ) throws(CertificateMakingError) -> [HostName] {
        guard role == .node else { return [] }
        let kept = texts.isEmpty ? old.map { CertificateFacts($0).hosts } ?? [] : []
        var names: [HostName] = []
        for text in texts + kept + HostName.localMachine {
            guard let name = HostName(text) else {
                throw CertificateMakingError(
                    wrongUse: "invalid host '\(text)'; use a host name or IP address without a port")
            }
            if !names.contains(name) { names.append(name) }
        }
        guard names.count <= HostName.countMax else {
            throw CertificateMakingError(
                wrongUse: "a certificate can have at most \(HostName.countMax) hosts, not \(names.count)")
        }
        return names
    }

    // MARK: - Files

    private func write(_ blocks: [PEMDocument], to path: String, mode: mode_t) throws(CertificateMakingError) {
        do throws(FileError) {
            try AtomicFile.write(Array(blocks.map { $0.pemString + "\n" }.joined().utf8), to: path, mode: mode)
        } catch { throw CertificateMakingError(error) }
    }

    private func made<Made>(_ make: () throws -> Made) throws(CertificateMakingError) -> Made {
        do { return try make() } catch {
            throw CertificateMakingError(wrongUse: "cannot create the certificate: \(error)")
        }
    }

    /// Creates the directory and any missing parents, accessible only to their owner.
    private func makeDirectory() throws(CertificateMakingError) {
        var missing: [String] = []
        var path = self.path[...]
        while !path.isEmpty, !SmallFile.exists(String(path)) {
            missing.append(String(path))
            path = path.lastIndex(of: "/").map { path[..<$0] } ?? ""
        }
        for directory in missing.reversed() {
            guard mkdir(directory, 0o700) == 0 || errno == EEXIST else {
                throw CertificateMakingError(FileError("create", directory))
            }
        }
    }

    /// Runs `body` with the directory locked, so that concurrent commands cannot leave a mismatched key and
    /// certificate.
    private func locked<Result>(
        _ body: () throws(CertificateMakingError) -> Result
    ) throws(CertificateMakingError) -> Result {
        let descriptor = open(self.path, O_RDONLY | O_DIRECTORY | O_CLOEXEC)
        guard descriptor >= 0 else {
            guard errno != ENOENT else {
                throw CertificateMakingError(
                    wrongUse: """
                        directory \(self.path) does not exist; create a CA with 'gyre certs init', or select its \
                        directory with --dir
                        """
                )
            }
            throw CertificateMakingError(FileError("open", self.path))
        }
        defer { close(descriptor) }
        while flock(descriptor, LOCK_EX) != 0 {
            guard errno == EINTR else { throw CertificateMakingError(FileError("lock", self.path)) }
        }
        return try body()
    }
}
