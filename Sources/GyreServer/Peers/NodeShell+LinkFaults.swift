import Glibc
import GyreAdmin
import GyreBase
import GyreMembership
import GyreNode
import NIOCore
import NIOPosix

/// Records why dials fail, for the status report.
extension NodeShell {
    /// The maximum number of entries in `dialFaults`. At the limit it is cleared, and the addresses that still fail are
    /// recorded again within seconds.
    private static let dialFaultsMax = 2 * MembershipOptions.membersMax
    /// Reasons are truncated, because they may come from another process.
    private static let reasonCharactersMax = 900

    /// Records why a dial of `address` failed. The record is kept until a dial succeeds.
    func noteFault(at address: PeerAddress, _ kind: LinkFault.Kind, _ reason: String) {
        if self.dialFaults.count >= Self.dialFaultsMax { self.dialFaults.removeAll() }
        let short = String(String.UnicodeScalarView(reason.unicodeScalars.prefix(Self.reasonCharactersMax)))
        self.dialFaults[address] = LinkFault(node: nil, address: address.description, kind: kind, reason: short)
    }

    /// Records a failure to connect to `address`.
    func noteFault(at address: PeerAddress, _ error: any Error) {
        let (kind, reason) = self.fault(of: error, at: address)
        self.noteFault(at: address, kind, reason)
    }

    func fault(of error: any Error, at address: PeerAddress) -> (kind: LinkFault.Kind, reason: String) {
        let dial = error as? NIOConnectionError
        let isUnresolved = self.unresolved.contains(address) || dial?.dnsAError != nil
        return switch ((dial?.connectionErrors.first?.error ?? error) as? IOError)?.errnoCode {
        case ECONNREFUSED?: (.absent, "connection refused")
        case let code?: (.silent, String(cString: strerror(code)).lowercased())
        case nil: (.silent, isUnresolved ? "the host name cannot be resolved" : "no response")
        }
    }

    /// The faults of the members and seeds that have no link and whose last dial failed.
    var linkFaults: [LinkFault] {
        let members = self.members.filter { $0.state != .removed }
        let addresses = Set(members.map(\.address))
        let seeds = self.node.membership.seedAddresses.filter { !addresses.contains($0) }
        return members.compactMap(self.fault) + seeds.compactMap { self.fault(ofSeed: $0, isAlone: members.count == 1) }
    }

    private func fault(ofSeed address: PeerAddress, isAlone: Bool) -> LinkFault? {
        guard isAlone, self.peerClaims.isEmpty, self.linksByAddress[address]?.isOpen == true else {
            let fault = self.dialFaults[address]
            // Seeds are rarely redialed, so the fault may be stale. Omit it if the seed's node now has a link.
            let hasJoined = fault?.foreignNode.map { self.links[NodeID(rawValue: $0)] != nil } ?? false
            return hasJoined ? nil : fault
        }
        return LinkFault(
            node: nil, address: address.description, kind: .refused,
            reason: "the seed does not connect back to \(self.identity.address); check --advertise")
    }

    private func fault(of member: MemberRecord) -> LinkFault? {
        guard member.node != self.identity.node, self.links[member.node] == nil else { return nil }
        func fault(_ kind: LinkFault.Kind, _ reason: String) -> LinkFault {
            LinkFault(node: member.node.rawValue, address: member.address.description, kind: kind, reason: reason)
        }
        let isTaken = member.address == self.identity.address || self.linksByAddress[member.address]?.isOpen == true
        guard let last = isTaken ? fault(.absent, "another node is using its address") : self.dialFaults[member.address]
        else { return nil }
        guard last.kind == .absent, self.peerClaims.values.contains(where: { $0.node == member.node }) else {
            var result = fault(last.kind, last.reason)
            result.foreignNode = last.foreignNode
            return result
        }
        return fault(.refused, "the node is running but not listening at \(member.address); check its --advertise")
    }
}
