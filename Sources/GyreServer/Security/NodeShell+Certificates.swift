import GyreBase
import GyreInquiries
import GyreMembership
import GyreMessages
import GyreSecurity
import GyreTLS
import Logging
import NIOCore

/// Who may be a peer, where certificates say so.
extension NodeShell {
    static let untrusted = "the certificate was issued by a CA that is no longer trusted"

    /// Why the other side of a connection is not the node that it says it is; nil if it is.
    ///
    /// Without encryption everybody who reaches the port is believed, which `prefer` allows for the time of the change.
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

    /// What encrypts a dial to `address`. Where encryption is only preferred, a peer that did not answer the last dial in kind gets this
    /// one without.
    func encryption(to address: PeerAddress) -> TLSContexts? {
        self.plainPeers.remove(address) == nil ? self.tls?.contexts : nil
    }

    /// An encrypted dial has failed.
    func noteUnencrypted(_ address: PeerAddress, _ failure: TLSFailure) {
        if self.tls?.mode == .prefer, failure.mayBePlain {
            self.plainPeers.insert(address)
        } else {
            self.notice("cannot establish a TLS connection to peer", about: address, ["reason": "\(failure)"])
            self.noteFault(at: address, failure.hasAnswered ? .certificate : .silent, "\(failure)")
        }
    }

    /// Takes their rights from the certificates of nodes that were removed, unless a member has that name again.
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

    /// Ends the connections whose certificates come from an authority that is trusted no more.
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

    /// Looks again at the certificates of all connections. Leaves peers whose name became known after they had introduced themselves, if
    /// it is not the one in their certificate.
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
