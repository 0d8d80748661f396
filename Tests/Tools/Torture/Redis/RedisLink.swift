import GyreRedis
import NIOCore
import TestRedis

/// The outcome of a command as a history records it.
enum Reply: Equatable {
    case null
    case number(Int)
    case text(String)
    case error(String)
    case list([Reply])
    /// The connection has ended, or was silent for too long.
    case lost

    init(_ reply: GyreRedis.Reply) {
        switch reply {
        case .null, .nullArray: self = .null
        case .integer(let number): self = .number(Int(number))
        case .simple(let text): self = .text(text.description)
        case .bulk(let bytes): self = .text(String(buffer: bytes))
        case .error(let line): self = .error(line)
        case .array(let elements): self = .list(elements.map(Reply.init))
        default: self = .error("unexpected reply: \(reply)")
        }
    }

    var text: String? { if case .text(let text) = self { text } else { nil } }
    var list: [Reply] { if case .list(let list) = self { list } else { [] } }

    /// The number that it is, or that its text begins with.
    var number: Int? {
        if case .number(let number) = self { return number }
        return self.text.flatMap { Int($0.prefix { $0 != "." }) }
    }

    /// What the errors of docs/using/redis.md say about the command's effect; nil for an error that no fault of a node explains.
    var outcome: Event.Outcome? {
        if self == .lost { return .unknown }
        guard case .error(let line) = self else { return .done }
        switch line.prefix(while: { $0 != " " }) {
        case "UNAVAILABLE", "NOTMEMBER", "OVERLOADED": return .refused
        case "UNKNOWN", "TIMEOUT": return .unknown
        default: return nil
        }
    }
}

/// A `RedisSocket` that can be opened again, and that reports a lost connection as a reply. Used by one thread.
final class RedisLink {
    private let port: UInt16
    private let waitSeconds: Int
    private var socket: RedisSocket?

    init(port: UInt16, waitSeconds: Int = 20) {
        self.port = port
        self.waitSeconds = waitSeconds
    }

    var isOpen: Bool { self.socket != nil }

    /// Connects unless it is connected. Nothing else does, so that no `EXEC` gets to a connection without its `WATCH`.
    func open() -> Bool {
        if self.socket == nil { self.socket = try? RedisSocket(port: self.port, waitSeconds: self.waitSeconds) }
        return self.isOpen
    }

    func close() { self.socket = nil }

    /// Sends the commands at once, and waits for nothing.
    func send(_ commands: [[String]]) {
        let bytes = commands.flatMap { RedisSocket.command($0.map { Array($0.utf8) }) }
        do { try self.socket?.send(bytes) } catch { self.close() }
    }

    /// One answer for each command.
    func call(_ commands: [[String]]) -> [Reply] {
        self.send(commands)
        return commands.map { _ in self.receive() }
    }

    /// The next answer.
    func receive() -> Reply {
        guard let socket = self.socket else { return .lost }
        do { return Reply(try socket.receive()) } catch {
            self.close()
            guard case RedisSocket.Failure.malformed(let what) = error else { return .lost }
            return .error("not the Redis protocol: \(what)")
        }
    }
}
