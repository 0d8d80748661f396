import Dispatch
package import GyreBase
package import GyreMessages
package import GyreSecurity
import GyreSystem
package import GyreTLS
import Logging
import NIOCore
import Synchronization

/// The TLS configuration of a node.
package struct TLSSettings: Hashable, Sendable {
    /// Whether connections are encrypted.
    package var mode = TLSMode.require
    /// The node's certificate and key, and the CAs that must have issued the certificates of nodes and users.
    package var files: CertificateFiles

    package init(_ files: CertificateFiles) { self.files = files }
}

/// The certificate of a running node, for all its listeners and outbound connections. It polls the files for renewals,
/// and keeps the current certificate if the new files are invalid. Sendable: a lock protects the current state.
package final class ServerTLS: Sendable {
    /// The interval at which the files are polled.
    private static let interval = DispatchTimeInterval.seconds(10)

    private struct InForce {
        var contexts: TLSContexts
        var certificate: LoadedCertificate
        /// The error from the last attempt to reload the files, if it failed.
        var problem: String?
        var failures: UInt64 = 0
        /// Caches whether a current CA has signed each certificate that was accepted under an earlier set of CAs.
        var verdicts: [[UInt8]: Bool] = [:]
    }

    /// The TLS mode, which is never `off`.
    package let mode: TLSMode
    /// The queues of pending handshakes.
    let handshakes = HandshakeQueues()
    /// The cluster that certificates must name.
    let cluster: String
    private let name: String
    private let files: CertificateFiles
    private let inForce: Mutex<InForce>
    private let removedNodes = Mutex<Set<String>>([])
    private let queue = DispatchQueue(label: "gyre.certificates")
    private let log: Logger

    /// Reads the files.
    ///
    /// - Throws: `invalidOption` if the files are invalid or the certificate names another node.
    init(_ settings: TLSSettings, cluster: String, name: String, log: Logger) throws(ServerError) {
        self.mode = settings.mode
        self.cluster = cluster
        self.name = name
        self.log = log
        self.files = settings.files
        self.inForce = Mutex(try Self.load(settings.files, cluster: cluster, name: name))
        self.schedule()
    }

    /// Validates the files, and throws the same errors as a start with them would.
    package static func check(_ files: CertificateFiles, cluster: String, name: String) throws(ServerError) {
        _ = try self.load(files, cluster: cluster, name: name)
    }

    private static func load(_ files: CertificateFiles, cluster: String, name: String) throws(ServerError) -> InForce {
        do {
            let certificate = try files.load()
            try Self.check(certificate, CertifiedName(cluster: cluster, role: .node, name: name), files.certificate)
            return InForce(contexts: try TLSContexts(certificate, trust: 0), certificate: certificate)
        } catch { throw (error as? ServerError) ?? .invalidOption("\(error)") }
    }

    private func schedule() {
        self.queue.asyncAfter(deadline: .now() + Self.interval) { [weak self] in
            self?.renew()
            self?.schedule()
        }
    }

    /// The TLS contexts for new connections.
    package var contexts: TLSContexts { self.inForce.withLock { $0.contexts } }
    /// When the certificate expires.
    package var expires: WallTime { self.inForce.withLock { $0.certificate.expires } }
    /// When the certificate or a CA should be renewed.
    var renewal: CertificateRenewal { self.inForce.withLock { $0.certificate.renewal } }
    /// The number of consecutive failures to reload the files.
    var failures: UInt64 { self.inForce.withLock { $0.failures } }

    /// Whether the certificate of an existing connection is still trusted. After a CA is removed, a certificate that
    /// was issued through an intermediate CA counts as untrusted, and must be verified by a new handshake.
    package func stillTrusts(_ security: ConnectionSecurity) -> Bool {
        guard let certificate = security.certificate else { return true }
        return self.inForce.withLock { inForce in
            if security.trust == inForce.contexts.trust { return true }
            if let verdict = inForce.verdicts[certificate] { return verdict }
            let verdict = inForce.certificate.hasAuthority(of: certificate)
            inForce.verdicts[certificate] = verdict
            return verdict
        }
    }

    /// The identity that the connection's certificate grants. Nil if there is no trusted certificate for this cluster.
    package func requester(_ security: ConnectionSecurity) -> Requester? {
        guard let name = security.certificate.flatMap(CertifiedName.init(certificate:)), name.cluster == self.cluster,
            self.stillTrusts(security)
        else { return nil }
        switch name.role {
        case .node: return self.removedNodes.withLock { $0.contains(name.name) } ? .removedNode : .owner
        case .user: return (try? UserName(name.name)).map { .user($0) }
        }
    }

    /// Sets the names of removed nodes that no current member uses. Returns true if the set has changed.
    func note(removedNodes names: Set<String>) -> Bool {
        self.removedNodes.withLock { known in
            defer { known = names }
            return known != names
        }
    }

    /// Checks the files for a renewal without waiting for the next poll, for example after a signal.
    package func renewSoon() { self.queue.async { [weak self] in self?.renew() } }

    private func renew() {
        do {
            guard let certificate = try self.files.loadIfChanged(since: self.inForce.withLock { $0.certificate.digest })
            else { return self.inForce.withLock { ($0.problem, $0.failures) = (nil, 0) } }
            try Self.check(
                certificate, CertifiedName(cluster: self.cluster, role: .node, name: self.name), self.files.certificate)
            let (trust, authorities) = self.inForce.withLock { ($0.contexts.trust, $0.certificate.authorities) }
            let keepsAll = Set(authorities).isSubset(of: certificate.authorities)
            let contexts = try TLSContexts(certificate, trust: keepsAll ? trust : trust + 1)
            self.inForce.withLock { $0 = InForce(contexts: contexts, certificate: certificate) }
            self.log.notice("certificate renewed", metadata: ["until": "\(RFC3339.format(certificate.expires))"])
        } catch {
            let text = "\(error)"
            let isNews = self.inForce.withLock { inForce in
                inForce.failures += 1
                defer { inForce.problem = text }
                return inForce.problem != text
            }
            guard isNews else { return }
            self.log.warning(
                "cannot use the renewed certificate; continuing with the old one", metadata: ["reason": "\(text)"])
        }
    }

    /// Throws if the certificate names another node, because every peer would reject it. A certificate without a Gyre
    /// name, such as one from a public CA, is accepted. It suffices for clients and for a node without peers.
    private static func check(
        _ certificate: LoadedCertificate, _ local: CertifiedName, _ path: String
    ) throws(ServerError) {
        guard let named = certificate.name, named != local else { return }
        throw .invalidOption("\(path) is a certificate for \(named), but this node is \(local)")
    }
}

extension TLSContexts {
    /// Creates the contexts from validated files.
    fileprivate init(_ files: LoadedCertificate, trust: Int) throws {
        try self.init(chain: files.chain, key: files.key, authorities: files.authorities, trust: trust)
    }
}
