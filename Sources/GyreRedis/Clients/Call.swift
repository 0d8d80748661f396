import NIOCore

/// A command together with its user and database. A waiting command is kept in this form, because its permissions are
/// checked when it takes effect.
struct Call {
    let command: Command
    let arguments: Arguments
    /// The bucket of the database that the client had selected.
    let database: ByteBuffer
    let user: User
    /// Nil unless the client tracks keys.
    var tracked: TrackedCall?
    /// Whether the command was sent between `MULTI` and `EXEC`.
    var isQueued = false

    /// The error reply if the user's current rights do not allow the command, and otherwise nil.
    var refusal: Reply? { self.user.rights()?.refusal(of: self.command, self.arguments, in: self.database) }
}

extension [Call] {
    /// The error reply for the first call that is not allowed now. All calls must have the same user.
    var refusal: Reply? {
        guard let rights = self.first?.user.rights() else { return nil }
        for call in self {
            if let refusal = rights.refusal(of: call.command, call.arguments, in: call.database) { return refusal }
        }
        return nil
    }
}

extension Client {
    /// Returns a `Call` with the client's current user and database.
    func call(_ command: Command, _ arguments: Arguments) -> Call {
        Call(
            command: command, arguments: arguments, database: self.state.bucket, user: self.user,
            tracked: self.trackedCall)
    }
}
