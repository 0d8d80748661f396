import GyreBase
import GyreData
import NIOCore

/// A `CLIENT PAUSE` that is in effect on this node.
///
/// A paused command stays in the parser of its connection, which reads no further until the pause ends.
final class ClientPause {
    private static let millisecondsMax: Int64 = 86_400_000

    private unowned let service: RedisService
    private var endsAt = Instant.start
    private var includesReads = false
    private var cancelTimer: (() -> Void)?
    /// The clients with a paused command, in the order of their arrival.
    fileprivate(set) var waiting: [Client] = []

    private init(_ service: RedisService) { self.service = service }

    /// `CLIENT PAUSE milliseconds [WRITE|ALL]`. A second pause never shortens or weakens the first.
    static func begin(_ arguments: Arguments, _ service: RedisService) throws {
        let milliseconds = try arguments.integer(2, atLeast: .min, or: "ERR timeout is not an integer or out of range")
        guard milliseconds >= 0 else { throw ReplyError("ERR timeout is negative") }
        guard milliseconds <= Self.millisecondsMax else {
            throw ReplyError("ERR timeout is out of range: a pause can last at most \(Self.millisecondsMax) ms")
        }
        let mode: Keyword = arguments.keyword(3) ?? "ALL"
        guard mode == "ALL" || mode == "WRITE" else { throw ReplyError("ERR CLIENT PAUSE mode must be WRITE or ALL") }
        service.host.warn(
            "the Redis clients of this node are paused; send CLIENT UNPAUSE to resume them",
            reason: "CLIENT PAUSE \(milliseconds) \(mode == "ALL" ? "ALL" : "WRITE")")
        let pause = service.pause ?? ClientPause(service)
        service.pause = pause
        if mode == "ALL" { pause.includesReads = true }
        pause.extend(by: .milliseconds(milliseconds))
    }

    private func extend(by span: TimeSpan) {
        let endsAt = self.service.host.instant.advanced(by: span)
        guard endsAt >= self.endsAt else { return }
        self.endsAt = endsAt
        self.cancelTimer?()
        self.cancelTimer = self.service.host.schedule(after: span) { [weak self] in self?.end() }
    }

    /// Lets the paused commands run.
    func end() {
        self.cancelTimer.take()?()
        for client in self.waiting {
            client.isPaused = false
            client.connection?.wake()
        }
        self.waiting = []
        self.service.pause = nil
    }

    /// Whether a command of this client has to wait.
    fileprivate func delays(_ command: Command, _ arguments: Arguments, of client: Client) -> Bool {
        guard !self.includesReads else {
            // An administrator can always log in and end the pause, and failover keeps working.
            let endsPause = command.name == "client" && arguments.keyword(1) == "UNPAUSE"
            return !endsPause && !command.flags.contains(.noAuth) && command.name != "sentinel"
        }
        guard command.name == "exec" else { return self.mayWrite(command, arguments) }
        return client.state.queue?.calls.contains { self.mayWrite($0.command, $0.arguments) } ?? false
    }

    private func mayWrite(_ command: Command, _ arguments: Arguments) -> Bool {
        switch command.handler {
        case .publish: return true
        case .script(let kind):
            if command.flags.contains(.readOnly) { return false }
            return !self.service.scripts.isKnownNotToWrite(kind, arguments[1])
        case .data, .client, .server:
            // Redis also delays `PFCOUNT`, which writes there.
            return command.flags(for: arguments).contains(.write) || command.name == "pfcount"
        }
    }
}

extension Client {
    /// Whether the next command has to wait for the end of a pause. If so, the connection is woken at that time.
    package func waitsForPause(_ command: Command?, _ arguments: Arguments) -> Bool {
        guard let pause = self.service.pause, let command, command.accepts(arguments.count) else { return false }
        guard !self.isPaused else { return true }
        guard pause.delays(command, arguments, of: self) else { return false }
        guard !self.hasLeft, !self.service.host.isStopping else {
            self.connection?.endAfterReplies()
            return true
        }
        self.isPaused = true
        pause.waiting.append(self)
        return true
    }

    /// Discards a paused command and ends the connection, because the client has left or the node is stopping.
    func abandonPausedCommand() {
        guard self.isPaused else { return }
        self.isPaused = false
        self.service.pause?.waiting.removeAll { $0 === self }
        self.connection?.endAfterReplies()
    }
}
