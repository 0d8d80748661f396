import GyreBase
import GyreCausality
import GyreExecutor
import GyreMessages
import NIOCore

/// `FUNCTION`: the libraries whose functions `FCALL` runs.
enum Functions {
    /// The maximum number of libraries in one `FUNCTION RESTORE`.
    private static let restoredMax = 16_384

    static let command = Command(
        "function", arity: -2, .container,
        refine: { arguments, flags in
            switch arguments.keyword(1) {
            // A function runs with its caller's rights, so changing functions requires write access to every key.
            case "LOAD", "RESTORE": flags.formUnion([.notIsolated, .write, .allDatabases, .denyOOM])
            case "DELETE", "FLUSH": flags.formUnion([.notIsolated, .write, .allDatabases])
            default: flags.insert(.needsGrant)
            }
        }, handler: .client(Self.run))

    @Sendable private static func run(_ arguments: Arguments, _ client: Client) throws -> Reply? {
        switch (arguments.keyword(1), arguments.count) {
        case ("LOAD", 3...): try Self.load(arguments, client)
        case ("RESTORE", 3...4): try Self.restore(arguments, client)
        case ("DELETE", 3):
            let mayRepeat = client.state.cluster.isOn
            Self.change(arguments, client) { key, _ in
                guard let old = try FunctionCatalog(&key).library(arguments[2]) else {
                    if mayRepeat { return .ok }
                    throw ReplyError("ERR Library not found")
                }
                try FunctionCatalog.replace([old], with: [], in: &key)
                return .ok
            }
        case ("FLUSH", 2...3):
            guard [nil, "SYNC", "ASYNC"].contains(arguments.keyword(2)) else {
                throw ReplyError("ERR FUNCTION FLUSH only supports SYNC|ASYNC option")
            }
            Self.change(arguments, client) { key, _ in
                key.remove()
                return .ok
            }
        case ("LIST", _): try Self.list(arguments, client)
        case ("DUMP", 2):
            Self.show(arguments, client) { libraries in
                var encoder = RDBEncoder()
                for library in libraries { encoder.add(library: library.code) }
                return .bulk(encoder.payload)
            }
        case ("STATS", 2): Self.stats(arguments, client)
        case ("KILL", 2): return Scripting.kill(for: client)
        default:
            throw ReplyError(
                "ERR unknown subcommand or wrong number of arguments for '\(arguments.shown(1, 64))'. Try FUNCTION HELP."
            )
        }
        return nil
    }

    // MARK: - Changing

    /// Changes the `FunctionCatalog`. `body` receives its key, and `libraries` with their functions registered.
    private static func change(
        _ arguments: Arguments, _ client: Client, adding libraries: [FunctionLibrary] = [],
        _ body: @escaping @Sendable (inout KeyState, [FunctionLibrary]) throws -> Reply
    ) {
        let (store, call) = (client.service.functions, client.call(Self.command, arguments))
        let bytes = libraries.reduce(arguments.keptBytes) { $0 + $1.code.readableBytes }
        client.enter(KeyAccess(.update, []), .other, bytes: bytes) { done in
            guard !libraries.isEmpty else { return store.change(for: call, done) { try body(&$0, []) } }
            store.register(libraries, for: call.user.name, fail: done) { libraries in
                store.change(for: call, done) { try body(&$0, libraries) }
            }
        }
    }

    private static func load(_ arguments: Arguments, _ client: Client) throws {
        if let other = (2..<arguments.count - 1).first(where: { arguments.keyword($0) != "REPLACE" }) {
            throw ReplyError("ERR Unknown option given: \(arguments.shown(other, 64))")
        }
        let library = try FunctionLibrary(arguments[arguments.count - 1], hash: client.service.host.hash)
        // Accept a repeated load, because a cluster client sends it to every node, and all nodes share one catalog.
        let mayRepeat = client.state.cluster.isOn
        Self.change(arguments, client, adding: [library]) { key, libraries in
            if mayRepeat, try FunctionCatalog(&key).library(library.name)?.code == library.code {
                return .bulk(library.name)
            }
            guard try arguments.count > 3 || FunctionCatalog(&key).library(library.name) == nil else {
                throw ReplyError("ERR Library '\(String(buffer: library.name))' already exists")
            }
            try FunctionCatalog.add(libraries, to: &key)
            return .bulk(library.name)
        }
    }

    private static func restore(_ arguments: Arguments, _ client: Client) throws {
        let policy = arguments.keyword(3) ?? "APPEND"
        guard ["APPEND", "REPLACE", "FLUSH"].contains(policy) else {
            throw ReplyError("ERR Wrong restore policy given, value should be either FLUSH, APPEND or REPLACE.")
        }
        let libraries = try Self.texts(in: arguments[2]).map { try FunctionLibrary($0, hash: client.service.host.hash) }
        let mayRepeat = client.state.cluster.isOn
        Self.change(arguments, client, adding: libraries) { key, libraries in
            // Change a copy, so that an error leaves the catalog unchanged.
            var changed = key
            if policy == "FLUSH" { changed.remove() }
            if policy == "REPLACE" {
                let old = try libraries.compactMap { try FunctionCatalog(&changed).library($0.name) }
                try FunctionCatalog.replace(old, with: [], in: &changed)
            }
            for library in libraries {
                if mayRepeat, try FunctionCatalog(&changed).library(library.name)?.code == library.code { continue }
                guard try FunctionCatalog(&changed).library(library.name) == nil else {
                    throw ReplyError("ERR Library \(String(buffer: library.name)) already exists")
                }
                try FunctionCatalog.add([library], to: &changed)
            }
            key = changed
            return .ok
        }
    }

    private static func texts(in payload: ByteBuffer) throws -> [ByteBuffer] {
        guard var input = try? RDBDecoder(payload: payload).input else {
            throw ReplyError("ERR DUMP payload version or checksum are wrong")
        }
        var (texts, room) = ([ByteBuffer](), Collection.bytesMax)
        while try input.has(1) {
            guard try input.byte() == RDBOpcode.library.rawValue else {
                throw ReplyError("ERR given type is not a function")
            }
            guard texts.count < Self.restoredMax, let text = try input.string(bytesMax: room) else {
                throw ReplyError(
                    "TOOLARGE a FUNCTION RESTORE payload is limited to \(Self.restoredMax) libraries and "
                        + "\(Collection.bytesMax >> 20) MiB")
            }
            texts.append(text)
            room -= text.readableBytes
        }
        return texts
    }

    // MARK: - Showing

    private static func show(_ arguments: Arguments, _ client: Client, _ reply: @escaping ([FunctionLibrary]) -> Reply)
    {
        let service = client.service
        client.enter(KeyAccess(.read, []), .other, bytes: arguments.keptBytes, values: 128) { done in
            service.functions.read({ reply(try $0.libraries()) }) { result in
                do {
                    let reply = try result.get()
                    done(service.memory.refusal(ofReply: reply.bytesExpected) ?? reply)
                } catch { done(Reply(thrown: error)) }
            }
        }
    }

    private static func map(_ fields: [(String, Reply)]) -> Reply { .map(fields.map { (.text($0), $1) }) }

    private static func list(_ arguments: Arguments, _ client: Client) throws {
        var (hasCode, pattern, index) = (false, GlobPattern?.none, 2)
        while let option = arguments.keyword(index) {
            if option == "WITHCODE", !hasCode {
                hasCode = true
            } else if option == "LIBRARYNAME", pattern == nil {
                index += 1
                guard index < arguments.count else { throw ReplyError("ERR library name argument was not given") }
                pattern = try GlobPattern(arguments[index].lowercased)
            } else {
                throw ReplyError("ERR Unknown argument \(arguments.shown(index, 64))")
            }
            index += 1
        }
        Self.show(arguments, client) { libraries in
            .array(
                libraries.filter { pattern?.matches($0.name.lowercased) ?? true }.map { library in
                    var fields: [(String, Reply)] = [("library_name", .bulk(library.name)), ("engine", .text("LUA"))]
                    fields.append(("functions", .array(library.functions.map(Self.description))))
                    if hasCode { fields.append(("library_code", .bulk(library.code))) }
                    return Self.map(fields)
                })
        }
    }

    private static func description(_ function: FunctionLibrary.Function) -> Reply {
        let flags = FunctionLibrary.Function.flagNames.enumerated().filter { function.flags >> $0.offset & 1 == 1 }
        return Self.map([
            ("name", .bulk(function.name)), ("description", .value(function.description)),
            ("flags", .set(flags.map { .simple($0.element) })),
        ])
    }

    private static func stats(_ arguments: Arguments, _ client: Client) {
        let (service, user) = (client.service, client.user)
        Self.show(arguments, client) { libraries in
            let isAdmin = user.rights()?.isAdmin ?? true
            let functions = service.host.runningScripts.filter { $0.session.source.function != nil }
            let running = functions.first { isAdmin || $0.session.user == user.name }.map {
                let (script, name) = ($0.session.script, Reply.value($0.session.source.function))
                let words: [Reply] = [
                    .text(script.isReadOnly ? "fcall_ro" : "fcall"), name, .text("\(script.keys.count)"),
                ]
                return Self.map([
                    ("name", name), ("command", .array(words + (script.keys + script.arguments).map(Reply.bulk))),
                    ("duration_ms", .count($0.elapsed.wholeMilliseconds)),
                ])
            }
            let counts = Self.map([
                ("libraries_count", .count(libraries.count)),
                ("functions_count", .count(libraries.reduce(0) { $0 + $1.functions.count })),
            ])
            return Self.map([("running_script", running ?? .null), ("engines", Self.map([("LUA", counts)]))])
        }
    }
}
