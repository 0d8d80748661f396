package import GyreMessages

/// Which members and seeds a node dials in vain, and why.
package struct LinksQuestion: Question {
    package typealias Answer = [LinkFault]

    package static let topic = Inquiry.Topic.links
    /// The counter of a status report that says how long the answer would be: only nodes with a fault need to be asked.
    package static let counter = "links_failed"

    /// The question has no parts.
    package init() {}
}

/// What came of the last dial of one address.
package struct LinkFault: Codable, Hashable, Sendable {
    /// What the failure says about the other side.
    package enum Kind: String, Codable, Sendable {
        /// Nothing came back: it may be gone, or run behind a broken network.
        case silent
        /// Its machine says that nothing listens there, or another member does.
        case absent
        /// It runs, and one side does not accept the other's certificate.
        case certificate
        /// It runs, and there is no link for another reason.
        case refused
    }

    /// The NodeID of the member; nil for a seed that is none.
    package var node: UInt64?
    /// What was dialled.
    package var address: String
    /// What that says about the other side.
    package var kind: Kind
    /// For people.
    package var reason: String
    /// The NodeID of the node that answered there, if it does not have this node's cluster ID.
    package var foreignNode: UInt64?

    /// Whether something runs there.
    package var isRefusal: Bool { self.kind == .certificate || self.kind == .refused }

    /// Joins the parts.
    package init(node: UInt64?, address: String, kind: Kind, reason: String = "no response") {
        self.node = node
        self.address = address
        self.kind = kind
        self.reason = reason
    }
}
