package import GyreClient
package import GyreMembership
package import NIOCore

/// A Redis server. The description omits the password.
package struct SourceAddress: Sendable, CustomStringConvertible {
    package let address: PeerAddress
    /// The database to read, or nil for all databases.
    package var database: Int?
    /// The arguments of `AUTH`, if any.
    package var login: [ByteBuffer]
    package var encryption: ConnectionEncryption?

    package var description: String { self.address.description }

    package init(_ address: PeerAddress, options: ClientOptions = ClientOptions()) {
        self.address = address
        self.login = options.login.map { [ByteBuffer(string: $0.user), ByteBuffer(string: $0.secret)] } ?? []
        self.encryption = options.makeEncryption()
    }
}
