import GyreBase
import GyreCausality
import GyreSimulator
import TestSize
import Testing

/// One wrong clock neither hides nor deletes data.
@Suite struct WrongClockTests {
    private static let refusal =
        "-UNAVAILABLE the command depends on the current time, but the nodes' clocks disagree (see 'gyre status'); nothing was changed"

    private func filledCluster(nodes: Int) throws -> RedisCluster {
        let cluster = try RedisCluster(nodes: nodes, collects: true)
        try converse(
            """
            SET lock ann NX EX 600
            HSET cart a 1 b 2 | EXPIRE cart 3600
            HSET fields a 1 b 2 | HEXPIRE fields 3600 FIELDS 1 a
            SET plain v | HSET lasting a 1
            wait 500
            """, in: cluster)
        return cluster
    }

    private func expectIntact(_ cluster: RedisCluster, through node: Int) throws {
        try converse(
            """
            SET lock bob NX -> $-1
            HSET cart c 3 | HMGET cart a b -> :1 *2 $1 1 $1 2
            HSET fields c 3 | HMGET fields a b -> :1 *2 $1 1 $1 2
            """, in: cluster, on: cluster.connect(node))
    }

    @Test(arguments: [3, 4, 5], [7_200, -7_200] as [Int64])
    func aStartingNodeLearnsTheClockOfANodeThatIsDownFromItsPeers(nodes: Int, seconds: Int64) throws {
        let cluster = try self.filledCluster(nodes: nodes)
        try cluster.kill(1)
        try cluster.kill(2)
        cluster.moveClock(of: 2, by: .seconds(seconds))
        try cluster.start(2)
        try cluster.wait(.seconds(6))
        try self.expectIntact(cluster, through: 2)
        try converse("SET new v EX 100 | TTL new -> +OK :100", in: cluster, on: cluster.connect(2))
        try converse("TTL new -> :100", in: cluster)
    }

    @Test(arguments: [0, 2])
    func withoutAMajorityTwoClocksThatDisagreeRefuseWhatDependsOnTheTime(node: Int) throws {
        let cluster = try self.filledCluster(nodes: 3)
        for node in 0..<3 { try cluster.kill(node) }
        cluster.moveClock(of: 2, by: .seconds(7_200))
        for node in [0, 2] { try cluster.start(node) }
        try cluster.wait(.seconds(6))
        let client = cluster.connect(node)
        let soon = cluster.clusterTime.milliseconds / 1_000 + 60
        for command in [
            "GET lock", "SET lock bob NX", "HSET cart c 3", "HGET fields a", "HSET fields c 3", "MGET plain lock",
            "SET new v EX 60", "SET plain v EXAT \(soon)", "EXPIRE plain 60", "EXPIREAT plain \(soon)",
            "HEXPIREAT lasting \(soon) FIELDS 1 a", "KEYS *", "FLUSHDB",
        ] {
            #expect(try cluster.ask(client, [command]) == Self.refusal, "\(command)")
        }
        #expect(try cluster.ask(client, ["MULTI", "INCR n", "HSET cart c 3", "EXEC"]).hasSuffix(Self.refusal))
        try converse(
            """
            GET plain | HGET lasting a | INCR n -> $1 v $1 1 :1
            DEL n -> :1
            GET n -> $-1
            SET other v -> +OK
            """, in: cluster, on: client)
        try cluster.start(1)
        try cluster.wait(.seconds(6))
        try self.expectIntact(cluster, through: node)
    }

    @Test func aNodeThatIsAloneRemovesNothingFromDisk() throws {
        let cluster = try self.filledCluster(nodes: 3)
        let before = cluster.records(of: try name("lock"))
        for node in 0..<3 { try cluster.kill(node) }
        cluster.moveClock(of: 2, by: .seconds(7_200))
        try cluster.start(2)
        // With this cluster's expiry delay, a clock that does not jump is trusted after a minute.
        try cluster.wait(.seconds(90))
        #expect(cluster.records(of: try name("lock")) == before)
        for node in 0..<2 { try cluster.start(node) }
        try cluster.wait(.seconds(6))
        try self.expectIntact(cluster, through: 2)
    }

    @Test(arguments: TestSize.choose(short: [true], long: [false, true]))
    func expiredDataIsRemovedByTheEarliestClockOfAllRegions(restartsWhileCutOff: Bool) throws {
        let regions = try LinkedRegions.linked([3, 3])
        regions.clusters[1].moveClocks(by: .seconds(600))
        try regions.wait(.seconds(70))
        try regions.ask(["SET session v EX 605", "SET short v EX 5"], in: 0)
        try regions.wait(.seconds(1))
        if restartsWhileCutOff {
            try regions.sever(1)
            try regions.clusters[1].restart()
            try regions.wait(.seconds(70))
        }
        try regions.settle()
        try regions.wait(.seconds(25))
        #expect(try regions.ask(["GET session"], in: 0) == "$1 v")
        let short = try name("short")
        try regions.expectNoName { $0 == short }
    }
}
