import GyreBase
import GyreMessages
import GyreSimulator
import Testing

/// A large cluster does not repeat its offers to every node, so silence is detected by the membership protocol.
@Suite("Sentinel failover in a large cluster")
struct LargeSentinelTests {
    private static let hosts = (1...60).map { "10.0.1.\($0)" }
    private let cluster: RedisCluster

    init() throws {
        self.cluster = try .large()
        for node in RedisCluster.largeNodes { self.cluster.beginSentinel(node) }
        try self.cluster.pass(.milliseconds(3_200))
    }

    private func connections(to node: Int, _ command: String) throws -> [SimConnection] {
        let connections = Self.hosts.map { host in
            let connection = self.cluster.begin(command, at: node)
            connection.localHost = host
            return connection
        }
        try self.cluster.pass(.milliseconds(10))
        return connections
    }

    /// By host, the node that `node` names; -1 where it does not reply.
    private func named(by node: Int) throws -> [Int] {
        try self.connections(to: node, "SENTINEL get-master-addr-by-name shop").map { connection in
            defer { connection.close() }
            return Int(connection.take().suffix(2)) ?? -1
        }
    }

    @Test func onlyTheHostsOfALostNodeMove() throws {
        let before = try self.named(by: 0)
        try #require(before.contains(3) && before.contains(5) && before.contains(8))
        try self.checkNewLink(before)
        try self.expectFailover(from: 3, within: .milliseconds(50)) { try self.cluster.kill(3) }
        let listeners = try self.connections(to: 5, "SUBSCRIBE +switch-master")
        try self.expectFailover(from: 5, within: .seconds(8)) { self.cluster.isolate([5]) }
        // The node that is cut off must not call the clients of other nodes to itself.
        let calls = listeners.count { $0.take().contains(/h \d+ h 7005/) }
        #expect(calls == 0)
        #expect(try Set(self.named(by: 5)) == [-1])
    }

    /// No offer changes, so only the new link can make the two nodes send theirs at once.
    private func checkNewLink(_ before: [Int]) throws {
        // The first `SENTINEL` command has changed all offers.
        try self.cluster.pass(.seconds(1))
        _ = self.cluster.takeRedisMessages()
        try self.cluster.closeLink(0, 8)
        #expect(try !self.named(by: 0).contains(8))
        try self.cluster.awaitLinks(of: 0)
        try self.cluster.pass(.milliseconds(20))
        #expect(try self.named(by: 0) == before && self.named(by: 8) == before)

        // Format 21 has the flags 4, for a node that sends no beats, and 8, which asks for the receiver's offer.
        let offers: Set<[UInt8]> = [[2, 7, 1, 0x68, 0x1B, 0x58], [2, 15, 1, 0x68, 0x1B, 0x58]]
        #expect(Set(self.cluster.takeBytes(sentBy: 0, of: RedisMessage.offer)) == offers)
    }

    private func expectFailover(from lost: Int, within span: TimeSpan, fault: () throws -> Void) throws {
        let before = try self.named(by: 0)
        let listeners = try self.connections(to: 0, "SUBSCRIBE +switch-master")
        for listener in listeners { #expect(listener.take().hasSuffix(" :1")) }
        try fault()
        try self.cluster.pass(span)
        let after = try self.named(by: 0)
        #expect(zip(before, after).allSatisfy { $0 == lost ? $1 != lost && $1 >= 0 : $0 == $1 })
        #expect(try self.named(by: 1) == after && self.named(by: 11) == after)
        for (listener, (old, new)) in zip(listeners, zip(before, after)) {
            let switches = (old == new ? [] : ["$18 shop", "$22 mymaster"]).map {
                "*3 $7 message $14 +switch-master \($0) h \(7_000 + old) h \(7_000 + new)"
            }
            #expect(listener.take() == switches.joined(separator: " "))
            listener.close()
        }
    }
}
