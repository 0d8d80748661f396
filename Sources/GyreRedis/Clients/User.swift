public import GyreBase
public import GyreMessages
public import NIOCore

/// The user as which a client has authenticated. Waiting work keeps this object, and checks the rights when it takes
/// effect.
public final class User {
    /// Nil for a client that has not logged in, and for the owner of the node.
    let name: UserName?
    /// Returns the user's current rights, or nil if access is not checked.
    let rights: () -> (any Rights)?
    private let witness: (Command, Arguments, ByteBuffer) -> Void

    /// The default arguments create an unrestricted user whose commands are not logged.
    public init(
        _ name: UserName? = nil, rights: @escaping () -> (any Rights)? = { nil },
        note: @escaping (Command, Arguments, _ database: ByteBuffer) -> Void = { _, _, _ in }
    ) {
        (self.name, self.rights, self.witness) = (name, rights, note)
    }

    /// Whether a listing of that bucket hides nothing from the user now.
    public func seesAll(of bucket: ByteBuffer) -> Bool { self.rights()?.seesAll(of: bucket) ?? true }

    /// Logs the use or refusal of a command, as if the client had sent it directly. Call this on the node's thread.
    public func note(_ command: Command, _ arguments: Arguments, in database: ByteBuffer) {
        self.witness(command, arguments, database)
    }
}

/// A snapshot of a user's rights. A script can use it on its own thread.
public protocol Rights: Sendable {
    /// Whether the user has `admin` on everything.
    var isAdmin: Bool { get }
    /// Returns the error reply if a command is not allowed, and otherwise nil. `database` is the client's selected
    /// bucket.
    func refusal(of command: Command, _ arguments: Arguments, in database: ByteBuffer) -> Reply?
    /// Whether a listing may show this key.
    func sees(_ name: ObjectName) -> Bool
    /// Whether the user may read this key with some command.
    func mayRead(_ name: ObjectName) -> Bool
    /// Whether a listing may show all keys of a bucket, regardless of their names.
    func seesAll(of bucket: ByteBuffer) -> Bool
    /// Whether a subscriber may get this message, which may be a keyspace notification.
    func hears(_ message: ByteBuffer, on channel: ByteBuffer) -> Bool
}

extension Rights {
    /// By default, a user may read exactly the keys that a listing shows.
    public func mayRead(_ name: ObjectName) -> Bool { self.sees(name) }
}
