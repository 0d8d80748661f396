import Glibc
package import NIOCore
import NIOSSL
import Synchronization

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
            let authorities = try Self.reading(path) { try NIOSSLCertificate.fromPEMFile(path) }
            configuration.trustRoots = .certificates(authorities)
        }
        if let (chain, key) = self.certificate {
            configuration.certificateChain = try Self.reading(chain) {
                try NIOSSLCertificate.fromPEMFile(chain).map { .certificate($0) }
            }
            configuration.privateKey = .privateKey(
                try Self.reading(key) { try NIOSSLPrivateKey(file: key, format: .pem) })
        }
        return try NIOSSLContext(configuration: configuration)
    }

    private static func reading<Result>(_ path: String, _ body: () throws -> Result) throws -> Result {
        do { return try body() } catch { throw TLSFileError(path: path) }
    }

    private static func stamp(_ path: String) -> Stamp? {
        var status = stat()
        guard stat(path, &status) == 0 else { return nil }
        return Stamp(
            inode: UInt(status.st_ino), seconds: status.st_mtim.tv_sec, nanoseconds: status.st_mtim.tv_nsec,
            bytes: Int(status.st_size))
    }
}

/// A file that is to hold a certificate or a key and does not.
package struct TLSFileError: Error, CustomStringConvertible {
    /// Where it was looked for.
    package let path: String

    /// For a person.
    package var description: String { "\(self.path) cannot be read, or holds no certificate or key in PEM form" }
}
