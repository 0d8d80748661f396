import Glibc
import GyreClient
import GyreMembership
import GyreMessages
import GyreRedis
import GyreServer
import NIOCore
import TestRedis
import TestServer
import Testing

/// Lines of a conversation: what is asked, and the answer.
private typealias Lines = [([String], Reply)]

private func arity(_ name: String) -> Reply { .error("ERR wrong number of arguments for '\(name)' command") }

private func error(_ text: String) -> Reply { .error("ERR \(text)") }

private let ok = Reply.simple("OK")
private let one = Reply.integer(1)
private let zero = Reply.integer(0)

/// Asks every line and compares.
private func converse(_ port: UInt16, _ lines: Lines) throws {
    let socket = try RedisSocket(port: port)
    for (arguments, answer) in lines {
        try socket.send(RedisSocket.command(arguments.map { Array($0.utf8) }))
        #expect(try socket.receive() == answer, "\(arguments)")
    }
}

extension Reply {
    /// The text of a bulk string; empty for anything else.
    var text: String { if case .bulk(let bytes) = self { String(buffer: bytes) } else { "" } }
}

extension TestServer {
    /// The port of the Redis protocol.
    var resp: UInt16 { self.server.resp?.port ?? 0 }

    /// Runs `body` against a fresh node that serves Redis clients.
    static func withResp(
        limits: ShellLimits = ShellLimits(), socketThreads: Int? = nil, _ body: (TestServer) async throws -> Void
    ) async throws {
        try await TestServer.with(
            limits: limits,
            {
                $0.resp = PeerAddress(host: "127.0.0.1", port: 0)
                $0.socketThreads = socketThreads
            }, body)
    }

    /// Runs `body` against two nodes that serve Redis clients and both keep all keys.
    static func withTwoNodes(_ body: (TestServer, TestServer) async throws -> Void) async throws {
        func two(_ options: inout ServerOptions) {
            options.resp = PeerAddress(host: "127.0.0.1", port: 0)
            (options.replicas, options.reads, options.writes) = (2, 1, 2)
        }
        try await Self.with(two) { first in
            let second = try await Self.start {
                two(&$0)
                $0.name = "second"
                $0.seeds = [first.server.listen]
            }
            // One node can reach the other a few milliseconds before the reverse is true.
            for node in [first, second] {
                let socket = try RedisSocket(port: node.resp)
                while case .error = try socket.ask("SET", "ready", "yes") {
                    try await Task.sleep(for: .milliseconds(20))
                }
            }
            try await body(first, second)
            try await second.stop()
        }
    }

    /// Runs `body` against a node that serves Redis clients and needs another one for every read and write, which `body` can silence
    /// for some seconds. There is a value under `k`. With three `nodes` only writes need it.
    static func withSilentReplica(
        limits: ShellLimits = ShellLimits(), inFlightMax: Int = 16_384, nodes: Int = 2, isRedisStrict: Bool? = nil,
        _ body: (TestServer, _ silence: (_ seconds: Double) -> Void) async throws -> Void
    ) async throws {
        func three(_ options: inout ServerOptions) {
            options.resp = PeerAddress(host: "127.0.0.1", port: 0)
            (options.replicas, options.reads, options.writes) = (3, 2, nodes)
            options.inFlightMax = inFlightMax
            options.isRedisStrict = isRedisStrict
        }
        try await TestServer.with(limits: limits, three) { first in
            var others: [TestServer] = []
            for number in 2...nodes {
                others.append(
                    try await TestServer.start {
                        three(&$0)
                        $0.name = number == 2 ? "second" : "third"
                        $0.seeds = [first.server.listen]
                    })
            }
            let socket = try RedisSocket(port: first.resp)
            for _ in 0..<1_500 {
                if try socket.ask("SET", "k", "v") == ok { break }
                try await Task.sleep(for: .milliseconds(20))
            }
            let loop = try await others[0].server.makeLocalClient().loop
            do { try await body(first) { seconds in loop.execute { usleep(UInt32(seconds * 1e6)) } } } catch {
                for other in others { try await other.stop() }
                throw error
            }
            for other in others { try await other.stop() }
        }
    }
}

@Suite("A Redis client", .serialized)
struct RedisCommandTests {
    @Test("talks about the connection and the server")
    func conversation() async throws {
        try await TestServer.withResp { test in
            let socket = try RedisSocket(port: test.resp)
            #expect(try socket.ask("PING") == .simple("PONG"))
            #expect(try socket.ask("PING", "x") == .text("x"))
            #expect(try socket.ask("PING", "x", "y") == arity("ping"))
            #expect(try socket.ask("ECHO", "x") == .text("x"))
            #expect(try socket.ask("CLIENT", "GETNAME") == .null)
            #expect(try socket.ask("CLIENT", "SETNAME", "me") == ok)
            #expect(try socket.ask("CLIENT", "SETNAME", "a b") != ok)
            #expect(try socket.ask("CLIENT", "GETNAME") == .text("me"))
            #expect(try socket.ask("CLIENT", "SETINFO", "lib-name", "x") == ok)
            #expect(try socket.ask("CLIENT", "NO-EVICT", "on") == ok)
            #expect(try socket.ask("CLIENT", "ID") == one)
            #expect(try socket.ask("COMMAND", "DOCS") == .array([]))
            guard case .integer(let count) = try socket.ask("COMMAND", "COUNT"),
                case .array(let commands) = try socket.ask("COMMAND")
            else { return #expect(Bool(false)) }
            #expect(count > 60 && commands.count == Int(count))
            #expect(try socket.ask("HELLO", "4") == .error("NOPROTO unsupported protocol version"))
            guard case .error = try socket.ask("CONFIG", "SET", "a", "b"),
                case .error = try socket.ask("CLIENT", "KILL")
            else { return #expect(Bool(false)) }
            #expect(try socket.ask("SELECT", "2") == ok)
            #expect(try socket.ask("RESET") == .simple("RESET"))
            #expect(try socket.ask("CLIENT", "GETNAME") == .null)
            #expect(try socket.ask("QUIT") == ok)
            #expect(try socket.isClosed())
        }
    }

    @Test("is let in as the default user with any password, and as nobody else")
    func users() async throws {
        let refusal = Reply.error("WRONGPASS invalid username-password pair or user is disabled.")
        try await TestServer.withResp { test in
            try converse(
                test.resp,
                [
                    (["AUTH", "default", "x"], ok), (["AUTH", "x"], ok), (["AUTH", "ada", "x"], refusal),
                    (["AUTH", "default", "x", "y"], error("syntax error")),
                    (["HELLO", "3", "AUTH", "ada", "x"], refusal),
                    (["HELLO", "3", "AUTH", "default"], error("Syntax error in HELLO option 'AUTH'")),
                ])
            let socket = try RedisSocket(port: test.resp)
            guard case .map(let facts) = try socket.ask("HELLO", "3", "AUTH", "default", "x", "SETNAME", "me") else {
                return #expect(Bool(false))
            }
            #expect(facts.contains { $0 == (.text("role"), .text("master")) })
            #expect(try socket.ask("CLIENT", "GETNAME") == .text("me"))
        }
    }

    @Test("reads in INFO what it decides by, in the sections that it names")
    func information() async throws {
        try await TestServer.withResp { test in
            let socket = try RedisSocket(port: test.resp)
            func information(_ sections: String...) throws -> [String] {
                try socket.send(RedisSocket.command((["INFO"] + sections).map { Array($0.utf8) }))
                return try socket.receive().text.split(separator: "\r\n", omittingEmptySubsequences: false)
                    .map(String.init)
            }
            #expect(try information("replication").prefix(2) == ["# Replication", "role:master"])
            #expect(try information("nothing") == [""])
            #expect(try information("keyspace") == ["# Keyspace", ""])
            // Not by `MSET`: a transaction replies at its decision, a moment before the store counts its keys.
            for key in ["a", "b"] { #expect(try socket.ask("SET", key, "1") == ok) }
            #expect(
                try information("Keyspace", "CLUSTER")
                    == ["# Cluster", "cluster_enabled:0", "", "# Keyspace", "db0:keys=2,expires=0,avg_ttl=0", ""])
            let all = try information()
            let wanted = [
                "gyre_version:\(gyreVersion)", "redis_mode:standalone", "arch_bits:64", "tcp_port:\(test.resp)",
                "loading:0", "maxmemory_policy:noeviction", "role:master", "cluster_enabled:0", "# CPU",
            ]
            for line in wanted { #expect(all.contains(line), "\(line)") }
            for line in all where !line.isEmpty && !line.hasPrefix("#") { #expect(line.contains(":"), "\(line)") }
            let sections = Set(try information("everything").filter { $0.hasPrefix("#") })
            #expect(sections.subtracting(all) == ["# Commandstats", "# Latencystats"])
            #expect(sections.isSuperset(of: all.filter { $0.hasPrefix("#") }))
        }
    }

    @Test("reads in INFO that the node is loading until it takes reads and writes")
    func loading() async throws {
        // The node is the first seed and nobody is at the second, so it waits before it founds a cluster alone.
        func seekNobody(_ options: inout ServerOptions) {
            options.resp = PeerAddress(host: "127.0.0.1", port: 0)
            let own = PeerAddress(host: "127.0.0.1", port: 2)
            options.advertise = own
            options.seeds = [own, PeerAddress(host: "127.0.0.1", port: 1)]
        }
        try await TestServer.with(seekNobody) { test in
            let socket = try RedisSocket(port: test.resp)
            func persistence() throws -> String { try socket.ask("INFO", "persistence").text }
            #expect(try persistence().contains("loading:1"))
            for _ in 0..<3_000 {
                if try socket.ask("SET", "k", "v") == ok { break }
                try await Task.sleep(for: .milliseconds(10))
            }
            #expect(try socket.ask("GET", "k") == .text("v"))
            #expect(try persistence().contains("loading:0"))
        }
    }

    @Test("reads the settings that it asks for by any number of patterns")
    func settings() async throws {
        func pairs(_ texts: String...) -> Reply { .array(texts.map { .text($0) }) }
        try await TestServer.withResp { test in
            try converse(
                test.resp,
                [
                    (["CONFIG", "GET", "save"], pairs("save", "")), (["CONFIG", "GET", "nothing"], .array([])),
                    (
                        ["CONFIG", "GET", "databases", "MaxMemory*", "notify-keyspace-events", "timeout"],
                        pairs(
                            "databases", "16", "maxmemory", "0", "maxmemory-policy", "noeviction",
                            "notify-keyspace-events", "", "timeout", "0")
                    ),
                    (["CONFIG", "GET", "proto-max-bulk-len"], pairs("proto-max-bulk-len", "41943040")),
                    (["CONFIG", "GET", "appendonly", "port"], pairs("appendonly", "yes", "port", "\(test.resp)")),
                ])
        }
    }

    @Test("gets the shapes of RESP3 after HELLO 3 and those of RESP2 before and after")
    func versions() async throws {
        try await TestServer.withResp { test in
            let socket = try RedisSocket(port: test.resp)
            try socket.send("GET", "no")
            try socket.send("HELLO", "3", "SETNAME", "me")
            #expect(try socket.receive() == .null)
            guard case .map(let facts) = try socket.receive() else { return #expect(Bool(false)) }
            #expect(facts.contains { $0 == (.text("proto"), .integer(3)) })
            #expect(try socket.ask("CLIENT", "GETNAME") == .text("me"))
            #expect(try socket.ask("GET", "no") == .null)
            #expect(try socket.ask("CONFIG", "GET", "save") == .map([(.text("save"), .text(""))]))
            guard case .array = try socket.ask("HELLO", "2") else { return #expect(Bool(false)) }
            #expect(try socket.ask("CONFIG", "GET", "save") == .array([.text("save"), .text("")]))
        }
    }

    @Test("is answered in the version that was chosen when it asked, also while answers wait")
    func versionsInPipelines() async throws {
        try await TestServer.withResp { test in
            let socket = try RedisSocket(port: test.resp)
            // The put waits for the disk, so that the rest waits for the put.
            let first = [["SET", "a", "1"], ["GET", "no"], ["HELLO", "3"]]
            try socket.send(first.flatMap { RedisSocket.command($0.map { Array($0.utf8) }) })
            #expect(try socket.receive() == .simple("OK"))
            #expect(try socket.receiveLine() == "$-1")
            guard case .map = try socket.receive() else { return #expect(Bool(false)) }
            let second = [["SET", "a", "1"], ["GET", "no"], ["RESET"], ["GET", "no"]]
            try socket.send(second.flatMap { RedisSocket.command($0.map { Array($0.utf8) }) })
            #expect(try socket.receive() == .simple("OK"))
            #expect(try socket.receiveLine() == "_")
            #expect(try socket.receive() == .simple("RESET"))
            #expect(try socket.receiveLine() == "$-1")
        }
    }

    @Test("of several that race with SET NX GET is told by nil that it won, and the others by the winner's value")
    func setNewRace() async throws {
        try await TestServer.withResp { test in
            let sockets = try (0..<8).map { _ in try RedisSocket(port: test.resp) }
            for round in 0..<40 {
                for (index, socket) in sockets.enumerated() {
                    try socket.send("SET", "lock\(round)", "\(index)", "NX", "GET", "EX", "60")
                }
                let answers = try sockets.map { try $0.receive() }
                let winners = answers.indices.filter { answers[$0] == .null }
                #expect(winners.count == 1, "round \(round)")
                guard winners.count == 1, let winner = winners.first else { return }
                #expect(answers.indices.allSatisfy { $0 == winner || answers[$0] == .text("\(winner)") })
                #expect(try sockets[0].ask("GET", "lock\(round)") == .text("\(winner)"))
            }
        }
    }

    @Test("sees siblings and contexts of any bucket by GYRE.GET and GYRE.PUT")
    func siblings() async throws {
        try await TestServer.withResp { test in
            let socket = try RedisSocket(port: test.resp)
            guard case .array(let nothing) = try socket.ask("GYRE.GET", "carts", "ada") else {
                return #expect(Bool(false))
            }
            #expect(nothing[1] == .array([]))
            for value in ["apples", "pears"] {
                guard case .bulk = try socket.ask("GYRE.PUT", "carts", "ada", value) else {
                    return #expect(Bool(false))
                }
            }
            guard case .array(let both) = try socket.ask("GYRE.GET", "carts", "ada"), case .bulk(let context) = both[0],
                case .array(let siblings) = both[1]
            else { return #expect(Bool(false)) }
            #expect(siblings.count == 2)
            let text = String(buffer: context)
            guard case .bulk = try socket.ask("GYRE.PUT", "carts", "ada", "both", text),
                case .array(let merged) = try socket.ask("GYRE.GET", "carts", "ada"), case .array(let left) = merged[1],
                case .array(let sibling) = left[0]
            else { return #expect(Bool(false)) }
            #expect(left.count == 1 && sibling[0] == .text("both") && sibling[1] == .text(""))
            guard case .error = try socket.ask("GYRE.PUT", "carts", "eve", "v", text),
                case .error = try socket.ask("GYRE.PUT", "carts", "ada", "v", "nonsense"),
                case .error = try socket.ask("GYRE.GET", "", "k")
            else { return #expect(Bool(false)) }
            // What a Redis client sees of siblings in its own bucket is the latest.
            for value in ["first", "second"] { _ = try socket.ask("GYRE.PUT", "redis", "k", value) }
            #expect(try socket.ask("GET", "k") == .text("second"))
            #expect(try socket.ask("DEL", "k") == one)
            #expect(try socket.ask("GET", "k") == .null)
            let client = try GyreClient(nodes: [test.address])
            #expect(try await client.bucket("redis").conflicts == .lww)
            #expect(try await client.bucket("redis:15").conflicts == .lww)
            #expect(try await client.bucket("redis:16").conflicts == .siblings)
            await client.close()
        }
    }
}
