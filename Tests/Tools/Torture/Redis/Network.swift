import Foundation
import Glibc
import TestProcess

/// Cuts between nodes that leave connections open. Needs root, and a network of this program's own.
///
/// Each node runs as a user of its own, so that its packets have an address of their own. Clients come from 127.0.0.1 and reach all.
struct Network {
    /// The table of routes that leads nowhere.
    private static let sink = 99
    private let cluster: TestCluster

    static func host(_ node: Int) -> String { "127.0.0.\(11 + node)" }
    static func user(_ node: Int) -> Int { 40_001 + node }

    init(_ cluster: TestCluster) async throws {
        self.cluster = cluster
        let networks = try ["self", "\(getppid())"].map {
            try FileManager.default.destinationOfSymbolicLink(atPath: "/proc/\($0)/ns/net")
        }
        try demand(networks[0] != networks[1], "cuts change routes; start it with `unshare --net`")
        try await self.ip(["link set lo up", "rule add pref 1000 lookup local", "rule del pref 0"])
        // A blackhole route would tell the sender; a device that nobody listens to does not.
        try await self.ip(["link add sink type veth peer name void", "link set sink arp off up", "link set void up"])
        try "1".write(toFile: "/proc/sys/net/ipv4/conf/sink/route_localnet", atomically: false, encoding: .utf8)
        try await self.ip(["route add 127.0.0.0/8 dev sink table \(Self.sink)"])
        // The last one is the spare node.
        for node in 0...cluster.addresses.count {
            let (host, user, table) = (Self.host(node), Self.user(node), 100 + node)
            try await self.ip([
                "addr add \(host)/8 dev lo", "route add local 127.0.0.0/8 dev lo src \(host) table \(table)",
                "rule add pref 500 uidrange \(user)-\(user) lookup \(table)",
            ])
        }
    }

    /// Loses all packets between the two sides for that long.
    func cut(_ left: [Int], from right: [Int], for duration: Duration) async throws {
        try await self.cut(left, from: right) { try await Task.sleep(for: duration) }
    }

    /// Loses them while `body` runs.
    func cut(_ left: [Int], from right: [Int], during body: () async throws -> Void) async throws {
        let pairs = left.flatMap { one in right.flatMap { [(one, $0), ($0, one)] } }
        let rules = pairs.map { "pref 100 from \(Self.host($0)) to \(Self.host($1)) lookup \(Self.sink)" }
        try await self.ip(rules.map { "rule add \($0)" })
        try await body()
        try await self.ip(rules.map { "rule del \($0)" })
    }

    private func ip(_ lines: [String]) async throws {
        let file = self.cluster.directory + "/ip"
        try lines.map { $0 + "\n" }.joined().write(toFile: file, atomically: false, encoding: .utf8)
        let process = try ChildProcess(
            "/usr/bin/env", ["ip", "-batch", file], out: file + ".out", error: file + ".err")
        let code = try await process.ended()
        try demand(code == 0, "ip ended with \(code); see \(file).err")
    }
}
