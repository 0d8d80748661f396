import GyreBase
import GyreExecutor
import GyreMessages
import GyreRedis
import NIOCore

/// The `CLIENT` subcommands that inspect or affect connections.
extension RedisConnection {
    /// `CLIENT INFO`, `LIST`, `KILL` and `UNBLOCK`.
    func reply(aboutClients arguments: Arguments) throws(ReplyError) -> Reply? {
        if arguments.keyword(1) == "INFO" { return .text(self.line) }
        try self.needAdministrator("client \(arguments.shown(1, 7).lowercased())")
        if arguments.keyword(1) == "UNBLOCK" { return try self.unblock(arguments) }
        let all = self.shell.connections.all.compactMap {
            if case .resp(let connection) = $0 { connection } else { nil }
        }
        guard arguments.keyword(1) == "LIST" else { return try self.kill(all, arguments) }
        let shown: [RedisConnection]
        switch (arguments.keyword(2), arguments.count) {
        case (nil, _): shown = all
        case ("TYPE", 4): shown = try Self.filter(all, ofType: arguments, 3)
        case ("ID", 4...):
            let ids = Set(arguments.from(3).map { UInt64(String(buffer: $0)) })
            guard !ids.contains(nil) else { throw ReplyError("ERR Invalid client ID") }
            shown = all.filter { ids.contains($0.client.state.number) }
        default: throw .syntax
        }
        return .text(shown.sorted { $0.client.state.number < $1.client.state.number }.map(\.line).joined())
    }

    private static func filter(_ all: [RedisConnection], ofType arguments: Arguments, _ index: Int) throws(ReplyError)
        -> [RedisConnection]
    {
        switch arguments.keyword(index) {
        case "NORMAL": all.filter { !$0.client.isSubscribed }
        case "PUBSUB": all.filter { $0.client.isSubscribed }
        case "MASTER", "REPLICA", "SLAVE": []
        default: throw ReplyError("ERR Unknown client type '\(arguments.shown(index, 64))'")
        }
    }

    private func filter(_ all: [RedisConnection], ofUser arguments: Arguments, _ index: Int) throws(ReplyError)
        -> [RedisConnection]
    {
        let name = arguments[index]
        guard name == Login.standardUser || self.shell.accessSnapshot.loggedName(name) != nil else {
            throw ReplyError("ERR No such user '\(arguments.shown(index, 64))'")
        }
        return all.filter { ($0.access.requester.user?.bytes ?? Login.standardUser) == name }
    }

    private func filter(_ all: [RedisConnection], olderThan arguments: Arguments, _ index: Int) throws(ReplyError)
        -> [RedisConnection]
    {
        guard let seconds = try? arguments.integer(index) else {
            throw ReplyError("ERR maxage is not an integer or out of range")
        }
        guard seconds > 0 else { throw ReplyError("ERR maxage should be greater than 0") }
        let now = self.shell.now.instant
        return all.filter { now.since($0.openedAt).wholeMilliseconds / 1_000 >= seconds }
    }

    private var address: String { self.context?.remoteAddress?.text ?? "" }

    /// The client's line in `CLIENT LIST`. It has all fields of Redis 7.4, because libraries rely on them. Fields that
    /// do not apply are 0 or -1.
    private var line: String {
        let (client, state, now) = (self.client, self.client.state, self.shell.now.instant)
        let (channels, patterns, shards) = client.subscriptionCounts
        let flags =
            [(client.isMonitor, "O"), (client.isSubscribed, "P"), (state.queue != nil, "x"), (client.isBlocked, "b")]
            .filter(\.0).map(\.1).joined() + client.trackingFlags
        let input = self.parser.bufferedBytes + self.backlog.bytes
        let output = self.answerBytes + (self.context?.pendingBytes ?? 0)
        let fields: KeyValuePairs<String, any CustomStringConvertible> = [
            "id": state.number, "addr": self.address, "laddr": self.context?.localAddress?.text ?? "", "fd": -1,
            "name": String(buffer: state.name), "age": now.since(self.openedAt).wholeMilliseconds / 1_000,
            "idle": now.since(client.last.at).wholeMilliseconds / 1_000, "flags": flags.isEmpty ? "N" : flags,
            "db": state.database,
            "sub": channels, "psub": patterns, "ssub": shards, "multi": state.queue?.count ?? -1,
            "watch": state.watchedKeyCount, "qbuf": input,
            "qbuf-free": 0,
            "argv-mem": client.requests.bytes, "multi-mem": 0, "rbs": 0, "rbp": 0, "obl": 0, "oll": 0, "omem": output,
            "tot-mem": input + client.requests.bytes + output, "events": "r", "cmd": client.lastCommandName,
            "user": self.access.requester.user.map { "\($0)" } ?? "default", "redir": client.trackingRedirect,
            "resp": state.version.rawValue, "lib-name": state.library.name, "lib-ver": state.library.version,
        ]
        return fields.map { "\($0)=\($1)" }.joined(separator: " ") + "\n"
    }

    private func unblock(_ arguments: Arguments) throws(ReplyError) -> Reply {
        let (id, how) = (try arguments.integer(2), arguments.keyword(3) ?? "TIMEOUT")
        guard how == "TIMEOUT" || how == "ERROR" else {
            throw ReplyError("ERR CLIENT UNBLOCK reason should be TIMEOUT or ERROR")
        }
        guard let client = UInt64(exactly: id).flatMap(self.shell.redis.client(numbered:)), client.isBlocked else {
            return .integer(0)
        }
        client.unblock(with: how == "ERROR" ? .error("UNBLOCKED client unblocked via CLIENT UNBLOCK") : .nullArray)
        return .integer(1)
    }

    /// `CLIENT KILL`, with either an address or pairs of filter and value.
    private func kill(_ all: [RedisConnection], _ arguments: Arguments) throws(ReplyError) -> Reply? {
        var found = all
        var skipsCaller = arguments.count > 3
        if arguments.count == 3 {
            found = found.filter { $0.address == String(buffer: arguments[2]) }
            guard !found.isEmpty else { throw ReplyError("ERR No such client") }
        }
        for index in stride(from: 2, to: arguments.count > 3 ? arguments.count : 0, by: 2) {
            guard index + 1 < arguments.count else { throw .syntax }
            let value = String(buffer: arguments[index + 1])
            switch arguments.keyword(index) {
            case "ID":
                guard let id = UInt64(value), id > 0 else { throw ReplyError("ERR client-id should be greater than 0") }
                found = found.filter { $0.client.state.number == id }
            case "ADDR": found = found.filter { $0.address == value }
            case "LADDR": found = found.filter { $0.context?.localAddress?.text == value }
            case "TYPE": found = try Self.filter(found, ofType: arguments, index + 1)
            case "USER": found = try self.filter(found, ofUser: arguments, index + 1)
            case "MAXAGE": found = try self.filter(found, olderThan: arguments, index + 1)
            case "SKIPME":
                guard ["yes", "no"].contains(value.lowercased()) else { throw .syntax }
                skipsCaller = value.lowercased() == "yes"
            default: throw .syntax
            }
        }
        if skipsCaller { found = found.filter { $0 !== self } }
        self.client.reply(arguments.count == 3 ? .ok : .count(found.count))
        for connection in found { connection.endAfterReplies() }
        return nil
    }
}
