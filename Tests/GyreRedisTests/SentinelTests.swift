import GyreBase
import GyreMessages
import GyreSimulator
import NIOCore
import Testing

@Suite("Every node answers as a Sentinel")
struct SentinelTests {
    private static let hosts = (1...30).map { "10.0.1.\($0)" }
    private let cluster: RedisCluster

    init() throws {
        self.cluster = try RedisCluster(nodes: 4)
        for node in 0..<4 { self.cluster.beginSentinel(node) }
        try self.cluster.wait(.seconds(4))
    }

    private func connections(to node: Int, from hosts: [String] = Self.hosts, _ command: String) throws
        -> [SimConnection]
    {
        let all = hosts.map { host in
            let connection = self.cluster.connect(node)
            connection.localHost = host
            connection.send([command])
            return connection
        }
        try self.cluster.wait(.milliseconds(1))
        return all
    }

    /// By host, the node that `node` names; -1 where it does not reply.
    private func named(by node: Int, for hosts: [String] = Self.hosts) throws -> [Int] {
        try self.connections(to: node, from: hosts, "SENTINEL get-master-addr-by-name shop").map {
            Int($0.take().suffix(1)) ?? -1
        }
    }

    private func listeners(at node: Int) throws -> [SimConnection] {
        let all = try self.connections(to: node, "SUBSCRIBE +switch-master")
        for connection in all { _ = connection.take() }
        return all
    }

    private func switches(_ before: [Int], _ after: [Int]) -> [String] {
        zip(before, after).map { old, new in
            (old == new ? [] : ["$18 shop", "$22 mymaster"])
                .map { "*3 $7 message $14 +switch-master \($0) h 700\(old) h 700\(new)" }.joined(separator: " ")
        }
    }

    @Test func allNodesAgreeAndSpreadTheHosts() throws {
        let hosts = (0..<400).map { "10.0.\($0 / 200).\($0 % 200)" }
        let named = try self.named(by: 0, for: hosts)
        for node in 0..<4 {
            #expect(try self.named(by: node, for: hosts.map { "::ffff:" + $0 }) == named)
            #expect((70...130).contains(named.count { $0 == node }))
        }
    }

    @Test(arguments: [("kill", 50), ("stop", 50), ("cut", 3_200), ("leave", 600)] as [(String, Int64)])
    func onlyTheHostsOfALostNodeMove(how: String, milliseconds: Int64) throws {
        let before = try self.named(by: 0)
        let listeners = try (how == "kill" ? [0, 1] : [0, 3]).map(self.listeners)
        switch how {
        case "kill": try self.cluster.kill(3)
        case "stop": self.cluster.beginStopping(3)
        case "cut": self.cluster.isolate([3])
        default: try self.cluster.beginLeaving(3)
        }
        try self.cluster.wait(.milliseconds(milliseconds))
        let heard = listeners.map { $0.map { $0.take() } }
        let after = try self.named(by: 0)
        #expect(before.contains(3) && zip(before, after).allSatisfy { $0 == 3 ? (0..<3).contains($1) : $0 == $1 })
        #expect(try self.named(by: 1) == after && self.named(by: 2) == after)
        for one in heard { #expect(one == self.switches(before, after)) }
    }

    @Test func aNodeThatIsCutOffNamesNobodyUntilItIsBack() throws {
        let before = try self.named(by: 3)
        self.cluster.isolate([3])
        for _ in 0..<4 {
            try self.cluster.wait(.milliseconds(2_200))
            #expect(try Set(self.named(by: 3)) == [-1])
        }
        #expect(
            try self.cluster.ask(self.cluster.connect(3), ["SENTINEL MASTER shop"]).contains("s_down,o_down,master"))
        self.cluster.isolate([])
        try self.cluster.wait(.seconds(15))
        #expect(try self.named(by: 3) == before && self.named(by: 0) == before)
    }

    @Test func aNodeGetsItsHostsBackWhenItHasServedForAWhile() throws {
        let before = try self.named(by: 0)
        try self.cluster.kill(3)
        try self.cluster.wait(.milliseconds(100))
        let (without, listeners) = (try self.named(by: 0), try self.listeners(at: 0))
        try self.cluster.start(3)
        self.cluster.beginSentinel(3)
        try self.cluster.wait(.seconds(2))
        #expect(try self.named(by: 0) == without && self.named(by: 3) == without)
        try self.cluster.wait(.seconds(3))
        #expect(listeners.map { $0.take() } == self.switches(without, before))
    }

    @Test func nobodyIsSentWhereItCannotConnect() throws {
        self.cluster.beginSentinel(2, host: nil)
        self.cluster.beginSentinel(3, host: "127.0.0.1")
        try self.cluster.wait(.seconds(1))
        #expect(try Set(self.named(by: 0)) == [0, 1])
        #expect(try Set(self.named(by: 0, for: (1...30).map { "127.0.0.\($0)" })) == [0, 1, 3])
    }

    @Test(arguments: [false, true]) func patternsHearOfSwitchesOnlyWhereSentinelsAreUsed(isUsed: Bool) throws {
        let listeners = try self.connections(to: 0, "PSUBSCRIBE *")
        if isUsed { _ = try self.named(by: 1) }
        try self.cluster.wait(.milliseconds(50))
        try self.cluster.kill(3)
        try self.cluster.wait(.milliseconds(50))
        #expect(listeners.contains { $0.take().contains("+switch-master") } == isUsed)
    }

    @Test(arguments: [
        "+reboot", "+sdown", "-sdown", "+odown", "+slave", "+sentinel", "+slave-reconf-done", "+replica-reconf-done",
        "+elected-leader", "+role-change", "switch-master", "failover-end-for-timeout",
    ])
    func clientsCannotAnnounceOtherEvents(channel: String) throws {
        try converse(
            "PUBLISH \(channel) x -> -ERR clients cannot publish on the reserved channel \(channel)", in: self.cluster)
    }

    @Test(arguments: ["+15550100", "-1", "reboot", "+rebooted"])
    func otherChannelsWithASignAreFree(channel: String) throws {
        try converse("PUBLISH \(channel) x -> :0", in: self.cluster)
    }

    @Test func clientsCannotAnnounceASwitch() throws {
        let listeners = try self.listeners(at: 0)
        try converse(
            "PUBLISH +switch-master x -> -ERR clients cannot publish on the reserved channel +switch-master",
            in: self.cluster)
        #expect(listeners[0].take() == "")
    }

    @Test func offersKeepTheirBytes() throws {
        let cluster = try RedisCluster(nodes: 2)
        let bytes: [UInt8] = [2, 1, 1, 0x68, 0x1B, 0x58]
        cluster.beginSentinel(0)
        try cluster.wait(.seconds(4))
        #expect(cluster.takeBodies(of: RedisMessage.offer).last?.bytes == bytes)
        for count in 0...bytes.count {
            cluster.receive(.offer(ByteBuffer(bytes: bytes.prefix(count))), at: 0)
            let others = try cluster.ask(cluster.connect(), ["SENTINEL SENTINELS shop"])
            #expect(others.contains("$2 ip $1 h $4 port $4 7000") == (count == bytes.count))
        }
    }

    @Test func valkeyNamesAndHealthChecksAreAnswered() throws {
        let connection = self.cluster.connect(1)
        let synonyms = [
            "PRIMARIES": "MASTERS", "PRIMARY shop": "MASTER shop",
            "GET-PRIMARY-ADDR-BY-NAME shop": "GET-MASTER-ADDR-BY-NAME shop",
        ]
        for (new, old) in synonyms {
            let reply = try self.cluster.ask(connection, ["SENTINEL \(new)"])
            #expect(try reply.hasPrefix("*") && reply == self.cluster.ask(connection, ["SENTINEL \(old)"]))
        }
        try converse(
            """
            SENTINEL MYID -> $16 \(self.cluster.id(of: 1))
            SENTINEL CKQUORUM shop -> +OK 4 usable Sentinels. Quorum and failover authorization can be reached
            SENTINEL CKQUORUM other -> -ERR No such master with that name
            """, in: self.cluster, on: connection)
    }

    @Test func otherNamesAreUnknown() throws {
        try converse(
            """
            SENTINEL GET-MASTER-ADDR-BY-NAME other | SENTINEL MASTER other -> *-1 -ERR No such master with that name
            SENTINEL REPLICAS mymaster | SENTINEL SLAVES shop | ROLE -> *0 *0 *3 $6 master :0 *0
            """, in: self.cluster)
    }
}
