import GyreAdmin
import GyreClient
import GyreRedis
import GyreReports
import TestRedis
import TestServer
import Testing

@Suite("The largest keys")
struct LargestKeysTests {
    @Test("are named with type and size, as they grow, shrink and go")
    func largest() async throws {
        try await TestServer.withResp { test in
            let socket = try RedisSocket(port: test.resp)
            let client = try GyreClient(nodes: [test.address])
            func shown(_ count: Int = 10) async throws -> [String] {
                let found = try await LargestKeys.gather(client, count: count, timeout: .seconds(5))
                #expect(found.warnings == [])
                return found.keys.map { "\(String(decoding: $0.key, as: UTF8.self)) \($0.type) \($0.bytes / 10_000)" }
            }
            let part = String(repeating: "x", count: 10_000)
            _ = try socket.ask("SET", "small", "v")
            #expect(try await shown() == [])
            _ = try socket.ask("SET", "text", part + part + part)
            _ = try socket.ask("HSET", "hash", "field", part)
            // Most of its journal lies apart from its record.
            for _ in 0..<5 { _ = try socket.ask("RPUSH", "jobs", part) }
            #expect(try await shown() == ["jobs list 5", "text string 3", "hash hash 1"])
            _ = try socket.ask("DEL", "jobs")
            _ = try socket.ask("SET", "text", "v")
            #expect(try await shown() == ["hash hash 1"])
            try socket.send(RedisSocket.command([Array("SET".utf8), [0xFF], Array((part + part).utf8)]))
            _ = try socket.receive()
            let line = try await LargestKeys.gather(client, count: 1, timeout: .seconds(5)).json.line
            #expect(line.hasPrefix(#"{"keys":[{"bucket":"redis","key_base64":"/w==","type":"string","bytes":200"#))
            #expect(line.hasSuffix(#","near_limit":false}],"warnings":[]}"#))
            await client.close()
        }
    }
}
