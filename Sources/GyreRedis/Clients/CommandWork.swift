import GyreBase
import GyreExecutor
import GyreMessages
import NIOCore

/// Runs one data command as a transaction in the executor.
final class CommandWork: Work {
    typealias Outcome = Result<Reply, ExecutionError>

    private let command: Command
    private let arguments: Arguments
    private let names: [ObjectName]
    private let mode: Executor.Mode
    /// The client's `WATCH` state, which must record the versions that a read finds.
    private let watch: Watch?
    private let done: (Outcome) -> Void
    private var reply = Reply.null
    /// If set, runs instead of the command's handler.
    private var handler: ((inout Transaction) -> Reply)?
    private var reservation: ReplyReservation
    private var tracked: TrackedCall?
    private var background: BackgroundResult?

    private init(
        _ command: Command, _ arguments: Arguments, _ names: [ObjectName], _ watch: Watch?, _ memory: any Memory,
        _ done: @escaping (Outcome) -> Void
    ) {
        let flags = command.flags(for: arguments)
        var mode: Executor.Mode = !flags.contains(.write) ? .readOnly : names.isOneKey ? .plain : .exclusive
        if flags.contains(.headOnly) { mode.insert(.headOnly) }
        (self.command, self.arguments, self.names, self.mode) = (command, arguments, names, mode)
        (self.watch, self.done) = (watch, done)
        self.reservation = ReplyReservation(in: memory)
    }

    /// Runs a command and calls `done` once. If `locks` is set, a read locks its keys from the start.
    static func run(
        _ command: Command, _ arguments: Arguments, _ names: [ObjectName], watch: Watch? = nil, locks: Bool = false,
        tracked: TrackedCall? = nil, _ service: RedisService, handler: ((inout Transaction) -> Reply)? = nil,
        done: @escaping (Outcome) -> Void
    ) {
        let work = CommandWork(command, arguments, names, watch, service.memory, done)
        work.handler = handler
        work.tracked = tracked
        service.executor.run(work, on: names, locks ? work.mode.subtracting(.readOnly).union(.exclusive) : work.mode)
    }

    var requestBytes: Int { self.arguments.keptBytes }

    func apply(to transaction: inout Transaction) -> Progress {
        if self.arguments.count > BackgroundResult.foregroundArgumentsMax, self.handler == nil, self.background == nil {
            return BackgroundResult.compute(self.command, self.arguments, on: self.names) { self.background = $0 }
        }
        let isRead = self.mode.contains(.readOnly)
        if isRead { self.watch?.observe(transaction.keys) }
        transaction.bind(self.names)
        let outcome = self.reservation.run(in: &transaction, isWrite: !isRead) { transaction in
            if let result = self.background.take() { return result.apply(to: &transaction) }
            return self.handler?(&transaction) ?? self.command.apply(self.arguments, on: self.names, in: &transaction)
        }
        switch outcome {
        case .kept(let reply), .refused(let reply, _): self.reply = reply
        case .paused(let pause): return .paused(pause)
        }
        self.tracked?.note(self.command.flags(for: self.arguments), on: self.names, in: transaction)
        // The command may have changed one key before it failed on another.
        return self.reply.isError && self.mode.contains(.exclusive) && transaction.isChangedByCommand
            ? .abandoned : .done
    }

    func restart() {
        self.reservation.release()
        self.tracked?.forget(self.names)
    }

    func finish(_ error: ExecutionError?) {
        self.reservation.release()
        if error == nil { self.tracked?.finish(self.names) } else { self.tracked?.forget(self.names) }
        if let error, error != .abandoned { self.done(.failure(error)) } else { self.done(.success(self.reply)) }
    }
}

extension Result<Reply, ExecutionError> {
    /// The reply for the client.
    var reply: Reply {
        switch self {
        case .success(let reply): reply
        case .failure(let error): Reply(error)
        }
    }
}
