import GyreAdmin
import GyreBase
import GyreMembership
import GyreMessages
import GyreSecurity
import GyreTLS
import Logging
import NIOCore

/// Authenticating peers by their certificates.
extension NodeShell {
    static let untrusted = "the certificate was issued by a CA that is no longer trusted"

    /// Checks that the certificate of the remote end proves that it is `node`. Returns the reason for rejecting it, or
    /// nil.
    ///
    /// An unencrypted connection is always trusted. The `prefer` mode permits those during the migration to TLS.
    func objection(to node: NodeID?, _ security: ConnectionSecurity) -> String? {
        guard let tls = self.tls, security.isEncrypted else { return nil }
        guard tls.stillTrusts(security) else { return Self.untrusted }
        guard let name = security.certificate.flatMap(CertifiedName.init(certificate:)), name.role == .node,
            name.cluster == tls.cluster
        else {
            return
                "the certificate is not a node certificate for cluster '\(tls.cluster)'; "
                + "create one with 'gyre certs node NAME'"
        }
        guard let node, let known = self.member(node)?.name, known != name.name else { return nil }
        return "node \(known) presented a certificate that was issued for node \(name.name)"
    }

    /// The TLS contexts for a dial to `address`. In `prefer` mode, the result is nil if the peer answered the previous
    /// dial without TLS.
    func encryption(to address: PeerAddress) -> TLSContexts? {
        self.plainPeers.remove(address) == nil ? self.tls?.contexts : nil
    }

    /// Handles a failed TLS dial.
    func noteUnencrypted(_ address: PeerAddress, _ failure: TLSFailure) {
        if self.tls?.mode == .prefer, failure.mayBePlain {
            self.plainPeers.insert(address)
        } else {
            self.notice("cannot establish a TLS connection to peer", about: address, ["reason": "\(failure)"])
            self.noteFault(at: address, failure.hasAnswered ? .certificate : .silent, "\(failure)")
        }
    }

    /// Revokes the permissions of the certificates of removed nodes, unless a current member has the same name.
    func noteRemovedNodes() {
        guard let tls = self.tls else { return }
        let members = self.members
        let present = members.filter { $0.state != .removed }.map(\.name)
        guard tls.note(removedNodes: Set(members.map(\.name)).subtracting(present)) else { return }
        for caller in self.connections.all {
            switch caller {
            case .native(let connection): connection.refreshCertificate()
            case .resp(let connection):
                if connection.certified == .owner, tls.requester(connection.security) != .owner { connection.close() }
            case .local, .calls: break
            }
        }
    }

    /// Closes the connections whose certificates were issued by a CA that is no longer trusted.
    private func closeUntrusted(_ tls: ServerTLS) {
        guard tls.contexts.trust > 0 else { return }
        func check(_ security: ConnectionSecurity, _ connection: some AnsweringConnection) {
            guard !connection.isClosing, !tls.stillTrusts(security) else { return }
            self.notice("connection closed", ["reason": "\(Self.untrusted)", "remote": "\(connection.remote)"])
            connection.isClosing = true
            connection.context?.close(promise: nil)
        }
        for caller in self.connections.all {
            switch caller {
            case .native(let connection): check(connection.security, connection)
            case .resp(let connection): check(connection.security, connection)
            case .local, .calls: break
            }
        }
        for link in self.links.all { link.checkCertificate() }
    }

    /// Rechecks the certificates of all connections. A peer whose name became known only after its handshake is
    /// disconnected if its certificate has a different name.
    func checkCertificates() {
        guard let tls = self.tls else { return }
        self.noteRemovedNodes()
        self.closeUntrusted(tls)
        for (id, claim) in self.peerClaims {
            guard case .native(let connection)? = self.connections[id],
                let reason = self.objection(to: claim.node, connection.security)
            else { continue }
            self.notice(
                "rejected the certificate of a peer", about: claim.address, ["reason": "\(reason)"], level: .warning)
            connection.close()
        }
    }
}
