package import GyreBase
package import GyreMessages
package import NIOCore

/// Whom a client has logged in as. Work that waits keeps it, and asks for the rights when it takes effect.
package final class User {
    /// Nil for a client that has not logged in, and for the owner of the node.
    let name: UserName?
    /// What the user may do now; nil where nothing is checked.
    let rights: () -> (any Rights)?
    private let witness: (Command, Arguments, ByteBuffer) -> Void

    /// Without arguments, somebody who may do everything, and of whom nothing is logged.
    package init(
        _ name: UserName? = nil, rights: @escaping () -> (any Rights)? = { nil },
        note: @escaping (Command, Arguments, _ database: ByteBuffer) -> Void = { _, _, _ in }
    ) {
        (self.name, self.rights, self.witness) = (name, rights, note)
    }

    /// Whether a listing of that bucket hides nothing from the user now.
    package func seesAll(of bucket: ByteBuffer) -> Bool { self.rights()?.seesAll(of: bucket) ?? true }

    /// Has the use or the refusal of a command in the logs, as for one that the client sent itself. For the node's thread.
    package func note(_ command: Command, _ arguments: Arguments, in database: ByteBuffer) {
        self.witness(command, arguments, database)
    }
}

/// What a user may do at one moment. A script takes it to its thread.
package protocol Rights: Sendable {
    /// Whether the user has `admin` on everything.
    var isAdmin: Bool { get }
    /// Why a command is refused where `database` is the bucket that its client has chosen; nil if it is not.
    func refusal(of command: Command, _ arguments: Arguments, in database: ByteBuffer) -> Reply?
    /// Whether a listing may show this key.
    func sees(_ name: ObjectName) -> Bool
    /// Whether the user may read this key with some command.
    func mayRead(_ name: ObjectName) -> Bool
    /// Whether it may show all keys of a bucket, whatever their names are.
    func seesAll(of bucket: ByteBuffer) -> Bool
    /// Whether a subscriber may get this message, which may be a keyspace notification.
    func hears(_ message: ByteBuffer, on channel: ByteBuffer) -> Bool
}

extension Rights {
    /// Rights that do not tell reading from listing allow the keys that a listing shows.
    package func mayRead(_ name: ObjectName) -> Bool { self.sees(name) }
}
