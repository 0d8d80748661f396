import GyreBase
import GyreExecutor

/// The result of a command that has run on another thread, on a copy of its transaction.
///
/// A command with a million arguments takes seconds. On the node's thread, it would stall all other clients, and its
/// own locks would expire.
final class BackgroundResult: Sendable {
    /// A command with more arguments than this runs on a background thread.
    static let foregroundArgumentsMax = 65_536

    private let transaction: Transaction
    private let reply: Reply

    private init(_ transaction: Transaction, _ reply: Reply) {
        self.transaction = transaction
        self.reply = reply
    }

    /// Pauses the work while the command runs. `keep` receives the result just before the work resumes.
    static func compute(
        _ command: Command, _ arguments: Arguments, on names: [ObjectName], keep: @escaping (BackgroundResult) -> Void
    ) -> Progress {
        .paused { execution in
            let original = execution.transaction
            @Sendable func run() -> BackgroundResult {
                var transaction = original
                let reply = command.apply(arguments, on: names, in: &transaction)
                return BackgroundResult(transaction, reply)
            }
            execution.resume(afterBackgroundTask: run, keep: keep)
        }
    }

    /// Has the same effect as running the command on `transaction`, which must not have changed since the pause.
    func apply(to transaction: inout Transaction) -> Reply {
        transaction = self.transaction
        return self.reply
    }
}
