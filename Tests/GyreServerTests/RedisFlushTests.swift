import GyreClient
import GyreRedis
import NIOCore
import TestRedis
import TestServer
import Testing

@Suite("FLUSHDB and FLUSHALL")
struct RedisFlushTests {
    private static let ok = Reply.simple("OK")

    /// How many keys a database has.
    private static func size(_ socket: RedisSocket, _ database: Int) throws -> Reply {
        #expect(try socket.ask("SELECT", "\(database)") == Self.ok)
        return try socket.ask("DBSIZE")
    }

    @Test("delete one database or all sixteen, and no other bucket")
    func delete() async throws {
        try await TestServer.withResp { test in
            let socket = try RedisSocket(port: test.resp)
            for database in [0, 1, 15] {
                #expect(try socket.ask("SELECT", "\(database)") == Self.ok)
                for key in 0..<100 { #expect(try socket.ask("SET", "k\(key)", "v") == Self.ok) }
            }
            _ = try socket.ask("GYRE.PUT", "redis:16", "k", "v")
            #expect(try Self.size(socket, 1) == .integer(100))
            #expect(try socket.ask("FLUSHDB") == Self.ok)
            #expect(try Self.size(socket, 1) == .integer(0) && Self.size(socket, 0) == .integer(100))
            #expect(try socket.ask("FLUSHALL", "SYNC") == Self.ok)
            #expect(try Self.size(socket, 0) == .integer(0) && Self.size(socket, 15) == .integer(0))
            let client = try GyreClient(nodes: [test.address])
            #expect(try await client.keys(bucket: "redis:16").names.count == 1)
            await client.close()
        }
    }

    @Test("keep their place among the commands of a connection, and hold up no other one")
    func order() async throws {
        try await TestServer.withResp { test in
            let socket = try RedisSocket(port: test.resp)
            try socket.send("SET", "a", "1")
            try socket.send("FLUSHDB")
            try socket.send("SET", "b", "2")
            try socket.send("GET", "a")
            try socket.send("GET", "b")
            for answer in [Self.ok, Self.ok, Self.ok, .null, .bulk(ByteBuffer(string: "2"))] {
                #expect(try socket.receive() == answer)
            }
        }
    }

    @Test("with ASYNC answer at once, delete what was there, and nothing that is written behind the answer")
    func async() async throws {
        try await TestServer.withResp { test in
            let socket = try RedisSocket(port: test.resp)
            for key in 0..<3_000 { try socket.send("SET", "old\(key)", "v") }
            for _ in 0..<3_000 { #expect(try socket.receive() == Self.ok) }
            #expect(try socket.ask("FLUSHDB", "ASYNC") == Self.ok)
            for key in 0..<100 { #expect(try socket.ask("SETNX", "new\(key)", "v") == .integer(1)) }
            for _ in 0..<1_500 {
                if try socket.ask("DBSIZE") == .integer(100) { break }
                try await Task.sleep(for: .milliseconds(20))
            }
            #expect(try socket.ask("DBSIZE") == .integer(100))
        }
    }
}
