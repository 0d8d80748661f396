import GyreBase
import GyreCausality
import GyreMessages
import GyreSimulator
import NIOCore
import TestSize
import Testing

@Suite("Long lists")
struct LongListTests {
    private static let fill = "RPUSH l " + (0..<40).map { "e\($0)" }.joined(separator: " ")

    /// Its lists are long from nine short elements on, and a segment has five.
    private func cluster(nodes: Int = 3) throws -> RedisCluster {
        let cluster = try RedisCluster(nodes: nodes, collects: true)
        cluster.sealLists(from: 300, every: 100)
        return cluster
    }

    private func segmentKeys(_ cluster: RedisCluster) throws -> [ByteBuffer] {
        guard case .listed(let page) = try cluster.ask(.list(ListRequest(bucket: SegmentID.bucket))) else {
            throw CancellationError()
        }
        return page.names
    }

    private func command(_ random: inout SeededRandom) -> String {
        func pick(_ words: String...) -> String { words[Int(random.below(UInt64(words.count)))] }
        func index() -> Int64 { random.within(-45...45) }
        func value() -> String { "v\(random.below(25))" }
        let (key, other) = (pick("a", "a", "a", "b"), pick("a", "b"))
        let push =
            "\(pick("LPUSH", "RPUSH")) \(key) " + (0...random.below(20)).map { _ in value() }.joined(separator: " ")
        return pick(
            push, push, "\(pick("LPOP", "RPOP")) \(key) \(random.below(9))", "LRANGE \(key) \(index()) \(index())",
            "LINDEX \(key) \(index())", "LSET \(key) \(index()) \(value())", "LREM \(key) \(index() / 15) \(value())",
            "LINSERT \(key) \(pick("BEFORE", "AFTER")) \(value()) \(value())", "LLEN \(key)",
            "LPOS \(key) \(value()) RANK \(pick("1", "-2")) COUNT 0 MAXLEN \(pick("0", "17"))",
            "LTRIM \(key) \(random.below(7)) \(pick("-3", "80"))",
            "LMOVE \(key) \(other) \(pick("LEFT", "RIGHT")) LEFT",
            pick("COPY a b REPLACE", "RENAME b a", "DEL b", "EXPIRE a 9999", "GET a", "LMPOP 2 b a RIGHT COUNT 7"))
    }

    @Test(arguments: TestSize.choose(short: UInt64(3)...3, long: 1...3))
    func commandsGetTheRepliesOfAShortList(seed: UInt64) throws {
        let (long, short) = (try self.cluster(), try RedisCluster())
        var random = SeededRandom(seed: seed)
        long.splitWork(seed == 3)
        for step in 0..<120 {
            var commands = (0...random.below(4)).map { _ in self.command(&random) }
            if step % 4 == 0 { commands = ["MULTI"] + commands + ["EXEC"] }
            if step % 4 == 1 { commands = ["EVAL \"\(commands.joined(separator: ";"))\" 1 a"] }
            commands += ["LRANGE a 0 -1", "LRANGE b 0 -1"]
            let (got, wanted) = (
                try long.ask(long.connect(step % 3), commands), try short.ask(short.connect(), commands)
            )
            try #require(got == wanted, "step \(step): \(commands)")
            try long.wait(.milliseconds(250))
        }
        #expect(try self.segmentKeys(long).count > 2)
    }

    @Test func insertsAtOnePlaceLayTheListOutAnew() throws {
        let (long, short) = (try self.cluster(), try RedisCluster())
        let commands = [Self.fill] + (0..<30).map { "LINSERT l BEFORE e7 n\($0)" } + ["BLPOP l 1", "LRANGE l 0 -1"]
        #expect(try long.ask(long.connect(), commands) == short.ask(short.connect(), commands))
    }

    @Test(
        arguments: TestSize.choose(
            short: ["DEL l", "PEXPIRE l 500"],
            long: ["DEL l", "SET l v", "PEXPIRE l 500", "FLUSHALL", "LPOP l 40", "RENAME l m | DEL m"]))
    func segmentsGoWithTheirList(end: String) throws {
        let cluster = try self.cluster()
        try converse(Self.fill, in: cluster)
        #expect(try self.segmentKeys(cluster).count == 9)
        try converse("\(end)\nwait 45000", in: cluster)
        #expect(try self.segmentKeys(cluster).isEmpty)
    }

    @Test func aCopyKeepsWhatItNamesAlsoWhileANodeIsDown() throws {
        let cluster = try self.cluster()
        try cluster.kill(2)
        try converse("wait 6000\n\(Self.fill) | COPY l m\nwait 11000\nDEL l | LTRIM m 33 -1\nwait 35000", in: cluster)
        #expect(try self.segmentKeys(cluster).count == 3)
        try converse("LLEN m | LPOP m | RPOP m -> :7 $3 e33 $3 e39", in: cluster)
    }

    @Test func listsAreSealedWhileTwoOfFiveNodesAreDown() throws {
        let cluster = try self.cluster(nodes: 5)
        func ownersUp(_ name: ObjectName) -> Int { cluster.owners(of: name).count { $0 < 3 } }
        // The registry of the first family of this key has no quorum.
        let candidate = try (0..<1_000).map { "l\($0)" }.first { key in
            try ownersUp(name(key)) >= 2 && ownersUp(SegmentID.registry(of: name(key).token.rawValue)) < 2
        }
        let key = try #require(candidate)
        try cluster.kill(3)
        try cluster.kill(4)
        try cluster.wait(.seconds(6))
        let push = "RPUSH \(key) " + (0..<40).map { "e\($0)" }.joined(separator: " ")
        try converse("\(push) -> :40\n\(push) -> :80\nwait 100", in: cluster)
        let record = try #require(cluster.records(of: try name(key)).first { !$0.versions.isEmpty })
        let segments = record.versions.segments
        #expect(segments.count == 16)
        #expect(Set(segments.map(\.family)).count == 1)
        #expect(Set(segments.map { cluster.owners(of: $0.name) }).count > 2, "segments are spread over the ring")
        try converse("LINDEX \(key) 0 | LINDEX \(key) 79 -> $2 e0 $3 e39", in: cluster, on: cluster.connect(1))
        try cluster.start(3)
        try cluster.start(4)
        try converse("wait 5000\nDEL \(key)", in: cluster)
        try cluster.wait(.seconds(45))
        #expect(try self.segmentKeys(cluster).isEmpty)
    }

    @Test func anExpiredListKeepsItsSegmentsUntilAllNodesAgree() throws {
        let cluster = try self.cluster()
        try converse("\(Self.fill) | EXPIRE l 20\nwait 500", in: cluster)
        try cluster.kill(2)
        try converse("wait 60000\nEXISTS l -> :0", in: cluster)
        #expect(try self.segmentKeys(cluster).count == 9)
    }

    @Test func aLostSegmentIsAnErrorThatATrimEnds() throws {
        let cluster = try self.cluster()
        try converse(Self.fill + "\nwait 100", in: cluster)
        let first = try #require(cluster.records(of: try name("l"))[0].versions.segments.first)
        _ = try cluster.ask(
            .delete(DeleteRequest(id: RequestID(client: 1, sequence: 1), name: first.name, seen: .overwrite)))
        try cluster.wait(.milliseconds(100))
        for command in ["LPOP l", "LINDEX l 0"] {
            #expect(try cluster.ask(cluster.connect(), [command]).contains("a segment of this list is missing"))
        }
        try converse("LLEN l | LTRIM l 5 -1 | LPOP l -> :40 +OK $2 e5", in: cluster)
    }

    @Test func whoKnowsNoSegmentsIsRefused() throws {
        let cluster = try self.cluster()
        try converse(Self.fill, in: cluster)
        #expect(try cluster.ask(.get(GetRequest(name: name("l")))) == .failed(.longList))
        for command in ["DUMP l", "SORT l ALPHA"] {
            #expect(try cluster.ask(cluster.connect(), [command]).hasPrefix("-TOOLARGE"))
        }
    }

    @Test func whatEitherSideHasTakenStaysGone() throws {
        let cluster = try self.cluster()
        try converse(Self.fill + "\nwait 100", in: cluster)
        let head = try #require(Collection(cluster.records(of: try name("l"))[0].versions[0]))
        var random = SeededRandom(seed: 1)
        for _ in 0..<100 {
            let taken = (0..<3).map { _ in (0..<40).filter { _ in random.chance(1, in: 3) } }
            let sides = (taken + [Set(taken.joined()).sorted()]).map { indices in
                var side = head
                side.remove(indices.map { $0..<$0 + 1 })
                return side
            }
            var joined = sides[0]
            for side in [sides[1], head, sides[2]] { joined.join(side) }
            #expect(joined == sides[3] && joined.length == 40 - Set(taken.joined()).count)
        }
    }

    @Test func bytesAreFrozen() throws {
        var list = Collection(.list)
        list.push(["a", "", "bc"].map { ByteBuffer(string: $0) }, isFront: false) { 7 }
        var sealing = Sealing(list)
        let id = SegmentID(family: 1, number: 2)
        #expect(sealing.next(as: id)?.hexDump(format: .compact) == "00000003000000010000000100000003616263")
        list = sealing.head
        list.remove([1..<2])
        #expect(
            list[0].key.hexDump(format: .compact) == "8000000000000000000000000000000700000000000000010000000000000002")
        #expect(list[0].value.hexDump(format: .compact) == "036300010101")
        #expect(String(buffer: id.name.key) == "0000000000000001/0000000000000002")
    }
}
