import Glibc
import GyreBase
import GyreSystem
import X509

/// Why a certificate was not made, in words for a person.
package struct CertificateMakingError: Error, CustomStringConvertible {
    /// Whether something else must be asked for; else a file cannot be read or written.
    package let isWrongUse: Bool
    /// The whole message.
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

/// What was written.
package struct MadeCertificate: Sendable {
    /// The file of the certificate.
    package let certificate: String
    /// The file of its key; nil when that did not change.
    package fileprivate(set) var key: String?
    /// What the certificate says.
    package let facts: CertificateFacts
    /// CAs in the file besides this one.
    package fileprivate(set) var olderAuthorities = 0
}

/// The directory in which an operator makes the certificates of a cluster: `ca.pem`, `ca-key.pem`, and `NAME.pem` and `NAME-key.pem` for each
/// node and user. Blocks for the disk. Pure value.
package struct CertificateDirectory: Sendable {
    /// How long a CA holds unless asked otherwise.
    package static let authorityDays = 3_650
    /// How long the others do.
    package static let days = 365
    /// The longest that makes sense.
    package static let daysMax = 36_500

    /// Its path.
    package let path: String

    /// Names a directory, which is made when it is needed.
    package init(_ path: String) { self.path = path.count > 1 && path.last == "/" ? String(path.dropLast()) : path }

    /// The file of the CAs.
    package var authorities: String { self.path + "/ca.pem" }
    private var authorityKey: String { self.path + "/ca-key.pem" }

    // MARK: - The CA

    /// Makes the first CA; refuses to replace one.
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
            // The certificate comes last, so that a CA is whole when there is one.
            try self.write([key], to: self.authorityKey, mode: 0o600)
            return try self.write(authority, and: [])
        }
    }

    /// Makes a new CA and lets `ca.pem` have both, because nodes and clients learn of the new one at different times and must be able to trust
    /// each other meanwhile.
    /// - Parameter cluster: nil for that of the old one.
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
            // Until the key is there too, the old CA goes on signing.
            let made = try self.write(authority, and: all.filter { $0.expires > .current })
            try self.write([key], to: self.authorityKey, mode: 0o600)
            return made
        }
    }

    /// Takes all CAs but the one that signs now out of `ca.pem`.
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
        let blocks = try self.made { try ([authority.certificate] + others).map { try $0.makeBlock() } }
        try self.write(blocks, to: self.authorities, mode: 0o644)
        return MadeCertificate(
            certificate: self.authorities, key: self.authorityKey, facts: CertificateFacts(authority.certificate),
            olderAuthorities: others.count)
    }

    /// The CA that signs, which is the one that the key belongs to, and all that are in the file.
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

    /// Makes a certificate, or renews the one that is there.
    /// - Parameter hosts: names and addresses besides those of the own machine; empty for those that the certificate had, since a renewed one
    ///   must do wherever the old one did.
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
            // The URI has no character in it that means something in a path.
            let file = self.path + "/" + wanted.description.split(separator: "/")[3]
            let old = try self.previous(file, wanted)
            let names = try Self.hostNames(role, hosts, old: old.certificate)
            let (certificate, key) = try self.made {
                try authority.certify(role, name, hosts: names, days: days, now: .current)
            }
            let block = try self.made { try certificate.makeBlock() }
            // A server may read the files at any moment, and the power may fail: the old certificate finds its key until the new one is there.
            try self.write([key] + old.keys, to: file + "-key.pem", mode: 0o600)
            try self.write([block], to: file + ".pem", mode: 0o644)
            if !old.keys.isEmpty { try self.write([key], to: file + "-key.pem", mode: 0o600) }
            return MadeCertificate(
                certificate: file + ".pem", key: file + "-key.pem", facts: CertificateFacts(certificate))
        }
    }

    /// What is replaced. Refuses when that is not the same name's, such as the files of the CA for a node called `ca`.
    private func previous(
        _ file: String, _ wanted: CertifiedName
    ) throws(CertificateMakingError) -> (certificate: Certificate?, keys: [PEMBlock]) {
        func refusal(_ path: String) -> CertificateMakingError {
            CertificateMakingError(
                wrongUse: "\(path) already exists and does not belong to \(wanted); move it or use a different --dir")
        }
        var certificate: Certificate?
        var keys: [PEMBlock] = []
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

    private func write(_ blocks: [PEMBlock], to path: String, mode: mode_t) throws(CertificateMakingError) {
        do throws(FileError) {
            try AtomicFile.write(Array(blocks.map(\.text).joined().utf8), to: path, mode: mode)
        } catch { throw CertificateMakingError(error) }
    }

    private func made<Made>(_ make: () throws -> Made) throws(CertificateMakingError) -> Made {
        do { return try make() } catch {
            throw CertificateMakingError(wrongUse: "cannot create the certificate: \(error)")
        }
    }

    /// For its owner alone, and with the directories above it.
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

    /// Lets one command at a time work here, so that no key ends up beside another one's certificate.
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
