import Foundation
import TestSocket
import Testing

@Suite("TCP keepalive", .serialized, .showsNodeLogs)
struct KeepAliveTests {
    /// Seconds to the first probe of each established connection with `port` at the given end, from proc_net(5).
    private static func timers(_ port: UInt16, isLocal: Bool) throws -> [Int] {
        let table = try FileHandle(forReadingFrom: URL(fileURLWithPath: "/proc/net/tcp")).readToEnd() ?? Data()
        return String(decoding: table, as: UTF8.self).split(separator: "\n").compactMap { line in
            let fields = line.split(separator: " ")
            guard fields.count > 5, fields[3] == "01", fields[5].hasPrefix("02:"),
                UInt16(fields[isLocal ? 1 : 2].suffix(4), radix: 16) == port
            else { return nil }
            return Int(fields[5].dropFirst(3), radix: 16).map { $0 / 100 }
        }
    }

    @Test(
        "probes after five minutes, on each listener and on links to peers",
        arguments: ["listen", "resp", "http", "peer"])
    func fiveMinutes(_ kind: String) async throws {
        let node = try await ServedNode.start(["--resp", "127.0.0.1:0", "--http", "127.0.0.1:0"])
        let port = node.port(kind == "peer" ? "listen" : kind)
        let peer = kind == "peer" ? try await ServedNode.start(["--name", "n2", "--seed", node.address]) : nil
        let client = kind == "peer" ? nil : try TestSocket(port: port, waitSeconds: 20)
        var timers: [Int] = []
        // While bytes are on their way, the table shows another timer.
        for _ in 0..<600 where timers.isEmpty {
            try await Task.sleep(for: .milliseconds(50))
            timers = try Self.timers(port, isLocal: peer == nil)
        }
        #expect(!timers.isEmpty && timers.allSatisfy { (240...300).contains($0) }, "\(timers)")
        withExtendedLifetime((node, peer, client)) {}
    }
}
