import GyreBase
import GyreClient
import GyreMembership
import GyreMessages
import GyreRedis
import GyreSecurity
import GyreWire
import NIOCore
import TestRedis
import TestServer
import Testing

@testable import GyreServer

/// Users over the native protocol, the socket of the owner and Redis, on a real node.
@Suite(.timeLimit(.minutes(2))) struct AccessServerTests {
    private func owner(_ test: TestServer) throws -> GyreClient {
        var options = ClientOptions()
        options.timeout = .seconds(5)
        return try GyreClient(nodes: [try #require(test.server.socket)], options: options)
    }

    private func change(
        _ client: GyreClient, _ name: String, _ changes: [UserChange], isNew: Bool = false
    ) async throws {
        _ = try await client.call(.admin(.access(.change(try UserName(name), changes, mustBeNew: isNew))))
    }

    private func grant(_ text: String) throws -> UserChange { .grant(try #require(Grant(text: text))) }

    /// A node with the users `ops`, who may do everything, and `shop`, who may use the bucket `carts` and the databases, and access on.
    private func withUsers(_ body: (TestServer, GyreClient, String) async throws -> Void) async throws {
        func servesRedis(_ options: inout ServerOptions) { options.resp = PeerAddress(host: "127.0.0.1", port: 0) }
        try await TestServer.with(servesRedis) { test in
            let owner = try self.owner(test)
            let secret = SecretText.make()
            let stored = UserChange.addSecret(try StoredSecret(hashing: secret))
            try await self.change(owner, "ops", [stored, try self.grant("read,write,list,admin:*")], isNew: true)
            try await self.change(
                owner, "shop", [stored, try self.grant("read,write:carts"), try self.grant("read:redis")], isNew: true)
            _ = try await owner.call(.admin(.access(.setMode(.on))))
            do { try await body(test, owner, secret) } catch {
                await owner.close()
                throw error
            }
            await owner.close()
        }
    }

    private func client(_ test: TestServer, _ user: String?, _ secret: String) throws -> GyreClient {
        var options = ClientOptions()
        options.timeout = .seconds(5)
        options.login = user.map { ClientLogin(user: $0, secret: secret) }
        return try GyreClient(nodes: [test.address], options: options)
    }

    /// What an answer says, in a line.
    private func ask(_ socket: RedisSocket, _ words: String...) throws -> String {
        try socket.send(RedisSocket.command(words.map { Array($0.utf8) }))
        return switch try socket.receive() {
        case .simple(let text): text.description
        case .error(let text): text
        case .integer(let number): "\(number)"
        case .bulk(let bytes): String(buffer: bytes)
        case .null: "nothing"
        case .map(let pairs): "\(pairs.count) pairs"
        case let answer: "\(answer)"
        }
    }

    @Test func whatIsRelayedNeedsThePermissionsOfWhatItAsks() async throws {
        try await self.withUsers { test, owner, secret in
            let me = try await owner.gatherStatus().reports[0].me
            let shop = try self.client(test, "shop", secret)
            let unknown = AdminRequest.inquire(Inquiry(topic: 200, body: ByteBuffer()))
            for request in [unknown, .cut(.view(1, .compare(partition: 0, .leaves(mask: 1)))), .repairCancel(id: 1)] {
                let error = await #expect(throws: GyreError.self) { try await shop.call(.admin(.relay(me, request))) }
                #expect(error?.isDenied == true)
            }
            let error = await #expect(throws: GyreError.self) { try await owner.call(.admin(.relay(me, unknown))) }
            #expect(error?.message.contains("does not support this request") == true)
            await shop.close()
        }
    }

    @Test func aNodeMayAskEverybodyFromItsFirstStartOn() async throws {
        func asksAll(_ options: inout ServerOptions) { options.leastAccess = .on }
        try await TestServer.with(asksAll) { test in
            let stranger = try self.client(test, nil, "")
            var error = await #expect(throws: GyreError.self) { try await stranger.get(bucket: "b", key: "k") }
            #expect(error?.isDenied ?? false)
            let owner = try self.owner(test)
            error = await #expect(throws: GyreError.self) { try await owner.call(.admin(.access(.setMode(.off)))) }
            #expect(error?.message.contains("this node was started with --auth on") ?? false)
            let secret = SecretText.make()
            try await self.change(
                owner, "ops", [.addSecret(try StoredSecret(hashing: secret)), try self.grant("read:b")], isNew: true)
            let ops = try self.client(test, "ops", secret)
            #expect(try await ops.get(bucket: "b", key: "k").siblings.isEmpty)
            for client in [stranger, owner, ops] { await client.close() }
        }
    }

    @Test func aUserMayDoWhatItWasGrantedAndNothingElse() async throws {
        try await self.withUsers { test, owner, secret in
            let shop = try self.client(test, "shop", secret)
            try await shop.put(bucket: "carts", key: "ada", value: "apples")
            #expect(try await shop.get(bucket: "carts", key: "ada", as: String.self) == "apples")
            var error = await #expect(throws: GyreError.self) { try await shop.get(bucket: "prices", key: "apples") }
            #expect(error?.isDenied ?? false)
            error = await #expect(throws: GyreError.self) { try await shop.setBucket("carts", [.reads(.one)]) }
            #expect(error?.isDenied ?? false)
            let nobody = try self.client(test, nil, "")
            error = await #expect(throws: GyreError.self) { try await nobody.get(bucket: "carts", key: "ada") }
            #expect(error?.isDenied ?? false)
            let wrong = try self.client(test, "shop", SecretText.make())
            error = await #expect(throws: GyreError.self) { try await wrong.get(bucket: "carts", key: "ada") }
            #expect(error?.isDenied ?? false, "\(error?.description ?? "")")
            // Without a secret, and whatever the mode is.
            try await owner.put(bucket: "prices", key: "apples", value: "3")
            for client in [shop, nobody, wrong] { await client.close() }
        }
    }

    @Test func timedConnectionsOfADisabledUserEndWithinASecond() async throws {
        try await self.withUsers { test, owner, secret in
            let socket = try RedisSocket(port: try #require(test.server.resp).port)
            #expect(try self.ask(socket, "AUTH", "shop", secret) == "OK")
            #expect(try self.ask(socket, "GET", "k") == "nothing")
            try await self.change(owner, "shop", [.disable])
            // The bound is the promise under test.
            let end = ContinuousClock.now + .seconds(1)
            var isOpen = true
            while isOpen, ContinuousClock.now < end { isOpen = (try? self.ask(socket, "GET", "k")) == "nothing" }
            #expect(!isOpen)
        }
    }

    @Test func whoDisablesItselfIsToldThatItWorked() async throws {
        try await self.withUsers { test, owner, secret in
            try await self.change(
                owner, "ann", [.addSecret(try StoredSecret(hashing: secret)), try self.grant("admin:*")], isNew: true)
            let ann = try self.client(test, "ann", secret)
            try await self.change(ann, "ann", [.disable])
            await ann.close()
            let again = try self.client(test, "ann", secret)
            let error = await #expect(throws: GyreError.self) { try await self.change(again, "ann", [.enable]) }
            #expect(error?.isDenied ?? false)
            await again.close()
        }
    }

    @Test func redisClientsAreAskedWhoTheyAre() async throws {
        try await self.withUsers { test, _, secret in
            let port = try #require(test.server.resp).port
            let socket = try RedisSocket(port: port)
            #expect(try self.ask(socket, "GET", "k") == "NOAUTH Authentication required.")
            #expect(try self.ask(socket, "AUTH", "x").hasPrefix("WRONGPASS"))
            #expect(try self.ask(socket, "AUTH", "shop", secret) == "OK")
            #expect(try self.ask(socket, "ACL", "WHOAMI") == "shop")
            #expect(try self.ask(socket, "SET", "k", "v").hasPrefix("NOPERM"))
            #expect(try self.ask(socket, "SET", "k", "v", "GET").hasPrefix("NOPERM"))
            #expect(try self.ask(socket, "SCAN", "0").hasPrefix("NOPERM"))
            #expect(try self.ask(socket, "ACL", "USERS").hasPrefix("NOPERM"))
            #expect(try self.ask(socket, "RESET") == "RESET")
            #expect(try self.ask(socket, "PING") == "NOAUTH Authentication required.")
            #expect(try self.ask(socket, "AUTH", "ops", secret) == "OK")
            #expect(try self.ask(socket, "ACL", "SETUSER", "ann", "on", ">pass word", "~*", "+@read") == "OK")
            #expect(try self.ask(socket, "ACL", "SETUSER", "ann", "nopass").hasPrefix("ERR"))
            let ann = try RedisSocket(port: port)
            #expect(try self.ask(ann, "HELLO", "3", "AUTH", "ann", "pass word") == "7 pairs")
            #expect(try self.ask(ann, "GET", "k") == "nothing")
            #expect(try self.ask(ann, "DEL", "k").hasPrefix("NOPERM"))
            #expect(try self.ask(socket, "ACL", "DELUSER", "ann") == "1")
        }
    }

    @Test func keyPatternsHoldInTransactionsOfTheSwiftClient() async throws {
        try await self.withUsers { test, owner, secret in
            let rules = UserRules(keys: [.init(ByteBuffer(string: "mine:*"))])
            try await self.change(owner, "shop", [try self.grant("write:redis"), .setRules(rules, was: UserRules())])
            let shop = try self.client(test, "shop", secret)
            func commit(_ keys: String...) async throws {
                let names = try keys.map {
                    try ObjectName(bucket: ByteBuffer(string: "redis"), key: ByteBuffer(string: $0))
                }
                let writes = names.map { ClientCommit.Write($0, value: ByteBuffer(string: "v")) }
                _ = try await shop.call(.admin(.transact(ClientCommit(reads: [], writes: writes))))
            }
            try await commit("mine:1", "mine:2")
            let error = await #expect(throws: GyreError.self) { try await commit("mine:3", "other") }
            #expect(error?.isDenied ?? false)
            #expect(try await owner.get(bucket: "redis", key: "mine:3").siblings.isEmpty)
            await shop.close()
        }
    }

    @Test func noCommandReachesIntoADatabaseThatIsNotItsUsers() async throws {
        try await self.withUsers { test, owner, secret in
            try await self.change(owner, "shop", [try self.grant("read,write:redis")])
            let socket = try RedisSocket(port: try #require(test.server.resp).port)
            #expect(try self.ask(socket, "AUTH", "shop", secret) == "OK")
            #expect(try self.ask(socket, "SET", "k", "v") == "OK")
            #expect(try self.ask(socket, "COPY", "k", "l", "DB", "0") == "1")
            #expect(try self.ask(socket, "COPY", "k", "k", "REPLACE", "DB", "1").hasPrefix("NOPERM"))
            for script in ["redis.pcall('COPY', 'k', 'k', 'DB', 1)", "redis.call('SELECT', 1) redis.pcall('GET', 'k')"]
            {
                #expect(try self.ask(socket, "EVAL", script, "0").hasPrefix("NOPERM"))
            }
            #expect(try self.ask(socket, "MULTI") == "OK")
            for database in ["1", "99"] {
                #expect(try self.ask(socket, "SELECT", database) == "QUEUED")
                #expect(try self.ask(socket, "GET", "k").hasPrefix("NOPERM"))
            }
            #expect(try self.ask(socket, "EXEC").hasPrefix("EXECABORT"))
            #expect(try self.ask(socket, "GET", "k") == "v")
        }
    }
}
