import GyreBase
import GyreCausality
import GyreMessages
import GyreSimulator
import NIOCore
import Testing

/// A clear of Redis database 0 whose steps a test runs one at a time, through node 0.
private struct SteppedClear {
    private let ask: (ClientRequest) throws -> ClientResponse
    private var walk: ClearWalk

    /// Obtains the cutoff, which `change` can falsify.
    init(
        isExact: Bool = true, ask: @escaping (ClientRequest) throws -> ClientResponse,
        change: (inout Moment) -> Void = { _ in }
    ) throws {
        let response = try ask(.admin(.moment(after: nil, isExact: isExact)))
        guard case .moment(var moment) = response else { throw Failure(response) }
        change(&moment)
        self.ask = ask
        self.walk = ClearWalk(buckets: [ByteBuffer(string: "redis")], moment: moment)
    }

    init(_ cluster: RedisCluster, isExact: Bool = true, change: (inout Moment) -> Void = { _ in }) throws {
        try self.init(isExact: isExact, ask: { try cluster.ask($0) }, change: change)
    }

    mutating func survey() throws { while self.walk.isSurveying { try self.step() } }

    mutating func finish() throws { while !self.walk.isOver { try self.step() } }

    private mutating func step() throws {
        guard let request = self.walk.next() else { throw Failure.unexpectedResponse }
        let response = try self.ask(.admin(.clear(request)))
        guard case .cleared(let page) = response else {
            self.walk.giveBack(request)
            throw Failure(response)
        }
        self.walk.take(page, of: request)
    }
}

@Suite("What a flush deletes")
struct FlushCutoffTests {
    enum Mode: CaseIterable {
        case strict, available, siblings

        func makeCluster() throws -> RedisCluster {
            let cluster = try RedisCluster(nodes: 3, isStrict: self == .strict)
            if self == .siblings { try cluster.keepSiblings() }
            return cluster
        }
    }

    private static func fill(_ count: Int, through node: Int = 0, in cluster: RedisCluster) throws {
        try converse(
            (0..<count).map { "SET k\($0) old -> +OK" }.joined(separator: "\n"), in: cluster, on: cluster.connect(node))
    }

    private static func size(of cluster: RedisCluster) throws -> String {
        try cluster.ask(cluster.connect(), ["DBSIZE"])
    }

    // MARK: - Origins

    private static let oldKeys = """
        SET append old | SET range old | SET bit old | SET field old
        SET float 1.5 | SET number 40 | INCRBY counter 40 | SET expire old
        HSET hash old 1 | SADD set old | RPUSH list old | ZADD sorted 1 old
        XADD stream * old 1 | PFADD sketch old | SETRANGE large 20000 old
        """

    private static let changes = """
        APPEND append + | SETRANGE range 3 + | SETBIT bit 40 1 | BITFIELD field SET u8 32 1
        INCRBYFLOAT float 1 | INCR number | INCR counter | EXPIRE expire 900
        HSET hash new 1 | SADD set new | RPUSH list new | ZADD sorted 2 new
        XADD stream * new 1 | PFADD sketch new | APPEND large +
        """

    @Test(arguments: Mode.allCases) func aValueThatIsChangedAfterTheCutoff(mode: Mode) throws {
        let cluster = try mode.makeCluster()
        try converse(Self.oldKeys, in: cluster)
        var clear = try SteppedClear(cluster)
        try converse(Self.changes, in: cluster, on: cluster.connect(1))
        try clear.survey()
        try converse(Self.changes, in: cluster, on: cluster.connect(2))
        try clear.finish()
        try converse("KEYS * -> *0", in: cluster)
    }

    @Test(arguments: Mode.allCases) func noValueThatIsReplacedOrCreatedAfterTheCutoff(mode: Mode) throws {
        let cluster = try mode.makeCluster()
        try converse(
            "MSET a old b old c old d old\nMSET e 1 f old g old\nSADD h old\nAPPEND a +\nwait 100", in: cluster)
        var clear = try SteppedClear(cluster)
        try converse(
            """
            SET a new
            SET b new KEEPTTL
            GETSET c new
            MULTI | SET d n | APPEND d ew | EXEC
            MULTI | DEL e | INCR e | EXEC
            MULTI | APPEND f + | SET f new | EXEC
            DEL g
            APPEND g new
            MULTI | DEL h | SADD h new | EXEC
            INCR i
            INCR i
            """, in: cluster)
        try clear.finish()
        try converse("EXISTS a b c d e f g h i -> :9", in: cluster)
    }

    @Test(arguments: Mode.allCases) func aStringThatNeverRests(mode: Mode) throws {
        let cluster = try mode.makeCluster()
        try converse("MSET a old b old c old", in: cluster)
        let (flusher, writer) = (cluster.connect(0), cluster.connect(1))
        for turn in 0..<60 {
            if turn == 10 { flusher.send(["FLUSHDB"]) }
            writer.send(["APPEND a +", "APPEND b +", "APPEND c +"])
            try cluster.wait(.milliseconds(1))
        }
        try cluster.wait(.seconds(2))
        #expect(flusher.take() == "+OK")
        #expect(try !cluster.ask(flusher, ["MGET a b c"]).contains("old"))
    }

    // MARK: - Authors

    @Test(arguments: [true, false]) func whatEarlierAuthorIDsWroteWithClocksThatWereAhead(isExact: Bool) throws {
        let cluster = try RedisCluster(nodes: 3)
        for round in 0..<4 {
            if round < 2 { cluster.moveClocks(by: .seconds(round == 0 ? 86_400 : -86_400)) }
            try cluster.restart()
            try cluster.wait(.seconds(6))
            if round == 0 { try Self.fill(20, in: cluster) }
            try converse("SET round \(round)", in: cluster)
        }
        var clear = try SteppedClear(cluster, isExact: isExact)
        try clear.finish()
        // The cutoff of the previous release shows that the keys have an author that no node remembers.
        #expect(try Self.size(of: cluster) == (isExact ? ":0" : ":20"))
    }

    @Test func whatAnUnreachableNodeWroteBeforeButNotAfterTheSurvey() throws {
        let cluster = try RedisCluster(nodes: 3)
        try converse("SET old v | SET changed v | SET replaced v\nwait 100", in: cluster, on: cluster.connect(2))
        cluster.isolate([2])
        try cluster.wait(.seconds(10))
        var clear = try SteppedClear(cluster)
        try clear.survey()
        cluster.isolate([])
        try cluster.wait(.seconds(10))
        cluster.moveClocks(by: .seconds(-7_200))
        try cluster.wait(.seconds(3))
        try converse("SET new v | SET replaced w | APPEND changed w\nwait 100", in: cluster, on: cluster.connect(2))
        try clear.finish()
        try converse("MGET old changed replaced new -> *4 $-1 $-1 $1 w $1 v", in: cluster)
    }

    @Test func whatAnotherRegionWroteOrBuiltOn() throws {
        let regions = try LinkedRegions.linked([3, 3])
        regions.clusters[1].moveClocks(by: .seconds(600))
        _ = try regions.ask(["SET plain old", "SET text old", "SETRANGE text 3 +", "HSET hash old 1"], in: 1)
        try regions.settle()
        var clear = try SteppedClear(ask: { try regions.ask($0, in: 0) })
        try clear.survey()
        _ = try regions.ask(["HSET hash here 1"], in: 0)
        _ = try regions.ask(["APPEND text +", "HSET hash there 1", "SET new v"], in: 1)
        try regions.settle()
        try clear.finish()
        try regions.settle()
        try regions.expect(["KEYS *"], "*1 $3 new")
    }

    @Test func nothingIfTheKeysHaveTooManyAuthors() throws {
        var walk = ClearWalk(buckets: [ByteBuffer(string: "redis")], moment: Moment(isExact: true))
        let first = walk.next()
        let request = try #require(first)
        let authors = (0...UInt64(Moment.authorsMax)).map { Dot(node: NodeID(rawValue: $0 + 1), counter: 1) }
        let failure = walk.take(ClearedKeys(deleted: 0, next: nil, authors: VersionVector(authors)), of: request)
        #expect(failure == .tooManyAuthors)
        #expect(walk.isSurveying)
    }

    // MARK: - Hints

    /// Three of five nodes have just returned, and have yet to receive the hints of 100 keys.
    private static func clusterWithHints() throws -> RedisCluster {
        let cluster = try RedisCluster(nodes: 5)
        for node in 2..<5 { try cluster.kill(node) }
        try cluster.wait(.seconds(10))
        try Self.fill(100, in: cluster)
        for node in 2..<5 { try cluster.start(node) }
        for node in 2..<5 { try cluster.awaitLinks(of: node) }
        return cluster
    }

    @Test func whatExistsOnlyInHints() throws {
        let cluster = try Self.clusterWithHints()
        try converse("FLUSHDB -> +OK\nwait 10000\nDBSIZE -> :0", in: cluster)
    }

    @Test func nothingWhileTwoNodesAreAbsent() throws {
        let cluster = try RedisCluster(nodes: 5)
        try Self.fill(20, in: cluster)
        try cluster.kill(4)
        try cluster.wait(.seconds(10))
        var clear = try SteppedClear(cluster)
        // Node 4 may have the hint of a write that only node 3 has stored.
        try cluster.kill(3)
        try cluster.wait(.seconds(10))
        #expect(throws: Failure.self) { try clear.finish() }
        #expect(try cluster.ask(cluster.connect(), ["FLUSHDB"]).hasPrefix("-UNAVAILABLE"))
        for node in [3, 4] { try cluster.start(node) }
        try cluster.wait(.seconds(10))
        #expect(try Self.size(of: cluster) == ":20")
        try clear.finish()
        #expect(try Self.size(of: cluster) == ":0")
    }

    @Test func everythingOnceTheAbsentNodesOfItsCutoffHaveCaughtUp() throws {
        let cluster = try RedisCluster(nodes: 5)
        try Self.fill(20, in: cluster)
        var clear = try SteppedClear(cluster) { $0.absent = [cluster.id(of: 3), cluster.id(of: 4)] }
        try clear.finish()
        #expect(try Self.size(of: cluster) == ":0")
    }
}
