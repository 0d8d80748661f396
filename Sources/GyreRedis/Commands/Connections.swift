import GyreBase
import GyreExecutor
import NIOCore

/// Commands that manage the connection.
enum Connections {
    private static let first: Command.Flags = [.noScript, .anytime, .fast, .noAuth]

    static let commands: [Command] = [
        Command("ping", arity: -1, [.fast, .whileSubscribed], keys: .none) { arguments, _ in
            guard arguments.count <= 2 else { throw ReplyError.arity(arguments) }
            return arguments.count == 2 ? .bulk(arguments[1]) : .simple("PONG")
        },
        Command("echo", arity: 2, [.anytime, .fast], keys: .none) { arguments, _ in .bulk(arguments[1]) },
        .client("select", arity: 2, [.anytime, .fast]) { arguments, client in
            client.state.select(try arguments.database(1))
            return .ok
        },
        .client("auth", arity: -2, [Self.first, .noMulti]) { arguments, client in
            guard arguments.count <= 3 else { throw ReplyError.syntax }
            let user = arguments.count == 3 ? arguments[1] : Login.standardUser
            return try client.connection?.run(.login(Login(user: user, secret: arguments[arguments.count - 1])))
        },
        .client("hello", arity: -1, [Self.first, .noMulti], run: Self.hello),
        .client("quit", arity: -1, [Self.first, .notQueued, .whileSubscribed]) { _, client in
            client.reply(.ok)
            client.connection?.endAfterReplies()
            return nil
        },
        .client("reset", arity: 1, [Self.first, .notQueued, .whileSubscribed]) { _, client in
            client.state.reset()
            client.unsubscribeFromAll()
            client.endTracking()
            _ = try client.connection?.run(.logOut)
            return .simple("RESET")
        },
        Command(
            "client", arity: -2, .container,
            refine: { arguments, flags in
                let subcommand = arguments.keyword(1)
                // Refused after `MULTI`, because they would take effect only after the transaction's reads.
                if subcommand == "TRACKING" || subcommand == "CACHING" { flags.insert(.noMulti) }
                if subcommand == "TRACKING" { flags.insert(.needsGrant) }
            },
            handler: .client(Self.client)),
        .client("command", arity: -1, [.anytime, .container]) { arguments, _ in try CommandTable.describe(arguments) },
    ]

    /// `HELLO [2|3 [AUTH user password] [SETNAME name]]`. Earlier commands are answered in the protocol version in
    /// which they were sent.
    @Sendable private static func hello(_ arguments: Arguments, _ client: Client) throws -> Reply? {
        var version = client.state.version
        if arguments.count > 1 {
            let number = try arguments.integer(
                1, atLeast: .min, or: "ERR Protocol version is not an integer or out of range")
            guard let known = ProtocolVersion(rawValue: Int(number)) else {
                throw ReplyError("NOPROTO unsupported protocol version")
            }
            version = known
        }
        var (name, login, index) = (ByteBuffer?.none, Login?.none, 2)
        while let option = arguments.keyword(index) {
            switch option {
            case "AUTH" where index + 2 < arguments.count:
                login = Login(user: arguments[index + 1], secret: arguments[index + 2])
                index += 3
            case "SETNAME" where index + 1 < arguments.count:
                name = try Self.clientName(arguments[index + 1])
                index += 2
            default: throw ReplyError("ERR Syntax error in HELLO option '\(arguments.shown(index, 64))'")
            }
        }
        guard var login else { return client.state.welcome(version, name) }
        (login.version, login.name) = (version, name)
        return try client.connection?.run(.login(login))
    }

    @Sendable private static func client(_ arguments: Arguments, _ client: Client) throws -> Reply? {
        switch (arguments.keyword(1), arguments.count) {
        case ("ID", 2): return .count(client.state.number)
        case ("GETNAME", 2): return client.state.name.readableBytes == 0 ? .null : .bulk(client.state.name)
        case ("SETNAME", 3): client.state.name = try Self.clientName(arguments[2])
        case ("SETINFO", 4):
            guard let isName = try? arguments.isFirst(of: ("LIB-NAME", "LIB-VER"), at: 2) else {
                throw ReplyError("ERR Unrecognized option '\(arguments.shown(2, 64))'")
            }
            let text = String(buffer: try Self.clientName(arguments[3], called: arguments.shown(2, 8)))
            if isName { client.state.library.name = text } else { client.state.library.version = text }
        case ("NO-EVICT", 3), ("NO-TOUCH", 3): _ = try arguments.isFirst(of: ("ON", "OFF"), at: 2)
        case ("MAINT_NOTIFICATIONS", 3...): try ClusterCommands.chooseNotifications(arguments, client)
        case ("REPLY", 3): try client.state.chooseReplies(arguments.keyword(2))
        case ("TRACKING", 3...): return try client.setTracking(arguments)
        case ("CACHING", 3): try client.chooseCaching(arguments.keyword(2))
        case ("GETREDIR", 2): return .integer(client.trackingRedirect)
        case ("TRACKINGINFO", 2): return client.trackingInfo
        case ("INFO", 2), ("LIST", _), ("KILL", 3...), ("UNBLOCK", 3...4):
            return try client.connection?.run(.clients(arguments))
        default: throw ReplyError.subcommand(arguments)
        }
        return .ok
    }

    /// Validates a name and returns a copy, so that it does not keep the receive buffer alive.
    private static func clientName(_ name: ByteBuffer, called what: String = "Client names") throws -> ByteBuffer {
        guard name.readableBytes <= 255, name.readableBytesView.allSatisfy({ (33...126).contains($0) }) else {
            throw ReplyError("ERR \(what) cannot contain spaces, newlines or special characters.")
        }
        return ByteBuffer(bytes: name.readableBytesView)
    }
}

/// Commands that query the server. Most are answered by the server process instead of the node.
enum Server {
    static let commands: [Command] = [
        Command("time", arity: 1, [.anytime, .fast], keys: .none) { _, transaction in
            let now = transaction.time.milliseconds
            return .array([.text("\(now / 1_000)"), .text("\(now % 1_000 * 1_000)")])
        },
        .client("info", arity: -1, .anytime) { try $1.connection?.run(.info($0.from(1))) },
        .client("acl", arity: -2, [.noMulti, .container]) { try $1.connection?.run(.acl($0.from(1))) },
        Command(
            "slowlog", arity: -2, .container, refine: { if $0.keyword(1) == "RESET" { $1.insert(.admin) } },
            handler: .client { try $1.service.slowLog.reply(to: $0, from: $1) }),
        // Libraries turn notifications on by themselves, so `CONFIG SET` does not require `admin`.
        Command(
            "config", arity: -2, .container,
            refine: { arguments, flags in
                if arguments.keyword(1) == "SET" { flags.insert(.needsGrant) }
                if arguments.keyword(1) == "RESETSTAT" { flags.insert(.admin) }
            },
            handler: .client(Self.config)),
        .client("latency", arity: -2, .container) { arguments, client in
            switch arguments.keyword(1) {
            case "HISTOGRAM": return client.statistics.histograms(arguments)
            // Redis replies like this when its latency monitor is off, as it is by default.
            case "LATEST", "HISTORY": return .array([])
            case "RESET": return .integer(0)
            case "DOCTOR":
                return .text("Gyre has no latency monitor. Use LATENCY HISTOGRAM, SLOWLOG or 'gyre status'.\n")
            default: throw ReplyError.subcommand(arguments)
            }
        },
        // Tools send `MODULE LIST` to find out whether commands such as `JSON.GET` are available.
        .client("module", arity: -2, .container) { arguments, _ in
            guard arguments.keyword(1) == "LIST", arguments.count == 2 else { throw ReplyError.subcommand(arguments) }
            return .array([])
        },
        ClusterCommands.cluster,
    ]

    @Sendable private static func config(_ arguments: Arguments, _ client: Client) throws -> Reply? {
        switch (arguments.keyword(1), arguments.count) {
        case ("GET", 3...66): return try client.connection?.run(.settings(arguments.from(2)))
        case ("GET", 67...): throw ReplyError("ERR CONFIG GET accepts at most 64 patterns")
        case ("RESETSTAT", 2): return try client.connection?.run(.resetStatistics)
        case ("SET", 4...):
            try Configuration.set(arguments, client)
            return .ok
        default: throw ReplyError.subcommand(arguments)
        }
    }
}
