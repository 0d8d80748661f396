package import GyreBase
package import GyreData
package import GyreMessages
package import NIOCore

/// What one `EVAL` is about. Pure value.
package struct Script: Sendable {
    enum Text: Sendable {
        case body(ByteBuffer)
        case hash(String)
    }

    let text: Text
    /// `KEYS`.
    package let keys: [ByteBuffer]
    /// `ARGV`.
    package let arguments: [ByteBuffer]
    /// What its client speaks.
    package let version: ProtocolVersion
    /// Where its keys are.
    let bucket: ByteBuffer
    let isReadOnly: Bool

    init(_ arguments: Arguments, isHash: Bool, isReadOnly: Bool, _ state: ClientState) throws(ReplyError) {
        let count = try arguments.integer(2)
        guard count >= 0 else { throw ReplyError("ERR Number of keys can't be negative") }
        guard count <= arguments.count - 3 else {
            throw ReplyError("ERR Number of keys can't be greater than number of args")
        }
        guard count <= TransactionLimits.keysMax else {
            throw ReplyError("ERR a script has at most \(TransactionLimits.keysMax) keys in KEYS")
        }
        self.text = isHash ? .hash(String(buffer: arguments[1])) : .body(arguments[1])
        self.keys = (3..<3 + Int(count)).map { arguments[$0] }
        self.arguments = arguments.from(3 + Int(count))
        (self.version, self.bucket, self.isReadOnly) = (state.version, state.bucket, isReadOnly)
    }

    /// The keys that are locked for it. Libraries pass prefixes in `KEYS`, the empty one too: what names nothing is refused when a command uses it.
    var names: [ObjectName] { self.keys.compactMap { try? Database.name(self.bucket, $0) } }
}

/// A script that runs, as the interpreter sees it. Its commands change a transaction that is committed once it has ended, so a script that is
/// stopped has changed nothing.
package struct ScriptSession: Sendable {
    /// The memory of a script, and the most that it publishes.
    package static let bytesMax = 64 << 20
    private static let unknown = "ERR Unknown Redis command called from script"
    private static let notAllowed = "ERR This Redis command is not allowed from script"

    /// What is run.
    package let script: Script
    /// What its commands have made of the keys so far.
    package var transaction = Transaction(at: WallTime(milliseconds: 0))
    private let read: @Sendable ([ObjectName]) -> Result<[KeyState], Failure>
    private let subscribers: @Sendable (_ channel: ByteBuffer) -> Int
    private var publishedBytes = 0
    /// The error of a limit that Redis does not have, or of the store. No script expects it, so none goes on after it.
    private var stop: String?

    /// `read` fetches keys that were not named, and `subscribers` counts those of a channel; both wait for their result.
    package init(
        _ script: Script, read: @escaping @Sendable ([ObjectName]) -> Result<[KeyState], Failure>,
        subscribers: @escaping @Sendable (ByteBuffer) -> Int
    ) {
        (self.script, self.read, self.subscribers) = (script, read, subscribers)
    }

    /// Runs a command of the script; nil where the script has to stop.
    package mutating func call(_ arguments: Arguments) -> Reply? {
        guard self.stop == nil else { return nil }
        let reply: Reply
        var isLimit = false
        do { reply = try self.run(arguments) } catch {
            (reply, isLimit) = (Reply(thrown: error), (error as? ReplyError)?.isLimit ?? false)
        }
        guard case .error(let text) = reply, isLimit || reply.isFailure else { return reply }
        self.stop = text
        return nil
    }

    /// What the script comes to, whose interpreter has ended with this encoded reply, or has stopped it for its time or memory.
    package func result(_ reply: ByteBuffer, wasStopped: Bool) -> Result<Reply, ReplyError> {
        // Redis may well have that command. A script can probe for one with `pcall`, and then it goes on.
        let isError = reply.readableBytesView.first == UInt8(ascii: "-")
        let lacking = [Self.unknown, Self.notAllowed].first {
            isError && reply.readableBytesView.dropFirst().starts(with: $0.utf8)
        }
        if let reason = self.stop ?? lacking.flatMap({ self.transaction.hasWrites ? $0 : nil }) {
            return .failure(ReplyError("\(reason); the script was stopped and has changed nothing"))
        }
        guard wasStopped else { return .success(.raw(reply)) }
        return .failure(
            ReplyError("ERR the script took too long or too much memory and was stopped; it has changed nothing"))
    }

    /// The keys that a command would have to read first.
    package func missingKeys(of arguments: Arguments) -> [ObjectName] {
        guard let command = arguments.keyword(0).flatMap(CommandTable.find), command.accepts(arguments.count),
            let names = try? command.names(arguments, in: self.script.bucket)
        else { return [] }
        return Set(names.filter { !self.transaction.contains($0) }).sorted()
    }

    private mutating func run(_ arguments: Arguments) throws -> Reply {
        guard let command = arguments.keyword(0).flatMap(CommandTable.find) else { return .error(Self.unknown) }
        guard command.accepts(arguments.count) else {
            return .error("ERR Wrong number of args calling Redis command from script")
        }
        if self.script.isReadOnly, command.flags.contains(.write) {
            return .error("ERR Write commands are not allowed from read-only scripts.")
        }
        if case .publish = command.handler { return try self.publish(arguments[2], on: arguments[1]) }
        guard case .data = command.handler, !command.flags.contains(.blocking) else { return .error(Self.notAllowed) }
        let names = try command.names(arguments, in: self.script.bucket)
        // Its user's permissions were checked for one database.
        guard names.allSatisfy({ $0.bucket == self.script.bucket }) else { return .error(Self.notAllowed) }
        if !names.allSatisfy({ self.transaction.contains($0) }) {
            switch self.read(self.missingKeys(of: arguments)) {
            case .success(let keys): for key in keys { self.transaction.add(key) }
            case .failure(let failure): throw ReplyError(limit: Reply.text(of: failure))
            }
        }
        return command.apply(arguments, on: names, in: &self.transaction)
    }

    private mutating func publish(_ message: ByteBuffer, on channel: ByteBuffer) throws -> Reply {
        self.publishedBytes += message.readableBytes + channel.readableBytes + Reservation.itemBytes
        guard self.publishedBytes <= Self.bytesMax else {
            throw ReplyError(limit: "ERR a script publishes at most \(Self.bytesMax >> 20) MiB")
        }
        self.transaction.messages.append((message, channel))
        return .count(self.subscribers(channel))
    }
}
