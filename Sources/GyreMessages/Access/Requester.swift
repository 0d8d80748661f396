/// Who asks.
package enum Requester: Hashable, Sendable {
    /// Nobody has said so.
    case unknown
    /// A user, who has shown a secret or a certificate.
    case user(UserName)
    /// Another node of the cluster, by its certificate, or whoever may open the socket in the data directory. May do everything.
    case owner
    /// Somebody with the certificate of a node that was removed. May ask for the status, which tells a node that it is out.
    case removedNode

    /// What is said to whoever has not said who it is.
    package static let loginFirst = "authentication required"

    /// The user, if it is one.
    package var user: UserName? { if case .user(let name) = self { name } else { nil } }
}
