import GyreBase
import GyreSimulator
import Testing

@Suite("A flush that cannot reach enough owners")
struct FlushRefusalTests {
    @Test(arguments: [3, 5]) func deletesNothingAndSaysSo(nodes: Int) throws {
        let cluster = try RedisCluster(nodes: nodes)
        try cluster.ask(cluster.connect(), (0..<50).map { "SET k\($0) v" })
        for node in [1, 2] { try cluster.kill(node) }
        try cluster.wait(.seconds(1))
        #expect(try cluster.ask(cluster.connect(), ["FLUSHALL"]).hasPrefix("-UNAVAILABLE"))
        for node in [1, 2] { try cluster.start(node) }
        try cluster.wait(.seconds(10))
        #expect(try cluster.ask(cluster.connect(), ["DBSIZE"]) == ":50")
    }
}
