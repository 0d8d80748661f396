import GyreSystem
package import NIOCore
import NIOSSL
import Synchronization

#if canImport(Glibc)
    import Glibc
#elseif canImport(Musl)
    import Musl
#elseif canImport(Darwin)
    import Darwin
#endif

/// Makes the handlers of encrypted connections to nodes, and takes renewed files. Sendable: a lock around what was read.
package final class TLSClient: Sendable {
    private struct Read {
        var stamps: [Stamp]
        var context: NIOSSLContext
    }

    /// What changes with a file, through links.
    private struct Stamp: Equatable {
        var inode: UInt
        var seconds: Int
        var nanoseconds: Int
        var bytes: Int
    }

    private let authorities: String?
    private let certificate: (chain: String, key: String)?
    private let read = Mutex<Read?>(nil)

    /// Reads nothing yet.
    /// - Parameters:
    ///   - authorities: a file of those that nodes' certificates must come from; nil for those that the system trusts.
    ///   - certificate: the files of the client's own certificate and its key, for nodes that know users by them.
    package init(authorities: String?, certificate: (chain: String, key: String)?) {
        self.authorities = authorities
        self.certificate = certificate
    }

    /// What makes a connection to `host` encrypted, to be added before the handler that speaks.
    /// - Throws: `TLSFileError` when a file cannot be used.
    package func handlers(for host: String) throws -> [any ChannelHandler] {
        // A name in the certificate is compared with this one; of an address, with the one that the connection has.
        let isAddress = (try? SocketAddress(ipAddress: host, port: 0)) != nil
        return [try NIOSSLClientHandler(context: try self.context(), serverHostname: isAddress ? nil : host)]
    }

    private func context() throws -> NIOSSLContext {
        let paths = [self.authorities, self.certificate?.chain, self.certificate?.key].compactMap { $0 }
        let stamps = paths.compactMap(Self.stamp)
        return try self.read.withLock { read in
            if let read, read.stamps == stamps { return read.context }
            do {
                let context = try self.makeContext()
                read = Read(stamps: stamps, context: context)
                return context
            } catch {
                // Files that are being renewed are not whole for a moment.
                if let read { return read.context }
                throw error
            }
        }
    }

    private func makeContext() throws -> NIOSSLContext {
        var configuration = TLSConfiguration.makeClientConfiguration()
        configuration.minimumTLSVersion = .tlsv12
        configuration.cipherSuites = TLSContexts.ciphers
        configuration.shutdownTimeout = TLSContexts.shutdownTimeout
        if let path = self.authorities {
            configuration.trustRoots = .certificates(try Self.certificates(path))
        }
        if let (chain, key) = self.certificate {
            configuration.certificateChain = try Self.certificates(chain).map { .certificate($0) }
            configuration.privateKey = .privateKey(try Self.key(key))
        }
        return try NIOSSLContext(configuration: configuration)
    }

    private static func certificates(_ path: String) throws(TLSFileError) -> [NIOSSLCertificate] {
        let found = try Self.blocks(path).compactMap(\.certificate)
        guard !found.isEmpty else { throw TLSFileError(path, "contains no certificate in PEM format") }
        do { return try found.map { try NIOSSLCertificate(bytes: $0, format: .der) } } catch {
            throw TLSFileError(path, "contains a damaged certificate")
        }
    }

    private static func key(_ path: String) throws(TLSFileError) -> NIOSSLPrivateKey {
        guard let block = try Self.blocks(path).first(where: \.isKey) else {
            throw TLSFileError(path, "contains no private key in PEM format")
        }
        guard !block.isEncrypted else {
            throw TLSFileError(path, "contains a private key with a passphrase, which is not supported")
        }
        do { return try NIOSSLPrivateKey(bytes: Array(block.text.utf8), format: .pem) } catch {
            throw TLSFileError(path, "contains a damaged private key")
        }
    }

    private static func blocks(_ path: String) throws(TLSFileError) -> [PEMBlock] {
        let descriptor = open(path, O_RDONLY | O_CLOEXEC)
        defer { if descriptor >= 0 { close(descriptor) } }
        guard descriptor >= 0, let bytes = FileBytes.read(descriptor, bytesMax: PEMBlock.fileBytesMax) else {
            throw TLSFileError(path, "cannot be read: \(String(cString: strerror(errno)))")
        }
        guard bytes.count <= PEMBlock.fileBytesMax else {
            throw TLSFileError(path, "is larger than \(PEMBlock.fileBytesMax >> 20) MiB")
        }
        do { return try PEMBlock.blocks(in: bytes) } catch { throw TLSFileError(path, "\(error)") }
    }

    private static func stamp(_ path: String) -> Stamp? {
        var status = stat()
        guard stat(path, &status) == 0 else { return nil }
        #if canImport(Darwin)
            let modified = status.st_mtimespec
        #else
            let modified = status.st_mtim
        #endif
        return Stamp(
            inode: UInt(status.st_ino), seconds: modified.tv_sec, nanoseconds: modified.tv_nsec,
            bytes: Int(status.st_size))
    }
}

/// A file that is to hold a certificate or a key and does not.
package struct TLSFileError: Error, CustomStringConvertible {
    /// The file and the cause, for a person.
    package let description: String

    init(_ path: String, _ cause: String) { self.description = "\(path) \(cause)" }
}
