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

/// Creates the TLS handlers for client connections to nodes, and reloads renewed certificate files. Sendable: a lock
/// protects the cached context.
package final class TLSClient: Sendable {
    private struct Read {
        var stamps: [Stamp]
        var context: NIOSSLContext
    }

    /// The metadata that reveals a change of a file. Symbolic links are followed.
    private struct Stamp: Equatable {
        var inode: UInt
        var seconds: Int
        var nanoseconds: Int
        var bytes: Int
    }

    private let authorities: String?
    private let certificate: (chain: String, key: String)?
    private let read = Mutex<Read?>(nil)

    /// Creates a client. The files are not read until the first connection.
    ///
    /// - Parameters:
    ///   - authorities: The file of CAs that are trusted to sign node certificates, or nil for the system's CAs.
    ///   - certificate: The files of the client's certificate and key, for authentication by certificate.
    package init(authorities: String?, certificate: (chain: String, key: String)?) {
        self.authorities = authorities
        self.certificate = certificate
    }

    /// The handlers that encrypt a connection to `host`. Add them before the protocol handler.
    ///
    /// - Throws: `TLSFileError` if a file cannot be used.
    package func handlers(for host: String) throws -> [any ChannelHandler] {
        // The certificate is verified against the host name, or for an IP address against the connection's remote
        // address.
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
                // Keep the old context, because files are briefly incomplete while they are being renewed.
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
        // NIOSSL would skip every block with OpenSSL's label but the first.
        let text = try Self.pem(path).text.replacing("TRUSTED CERTIFICATE-----", with: "CERTIFICATE-----")
        guard text.contains("CERTIFICATE-----") else {
            throw TLSFileError(path, "contains no certificate in PEM format")
        }
        do { return try NIOSSLCertificate.fromPEMBytes(Array(text.utf8)) } catch {
            throw TLSFileError(path, "contains a damaged certificate")
        }
    }

    private static func key(_ path: String) throws(TLSFileError) -> NIOSSLPrivateKey {
        let pem = try Self.pem(path)
        guard pem.text.contains("PRIVATE KEY-----") else {
            throw TLSFileError(path, "contains no private key in PEM format")
        }
        guard !pem.hasEncryptedKey else {
            throw TLSFileError(path, "contains a private key with a passphrase, which is not supported")
        }
        do { return try NIOSSLPrivateKey(bytes: Array(pem.text.utf8), format: .pem) } catch {
            throw TLSFileError(path, "contains a damaged private key")
        }
    }

    private static func pem(_ path: String) throws(TLSFileError) -> PEMText {
        let descriptor = open(path, O_RDONLY | O_CLOEXEC)
        defer { if descriptor >= 0 { close(descriptor) } }
        guard descriptor >= 0, let bytes = FileBytes.read(descriptor, bytesMax: PEMText.fileBytesMax) else {
            throw TLSFileError(path, "cannot be read: \(String(cString: strerror(errno)))")
        }
        guard bytes.count <= PEMText.fileBytesMax else {
            throw TLSFileError(path, "is larger than \(PEMText.fileBytesMax >> 20) MiB")
        }
        return PEMText(bytes)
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

/// A certificate or key file is unreadable or invalid.
package struct TLSFileError: Error, CustomStringConvertible {
    /// The path and the cause.
    package let description: String

    init(_ path: String, _ cause: String) { self.description = "\(path) \(cause)" }
}
