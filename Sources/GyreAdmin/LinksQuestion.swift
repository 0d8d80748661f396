import GyreMessages

/// Asks a node which members and seeds it cannot connect to, and why.
package struct LinksQuestion: Question {
    package typealias Answer = [LinkFault]

    package static let topic: UInt8 = 10
    package var use: RequestUse { RequestUse("status", needs: .status) }

    package init() {}
}

/// The failure of the latest attempt to connect to one address.
package struct LinkFault: Codable, Hashable, Sendable {
    /// What the failure says about the other side.
    package enum Kind: String, Codable, Sendable {
        /// There was no response. The node may be down, or the network may be broken.
        case silent
        /// Nothing listens at the address, or a different member does.
        case absent
        /// The node is running, but one side rejects the other's certificate.
        case certificate
        /// The node is running, but the connection failed for another reason.
        case refused
    }

    /// The node ID of the member; nil for a seed that is not a member.
    package var node: UInt64?
    /// The address that was dialed.
    package var address: String
    package var kind: Kind
    /// A human-readable description of the failure.
    package var reason: String
    /// The ID of the node that answered at `address`, if it does not have the reporting node's cluster ID.
    package var foreignNode: UInt64?

    /// Whether a process answered at the address, but the connection was rejected.
    package var isRefusal: Bool { self.kind == .certificate || self.kind == .refused }

    package init(node: UInt64?, address: String, kind: Kind, reason: String = "no response") {
        self.node = node
        self.address = address
        self.kind = kind
        self.reason = reason
    }
}
