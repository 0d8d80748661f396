import GyreMessages
import NIOCore

/// The table of all commands. Each family of commands is defined in a file in this directory.
public enum CommandTable {
    /// The families, under the names of Redis's ACL categories.
    private static let families: [(category: String?, commands: [Command])] = [
        ("string", Strings.commands + CommonSubsequence.commands), ("bitmap", Bits.commands + BitFields.commands),
        ("hyperloglog", HyperLogLogs.commands), ("geo", Geo.commands + GeoSearch.commands), (nil, Sort.commands),
        ("keyspace", Keys.commands + Expiry.commands + Listings.commands + Dumps.commands),
        ("hash", Hashes.commands + ExpiringFields.commands), ("list", Lists.commands), ("set", Sets.commands),
        ("sortedset", SortedSets.commands + SortedSetAlgebra.commands),
        ("stream", Streams.commands + StreamRead.commands + StreamGroups.commands + StreamInfo.commands),
        ("transaction", Transactions.commands), ("scripting", Scripting.commands), ("pubsub", PubSub.commands),
        ("connection", Connections.commands + Wait.commands + ClusterCommands.connectionCommands),
        (nil, Server.commands + SentinelCommands.commands + [Monitors.command]), ("gyre", SiblingCommands.commands),
    ]

    public static let all = CommandRow.assign(to: Self.families.flatMap(\.commands))
    private static let byName = Dictionary(
        uniqueKeysWithValues: Self.all.map { (Keyword(ByteBuffer(string: $0.name)), $0) })

    public static func find(_ name: Keyword) -> Command? { self.byName[name] }

    // MARK: - Categories

    /// The Redis ACL categories that cannot be derived from a command's family and flags.
    private static let further: [(category: String, names: [Substring])] = {
        let admin =
            "acl config slowlog latency module monitor role client|kill client|list client|unblock client|no-evict"
        return [("admin", admin), ("dangerous", admin + " flushall flushdb info keys restore restore-asking")]
            .map { ($0, $1.split(separator: " ")) }
            + ["set", "sortedset", "list", "dangerous"].map { ($0, ["sort", "sort_ro"]) }
    }()

    /// The subcommands whose categories differ from those of their parent commands.
    public static let subcommands = [
        "acl|cat", "acl|genpass", "acl|whoami", "client|kill", "client|list", "client|no-evict", "client|unblock",
        "function|load", "function|delete", "function|flush", "function|restore",
    ]

    /// All categories that ACL rules may name.
    public static let categoryNames =
        ["read", "write"] + Self.families.compactMap(\.category)
        + ["admin", "dangerous", "fast", "slow", "blocking"]

    /// The categories of each command. The dictionary is never iterated.
    private static let categoriesByName: [String: [String]] = {
        var all: [String: [String]] = [:]
        for (family, commands) in Self.families {
            for command in commands {
                let flags = command.flags
                // A script is not in `@read`, because each command that it calls is checked separately.
                let reads = flags.contains(.readOnly) && family != "scripting"
                for name in [command.name] + Self.subcommands.filter({ $0.hasPrefix("\(command.name)|") }) {
                    let words = Arguments(name.split(separator: "|").map { ByteBuffer(substring: $0) })
                    let writes = (words.count > 1 ? command.flags(for: words) : flags).contains(.write)
                    let first = [writes ? "write" : reads ? "read" : nil, family]
                    let last = [flags.contains(.fast) ? "fast" : "slow", flags.contains(.blocking) ? "blocking" : nil]
                    all[name] =
                        (first + last).compactMap(\.self)
                        + Self.further.filter { $0.names.contains(name[...]) }.map(\.category)
                }
            }
        }
        return all
    }()

    /// Returns the categories of a command, or of a subcommand such as `client|kill`.
    public static func categories(of name: String) -> [String] {
        self.categoriesByName[name] ?? self.categoriesByName[String(name.prefix { $0 != "|" })] ?? []
    }

    // MARK: - `COMMAND`

    static func describe(_ arguments: Arguments) throws -> Reply {
        switch (arguments.keyword(1), arguments.count) {
        case (nil, _), ("INFO", 2): return .array(Self.all.map(Self.description))
        case ("COUNT", _): return .count(Self.all.count)
        case ("DOCS", _): return .map([])
        case ("LIST", _): return .array(try Self.listed(arguments).map { .text($0) })
        case ("INFO", _): return Self.descriptions(of: arguments.from(2).map { Keyword($0) })
        case ("GETKEYS", 3...): return .bulks(try Self.keys(of: Arguments(arguments.from(2))))
        case ("GETKEYSANDFLAGS", 3...): return try Self.keysAndFlags(of: Arguments(arguments.from(2)))
        default: throw ReplyError.subcommand(arguments)
        }
    }

    /// Describes the named commands. Each description is built only once, because it is a hundred times as large as its
    /// name and a client may repeat a name many times.
    private static func descriptions(of names: [Keyword]) -> Reply {
        var known: [Keyword: Reply] = [:]
        for name in names where known[name] == nil { known[name] = Self.find(name).map(Self.description) }
        return .array(names.map { known[$0] ?? .null })
    }

    private static func listed(_ arguments: Arguments) throws -> [String] {
        guard arguments.count > 2 else { return CommandRow.names }
        guard arguments.count == 5, arguments.keyword(2) == "FILTERBY" else { throw ReplyError.syntax }
        let wanted = arguments.shown(4, GlobPattern.bytesMax).lowercased()
        switch arguments.keyword(3) {
        case "MODULE": return []
        case "ACLCAT": return CommandRow.names.filter { Self.categories(of: $0).contains(wanted) }
        case "PATTERN":
            let pattern = try GlobPattern(ByteBuffer(string: wanted))
            return CommandRow.names.filter { pattern.matches(ByteBuffer(string: $0)) }
        default: throw ReplyError.syntax
        }
    }

    private static func keys(of arguments: Arguments) throws -> [ByteBuffer] {
        guard let command = Self.find(Keyword(arguments[0])) else { throw ReplyError("ERR Invalid command specified") }
        guard !command.keys.isNone else { throw ReplyError("ERR The command has no key arguments") }
        guard command.accepts(arguments.count) else {
            throw ReplyError("ERR Invalid number of arguments specified for command")
        }
        if case .script = command.handler { return command.keys(in: arguments) }
        guard command.keys.countAt == nil || command.keys.counted(in: arguments) ?? 0 > 0 else {
            throw ReplyError("ERR Invalid arguments specified for command")
        }
        return command.keys(in: arguments)
    }

    private static func keysAndFlags(of arguments: Arguments) throws -> Reply {
        let keys = try Self.keys(of: arguments)
        let flags = Self.keyFlags(Self.find(Keyword(arguments[0]))?.permissions(for: arguments))
        return .array(keys.map { .array([.bulk($0), flags]) })
    }

    /// Returns the key flags that `COMMAND` reports. All keys of a command have the same flags, because Gyre checks the
    /// same permissions on each.
    private static func keyFlags(_ permissions: Permissions?) -> Reply {
        let flags: [StaticString] = permissions?.contains(.write) ?? false ? ["RW", "update"] : ["RO", "access"]
        return .set(flags.map(Reply.simple))
    }

    private static let flagNames: [(Command.Flags, StaticString)] = [
        (.write, "write"), (.readOnly, "readonly"), (.denyOOM, "denyoom"), (.admin, "admin"), (.pubSub, "pubsub"),
        (.noScript, "noscript"),
        (.blocking, "blocking"), (.loading, "loading"), (.stale, "stale"), (.fast, "fast"), (.noAuth, "no_auth"),
    ]

    /// Returns the ten fields with which Redis 7 describes a command. The tips and the subcommands are always empty.
    private static func description(_ command: Command) -> Reply {
        let (flags, keys) = (command.flags, command.keys)
        let shown =
            Self.flagNames.filter { flags.contains($0.0) }.map(\.1) + (keys.isMovable ? ["movablekeys"] : [])
        var specifications: [Reply] = []
        if keys.first > 0 {
            let range = [
                ("lastkey", keys.last < 0 ? keys.last : keys.last - keys.first), ("keystep", keys.step), ("limit", 0),
            ]
            specifications.append(Self.specification(of: command, from: keys.first, "range", range))
        }
        if let position = keys.countAt {
            let counted = [("keynumidx", 0), ("firstkey", 1), ("keystep", 1)]
            specifications.append(Self.specification(of: command, from: position, "keynum", counted))
        }
        return .array([
            .text(command.name), .count(command.arity), .set(shown.map(Reply.simple)), .count(keys.first),
            .count(keys.last),
            .count(keys.step), .set(Self.categories(of: command.name).map { .raw(ByteBuffer(string: "+@\($0)\r\n")) }),
            .set([]),
            .set(specifications), .set([]),
        ])
    }

    private static func specification(of command: Command, from index: Int, _ type: String, _ fields: [(String, Int)])
        -> Reply
    {
        func search(_ type: String, _ fields: [(String, Int)]) -> Reply {
            .map([(.text("type"), .text(type)), (.text("spec"), .map(fields.map { (.text($0), .count($1)) }))])
        }
        return .map([
            (.text("flags"), Self.keyFlags(command.permissions)),
            (.text("begin_search"), search("index", [("index", index)])),
            (.text("find_keys"), search(type, fields)),
        ])
    }
}
