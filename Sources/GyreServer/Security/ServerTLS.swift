import Dispatch
package import GyreBase
package import GyreMessages
package import GyreSecurity
import GyreSystem
package import GyreTLS
import Logging
import NIOCore
import Synchronization

/// What an operator says about encryption: whether, and with which files.
package struct TLSSettings: Hashable, Sendable {
    /// Whether connections are encrypted.
    package var mode = TLSMode.require
    /// The node's certificate, its key, and the authorities that certificates of nodes and users must come from.
    package var files: CertificateFiles

    /// Files by their paths.
    package init(_ files: CertificateFiles) { self.files = files }
}

/// The certificate of a running node, for all its listeners and for the connections that it opens. It looks for renewed files by itself,
/// and keeps what it has while they cannot be used. Sendable: a lock around what is in force.
package final class ServerTLS: Sendable {
    /// How often the files are looked at.
    private static let interval = DispatchTimeInterval.seconds(10)

    private struct InForce {
        var contexts: TLSContexts
        var certificate: LoadedCertificate
        /// What is wrong with the files now.
        var problem: String?
        var failures: UInt64 = 0
        /// Whether certificates that were shown under an earlier trust are signed by one of these authorities.
        var verdicts: [[UInt8]: Bool] = [:]
    }

    /// Whether connections are encrypted; never `off`.
    package let mode: TLSMode
    /// Where handshakes wait for each other.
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
    /// - Throws: `invalidOption` with what is wrong with them, or with whom the certificate names.
    init(_ settings: TLSSettings, cluster: String, name: String, log: Logger) throws(ServerError) {
        self.mode = settings.mode
        self.cluster = cluster
        self.name = name
        self.log = log
        self.files = settings.files
        self.inForce = Mutex(try Self.load(settings.files, cluster: cluster, name: name))
        self.schedule()
    }

    /// Throws what a start with these files would.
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

    /// What new connections use.
    package var contexts: TLSContexts { self.inForce.withLock { $0.contexts } }
    /// When the certificate ends.
    package var expires: WallTime { self.inForce.withLock { $0.certificate.expires } }
    /// When it or a CA should be renewed.
    var renewal: CertificateRenewal { self.inForce.withLock { $0.certificate.renewal } }
    /// How often renewed files could not be used since the last ones that could.
    var failures: UInt64 { self.inForce.withLock { $0.failures } }

    /// Whether the certificate that a connection began with would be taken now. Once an authority was dropped, one that came by
    /// intermediates counts as not taken: its holder finds out by a new handshake.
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

    /// Who somebody is by its certificate; nil when there is none, or it names nobody of this cluster.
    package func requester(_ security: ConnectionSecurity) -> Requester? {
        guard let name = security.certificate.flatMap(CertifiedName.init(certificate:)), name.cluster == self.cluster,
            self.stillTrusts(security)
        else { return nil }
        switch name.role {
        case .node: return self.removedNodes.withLock { $0.contains(name.name) } ? .removedNode : .owner
        case .user: return (try? UserName(name.name)).map { .user($0) }
        }
    }

    /// Notes which names only removed nodes have; true when that is news.
    func note(removedNodes names: Set<String>) -> Bool {
        self.removedNodes.withLock { known in
            defer { known = names }
            return known != names
        }
    }

    /// Looks at the files now, as at a signal.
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

    /// A certificate that names another node would be refused by every peer, which is better found out here. One that names nobody, such as
    /// those of public authorities, serves clients, and a node without peers.
    private static func check(
        _ certificate: LoadedCertificate, _ local: CertifiedName, _ path: String
    ) throws(ServerError) {
        guard let named = certificate.name, named != local else { return }
        throw .invalidOption("\(path) is a certificate for \(named), but this node is \(local)")
    }
}

extension TLSContexts {
    /// From files that were checked.
    fileprivate init(_ files: LoadedCertificate, trust: Int) throws {
        try self.init(chain: files.chain, key: files.key, authorities: files.authorities, trust: trust)
    }
}
