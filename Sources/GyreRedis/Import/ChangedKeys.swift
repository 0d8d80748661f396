import GyreBase
public import NIOCore

/// Extracts the keys that may have changed from a Redis replication stream.
///
/// The commands are never run. Instead, their keys are copied again. No command can therefore take effect twice, and
/// commands that Gyre lacks are handled too.
public struct ChangedKeys {
    /// The changes since the last call to `take`.
    public struct Round: Sendable {
        /// The changed keys without duplicates, or nil if any key may have changed.
        public var keys: [SourceKey]? = []
        /// How far the replication stream was read.
        public var offset: Int64
    }

    /// The limit on the memory for changed keys. Above it, rescanning all keys is no worse than remembering them.
    private static let keptBytesMax = 128 << 20

    private var parser: CommandParser
    private let scope: SourceScope
    /// The database that the stream's commands apply to; nil while that is not known.
    private var database: Int?
    private var round: Round
    private var noted = (keys: Set<SourceKey>(), bytes: 0)

    /// Starts reading a replication stream after `offset`. `database` is the selected database that the snapshot names.
    /// It is needed because a replica's stream, unlike a primary's, may not begin with `SELECT`.
    public init(offset: Int64, database: Int?, scope: SourceScope = SourceScope(), hasGap: Bool = false) {
        self.database = database
        self.scope = scope
        var limits = ParserLimits()
        (limits.argumentsMax, limits.bulkBytesMax, limits.commandBytesMax) = (16 << 20, 512 << 20, 1 << 30)
        (self.parser, self.round) = (CommandParser(limits: limits), Round(keys: hasGap ? nil : [], offset: offset))
        self.received = offset
    }

    /// The offset of the last byte that was appended.
    public private(set) var received: Int64

    /// Parses more bytes of the stream.
    public mutating func append(_ bytes: ByteBuffer) throws(ParseError) {
        self.received &+= Int64(bytes.readableBytes)
        self.parser.append(bytes)
        while try self.parser.next() {
            self.note(self.parser.arguments)
            self.parser.consume()
        }
        self.round.offset = self.received &- Int64(self.parser.bufferedBytes)
    }

    /// The offset of the last complete command.
    public var offset: Int64 { self.round.offset }

    /// Returns the changes so far, and starts a new round.
    public mutating func take() -> Round {
        defer { (self.round.keys, self.noted) = ([], ([], 0)) }
        return self.round
    }

    private mutating func note(_ arguments: Arguments) {
        let name = Keyword(arguments[0])
        switch name {
        case "PING", "MULTI", "EXEC", "REPLCONF", "PUBLISH", "SPUBLISH", "SCRIPT", "FUNCTION": break
        case "SELECT": self.database = arguments.count > 1 ? try? Int(arguments.integer(1)) : nil
        // Before Redis 7 a script may be sent in place of its writes.
        case "FLUSHDB", "FLUSHALL", "SWAPDB", "SFLUSH", "TRIMSLOTS", "EVAL", "EVALSHA": self.round.keys = nil
        default: self.note(keysOf: name, arguments)
        }
    }

    private mutating func note(keysOf name: Keyword, _ arguments: Arguments) {
        guard let selected = self.database else {
            self.round.keys = nil
            return
        }
        if name == "MOVE" || name == "COPY" {
            // Treat every numeric argument as a possible destination database.
            let named = (2...5).filter { $0 < arguments.count }.compactMap { try? Int(arguments.integer($0)) }
            for database in [selected] + named where database >= 0 {
                for key in arguments.from(1).prefix(2) { self.note(key, in: database) }
            }
            return
        }
        var keys = CommandTable.find(name)?.keys(in: arguments) ?? []
        if keys.isEmpty {
            // Any argument of an unknown command may be a key. A wrong guess only costs a lookup.
            let words = Array(arguments.from(1))
            keys = words.prefix(1) + words.dropFirst().filter { $0.readableBytes <= ObjectName.keyBytesMax }
        }
        for key in keys { self.note(key, in: selected) }
    }

    private mutating func note(_ key: ByteBuffer, in database: Int) {
        guard self.round.keys != nil, self.scope.contains(database: database),
            !self.noted.keys.contains(SourceKey(database, key))
        else { return }
        // Copy the key, because a slice would keep its whole receive buffer alive.
        let copy = SourceKey(database, ByteBuffer(bytes: key.readableBytesView))
        self.noted.keys.insert(copy)
        self.noted.bytes += key.readableBytes + 192
        if self.noted.bytes > Self.keptBytesMax { self.round.keys = nil } else { self.round.keys?.append(copy) }
    }
}
