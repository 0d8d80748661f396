import GyreBase
import GyreExecutor
import NIOCore

/// The clients of this node that have sent `MONITOR`, and the lines that they get.
final class Monitors {
    static let command = Command.client("monitor", arity: 1, [.admin, .noScript, .anytime, .noMulti]) { _, client in
        let monitors = client.service.monitors
        guard !client.isMonitor else { return .ok }
        guard monitors.clients.count < Monitors.countMax else {
            throw ReplyError("ERR a node allows at most \(Monitors.countMax) MONITOR clients")
        }
        monitors.clients.append(client)
        client.beginMonitoring()
        return nil
    }

    private static let countMax = 16
    private static let arguments = Arguments([ByteBuffer(string: "monitor")])
    /// The number of bytes shown of one argument, and the line length after which further arguments are omitted.
    private static let (argumentBytesMax, lineBytesMax) = (1 << 10, 8 << 10)
    /// The number of leading words that are shown for commands that may contain a secret.
    private static let openWords = ["auth": 1, "hello": 2, "acl": 2, "config": 3, "sentinel": 3]
    private static let escapes: [UInt8: String] = [
        7: "\\a", 8: "\\b", 9: "\\t", 10: "\\n", 13: "\\r", 34: "\\\"", 92: "\\\\",
    ]

    private unowned let service: RedisService
    private var clients: [Client] = []

    init(_ service: RedisService) { self.service = service }

    /// Whether the user of a client may see the commands of other clients.
    static func admits(_ client: Client) -> Bool { client.call(Self.command, Self.arguments).refusal == nil }

    /// How many words of a command may be shown, because they cannot contain a secret.
    static func openWordCount(of command: Command) -> Int { Self.openWords[command.name] ?? .max }

    var isEmpty: Bool { self.clients.isEmpty }
    func remove(_ client: Client) { self.clients.removeAll { $0 === client } }

    /// Sends a line with a timestamp to every monitor. A monitor whose user has lost the permission is disconnected.
    func show(_ line: ByteBuffer) {
        let now = self.service.host.clusterTime.milliseconds
        var bytes = ByteBuffer(string: "+\(now / 1_000).\(String(1_000 + now % 1_000).dropFirst())000 ")
        bytes.writeImmutableBuffer(line)
        bytes.writeStaticString("\r\n")
        for client in self.clients {
            if Self.admits(client) {
                client.push(.raw(bytes))
            } else {
                client.unsubscribeFromAll()
                client.connection?.endAfterReplies()
            }
        }
    }

    /// Formats a command as Redis's `MONITOR` does, in printable ASCII.
    static func line(_ command: Command, _ arguments: Arguments, in bucket: ByteBuffer, from origin: String)
        -> ByteBuffer
    {
        var line = ByteBuffer(string: "[\(Database.buckets.firstIndex(of: bucket) ?? 0) \(origin)]")
        let open = Self.openWordCount(of: command)
        for index in 0..<arguments.count {
            guard line.readableBytes < Self.lineBytesMax else {
                line.writeString(" \"... (\(arguments.count - index) more arguments)\"")
                break
            }
            let word = index < open ? arguments[index] : ByteBuffer(string: "(redacted)")
            line.writeStaticString(" \"")
            for byte in word.readableBytesView.prefix(Self.argumentBytesMax) {
                if (32...126).contains(byte), byte != 34, byte != 92 {
                    line.writeInteger(byte)
                } else {
                    line.writeString(Self.escapes[byte] ?? "\\x\(String(256 + Int(byte), radix: 16).dropFirst())")
                }
            }
            let more = word.readableBytes - Self.argumentBytesMax
            line.writeString(more > 0 ? "... (\(more) more bytes)\"" : "\"")
        }
        return line
    }
}

/// The calls of one script, which are buffered for monitors until the script has finished on its thread.
struct MonitoredCalls {
    private static let bytesMax = 64 << 10

    private var kept: [ByteBuffer] = []
    private(set) var bytes = 0
    private var leftOut = 0

    mutating func note(_ command: Command, _ arguments: Arguments, in bucket: ByteBuffer) {
        guard self.bytes < Self.bytesMax else {
            self.leftOut += 1
            return
        }
        let line = Monitors.line(command, arguments, in: bucket, from: "lua")
        self.kept.append(line)
        self.bytes += line.readableBytes
    }

    var lines: [ByteBuffer] {
        self.kept + (self.leftOut > 0 ? [ByteBuffer(string: "[0 lua] \"... (\(self.leftOut) more calls)\"")] : [])
    }
}
