public import GyreBase
public import NIOCore

/// The ACL rules that restrict a user's grants on Redis databases. A rule never allows more than the grants do.
public struct UserRules: Hashable, Sendable {
    /// Keys that may be read, written, or both.
    public struct KeyPattern: Hashable, Sendable {
        /// A glob.
        public let pattern: ByteBuffer
        /// `read`, `write` or both.
        public let permissions: Permissions

        public init(_ pattern: ByteBuffer, _ permissions: Permissions = [.read, .write]) {
            (self.pattern, self.permissions) = (pattern, permissions)
        }
    }

    /// The allowed keys; nil for all keys.
    public var keys: [KeyPattern]?
    /// Glob patterns of the allowed channels; nil for all channels.
    public var channels: [ByteBuffer]?
    /// Rules such as `-@dangerous` and `+info`. The last rule that matches a command decides. Commands that match no
    /// rule are allowed.
    public var commands: [String]

    /// The maximum number of key patterns, and of channel patterns.
    public static let patternsMax = 64
    /// The maximum number of command rules.
    public static let commandsMax = 512
    /// The maximum length of a pattern or a command rule.
    public static let bytesMax = 256

    /// The default arguments restrict nothing.
    public init(keys: [KeyPattern]? = nil, channels: [ByteBuffer]? = nil, commands: [String] = []) {
        (self.keys, self.channels, self.commands) = (keys, channels, commands)
    }

    /// Whether the rules restrict nothing.
    public var isEmpty: Bool { self.keys == nil && self.channels == nil && self.commands.isEmpty }

    /// Whether the first command rule is `+@all` or `-@all`.
    public var startsFromAllOrNothing: Bool { self.commands.first == "-@all" || self.commands.first == "+@all" }

    /// Whether all rules are well-formed and within the limits.
    public var isSound: Bool {
        let (keys, channels) = (self.keys ?? [], self.channels ?? [])
        return max(keys.count, channels.count) <= Self.patternsMax && self.commands.count <= Self.commandsMax
            && (keys.map(\.pattern) + channels).allSatisfy { $0.readableBytes <= Self.bytesMax }
            && keys.allSatisfy { !$0.permissions.isEmpty && $0.permissions.isSubset(of: [.read, .write]) }
            && self.commands.allSatisfy {
                (2...Self.bytesMax).contains($0.utf8.count) && ($0.first == "+" || $0.first == "-")
            }
    }

    /// Returns rules that deny everything that `self` or `other` denies. The result may deny more than that, because a
    /// pattern is kept only if both contain exactly the same text.
    public func common(with other: UserRules) -> UserRules {
        func common<Pattern: Equatable>(_ mine: [Pattern]?, _ theirs: [Pattern]?) -> [Pattern]? {
            guard let mine, let theirs else { return mine ?? theirs }
            return mine.filter(theirs.contains)
        }
        // If both sides have rules, keep their common prefix, and after it only the rules that deny.
        var commands = self.commands + other.commands
        if !self.commands.isEmpty, !other.commands.isEmpty {
            let same = zip(self.commands, other.commands).prefix { $0 == $1 }.count
            let refusals = (self.commands[same...] + other.commands[same...]).filter { $0.first == "-" }
            commands = self.commands[..<same] + refusals
        }
        return UserRules(
            keys: common(self.keys, other.keys), channels: common(self.channels, other.channels),
            commands: commands.count <= Self.commandsMax ? commands : ["-@all"])
    }

    // MARK: - `ACL SETUSER` syntax

    /// The key rules, such as `~app1:*`; empty if no key is allowed.
    public var keyWords: [String] {
        self.keys?.map { key in
            (key.permissions == .read ? "%R~" : key.permissions == .write ? "%W~" : "~") + String(buffer: key.pattern)
        } ?? ["~*"]
    }

    /// The channel rules, such as `&news:*`; empty if no channel is allowed.
    public var channelWords: [String] { self.channels?.map { "&" + String(buffer: $0) } ?? ["&*"] }

    /// All rules that restrict something.
    public var words: [String] {
        let keys = self.keys.map { $0.isEmpty ? ["resetkeys"] : self.keyWords } ?? []
        let channels = self.channels.map { $0.isEmpty ? ["resetchannels"] : self.channelWords } ?? []
        return keys + channels + self.commands
    }

    // MARK: - Encoding

    /// Appends the keys, channels and commands. A pattern count is stored plus one, so that 0 can mean nil.
    public func encode(into buffer: inout ByteWriter) {
        buffer.writeVarint(UInt64(self.keys.map { $0.count + 1 } ?? 0))
        for key in self.keys ?? [] {
            buffer.writeInteger(key.permissions.rawValue)
            buffer.writeCounted(key.pattern)
        }
        buffer.writeVarint(UInt64(self.channels.map { $0.count + 1 } ?? 0))
        for channel in self.channels ?? [] { buffer.writeCounted(channel) }
        buffer.writeVarint(UInt64(self.commands.count))
        for command in self.commands { buffer.writeCounted(command) }
    }

    /// Reads what `encode` wrote. Throws if the rules are malformed or exceed a limit.
    public init(decoding buffer: inout ByteReader) throws(DecodeError) {
        func count(_ most: Int) throws(DecodeError) -> Int {
            let count = try buffer.readVarint()
            guard count <= UInt64(most) else { throw .tooMany(count: count, countMax: UInt64(most)) }
            return Int(count)
        }
        func pattern() throws(DecodeError) -> ByteBuffer {
            // Copy the bytes, because a slice would retain the whole message.
            ByteBuffer(bytes: try buffer.readCounted(bytesMax: Self.bytesMax).readableBytesView)
        }
        self.init()
        for index in 0..<(try count(Self.patternsMax + 1)) {
            if index == 0 {
                self.keys = []
            } else {
                let permissions = Permissions(rawValue: try buffer.readFixed())
                self.keys?.append(KeyPattern(try pattern(), permissions))
            }
        }
        for index in 0..<(try count(Self.patternsMax + 1)) {
            if index == 0 { self.channels = [] } else { self.channels?.append(try pattern()) }
        }
        for _ in 0..<(try count(Self.commandsMax)) {
            self.commands.append(try buffer.readCountedString(bytesMax: Self.bytesMax))
        }
        guard self.isSound else { throw .invalid(field: "rules") }
    }
}
