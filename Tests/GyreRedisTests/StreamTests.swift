import GyreBase
import GyreCausality
import GyreExecutor
import GyreMessages
import GyreSimulator
import NIOCore
import TestSize
import Testing

@Suite("Streams")
struct StreamTests {
    private static let read = "XREADGROUP GROUP g c STREAMS s >"

    /// The values in a reply, which all begin with `v`.
    private func values(_ reply: String) -> [String] {
        reply.split(separator: " ").filter { $0.hasPrefix("v") }.map(String.init)
    }

    /// Five nodes, after each side of a cut has had its conversation and the cut has healed.
    private func afterCut(_ before: String, _ sides: String...) throws -> RedisCluster {
        for first in 0..<5 {
            let cluster = try RedisCluster(nodes: 5)
            try converse(before + "\nwait 500", in: cluster)
            cluster.isolate([first, (first + 1) % 5])
            try cluster.wait(.seconds(15))
            let clients = [cluster.connect(first), cluster.connect((first + 2) % 5)]
            // A side without an owner refuses.
            guard try clients.allSatisfy({ try cluster.ask($0, ["XDEL s 99-99"]) == ":0" }) else { continue }
            for (client, side) in zip(clients, sides) { try converse(side, in: cluster, on: client) }
            cluster.isolate([])
            try cluster.wait(.seconds(60))
            return cluster
        }
        throw CancellationError()
    }

    @Test func anEmptyStreamKeepsItsLastID() throws {
        try converse(
            """
            XADD s 5-1 f v | XDEL s 5-1 | EXISTS s | XLEN s -> $3 5-1 :1 :1 :0
            XADD s 5-1 f v -> -ERR The ID specified in XADD is equal or smaller than the target stream top item
            XADD s 18446744073709551615-18446744073709551615 f v
            XADD s * f v -> -ERR The stream has exhausted the last possible ID, unable to add more items
            XLEN s | DEL s | XADD s 5-1 f v -> :1 :1 $3 5-1
            """)
    }

    @Test(arguments: ["1-1", "99999999999999-1"])
    func eachNodeHasAutomaticIDsOfItsOwn(last: String) throws {
        let cluster = try RedisCluster(nodes: 3)
        try converse("XADD s \(last) f v", in: cluster)
        let ends = try (0..<3).map { node in
            let ids = try cluster.ask(cluster.connect(node), Array(repeating: "XADD s * f v", count: 50))
            return Set(ids.matches(of: /-(\d+)/).map { UInt32(truncatingIfNeeded: UInt64($0.1) ?? 0) })
        }
        #expect(ends.map(\.count) == [1, 1, 1] && Set(ends).count == 3)
    }

    /// Early releases stored only the entries of a stream.
    @Test func aStoredStreamWithoutAHeaderIsReadAndGetsOne() throws {
        let cluster = try RedisCluster(nodes: 3)
        try converse("XADD source 5-1 f v1 | XADD source 6-1 f v2\nwait 100", in: cluster)
        func stored(_ key: String) throws -> (version: Version, members: Collection) {
            let version = try #require(cluster.records(of: try name(key))[0].withoutJournals().versions.first)
            return (version, try #require(Collection(version)))
        }
        var (version, members) = try stored("source")
        let headerKey = ByteBuffer(bytes: [UInt8](repeating: 0xFF, count: 16) + [0])
        let hadHeader = members.remove(headerKey, at: 0)
        try #require(hadHeader)
        var put = PutRequest(
            id: RequestID(client: 7, sequence: 1), name: try name("s"), seen: .overwrite, value: members.encoded)
        put.metadata = version.metadata
        _ = try cluster.ask(.put(put))
        try converse(
            """
            wait 100
            XLEN s -> :2
            XADD s 6-1 f v -> -ERR The ID specified in XADD is equal or smaller than the target stream top item
            """, in: cluster)
        #expect(try stored("s").members.count(at: 0) == 2)
        try converse("XADD s 7-1 f v3 | XLEN s -> $3 7-1 :3\nwait 100", in: cluster)
        #expect(try stored("s").members.count(at: 0) == 4)
        try converse("XGROUP CREATE s g 0 -> +OK", in: cluster)
        #expect(try self.values(cluster.ask(cluster.connect(1), [Self.read])) == ["v1", "v2", "v3"])
    }

    @Test func eachEntryWakesAllReadersAndOneConsumer() throws {
        let cluster = try RedisCluster(nodes: 3)
        try converse("XGROUP CREATE s g $ MKSTREAM", in: cluster)
        let (readers, consumers) = ((0..<3).map(cluster.connect), (0..<6).map { cluster.connect($0 % 3) })
        for client in readers { try cluster.send(client, "XREAD BLOCK 0 STREAMS other s $ $") }
        for client in consumers { try cluster.send(client, "XREADGROUP GROUP g c COUNT 1 BLOCK 0 STREAMS s >") }
        for number in 0..<5 {
            try cluster.send(cluster.connect(number % 3), "XADD s * f v\(number)")
            try cluster.wait(.milliseconds(300))
            #expect(consumers.flatMap { self.values($0.take()) } == ["v\(number)"])
        }
        #expect(readers.map { self.values($0.take()) } == [["v0"], ["v0"], ["v0"]])
        try cluster.send(cluster.connect(), "DEL s")
        #expect(consumers.map { $0.take() }.joined().hasPrefix("-NOGROUP"))
    }

    @Test(
        arguments: TestSize.choose(
            short: ["XADD s 9-1 f later"],
            long: ["PING", "XADD s 9-1 f later", "RENAME s t | RENAME t s", "XTRIM s MINID 2"]))
    func aLateEntryIsDeliveredOnce(meanwhile: String) throws {
        let cluster = try self.afterCut(
            "XADD s 1-1 f v1 | XGROUP CREATE s g 0 | \(Self.read)",
            "XADD s 2-1 f v2 | \(Self.read) | XADD s 3-1 f v3", "XADD s 4-1 f v4 | \(Self.read) | XADD s 5-1 f v5")
        let client = cluster.connect()
        #expect(try cluster.ask(client, ["XINFO GROUPS s"]).hasSuffix("lag :2"))
        try converse(meanwhile, in: cluster)
        #expect(self.values(try cluster.ask(client, ["XREADGROUP GROUP g c COUNT 1 STREAMS s >"])) == ["v3"])
        #expect(self.values(try cluster.ask(client, [Self.read, Self.read])) == ["v5"])
    }

    @Test(arguments: [
        ("PING", "XADD s 3-1 f v3", "XADD s 4-1 f v4 | XGROUP CREATE s g $", ["v3"]),
        ("PING", "XGROUP CREATE s g 0", "XGROUP CREATE s g 0 | \(Self.read)", []),
        ("PING", "XGROUP CREATE s g 1-1", "XGROUP CREATE s g $ | XADD s 4-1 f v4 | \(Self.read)", ["v2"]),
        ("XGROUP CREATE s g $", "XGROUP SETID s g 1-1", "XADD s 4-1 f v4 | \(Self.read)", ["v2", "v4"]),
    ])
    func cursorsOfTwoSidesSkipNothing(before: String, one: String, other: String, rest: [String]) throws {
        let cluster = try self.afterCut("XADD s 1-1 f v1 | XADD s 2-1 f v2 | " + before, one, other)
        #expect(self.values(try cluster.ask(cluster.connect(), [Self.read])) == rest)
    }

    @Test func twoSidesThatGoOnFromOneEntryGiveDifferentIDs() throws {
        let adds = String(repeating: "XADD s * f v\n", count: 20)
        try converse("XLEN s -> :41", in: try self.afterCut("XADD s 99999999999999-1 f v", adds, adds))
    }

    @Test func theBytesOfGroupsAreFrozen() {
        let (id, consumer) = (EntryID(milliseconds: 5, sequence: 1), ByteBuffer(string: "c"))
        var value = StreamValue()
        value.entries = [.init(id: id, fields: [ByteBuffer(string: "f"), ByteBuffer(string: "v")])]
        (value.lastID, value.maxDeletedID, value.entriesAdded) = (
            .init(milliseconds: 7, sequence: 2), .init(milliseconds: 6, sequence: 3), 4
        )
        value.groups = [
            .init(
                name: ByteBuffer(string: "g"), lastID: id, entriesRead: 1,
                consumers: [.init(name: consumer, seenAt: 300, activeAt: nil)],
                pending: [.init(id: id, consumer: consumer, deliveredAt: 9, deliveries: 2)])
        ]
        var members = Collection(.stream)
        value.fill(&members)
        let (key, behind) = ("00000000000000050000000000000001", String(repeating: "ff", count: 16))
        #expect(
            (0..<members.count(at: 0)).map {
                "\(members[$0].key.hexDump(format: .compact)) \(members[$0].value.hexDump(format: .compact))"
            } == [
                "\(key) 01660176", "\(behind)00 07020603040100", "\(behind)0167 050102050100",
                "\(behind)0201670063 ac0200",
                "\(behind)02016701\(key) 090263",
            ])
        #expect(StreamValue(members) == value)
    }
}
