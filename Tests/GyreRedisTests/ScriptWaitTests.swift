import GyreBase
import GyreMessages
import GyreSimulator
import Testing

@Suite("Scripts that hold locks do not wait for other locks")
struct ScriptWaitTests {
    @Test func aReadThatMustNotWaitIsNotForwarded() throws {
        let cluster = try RedisCluster.strict(nodes: 4)
        var get = GetRequest(name: try name("u"))
        get.waitsForLock = false
        let owners = cluster.owners(of: get.name)
        let other = try #require((0..<4).first { !owners.contains($0) })
        try cluster.send(cluster.connect(owners[0]), "EVAL 'INCR u;SLEEP 500' 1 u")
        #expect(try cluster.ask(.get(get), at: other) == .failed(.lockBusy))
        try cluster.wait(.seconds(1))
        let response = try cluster.ask(.get(get), at: other)
        #expect(try response == cluster.ask(.get(GetRequest(name: get.name)), at: other))
        try converse("GET u -> $1 1", in: cluster)
    }

    /// One of the two nodes has not granted the lock. Its `SET` waits at the other owners, and delays its reads.
    @Test func aScriptReleasesItsProcessIfItsReadWaitsBehindASet() throws {
        var stalledCount = 0
        for node in [1, 2] {
            let cluster = try RedisCluster.strict(nodes: 3)
            try converse("SET u old\nwait 100", in: cluster, on: cluster.connect(node))
            try cluster.send(cluster.connect(0), "EVAL 'GET u;SLEEP 1400' 1 u")
            try cluster.send(cluster.connect(node), "SET u new")
            let client = cluster.connect(node)
            try cluster.send(client, "EVAL 'INCR a;STRLEN u' 2 a b")
            stalledCount += cluster.runningScriptCount(of: node)
            try cluster.pass(.seconds(1))
            #expect(cluster.runningScriptCount(of: node) == 0)
            try cluster.wait(.seconds(3)) { client.isAnswered }
            #expect(client.take() == "*2 :1 :3")
            try converse("GET a -> $1 1", in: cluster)
        }
        #expect(stalledCount == 1)
    }
}
