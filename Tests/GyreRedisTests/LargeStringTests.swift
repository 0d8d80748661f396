import GyreBase
import GyreCausality
import GyreMessages
import GyreSimulator
import NIOCore
import Testing

@Suite("Large strings")
struct LargeStringTests {
    /// Makes `k` a journal of 100,000 bytes that begins with `ab` and ends with `z`.
    private static let fill = "SETRANGE k 99999 z -> :100000\nSETRANGE k 0 a -> :100000\nSETRANGE k 1 b -> :100000"
    private static let filled = ByteBuffer(bytes: [97, 98] + [UInt8](repeating: 0, count: 99_997) + [122])

    private func isJournal(_ key: String = "k", in cluster: RedisCluster) throws -> Bool {
        try cluster.wait(.milliseconds(100))
        return cluster.records(of: try name(key)).allSatisfy { $0.versions.map(\.isStringJournal) == [true] }
    }

    /// The string that a client of another protocol gets.
    private func value(_ key: String = "k", in cluster: RedisCluster, at node: Int = 0) throws -> ByteBuffer? {
        guard case .found(let record) = try cluster.ask(.get(GetRequest(name: try name(key))), at: node) else {
            return nil
        }
        let siblings = try Siblings(encoded: record)
        #expect(!siblings.hasJournal)
        return siblings.showingLatest().versions.first { $0.collectionKind == nil }?.value
    }

    private func setBucket(_ change: BucketChange, in cluster: RedisCluster) throws {
        _ = try cluster.ask(.admin(.bucketSet(BucketName(ByteBuffer(string: "redis")), [change])))
        try cluster.wait(.seconds(3))
    }

    @Test func aWriteSucceedsIfDecodingOutlastsItsLease() throws {
        let cluster = try RedisCluster(nodes: 3, isStrict: true)
        try converse("SETRANGE k 1099999 z -> :1100000\nAPPEND k a -> :1100001", in: cluster)
        try #require(try self.isJournal(in: cluster))
        cluster.setBackgroundDelay(.seconds(2), of: 1)
        let began = cluster.now
        try converse("APPEND k b -> :1100002", in: cluster, on: cluster.connect(1))
        #expect(cluster.now.since(began) >= .seconds(2))
    }

    @Test(arguments: [false, true])
    func smallCommandsSendLittle(isStrict: Bool) throws {
        let cluster = try RedisCluster(nodes: 5, isStrict: isStrict)
        try converse("SETBIT k 7999999 1 -> :0", in: cluster)
        for node in 0..<5 { try converse("STRLEN k -> :1000000", in: cluster, on: cluster.connect(node)) }
        for node in 0..<5 {
            let before = cluster.peerBytes
            let client = cluster.connect(node)
            try converse(
                """
                SETBIT k \(node) 1 -> :0
                GETBIT k \(node) -> :1
                BITFIELD k INCRBY u8 #7 1 GET u8 #7 -> *2 :\(node + 1) :\(node + 1)
                SETRANGE k 500000 \(node) -> :\(1_000_000 + node)
                APPEND k \(node) -> :\(1_000_001 + node)
                GETRANGE k -1 -1 | STRLEN k | BITCOUNT k 0 0 -> $1 \(node) :\(1_000_001 + node) :\(node + 1)
                EXPIRE k 100 -> :1
                PERSIST k -> :1
                """, in: cluster, on: client)
            // In available mode, a transaction reads the whole record if an owner still lacks the previous write.
            try cluster.wait(.milliseconds(50))
            try converse(
                "MULTI | SETBIT k \(100 + node) 1 | INCR n | EXEC -> +OK +QUEUED +QUEUED *2 :0 :\(node + 1)",
                in: cluster, on: client)
            #expect(cluster.peerBytes - before < 40_000, "at node \(node)")
        }
        #expect(try self.isJournal(in: cluster))
    }

    /// Replaces the journal of a string with a plain value that has the same bytes and expiry.
    private func storeWhole(_ key: String, in cluster: RedisCluster, sequence: UInt64) throws {
        guard try self.isJournal(key, in: cluster), let value = try self.value(key, in: cluster) else { return }
        let expiry = try cluster.ask(cluster.connect(), ["PEXPIRETIME \(key)"]).dropFirst()
        let put = PutRequest(
            id: RequestID(client: 7, sequence: sequence), name: try name(key), seen: .overwrite, value: value)
        _ = try cluster.ask(.put(put))
        if expiry != "-1" { try converse("PEXPIREAT \(key) \(expiry) -> :1", in: cluster) }
    }

    /// The same commands run in a second cluster, where every string is stored whole before each command.
    @Test(arguments: [SiblingRule.lastWriteWins, .showAll], [1, 2] as [UInt64])
    func randomCommandsGiveTheSameRepliesAsWithoutJournals(rule: SiblingRule, seed: UInt64) throws {
        let clusters = try [RedisCluster(nodes: 4), RedisCluster(nodes: 4)]
        for cluster in clusters { try self.setBucket(.siblings(rule), in: cluster) }
        var random = SeededRandom(seed: seed)
        var journalCount = 0
        for step in 0..<120 as Range<UInt64> {
            let commands = (0...random.below(3)).map { _ in Self.drawCommand(&random) }
            let sent = random.chance(1, in: 3) ? ["MULTI"] + commands + ["EXEC"] : commands
            let node = Int(random.below(4))
            let replies = try clusters.map { try $0.ask($0.connect(node), sent) }
            #expect(replies[0].utf8.elementsEqual(replies[1].utf8), "\(sent.map { $0.prefix(40) })")
            #expect(try self.value(in: clusters[0], at: node) == self.value(in: clusters[1], at: node))
            if try self.isJournal(in: clusters[0]) { journalCount += 1 }
            try self.storeWhole("k", in: clusters[1], sequence: 2 * step + 1)
            try self.storeWhole("other", in: clusters[1], sequence: 2 * step + 2)
            #expect(try !self.isJournal(in: clusters[1]))
        }
        #expect(journalCount > 30)
    }

    private static func drawCommand(_ random: inout SeededRandom) -> String {
        let offset = random.chance(1, in: 2) ? 16_380 + random.below(8) : random.below(40_000)
        let key = random.chance(1, in: 5) ? "other" : "k"
        let rare = [
            "DEL \(key)", "SET \(key) 5", "RENAME other k", "COPY k other REPLACE", "BITOP OR \(key) k other",
            "INCR \(key)", "PFADD \(key) a", "SADD \(key) a", "GETDEL \(key)", "SET \(key) v KEEPTTL GET",
            "DUMP \(key)",
            "MGET k other", "GETEX \(key) PERSIST", "INCRBYFLOAT \(key) 1", "OBJECT ENCODING \(key)", "TYPE \(key)",
        ]
        let usual = [
            "SETBIT \(key) \(offset * 8 + random.below(8)) \(random.below(2))", "SETRANGE \(key) \(offset) abcdefgh",
            "APPEND \(key) \(String(repeating: "x", count: Int(random.below(3_000)) + 1))",
            "BITFIELD \(key) INCRBY i37 \(offset * 8 + 3) 12345 GET u16 \(offset * 8)", "GETBIT \(key) \(offset * 8)",
            "GETRANGE \(key) \(offset) \(offset + 9)", "STRLEN \(key)", "BITCOUNT \(key) 3 \(offset * 8 + 5) BIT",
            "BITPOS \(key) 1 \(offset)", "EXPIREAT \(key) \(4_000_000_000 + offset)", "EXPIRETIME \(key)",
        ]
        let commands = random.chance(1, in: 5) ? rare : usual
        return commands[Int(random.below(UInt64(commands.count)))]
    }

    @Test func bitsAreFoundAndCountedAcrossPages() throws {
        try converse(
            """
            SETBIT k 131071 1 | SETBIT k 131072 1 | SETBIT k 400003 1 | BITCOUNT k -> :0 :0 :0 :3
            BITCOUNT k 131072 400002 BIT | BITCOUNT k 131071 400003 BIT | BITCOUNT k 16384 -1 -> :1 :3 :2
            BITPOS k 1 | BITPOS k 1 16384 | BITPOS k 1 16385 | BITPOS k 0 131071 -1 BIT -> :131071 :131072 :400003 :131073
            BITPOS k 1 131073 400002 BIT -> :-1
            BITOP NOT k k | SETBIT k 400003 1 | BITPOS k 0 16385 | BITPOS k 0 16385 -1 -> :50001 :0 :400008 :-1
            """)
    }

    @Test func anOwnerThatMissedEntriesCatchesUp() throws {
        let cluster = try RedisCluster(nodes: 3)
        try converse("SETRANGE k 99999 z", in: cluster)
        try cluster.kill(2)
        try converse("wait 10000\nSETRANGE k 0 a\nSETRANGE k 1 b", in: cluster)
        try cluster.start(2)
        try cluster.wait(.seconds(20))
        let records = cluster.records(of: try name("k"))
        #expect(Set(records).count == 1 && records[0].withoutJournals().versions.map(\.value) == [Self.filled])
        #expect(try self.value(in: cluster, at: 2) == Self.filled)
    }

    /// Side A; side B, two seconds later; what is asked after the partition, and its reply.
    @Test func concurrentVersionsMergeAsWholeValues() throws {
        let rows = """
            SETRANGE # 0 A; SETRANGE # 1 B; GETRANGE # 0 1 | STRLEN # -> $2 aB :100000
            SETRANGE # 0 A; SET # small; GET # -> $5 small
            SET # small; APPEND # !; GETRANGE # -2 -1 -> $2 z!
            SETRANGE # 0 A; EXPIREAT # 4000000000; GETRANGE # 0 1 | EXPIRETIME # -> $2 Ab :-1
            EXPIREAT # 4000000009; EXPIREAT # 4000000000; GETRANGE # 0 1 | EXPIRETIME # -> $2 ab :4000000000
            EXPIRE # 3; EXPIRE # 900; GETRANGE # 0 1 | STRLEN # -> $2 ab :100000
            DEL #; EXPIRE # 900; EXISTS # -> :0
            SETRANGE # 0 A; DEL #; GETRANGE # 0 1 | APPEND # ! -> $2 Ab :100001
            DEL # | INCR #; SETRANGE # 0 A; GETRANGE # 0 1 -> $2 Ab
            SETRANGE # 0 A; DEL # | SADD # m; TYPE # -> +set
            """.split(separator: "\n").enumerated().map { $1.replacing("#", with: "k\($0)").split(separator: "; ") }
        let cluster = try RedisCluster(nodes: 4, collects: true)
        func run(_ column: Int, at node: Int) throws {
            for row in rows { try converse(String(row[column]), in: cluster, on: cluster.connect(node)) }
        }
        for row in rows.indices { try converse(Self.fill.replacing(" k ", with: " k\(row) "), in: cluster) }
        try cluster.wait(.seconds(1))
        cluster.isolate([0, 1])
        try cluster.wait(.seconds(15))
        try run(0, at: 0)
        try cluster.wait(.seconds(2))
        try run(1, at: 2)
        try cluster.wait(.seconds(15))
        cluster.isolate([])
        try cluster.wait(.seconds(40))
        try run(2, at: 3)
        #expect(try self.value("k4", in: cluster) == Self.filled)
        try converse("SETRANGE k0 2 C\nSETRANGE k0 3 D\nGETRANGE k0 0 3 -> $4 aBCD", in: cluster)
        #expect(try self.isJournal("k0", in: cluster))
    }

    @Test(arguments: [SiblingRule.lastWriteWins, .showAll])
    func anIncrementWithoutALockKeepsTheString(rule: SiblingRule) throws {
        let cluster = try RedisCluster(nodes: 3)
        try self.setBucket(.siblings(rule), in: cluster)
        try converse(Self.fill + "\nwait 100", in: cluster)
        let put = PutRequest(
            id: RequestID(client: 7, sequence: 1), name: try name("k"), seen: .overwrite,
            value: ByteBuffer(string: "1"),
            metadata: Counter.adding(1))
        guard case .stored = try cluster.ask(.put(put)) else { return #expect(Bool(false)) }
        #expect(try self.value(in: cluster) == Self.filled)
    }

    @Test func aSiblingIsShownBesideTheWholeString() throws {
        let cluster = try RedisCluster(nodes: 3)
        try self.setBucket(.siblings(.showAll), in: cluster)
        try converse(Self.fill + "\nwait 100\nGYRE.PUT redis k small", in: cluster)
        guard case .found(let record) = try cluster.ask(.get(GetRequest(name: try name("k")))) else {
            return #expect(Bool(false))
        }
        #expect(Set(try Siblings(encoded: record).versions.map(\.value)) == [Self.filled, ByteBuffer(string: "small")])
    }

    @Test func aJournalExpires() throws {
        let cluster = try RedisCluster(nodes: 3, collects: true)
        try converse(Self.fill + "\nPEXPIRE k 500 | SETBIT k 0 1 -> :1 :0", in: cluster)
        try cluster.pass(.seconds(20))
        #expect(cluster.records(of: try name("k")).allSatisfy(\.isEmpty))
        try converse("STRLEN k | APPEND k a | GET k -> :0 :1 $1 a", in: cluster)
    }

    @Test func aNodeRefusesMalformedEntries() throws {
        let cluster = try RedisCluster()
        try converse(Self.fill, in: cluster)
        let mark = try #require(cluster.records(of: try name("k"))[0].versions[0].journal)
        for (sequence, after) in [mark, .start].enumerated() {
            let put = PutRequest(
                id: RequestID(client: 7, sequence: UInt64(sequence)), name: try name("k"), seen: .overwrite,
                value: ByteBuffer(bytes: [5, 6, 0]), metadata: VersionMetadata.none.appending(to: after))
            guard case .failed(.badRequest) = try cluster.ask(.put(put)) else { return #expect(Bool(false)) }
        }
        #expect(try self.value(in: cluster) == Self.filled)
    }

    @Test func aNodeRefusesToTrimTheJournalOfAString() throws {
        let cluster = try RedisCluster(nodes: 3, isStrict: true)
        try converse("SETRANGE k 99999 z\nwait 100", in: cluster)
        let mark = try #require(cluster.records(of: try name("k"))[0].versions[0].journal)
        let trim = JournalTrim(window: JournalWindow(start: mark, liveBytes: 1), pieceBytes: 1_024)
        let put = PutRequest(
            id: RequestID(client: 7, sequence: 1), name: try name("k"), seen: .overwrite, value: ByteBuffer(bytes: [5]),
            metadata: VersionMetadata.none.appending(to: mark).trimming(trim))
        guard case .failed(.badRequest) = try cluster.ask(.put(put)) else { return #expect(Bool(false)) }
        try converse("STRLEN k -> :100000", in: cluster)
    }

    @Test func aStringReachesItsLimit() throws {
        let refusal = "-TOOLARGE the data exceeds the limit of 33554432 bytes; split it across several keys"
        try converse(
            """
            SETBIT k 100000000 1 | STRLEN k -> :0 :12500001
            SETRANGE k 33554430 a | APPEND k b | APPEND k c -> :33554431 :33554432 \(refusal)
            SETBIT k 268435456 1 -> \(refusal)
            RENAME k j | GETRANGE j -2 -1 | GETBIT j 100000000 -> +OK $2 ab :1
            """)
    }

    @Test func onlyValuesMayBeLongerThanAFrame() throws {
        let text = String(repeating: "x", count: (16 << 20) + 1)
        let cluster = try RedisCluster()
        let refusal = "-TOOLARGE an argument of this command exceeds the limit of 16777216 bytes"
        let connection = cluster.connect()
        for (words, reply) in [(["PUBLISH", "c"], refusal), (["RPUSH", "k"], refusal), (["SET", "k"], "+OK")] {
            let lines = ["*3"] + (words + [text]).flatMap { ["$\($0.utf8.count)", $0] }
            #expect(try cluster.ask(connection, lines) == reply)
        }
    }
}
