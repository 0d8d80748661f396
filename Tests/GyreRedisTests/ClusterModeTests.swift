import GyreBase
import GyreRedis
import GyreSimulator
import NIOCore
import Testing

@Suite("Nodes answer Redis Cluster clients")
struct ClusterModeTests {
    private static let keyCount = 12
    private let cluster: RedisCluster

    /// Node 0 takes its slots first, and so is the listing node.
    init() throws {
        self.cluster = try RedisCluster(nodes: 4)
        for node in 0..<4 { self.cluster.beginSentinel(node, clusterSupport: node == 0 ? .on : .off) }
        try self.cluster.wait(.seconds(1))
        for node in 1..<4 { self.cluster.beginSentinel(node, clusterSupport: .on) }
        try self.cluster.wait(.seconds(4))
        try self.cluster.ask(self.cluster.connect(1), (0..<Self.keyCount).map { "SET k\($0) v" })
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
        let sizes = try nodes.map { try self.ask($0, "DBSIZE") }
        let expected = [":\(Self.keyCount)"] + Array(repeating: ":0", count: nodes.count - 1)
        #expect(sizes.sorted() == expected.sorted(), sourceLocation: place)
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
        self.cluster.beginSentinel(node, clusterSupport: .on)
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
        #expect(zip(before, after).allSatisfy { $0 == 0 ? $1 != 0 : $0 == $1 })
        #expect(try self.owners(at: 2) == after && self.owners(at: 3) == after)
        if how != "kill" { #expect(try self.ask(0, "SCAN 0").hasPrefix("-CLUSTERDOWN")) }
        try self.expectEachKeyOnce(at: [1, 2, 3])
    }

    @Test func aNodeWithoutAQuorumSendsItsClientsAway() throws {
        self.cluster.isolate([3])
        try self.cluster.wait(.milliseconds(2_600))
        for command in ["CLUSTER SLOTS", "CLUSTER NODES", "CLUSTER SHARDS", "GET k0", "INCR n", "DBSIZE"] {
            #expect(try self.ask(3, command).hasPrefix("-CLUSTERDOWN this node cannot reach"), "\(command)")
        }
        #expect(try self.ask(3, "CLUSTER INFO").contains("cluster_state:fail cluster_slots_assigned:0"))
        #expect(try self.ask(3, "SENTINEL CKQUORUM shop").hasPrefix("-NOQUORUM 1 usable Sentinels."))
        self.cluster.isolate([])
        try self.cluster.wait(.seconds(15))
        #expect(try self.ask(3, "GET k0") == "$1 v")
    }

    @Test(arguments: ["kill", "pause"]) func aClientThatMissedTheReturnOfANodeStillFindsAllKeys(how: String) throws {
        let before = try self.owners(at: 1)
        if how == "kill" { try self.cluster.kill(0) } else { self.cluster.pause(0, for: .seconds(4)) }
        try self.cluster.wait(.milliseconds(3_600))
        #expect(try !self.owners(at: 1).contains(0))
        if how == "kill" { try self.restart(0) }
        try self.cluster.wait(.seconds(10))
        // Only the block of the listing node may differ.
        #expect(try self.owners(at: 1).dropFirst(32) == before.dropFirst(32))
        try self.expectEachKeyOnce(at: [1, 2, 3])
        try self.expectEachKeyOnce(at: [0, 1, 2, 3])
    }

    @Test func aListingNodeThatWasReplacedRefusesItsOldConnections() throws {
        self.cluster.isolate([0, 1])
        try self.cluster.wait(.seconds(4))
        let listingNode = try self.owners(at: 2)[0]
        let old = self.cluster.connect(listingNode)
        self.cluster.isolate([])
        try self.cluster.wait(.seconds(20))
        #expect(try self.owners(at: 2)[0] == 0)
        for _ in 0..<2 {
            #expect(try self.cluster.ask(old, ["KEYS *"]).hasPrefix("-CLUSTERDOWN another node lists"))
        }
        // A client that reloads its map continues on the same connection.
        #expect(try self.owners(at: listingNode)[0] == 0)
        #expect(try self.cluster.ask(old, ["DBSIZE"]) == ":0")
        try self.expectEachKeyOnce(at: [0, 1, 2, 3])
    }

    @Test(arguments: [1, 2, 3]) func aNodeThatMissesTheListingNodeGivesNoMap(node: Int) throws {
        self.cluster.dropMessages(from: 0, to: node, true)
        self.cluster.dropMessages(from: node, to: 0, true)
        try self.cluster.wait(.seconds(4))
        #expect(try self.ask(node, "CLUSTER SLOTS").hasPrefix("-CLUSTERDOWN this node cannot reach the node that"))
        #expect(try self.ask(node, "CLUSTER INFO").contains("cluster_state:fail"))
        #expect(try self.ask(node, "DBSIZE") != ":\(Self.keyCount)")
        #expect(try self.owners(at: node % 3 + 1)[0] == 0)
    }

    /// A hash tag whose slot belongs to the node.
    private func tag(of node: Int) throws -> String {
        let owners = try self.owners(at: node)
        for tag in (0..<100).map({ "t\($0)" }) {
            let reply = try self.ask(node, "CLUSTER KEYSLOT \(tag)")
            if let slot = Int(reply.dropFirst()), owners[slot] == node { return tag }
        }
        return ""
    }

    @Test func aPatternWithAHashTagIsAnsweredByTheNodeOfItsSlot() throws {
        let tag = try self.tag(of: 2)
        #expect(try self.ask(1, "SET k{\(tag)}a v") == "+OK")
        let answering = [
            "k{\(tag)}*": 2, "*{\(tag)}*": 2, "k\\{\(tag)\\}?": 2, "k{\(tag)*": 0, "k{t*}a": 0,
        ]
        for (pattern, expected) in answering {
            for command in ["KEYS \(pattern)", "SCAN 0 MATCH \(pattern) COUNT 1000"] {
                let found = try (0..<4).map { Self.keys(in: try self.ask($0, command)).count }
                #expect(found == (0..<4).map { $0 == expected ? 1 : 0 }, "\(command)")
            }
        }
    }

    @Test func aNodeThatHasLostTheSlotOfAHashTagRefusesItsOldConnections() throws {
        let tag = try self.tag(of: 3)
        #expect(try self.ask(1, "SET k{\(tag)} v") == "+OK")
        let epochs = try (0..<3).map { try self.ask($0, "CLUSTER INFO").split(separator: "my_epoch").last }
        try self.cluster.kill(3)
        try self.cluster.wait(.milliseconds(100))
        for node in 0..<3 {
            #expect(try self.ask(node, "CLUSTER INFO").split(separator: "my_epoch").last != epochs[node])
        }
        let old = (0..<3).map { self.cluster.connect($0) }
        let before = try old.map { try self.cluster.ask($0, ["KEYS k{\(tag)}*"]) }
        try self.restart(3)
        try self.cluster.wait(.seconds(6))
        let after = try old.map { try self.cluster.ask($0, ["KEYS k{\(tag)}*"]) }
        #expect(before.count { $0 != "*0" } == 1)
        #expect(after.map { $0.hasPrefix("-CLUSTERDOWN") } == before.map { $0 != "*0" })
        #expect(try self.ask(3, "KEYS k{\(tag)}*").hasPrefix("*1 "))
    }

    @Test func aScanThatHasBegunIsCompleteAfterAChangeOfTheMap() throws {
        let first = try self.ask(0, "SCAN 0 COUNT 3")
        let cursor = first.split(separator: " ")[2]
        try #require(cursor != "0")
        try self.cluster.kill(0)
        try self.cluster.wait(.milliseconds(100))
        for node in 1..<4 {
            let rest = try self.ask(node, "SCAN \(cursor) COUNT 1000")
            let keys = Self.keys(in: first) + Self.keys(in: rest)
            #expect(keys.count == Self.keyCount && Set(keys).count == Self.keyCount, "\(first) \(rest)")
        }
    }

    @Test func plainClientsCanSeeTheWholeDatabase() throws {
        try converse(
            """
            DBSIZE | KEYS * | SCAN 0 | SCAN x -> :0 *0 *2 $1 0 *0 -ERR invalid cursor
            GYRE.STANDALONE | DBSIZE -> +OK :12
            RESET | DBSIZE -> +RESET :0
            MSET a 1 b 2 | SELECT 1 | READONLY | READWRITE | ASKING -> +OK +OK +OK +OK +OK
            CLUSTER KEYSLOT 123456789 | CLUSTER KEYSLOT a{123456789}b -> :12739 :12739
            """, in: self.cluster, on: self.cluster.connect(2))
        #expect(try self.ask(2, "HELLO").contains("$4 mode $7 cluster"))
        for host in 1...20 {
            let connection = self.cluster.connect(2)
            connection.localHost = "10.0.1.\(host)"
            #expect(try self.cluster.ask(connection, ["SENTINEL GET-PRIMARY-ADDR-BY-NAME shop"]) == "*2 $1 h $4 7000")
        }
    }

    @Test func flushesOnAllNodesLeaveNoKeyAndSpareLaterWrites() throws {
        let connections = (0..<4).map { self.cluster.connect($0) }
        for connection in connections { connection.send(["FLUSHALL"]) }
        try self.cluster.wait(.seconds(30)) { connections.allSatisfy(\.isAnswered) }
        #expect(connections.map { $0.take() } == ["+OK", "+OK", "+OK", "+OK"])
        #expect(try self.ask(1, "SET k0 new") == "+OK")
        try self.cluster.wait(.seconds(2))
        #expect(try self.ask(0, "KEYS *") == "*1 $2 k0")
    }

    @Test func largeFlushesOnAllNodesTakeTurns() throws {
        let writer = self.cluster.connect(0)
        for batch in 0..<200 {
            let replies = try self.cluster.ask(writer, (0..<10).map { "SET many\(batch)-\($0) v" })
            try #require(!replies.contains("-"), "\(replies)")
        }
        let size = try self.ask(0, "DBSIZE")
        #expect(size == ":\(2_000 + Self.keyCount)")
        _ = self.cluster.takePublished()
        let connections = (0..<4).map { self.cluster.connect($0) }
        for connection in connections { connection.send(["FLUSHDB"]) }
        try self.cluster.wait(.seconds(30)) { connections[0].isAnswered }
        _ = self.cluster.takeRequests()
        #expect(connections.count(where: \.isAnswered) == 1)
        try self.cluster.wait(.seconds(30)) { connections.allSatisfy(\.isAnswered) }
        // The other nodes had pages left when the listing node finished.
        #expect(self.cluster.takeRequests().count >= 3)
        #expect(connections.map { $0.take() } == ["+OK", "+OK", "+OK", "+OK"])
        #expect(try self.ask(0, "DBSIZE") == ":0")
        let offers = self.cluster.takePublished().filter { $0.channel == ByteBuffer(string: "\0offers") }
        #expect(offers.contains { $0.message.readableBytesView.starts(with: [2, 49]) })
    }

    @Test func subscribersAreCountedOnceAndHearEveryNode() throws {
        let subscriber = self.cluster.connect(1)
        try self.cluster.ask(subscriber, ["SUBSCRIBE c", "SSUBSCRIBE s", "PSUBSCRIBE p*"])
        try self.cluster.wait(.milliseconds(100))
        let questions = ["PUBSUB NUMSUB c", "PUBSUB SHARDCHANNELS", "PUBSUB NUMPAT"]
        #expect(try self.cluster.ask(self.cluster.connect(1), questions) == "*2 $1 c :1 *1 $1 s :1")
        #expect(try self.cluster.ask(self.cluster.connect(2), questions) == "*2 $1 c :0 *0 :0")
        #expect(try self.ask(2, "SPUBLISH s hello") == ":1")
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
        let channel = ByteBuffer(string: "\0offers")
        cluster.beginSentinel(0, clusterSupport: .on)
        try cluster.wait(.seconds(4))
        let sent = try #require(cluster.takePublished().last { $0.channel == channel }?.message)
        #expect(sent.readableBytes == 22 && sent.readableBytesView.starts(with: [2, 17, 1, 0x68, 0x1B, 0x58]))
        #expect(sent.getInteger(at: sent.readerIndex + 14, as: UInt64.self) == cluster.id(of: 0).rawValue)
        let bytes: [UInt8] = [2, 17, 1, 0x68, 0x1B, 0x59, 0, 0, 0, 0, 0, 0, 1, 2, 0, 0, 0, 0, 0, 0, 0, 0]
        for count in 6...bytes.count {
            cluster.receive(ByteBuffer(bytes: bytes.prefix(count)), on: channel, at: 0)
            let nodes = try cluster.ask(cluster.connect(), ["CLUSTER NODES"])
            #expect(nodes.contains("h:7001@0 master - 0 0 258 connected 0-") == (count == bytes.count))
        }
    }

    @Test func theOfferOfARedirectingNodeEndsWithItsDigest() throws {
        let cluster = try RedisCluster(nodes: 2)
        let channel = ByteBuffer(string: "\0offers")
        cluster.beginSentinel(0, clusterSupport: .redirect)
        try cluster.wait(.seconds(4))
        let sent = try #require(cluster.takePublished().last { $0.channel == channel }?.message)
        #expect(sent.readableBytes == 30 && sent.readableBytesView.starts(with: [2, 81, 1, 0x68, 0x1B, 0x58]))
        let digest = (0..<512).reduce(0) { digest, _ in StableHash.xxh3(cluster.id(of: 0).rawValue, seed: digest) }
        #expect(sent.getInteger(at: sent.readerIndex + 22, as: UInt64.self) == digest)
    }
}
