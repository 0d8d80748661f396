/// The identity of the sender of a request.
public enum Requester: Hashable, Sendable {
    /// The sender has not authenticated.
    case unknown
    /// A user who authenticated with a secret or a certificate.
    case user(UserName)
    /// A node with a certificate of the cluster, or a client of the socket in the data directory. It has all
    /// permissions.
    case owner
    /// A sender with the certificate of a removed node. It may request only the status, from which it learns of its
    /// removal.
    case removedNode

    /// The error message for a sender that has not authenticated.
    public static let loginFirst = "authentication required"

    /// The user name; nil if the sender is not a user.
    public var user: UserName? { if case .user(let name) = self { name } else { nil } }
}
