import GyreMessages

/// Errors of operations that consist of several requests.
extension GyreError {
    /// The message without a final "nothing was changed" or "nothing was sent", which is not true of the operation's
    /// earlier requests.
    package var causeText: String {
        let assurance = ["; nothing was changed", "; nothing was sent"].first { self.message.hasSuffix($0) }
        return String(self.message.dropLast(assurance?.count ?? 0))
    }

    /// Turns the error of one step into the error of the whole operation.
    ///
    /// - Parameters:
    ///   - progress: what the earlier steps have done.
    ///   - remedy: how to finish the operation. It replaces the advice for a temporary failure of a single request.
    package func after(_ progress: String, remedy: String) -> GyreError {
        var error = self
        error.message = "\(self.causeText); \(progress)"
        error.mayHaveHappened = true
        if self.hint.isEmpty || self.isTemporary && !self.isDiskFull && self.cause != .clocksDisagree {
            error.hint = remedy
            error.commandHint = remedy
        }
        return error
    }
}
