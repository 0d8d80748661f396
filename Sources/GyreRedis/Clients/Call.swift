import NIOCore

/// A command as somebody has sent it. One that waits is kept like this, since rights count at the moment of the effect.
struct Call {
    let command: Command
    let arguments: Arguments
    /// The bucket that its client had chosen.
    let database: ByteBuffer
    let user: User
    /// Nil unless its client tracks keys.
    var tracked: TrackedCall?
    /// Whether it was sent between `MULTI` and `EXEC`.
    var isQueued = false

    /// Why it may not take effect now; nil if it may.
    var refusal: Reply? { self.user.rights()?.refusal(of: self.command, self.arguments, in: self.database) }
}

extension [Call] {
    /// Why one of these, which are of one user, may not take effect now.
    var refusal: Reply? {
        guard let rights = self.first?.user.rights() else { return nil }
        for call in self {
            if let refusal = rights.refusal(of: call.command, call.arguments, in: call.database) { return refusal }
        }
        return nil
    }
}

extension Client {
    /// That command, as the client sends it now.
    func call(_ command: Command, _ arguments: Arguments) -> Call {
        Call(
            command: command, arguments: arguments, database: self.state.bucket, user: self.user,
            tracked: self.trackedCall)
    }
}
