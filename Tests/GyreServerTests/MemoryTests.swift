import GyreMembership
import GyreRedis
import GyreWire
import NIOCore
import TestRedis
import TestServer
import Testing

@testable import GyreServer

@Suite("Memory that clients take", .timeLimit(.minutes(2)))
struct MemoryTests {
    @Test("has one limit for all, beside which others are served, and comes back")
    func isBounded() async throws {
        let mebibyte = 1 << 20
        var limits = ShellLimits()
        limits.memoryMax = 64 * mebibyte
        func servesRedis(_ options: inout ServerOptions) { options.resp = PeerAddress(host: "127.0.0.1", port: 0) }
        try await TestServer.with(limits: limits, servesRedis) { test in
            let port = try #require(test.server.resp).port
            let other = try RedisSocket(port: port)
            #expect(try other.ask("SET", "short", "x") == .simple("OK"))
            let keys = (0..<24).map { Array("key\($0)".utf8) }
            for key in keys {
                try other.send(RedisSocket.command([Array("SET".utf8), key, [UInt8](repeating: 1, count: mebibyte)]))
                #expect(try other.receive() == .simple("OK"))
            }
            // They want 288 MiB together, and take nothing of it.
            let readers = try (0..<12).map { _ in try RedisSocket(port: port, receiveBytes: 4_096) }
            for reader in readers { try reader.send(RedisSocket.command([Array("MGET".utf8)] + keys)) }
            var most = 0
            for _ in 0..<100 {
                most = max(most, test.server.memory.used)
                #expect(try other.ask("GET", "short") == .bulk(ByteBuffer(string: "x")))
                try await Task.sleep(for: .milliseconds(20))
            }
            #expect((48 * mebibyte...100 * mebibyte).contains(most), "\(most)")
            var (whole, refused) = (0, 0)
            for reader in readers {
                switch try reader.receive() {
                case .array(let values):
                    #expect(values.allSatisfy { $0.bytesExpected > mebibyte })
                    whole += 1
                case .error(let text):
                    #expect(text.hasPrefix("OVERLOADED"))
                    refused += 1
                default: Issue.record("no such answer")
                }
            }
            #expect(whole >= 1 && refused >= 1, "\(whole) were answered, \(refused) refused")
            for _ in 0..<1_000 where test.server.memory.used > mebibyte { try await Task.sleep(for: .milliseconds(20)) }
            #expect(test.server.memory.used <= mebibyte)
        }
    }

    @Test("counts frames that are not whole yet")
    func unfinishedFrames() async throws {
        var limits = ShellLimits()
        limits.memoryMax = 32 << 20
        try await TestServer.with(limits: limits) { test in
            let sockets = try (0..<8).map { _ in try RawSocket(port: test.port) }
            let begun = forgedHeader(kind: 0x10, length: 32 << 20) + [UInt8](repeating: 0, count: 24 << 20)
            var taken = 0
            for socket in sockets {
                _ = try socket.introduce()
                if (try? socket.send(begun)) != nil { taken += 1 }
            }
            #expect(taken >= 2)
            #expect((24 << 20...56 << 20).contains(test.server.memory.used))
            withExtendedLifetime(sockets) {}
        }
    }

    @Test(
        "and the caches take three eighths of a limit by default",
        arguments: [(64, 16, 8), (104, 26, 13), (256, 64, 32), (1_024, 256, 128), (8_192, 2_048, 1_024)])
    func defaults(limit: Int, memory: Int, cache: Int) {
        #expect(SystemMemory.defaultMemoryBytes(limit: limit << 20) == memory << 20)
        #expect(SystemMemory.defaultCacheBytes(memoryBytes: memory << 20, limit: limit << 20) == cache << 20)
    }

    @Test("that is set low does not shrink the caches of a large machine")
    func lowSetting() {
        #expect(SystemMemory.defaultCacheBytes(memoryBytes: 32 << 20, limit: 8 << 30) == 128 << 20)
    }

    @Test("is a part of what the control group allows")
    func groups() {
        func limit(_ files: [String: String]) -> Int? { SystemMemory.groupLimit { files[$0] } }
        #expect(limit([:]) == nil)
        #expect(limit(["/proc/self/cgroup": "0::/\n", "/sys/fs/cgroup/memory.max": "max\n"]) == nil)
        let nested = [
            "/proc/self/cgroup": "0::/system.slice/gyre.service\n",
            "/sys/fs/cgroup/system.slice/gyre.service/memory.max": "max\n",
            "/sys/fs/cgroup/system.slice/memory.max": "4294967296\n",
        ]
        #expect(limit(nested) == 4 << 30)
        let old = [
            "/proc/self/cgroup": "12:cpu,cpuacct:/docker/1\n3:memory:/docker/1\n",
            "/sys/fs/cgroup/memory/memory.limit_in_bytes": "536870912\n",
        ]
        #expect(limit(old) == 512 << 20)
    }
}
