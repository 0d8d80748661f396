import GyreBase
import GyreSimulator
import Testing

@Suite("Commits whose merges are not synced")
struct UnsyncedCommitTests {
    @Test func costNoSyncForTheMergeOrTheCleanup() throws {
        let cluster = try RedisCluster(nodes: 3)
        try converse("MSET a 0 b 0 -> +OK\nwait 1000", in: cluster)
        let client = cluster.connect(0)
        let before = (0..<3).map(cluster.dataSyncs)
        for number in 1...20 {
            #expect(try cluster.ask(client, ["MSET a \(number) b \(number)"]) == "+OK")
            try cluster.pass(.milliseconds(50))
        }
        for node in 1..<3 { #expect(cluster.dataSyncs(of: node) - before[node] == 20, "node \(node)") }
        // Depending on the order of the votes, the coordinator stores its acceptance in a separate write.
        #expect((20...24).contains(cluster.dataSyncs(of: 0) - before[0]))
        try cluster.pass(.milliseconds(500))
        #expect((0..<3).map(cluster.transactionRecords) == [0, 0, 0])
    }

    @Test(arguments: UInt64(1)...4)
    func surviveAPowerFailureOfAllNodes(seed: UInt64) throws {
        let cluster = try RedisCluster(nodes: 3, seed: seed)
        let filler = String(repeating: "x", count: 200)
        // The source is a journal, so its record is a tail that fits only the record before it.
        try converse("RPUSH a job \(filler) -> :2\nLMOVE a b LEFT LEFT -> $3 job\nwait 30", in: cluster)
        try #require((0..<3).allSatisfy { cluster.transactionRecords(of: $0) > 0 }, "the cleanup is still waiting")
        for node in 0..<3 { try #require(try cluster.cutPower(of: node, afterSteps: 0, within: .zero)) }
        for node in 0..<3 { try cluster.start(node) }
        try cluster.pass(.seconds(8))
        try converse("LLEN a | LRANGE b 0 -1 -> :1 *1 $3 job", in: cluster)
        #expect((0..<3).map(cluster.transactionRecords) == [0, 0, 0])
    }
}
