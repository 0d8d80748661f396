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

    @Test(arguments: ["INCR u", "MSETNX u 1 v 2"]) func aCommandBehindASlowScriptBlamesTheScript(command: String) throws
    {
        let cluster = try RedisCluster.strict(nodes: 3)
        try cluster.send(cluster.connect(0), "EVAL 'INCR u;SLEEP 9000' 1 u")
        try converse(
            "\(command) -> -UNAVAILABLE the key stayed locked by a slow script, transaction or node; nothing was changed",
            in: cluster, on: cluster.connect(1))
    }

    @Test func aScriptReleasesItsProcessIfItsReadStalls() throws {
        let cluster = try RedisCluster.strict(nodes: 4)
        try converse("SET u old\nwait 100", in: cluster)
        let owners = cluster.owners(of: try name("u"))
        let node = try #require((0..<4).first { !owners.contains($0) })
        let client = cluster.connect(node)
        try cluster.send(client, "MULTI", "EVAL 'INCR a;SLEEP 300' 2 a b", "EVAL 'STRLEN u' 0", "EXEC")
        for owner in owners { cluster.delayMessages(from: owner, to: node, for: .milliseconds(1_100)) }
        try cluster.pass(.milliseconds(400))
        #expect(cluster.runningScriptCount(of: node) == 1)
        try cluster.pass(.milliseconds(650))
        #expect(cluster.runningScriptCount(of: node) == 0)
        try cluster.wait(.seconds(3)) { client.isAnswered }
        #expect(client.take() == "+OK +QUEUED +QUEUED *2 *1 :1 *1 :3")
        try converse("GET a -> $1 1", in: cluster)
    }
}
