import Glibc
import TestSocket

/// An answer in RESP2. It is parsed here, so that a fault in the product's own parser cannot hide one in a node.
enum Reply: Equatable {
    case null
    case number(Int)
    case text(String)
    case error(String)
    case list([Reply])
    /// The connection has ended, or was silent for too long.
    case lost

    var text: String? { if case .text(let text) = self { text } else { nil } }
    var list: [Reply] { if case .list(let list) = self { list } else { [] } }

    /// The number that it is, or that its text begins with.
    var number: Int? {
        if case .number(let number) = self { return number }
        return self.text.flatMap { Int($0.prefix { $0 != "." }) }
    }

    /// What the errors of docs/redis.md say about the command's effect; nil for an error that no fault of a node explains.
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

/// A blocking connection to one node. Used by one thread.
final class RedisLink {
    private let port: UInt16
    private let waitSeconds: Int
    private var socket: TestSocket?
    private var received: ArraySlice<UInt8> = []

    init(port: UInt16, waitSeconds: Int = 20) {
        self.port = port
        self.waitSeconds = waitSeconds
    }

    var isOpen: Bool { self.socket != nil }

    /// Connects unless it is connected. Nothing else does, so that no `EXEC` gets to a connection without its `WATCH`.
    func open() -> Bool {
        if self.socket == nil { self.socket = try? TestSocket(port: self.port, waitSeconds: self.waitSeconds) }
        return self.isOpen
    }

    func close() {
        self.socket = nil
        self.received = []
    }

    /// Sends the commands at once, and waits for nothing.
    func send(_ commands: [[String]]) {
        var text = ""
        for words in commands {
            text += "*\(words.count)\r\n"
            for word in words { text += "$\(word.utf8.count)\r\n\(word)\r\n" }
        }
        if (try? self.socket?.send(text.utf8)) != true { self.close() }
    }

    /// One answer for each command.
    func call(_ commands: [[String]]) -> [Reply] {
        self.send(commands)
        return commands.map { _ in self.receive() }
    }

    /// The next answer.
    func receive() -> Reply {
        if let reply = self.parse() { return reply }
        self.close()
        return .lost
    }

    private func parse() -> Reply? {
        guard let line = self.line() else { return nil }
        let rest = String(line.dropFirst())
        switch (line.first, Int(rest)) {
        case ("+", _): return .text(rest)
        case ("-", _): return .error(rest)
        case (":", let number?): return .number(number)
        case ("$", -1), ("*", -1): return .null
        // No value of these workloads has a line break.
        case ("$", let count?): return self.line().map { $0.utf8.count == count ? .text($0) : .error("length: \($0)") }
        case ("*", let count?) where count >= 0:
            var list: [Reply] = []
            while list.count < count {
                guard let element = self.parse() else { return nil }
                list.append(element)
            }
            return .list(list)
        default: return .error("no Redis protocol: \(line)")
        }
    }

    private func line() -> String? {
        while true {
            if let end = self.received.withUnsafeBytes(Self.endOfLine) {
                defer { self.received = self.received.dropFirst(end + 1) }
                return String(decoding: self.received.prefix(max(0, end - 1)), as: UTF8.self)
            }
            guard let more = try? self.socket?.receive(2_048), !more.isEmpty else { return nil }
            self.received = ArraySlice(Array(self.received) + more)
        }
    }

    /// A loop over a collection would take most of the clients' time in a debug build.
    private static func endOfLine(_ bytes: UnsafeRawBufferPointer) -> Int? {
        guard let start = bytes.baseAddress, let end = memchr(start, 10, bytes.count) else { return nil }
        return UnsafeRawPointer(end) - start
    }
}
