import GyreBase
import GyreMessages
import GyreRedis
import GyreSimulator
import NIOCore
import Testing

@Suite("Nodes answer Redis Cluster clients")
struct ClusterModeTests {
    private static let keyCount = 12
    private let cluster: RedisCluster

    /// Node 0 takes its slots first.
    init() throws {
        self.cluster = try RedisCluster(nodes: 4)
        for node in 0..<4 { self.cluster.beginSentinel(node, clusterSupport: node == 0 ? .redirect : .off) }
        try self.cluster.wait(.seconds(1))
        for node in 1..<4 { self.cluster.beginSentinel(node, clusterSupport: .redirect) }
        try self.cluster.wait(.seconds(4))
        try self.cluster.ask(self.cluster.connect(1), ["GYRE.STANDALONE"] + (0..<Self.keyCount).map { "SET k\($0) v" })
    }

    private func ask(_ node: Int, _ commands: String...) throws -> String {
        try self.cluster.ask(self.cluster.connect(node), commands)
    }

    /// The node of each slot, according to `CLUSTER SLOTS`.
    private func owners(at node: Int) throws -> [Int] {
        let words = try self.ask(node, "CLUSTER SLOTS").split(separator: " ")
        let numbers = words.filter { $0.hasPrefix(":") }.compactMap { Int($0.dropFirst()) }
        var owners: [Int] = []
        for index in stride(from: 0, to: numbers.count, by: 3) {
            try #require(numbers[index] == owners.count)
            owners += Array(repeating: numbers[index + 2] - 7_000, count: numbers[index + 1] - numbers[index] + 1)
        }
        try #require(owners.count == 16_384)
        return owners
    }

    /// Checks that a client that knows these nodes finds every key once.
    private func expectEachKeyOnce(at nodes: [Int], at place: SourceLocation = #_sourceLocation) throws {
        let sizes = try nodes.compactMap { Int(try self.ask($0, "DBSIZE").dropFirst()) }
        #expect(sizes.reduce(0, +) == Self.keyCount, sourceLocation: place)
        for command in ["KEYS *", "SCAN 0 COUNT 1000"] {
            let keys = try nodes.flatMap { Self.keys(in: try self.ask($0, command)) }
            #expect(keys.count == Self.keyCount && Set(keys).count == Self.keyCount, sourceLocation: place)
        }
    }

    private static func keys(in reply: String) -> [Substring] {
        reply.split(separator: " ").filter { $0.hasPrefix("k") }
    }

    private func restart(_ node: Int) throws {
        try self.cluster.start(node)
        self.cluster.beginSentinel(node, clusterSupport: .redirect)
    }

    @Test func allNodesGiveTheSameMapAndEachKeyIsListedOnce() throws {
        let owners = try self.owners(at: 0)
        for node in 0..<4 {
            #expect(try self.owners(at: node) == owners)
            #expect((3_000...5_200).contains(owners.count { $0 == node }))
            #expect(try self.ask(node, "CLUSTER INFO").contains("cluster_state:ok"))
            let id = self.cluster.id(of: node).description + String(repeating: "0", count: 24)
            #expect(try self.ask(node, "CLUSTER MYID") == "$40 \(id)")
            #expect(try self.ask(node, "CLUSTER NODES").contains("\(id) h:700\(node)@0 myself,master - 0 0 "))
        }
        try self.expectEachKeyOnce(at: [0, 1, 2, 3])
    }

    @Test(arguments: [("kill", 50), ("stop", 50), ("cut", 3_200), ("leave", 600)] as [(String, Int64)])
    func onlyTheSlotsOfALostNodeMove(how: String, milliseconds: Int64) throws {
        let before = try self.owners(at: 1)
        switch how {
        case "kill": try self.cluster.kill(0)
        case "stop": self.cluster.beginStopping(0)
        case "cut": self.cluster.isolate([0])
        default: try self.cluster.beginLeaving(0)
        }
        try self.cluster.wait(.milliseconds(milliseconds))
        let after = try self.owners(at: 1)
        // A ring without the node divides the slots anew.
        #expect(zip(before, after).allSatisfy { $0 == 0 || how == "leave" ? $1 != 0 : $0 == $1 })
        #expect(try self.owners(at: 2) == after && self.owners(at: 3) == after)
        try self.expectEachKeyOnce(at: [1, 2, 3])
    }

    @Test func aNodeWithoutAQuorumSendsItsClientsAway() throws {
        self.cluster.isolate([3])
        try self.cluster.wait(.milliseconds(2_600))
        for command in ["CLUSTER SLOTS", "CLUSTER NODES", "CLUSTER SHARDS", "GET k0", "INCR n", "DBSIZE", "FLUSHDB"] {
            #expect(try self.ask(3, command).hasPrefix("-CLUSTERDOWN this node cannot reach"), "\(command)")
        }
        #expect(try self.ask(3, "CLUSTER INFO").contains("cluster_state:fail cluster_slots_assigned:0"))
        #expect(try self.ask(3, "SENTINEL CKQUORUM shop").hasPrefix("-NOQUORUM 1 usable Sentinels."))
        self.cluster.isolate([])
        try self.cluster.wait(.seconds(15))
        #expect(try self.ask(3, "GYRE.STANDALONE", "GET k0") == "+OK $1 v")
    }

    @Test func aNodeThatGainsSlotsChangesItsEpoch() throws {
        let epochs = try (0..<3).map { try self.ask($0, "CLUSTER INFO").split(separator: "my_epoch").last }
        try self.cluster.kill(3)
        try self.cluster.wait(.milliseconds(100))
        for node in 0..<3 {
            #expect(try self.ask(node, "CLUSTER INFO").split(separator: "my_epoch").last != epochs[node])
        }
    }

    @Test func plainClientsCanSeeTheWholeDatabase() throws {
        try converse(
            """
            GYRE.STANDALONE | DBSIZE | MSET a 1 b 2 -> +OK :12 +OK
            RESET | MSET a 1 b 2 -> +RESET -CROSSSLOT Keys in request don't hash to the same slot
            SELECT 1 | READONLY | READWRITE | ASKING -> +OK +OK +OK +OK
            CLUSTER KEYSLOT 123456789 | CLUSTER KEYSLOT a{123456789}b -> :12739 :12739
            """, in: self.cluster, on: self.cluster.connect(2))
        #expect(try self.ask(2, "HELLO").contains("$4 mode $7 cluster"))
    }

    @Test func flushesOnAllNodesLeaveNoKeyAndSpareLaterWrites() throws {
        let connections = (0..<4).map { self.cluster.connect($0) }
        for connection in connections { connection.send(["FLUSHALL"]) }
        try self.cluster.wait(.seconds(30)) { connections.allSatisfy(\.isAnswered) }
        #expect(connections.map { $0.take() } == ["+OK", "+OK", "+OK", "+OK"])
        #expect(try self.ask(1, "GYRE.STANDALONE", "SET k0 new") == "+OK +OK")
        try self.cluster.wait(.seconds(2))
        #expect(try self.ask(0, "GYRE.STANDALONE", "KEYS *") == "+OK *1 $2 k0")
    }

    @Test(arguments: ["FLUSHDB", "FLUSHALL"])
    func aFlushDeletesOnlyTheKeysOfItsNode(command: String) throws {
        let lines = (0..<30).flatMap { ["SADD kset\($0) m", "INCR kcounter\($0)"] }
        try self.cluster.ask(self.cluster.connect(1), ["GYRE.STANDALONE"] + lines)
        var expected = try (0..<4).map { try self.ask($0, "KEYS *") }
        try #require(!expected.contains("*0"))
        for node in 0..<4 {
            #expect(try self.ask(node, command) == "+OK")
            expected[node] = "*0"
            #expect(try (0..<4).map { try self.ask($0, "KEYS *") } == expected)
        }
    }

    @Test func aStandaloneClientFlushesAllSlots() throws {
        #expect(try self.ask(2, "GYRE.STANDALONE", "FLUSHDB", "DBSIZE") == "+OK +OK :0")
    }

    @Test func subscribersAreCountedOnceAndHearEveryNode() throws {
        let subscriber = self.cluster.connect(1)
        try self.cluster.ask(subscriber, ["SUBSCRIBE c", "SSUBSCRIBE s", "PSUBSCRIBE p*"])
        try self.cluster.wait(.milliseconds(100))
        let questions = ["PUBSUB NUMSUB c", "PUBSUB SHARDCHANNELS", "PUBSUB NUMPAT"]
        #expect(try self.cluster.ask(self.cluster.connect(1), questions) == "*2 $1 c :1 *1 $1 s :1")
        #expect(try self.cluster.ask(self.cluster.connect(2), questions) == "*2 $1 c :0 *0 :0")
        #expect(try self.ask(2, "SPUBLISH s hello") == ":1")
        for channel in ["c", "p1"] {
            let publish = "PUBLISH \(channel) hello"
            #expect(try (0..<4).map { try self.ask($0, publish) } == [":0", ":1", ":0", ":0"])
            #expect(try self.ask(2, "MULTI", publish, "EXEC") == "+OK +QUEUED *1 :0")
            #expect(try self.ask(2, "GYRE.STANDALONE", publish) == "+OK :1")
        }
    }

    @Test func listenersHearOfAReturningNode() throws {
        try self.cluster.kill(3)
        try self.cluster.wait(.milliseconds(100))
        let listeners = (0..<3).map { self.cluster.connect($0) }
        for listener in listeners {
            try self.cluster.ask(listener, ["HELLO 3", "CLIENT MAINT_NOTIFICATIONS ON moving-endpoint-type none"])
        }
        try self.cluster.ask(listeners[2], ["CLIENT MAINT_NOTIFICATIONS OFF"])
        try self.restart(3)
        try self.cluster.wait(.seconds(2))
        #expect(listeners[0].take() == "")
        try self.cluster.wait(.seconds(3))
        let heard = listeners.map { $0.take() }
        #expect(heard[0].hasPrefix(">3 $9 SMIGRATED :") && heard[0].hasSuffix(" *0"))
        #expect(heard[1] == heard[0] && heard[2] == "")
    }

    @Test func aNodeWithoutTheOptionGetsNoSlotsAndListsAllKeys() throws {
        self.cluster.beginSentinel(3)
        try self.cluster.wait(.seconds(1))
        #expect(try Set(self.owners(at: 0)) == [0, 1, 2])
        let disabled = "-ERR This instance has cluster support disabled"
        #expect(try self.ask(3, "CLUSTER SLOTS", "READONLY", "DBSIZE") == "\(disabled) \(disabled) :12")
        #expect(try self.ask(3, "HELLO").contains("$4 mode $10 standalone"))
    }

    @Test func offersKeepTheirBytes() throws {
        let cluster = try RedisCluster(nodes: 2)
        cluster.beginSentinel(0, clusterSupport: .redirect)
        try cluster.wait(.seconds(4))
        let bodies = cluster.takeBodies(of: RedisMessage.offer)
        let sent = ByteBuffer(bytes: try #require(bodies.last).bytes)
        #expect(sent.readableBytes == 30 && sent.readableBytesView.starts(with: [2, 81, 1, 0x68, 0x1B, 0x58]))
        let digest = (0..<512).reduce(0) { digest, _ in StableHash.xxh3(cluster.id(of: 0).rawValue, seed: digest) }
        #expect(sent.getInteger(at: sent.readerIndex + 22, as: UInt64.self) == digest)
        // The first offer is from a node of the previous release that does not redirect. It gets no slots.
        let rest: [UInt8] = [1, 0x68, 0x1B, 0x59, 0, 0, 0, 0, 0, 0, 1, 2] + [UInt8](repeating: 0, count: 8)
        let whole: [UInt8] = [2, 81] + rest + [UInt8](repeating: 0, count: 8)
        let offers: [[UInt8]] = [[2, 17] + rest] + (6...whole.count).map { Array(whole.prefix($0)) }
        for bytes in offers {
            cluster.receive(.offer(ByteBuffer(bytes: bytes)), at: 0)
            let nodes = try cluster.ask(cluster.connect(), ["CLUSTER NODES"])
            #expect(nodes.contains("h:7001@0 master - 0 0 258 connected ") == (bytes == whole))
        }
    }
}
