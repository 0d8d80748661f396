import GyreMessages
import NIOCore

/// The credentials of a client, for a cluster that requires authentication. A client with a certificate does not need
/// them.
public struct ClientLogin: Hashable, Sendable, CustomStringConvertible, CustomReflectable {
    /// The user name.
    public var user: String
    /// The user's password, or the secret that `gyre user add` printed.
    public var secret: String

    /// Creates credentials from a user name and a secret.
    public init(user: String, secret: String) {
        self.user = user
        self.secret = secret
    }

    /// The user name. The secret is omitted, because descriptions may be logged.
    public var description: String { self.user }
    /// A mirror that omits the secret, so that reflection does not reveal it.
    public var customMirror: Mirror { Mirror(self, children: ["user": self.user]) }

    /// The login request, which is sent first on each connection; nil if the user name is invalid.
    var request: ClientRequest? {
        (try? UserName(self.user)).map { .admin(.login($0, secret: ByteBuffer(string: self.secret))) }
    }
}
