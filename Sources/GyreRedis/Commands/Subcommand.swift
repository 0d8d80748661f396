import NIOCore

/// A subcommand such as `CLIENT KILL`. `HELP`, `COMMAND LIST`, the statistics and errors about the number of arguments
/// are derived from its syntax.
struct Subcommand {
    /// The name in upper case, the required arguments, and then the optional ones in square brackets.
    let syntax: Substring

    private static let syntaxes: [String: String] = [
        "acl": """
        CAT [<category>]
        DELUSER <user> [<user> ...]
        DRYRUN <user> <command> [<arg> ...]
        GENPASS [<bits>]
        GETUSER <user>
        LIST
        LOG [<count>|RESET]
        SETUSER <user> [<rule> ...]
        USERS
        WHOAMI
        """,
        "client": """
        CACHING YES|NO
        GETNAME
        GETREDIR
        ID
        INFO
        KILL <address>|<filter> [<value> ...]
        LIST [TYPE <type>|ID <id> ...]
        NO-EVICT ON|OFF
        NO-TOUCH ON|OFF
        REPLY ON|OFF|SKIP
        SETINFO LIB-NAME|LIB-VER <value>
        SETNAME <name>
        TRACKING ON|OFF [REDIRECT <id>] [BCAST] [PREFIX <prefix> ...] [OPTIN|OPTOUT] [NOLOOP]
        TRACKINGINFO
        UNBLOCK <id> [TIMEOUT|ERROR]
        """,
        "cluster": """
        COUNTKEYSINSLOT <slot>
        GETKEYSINSLOT <slot> <count>
        INFO
        KEYSLOT <key>
        MYID
        MYSHARDID
        NODES
        REPLICAS <node>
        SHARDS
        SLAVES <node>
        SLOTS
        """,
        "command": """
        COUNT
        DOCS [<command> ...]
        GETKEYS <command> [<arg> ...]
        GETKEYSANDFLAGS <command> [<arg> ...]
        INFO [<command> ...]
        LIST [FILTERBY MODULE|ACLCAT|PATTERN <value>]
        """,
        "config": """
        GET <pattern> [<pattern> ...]
        RESETSTAT
        SET <parameter> <value> [<parameter> <value> ...]
        """,
        "function": """
        DELETE <library>
        DUMP
        FLUSH [SYNC|ASYNC]
        KILL
        LIST [LIBRARYNAME <pattern>] [WITHCODE]
        LOAD [REPLACE] <code>
        RESTORE <payload> [APPEND|REPLACE|FLUSH]
        STATS
        """,
        "latency": """
        DOCTOR
        HISTOGRAM [<command> ...]
        HISTORY <event>
        LATEST
        RESET [<event> ...]
        """,
        "memory": "USAGE <key> [SAMPLES <count>]",
        "module": "LIST",
        "object": """
        ENCODING <key>
        IDLETIME <key>
        REFCOUNT <key>
        """,
        "pubsub": """
        CHANNELS [<pattern>]
        NUMPAT
        NUMSUB [<channel> ...]
        SHARDCHANNELS [<pattern>]
        SHARDNUMSUB [<channel> ...]
        """,
        "script": """
        EXISTS <sha1> [<sha1> ...]
        FLUSH [SYNC|ASYNC]
        KILL
        LOAD <script>
        """,
        "slowlog": """
        GET [<count>]
        LEN
        RESET
        """,
        "xgroup": """
        CREATE <key> <group> <id>|$ [MKSTREAM] [ENTRIESREAD <count>]
        CREATECONSUMER <key> <group> <consumer>
        DELCONSUMER <key> <group> <consumer>
        DESTROY <key> <group>
        SETID <key> <group> <id>|$ [ENTRIESREAD <count>]
        """,
        "xinfo": """
        CONSUMERS <key> <group>
        GROUPS <key>
        STREAM <key> [FULL [COUNT <count>]]
        """,
    ]

    /// The subcommands of a command, which is named in lower case.
    static func all(of command: String) -> [Subcommand] {
        guard let syntaxes = Self.syntaxes[command] else { return [] }
        return (syntaxes + "\nHELP").split(separator: "\n").map { Subcommand(syntax: $0) }
    }

    /// The subcommand's name in lower case.
    var name: String { self.syntax.prefix { $0 != " " }.lowercased() }

    /// Whether the syntax allows `count` words, including the command and the subcommand.
    private func accepts(_ count: Int) -> Bool {
        let required = 1 + self.syntax.prefix { $0 != "[" }.split(separator: " ").count
        return self.syntax.contains("[") ? count >= required : count == required
    }

    /// The error for a known subcommand with the wrong number of arguments; otherwise nil.
    static func arityError(_ arguments: Arguments) -> ReplyError? {
        let name = arguments.shown(1, 32).lowercased()
        guard let subcommand = Self.all(of: arguments.name).first(where: { $0.name == name }),
            !subcommand.accepts(arguments.count)
        else { return nil }
        return ReplyError("ERR wrong number of arguments for '\(arguments.name)|\(name)' command")
    }

    /// The reply to `HELP`; nil for any other subcommand.
    fileprivate static func help(_ arguments: Arguments) throws -> Reply? {
        guard arguments.keyword(1) == "HELP" else { return nil }
        if let error = Self.arityError(arguments) { throw error }
        let title = "\(arguments.name.uppercased()) <subcommand> [<arg> ...]. Subcommands are:"
        let lines = [title] + Self.all(of: arguments.name).map { String($0.syntax) }
        return .array(lines.map { .raw(ByteBuffer(string: "+\($0)\r\n")) })
    }
}

extension Command.Handler {
    /// Wraps the handler so that it also answers `HELP`, if the command has subcommands.
    func answeringHelp(of command: String) -> Command.Handler {
        guard !Subcommand.all(of: command).isEmpty else { return self }
        switch self {
        case .data(let run):
            return .data { arguments, transaction in try Subcommand.help(arguments) ?? run(arguments, &transaction) }
        case .client(let run):
            return .client { arguments, client in
                if let reply = try Subcommand.help(arguments) { return reply }
                return try run(arguments, client)
            }
        case .server, .script, .publish: preconditionFailure("\(command) cannot have subcommands")
        }
    }
}
