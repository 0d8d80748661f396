package import GyreBase
package import NIOCore

/// What narrows a user's grants on the databases of Redis clients. A rule never allows what no grant does. Pure value.
package struct UserRules: Hashable, Sendable {
    /// Keys that may be read, written, or both.
    package struct KeyPattern: Hashable, Sendable {
        /// A glob.
        package let pattern: ByteBuffer
        /// `read`, `write` or both.
        package let permissions: Permissions

        /// Joins the two.
        package init(_ pattern: ByteBuffer, _ permissions: Permissions = [.read, .write]) {
            (self.pattern, self.permissions) = (pattern, permissions)
        }
    }

    /// Nil for all keys.
    package var keys: [KeyPattern]?
    /// Globs; nil for all channels.
    package var channels: [ByteBuffer]?
    /// Such as `-@dangerous` and `+info`. The last one that names a command decides; a command that none names is allowed.
    package var commands: [String]

    /// The most patterns of keys, and of channels.
    package static let patternsMax = 64
    /// The most rules about commands.
    package static let commandsMax = 512
    /// The longest pattern, and the longest rule about commands.
    package static let bytesMax = 256

    /// Without arguments nothing is narrowed.
    package init(keys: [KeyPattern]? = nil, channels: [ByteBuffer]? = nil, commands: [String] = []) {
        (self.keys, self.channels, self.commands) = (keys, channels, commands)
    }

    /// Whether nothing is narrowed.
    package var isEmpty: Bool { self.keys == nil && self.channels == nil && self.commands.isEmpty }

    /// Whether all parts have their form, and keep to the limits.
    package var isSound: Bool {
        let (keys, channels) = (self.keys ?? [], self.channels ?? [])
        return max(keys.count, channels.count) <= Self.patternsMax && self.commands.count <= Self.commandsMax
            && (keys.map(\.pattern) + channels).allSatisfy { $0.readableBytes <= Self.bytesMax }
            && keys.allSatisfy { !$0.permissions.isEmpty && $0.permissions.isSubset(of: [.read, .write]) }
            && self.commands.allSatisfy {
                (2...Self.bytesMax).contains($0.utf8.count) && ($0.first == "+" || $0.first == "-")
            }
    }

    /// Rules that allow nothing that one of the two refuses. They may refuse more: patterns are compared by their text.
    package func common(with other: UserRules) -> UserRules {
        func common<Pattern: Equatable>(_ mine: [Pattern]?, _ theirs: [Pattern]?) -> [Pattern]? {
            guard let mine, let theirs else { return mine ?? theirs }
            return mine.filter(theirs.contains)
        }
        // Behind the beginning that both have, a rule that allows counts only if the other side has no rules at all.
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

    // MARK: - As `ACL SETUSER` takes them

    /// Such as `~app1:*`; none where no key is allowed.
    package var keyWords: [String] {
        self.keys?.map { key in
            (key.permissions == .read ? "%R~" : key.permissions == .write ? "%W~" : "~") + String(buffer: key.pattern)
        } ?? ["~*"]
    }

    /// Such as `&news:*`; none where no channel is allowed.
    package var channelWords: [String] { self.channels?.map { "&" + String(buffer: $0) } ?? ["&*"] }

    /// All that narrows something.
    package var words: [String] {
        let keys = self.keys.map { $0.isEmpty ? ["resetkeys"] : self.keyWords } ?? []
        let channels = self.channels.map { $0.isEmpty ? ["resetchannels"] : self.channelWords } ?? []
        return keys + channels + self.commands
    }

    // MARK: - Bytes

    /// Appends keys, channels and commands. The count of patterns is one more than there are, and 0 for nil.
    package func encode(into buffer: inout ByteWriter) {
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

    /// Reads what `encode` wrote; refuses rules that are not sound.
    package init(decoding buffer: inout ByteReader) throws(DecodeError) {
        func count(_ most: Int) throws(DecodeError) -> Int {
            let count = try buffer.readVarint()
            guard count <= UInt64(most) else { throw .tooMany(count: count, countMax: UInt64(most)) }
            return Int(count)
        }
        func pattern() throws(DecodeError) -> ByteBuffer {
            // A slice would keep the whole message alive that brought it.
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
