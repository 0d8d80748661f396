import GyreBase
import GyreMessages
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

    @Test func countsTheDeletedKeysIfTheOwnersFailAfterItBegan() throws {
        let cluster = try RedisCluster(nodes: 3)
        let connection = cluster.connect()
        // A longer pipeline would use up the small dot lease of a simulated node.
        for batch in 0..<500 { try cluster.ask(connection, (0..<4).map { "SET k\(batch)-\($0) v" }) }
        try #require(try cluster.ask(connection, ["DBSIZE"]) == ":2000")
        connection.send(["FLUSHDB"])
        // The second page is requested only after the first has ended.
        var pageCount = 0
        try cluster.wait(.seconds(10)) {
            for case (_, .admin(.clear(let page))) in cluster.takeRequests() where !page.isSurvey { pageCount += 1 }
            return pageCount > 1
        }
        for node in [1, 2] { try cluster.kill(node) }
        try cluster.wait(.seconds(30)) { connection.isAnswered }
        let reply = connection.take()
        #expect(reply.hasPrefix("-UNKNOWN") && reply.hasSuffix("keys were deleted"), "\(reply)")
    }
}
