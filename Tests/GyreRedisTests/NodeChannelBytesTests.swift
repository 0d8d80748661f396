import GyreBase
import GyreCausality
import GyreMessages
import GyreSimulator
import NIOCore
import Testing

extension RedisCluster {
    /// What a node has sent on a channel since the last call. The messages of other nodes and channels are discarded.
    func takeBytes(sentBy node: Int, of kind: (ByteBuffer) -> RedisMessage) -> [[UInt8]] {
        self.takeBodies(of: kind).filter { $0.node == node }.map(\.bytes)
    }

    fileprivate func idBytes(of node: Int) -> [UInt8] {
        Array(ByteBuffer(integer: self.id(of: node).rawValue).readableBytesView)
    }
}

/// Nodes of different versions exchange these bytes, so they must never change.
@Suite("The bytes of the messages between Redis layers")
struct NodeChannelBytesTests {
    /// The digest of one subscriber each of the channel `a` and the pattern `b*`.
    private static let digest: [UInt8] = [110, 112, 93, 7, 228, 200, 190, 40]
    private static let channelCount: [UInt8] = [2, 1, 97]
    private static let patternCount: [UInt8] = [3, 2, 98, 42]

    /// A message about subscribers begins with its kind and its sender.
    private func message(_ kind: UInt8, from node: Int, in cluster: RedisCluster, _ fields: [UInt8]...) -> [UInt8] {
        [kind] + cluster.idBytes(of: node) + fields.joined()
    }

    private func receive(_ bytes: [UInt8], in cluster: RedisCluster) {
        cluster.receive(.subscribers(ByteBuffer(bytes: bytes)), at: 0)
    }

    @Test func subscriberCountsAndDigests() throws {
        let cluster = try RedisCluster(nodes: 2)
        func sent() -> [[UInt8]] { cluster.takeBytes(sentBy: 0, of: RedisMessage.subscribers) }
        func own(_ kind: UInt8, _ fields: [UInt8]) -> [UInt8] { self.message(kind, from: 0, in: cluster, fields) }
        func receive(_ kind: UInt8, _ fields: [UInt8]) {
            self.receive(self.message(kind, from: 1, in: cluster, fields), in: cluster)
        }
        try cluster.ask(cluster.connect(), ["SUBSCRIBE a", "PSUBSCRIBE b*"])
        _ = sent()
        try cluster.pass(.seconds(1))
        #expect(sent() == [own(2, Self.digest + [0, 0])])
        receive(3, [])
        // The answer is an update, whose flags and counts follow the header, the process, the serial and the digest.
        let all = [Self.channelCount + Self.patternCount, Self.patternCount + Self.channelCount].map { [[3] + $0] }
        #expect(all.contains(sent().filter { $0.first == 4 }.map { Array($0.dropFirst(26)) }))
        receive(0, [10, 1, 97])
        try converse("PUBSUB NUMSUB a -> *2 $1 a :6", in: cluster)
        receive(2, [0, 0, 0, 0, 0, 0, 0, 0, 1, 2, 75, 65])
        #expect(sent().contains(own(3, [])))
        receive(1, [])
        try converse("PUBSUB NUMSUB a -> *2 $1 a :1", in: cluster)
    }

    /// An update has the sender's process number, a serial number, a digest, flags and counts.
    @Test func subscriberUpdatesOfFormat21() throws {
        let cluster = try RedisCluster(nodes: 2)
        func sent() -> [[UInt8]] { cluster.takeBytes(sentBy: 0, of: RedisMessage.subscribers) }
        let subscriber = cluster.connect()
        try cluster.ask(subscriber, ["SUBSCRIBE a"])
        _ = sent()
        try cluster.ask(subscriber, ["PSUBSCRIBE b*"])
        let update = try #require(sent().first { $0.first == 4 })
        let process = Array(update.dropFirst(9).prefix(8))
        #expect(update == self.message(4, from: 0, in: cluster, process, [2], Self.digest, [2], Self.patternCount))

        // The flag 1 replaces all earlier counts, and 2 asks for an acknowledgment.
        let other: [UInt8] = [1, 2, 3, 4, 5, 6, 7, 8]
        self.receive(self.message(0, from: 1, in: cluster, [2, 1, 99]), in: cluster)
        let counts = Self.channelCount + Self.patternCount
        let all = self.message(4, from: 1, in: cluster, other, [0xAC, 2], Self.digest, [3], counts)
        for length in 0..<all.count - counts.count {
            self.receive(Array(all.prefix(length)), in: cluster)
        }
        #expect(sent().isEmpty)
        self.receive(all, in: cluster)
        #expect(sent() == [self.message(5, from: 0, in: cluster, other, [0xAC, 2])])
        try converse("PUBSUB NUMSUB a c -> *4 $1 a :2 $1 c :0", in: cluster)
    }

    /// The key `q` of database 0.
    private static let key: [UInt8] = [5] + Array("redis".utf8) + [1, 113]

    @Test func anOwnerWakesNodesInFormat21() throws {
        let cluster = try RedisCluster(nodes: 3)
        func sent() -> [[UInt8]] { cluster.takeBytes(sentBy: 0, of: RedisMessage.waiters) }
        func receive(_ kind: UInt8, _ fields: [UInt8], from sender: Int) {
            let bytes: [UInt8] = [kind] + Self.key + fields
            // A truncated message has no effect.
            for length in 0...bytes.count {
                let message = ByteBuffer(bytes: bytes.prefix(length))
                cluster.receive(.waiters(message), at: 0, from: sender)
            }
        }
        // The report of a push is acknowledged unless its serial number is 0.
        receive(2, [0x81, 1], from: 2)
        #expect(sent() == [Array([[5], Self.key, [0x81, 1]].joined())])
        try cluster.pass(.milliseconds(1))
        // A registration says since when a client waits, whether the node watches the key, and when it has read it.
        receive(1, [0xAC, 2, 0, 5], from: 1)
        receive(1, [0x90, 3, 1, 6], from: 2)
        let millisecond: [UInt8] = [0xC0, 0x84, 0x3D]
        let answers: [[UInt8]] = [5, 6].map { lookedAt in Array([[4], Self.key, [lookedAt], millisecond].joined()) }
        #expect(sent() == answers)
        receive(2, [0], from: 2)
        let wakes: [[UInt8]] = [[0x90, 3], [0]].map { nextSince in Array([[3], Self.key, nextSince].joined()) }
        #expect(sent() == wakes)

        // The owner answers a repeated registration only if it has the flag 2, which says that a wake may be lost.
        receive(1, [0xAC, 2, 0, 7], from: 1)
        #expect(sent().isEmpty)
        receive(1, [0xAC, 2, 2, 7], from: 1)
        #expect(sent() == [Array([[4], Self.key, [7, 0]].joined())])

        // A node acknowledges a wake that gives it the turn.
        receive(3, [0], from: 1)
        #expect(sent().isEmpty)
        receive(3, [0x90, 3], from: 1)
        #expect(sent() == [Array([[6], Self.key].joined())])
    }

    @Test func aNodeRegistersAndReportsAPushInFormat21() throws {
        let cluster = try RedisCluster.large()
        let nodes = try cluster.nonOwners(of: "q")
        let client = try cluster.block("BLPOP q 0", at: nodes[0])
        let registrations = cluster.takeBytes(sentBy: nodes[0], of: RedisMessage.waiters)
        #expect(registrations.count == 3 && Set(registrations).count == 1)
        var reader = ByteReader(ByteBuffer(bytes: try #require(registrations.first)))
        for byte in [1] + Self.key { #expect(try reader.readFixed(as: UInt8.self) == byte) }
        let since = try reader.readVarint()
        #expect((cluster.clusterTime.milliseconds - 100...cluster.clusterTime.milliseconds).contains(since))
        #expect(try reader.readFixed(as: UInt8.self) == 0)
        // The node's monotonic clock started at most 300 ms after the simulation.
        let uptime = TimeSpan(nanoseconds: Int64(try reader.readVarint()))
        #expect((0...400).contains(cluster.now.since(.start).wholeMilliseconds - uptime.wholeMilliseconds))

        try cluster.run("RPUSH q job", at: nodes[1])
        #expect(try cluster.receive(on: client, within: .milliseconds(100)) == popped("job", from: "q"))
        // The owner has acknowledged the report, so it is not repeated.
        try cluster.pass(.milliseconds(200))
        #expect(
            cluster.takeBytes(sentBy: nodes[1], of: RedisMessage.waiters) == [Array([[2], Self.key, [1]].joined())])
    }
}
