import GyreBase
import GyreSimulator
import Testing

@Suite("The admission of transactions")
struct AdmissionTests {
    private func send(_ commands: [String], in cluster: RedisCluster) -> [SimConnection] {
        commands.map { command in
            let client = cluster.connect(0)
            client.send([command])
            return client
        }
    }

    @Test func waitingTransactionsLockNothing() throws {
        let cluster = try RedisCluster.strict(nodes: 5)
        let clients = self.send((0..<100).map { "EVAL 'INCR a\($0);SLEEP 300' 2 a\($0) b\($0)" }, in: cluster)
        try cluster.pass(.milliseconds(100))
        #expect(cluster.runningScriptCount(of: 0) == 64)
        #expect(try cluster.ask(cluster.connect(1), ["INCR a99"]) == ":1")
        try cluster.wait(.seconds(2))
        #expect(clients.map { $0.take() } == Array(repeating: "*1 :1", count: 99) + ["*1 :2"])
    }

    @Test func aRefusedTransactionChangesNothing() throws {
        let cluster = try RedisCluster(nodes: 1)
        let clients = self.send((0..<500).map { "EVAL 'INCR a\($0);SLEEP 3200' 2 a\($0) b\($0)" }, in: cluster)
        try cluster.pass(.seconds(7))
        let replies = clients.map { $0.take() }
        #expect(replies.allSatisfy { $0 == "*1 :1" || $0.hasPrefix("-OVERLOADED") })
        // A window of 64 is admitted every 500 ms, for 3 s.
        #expect(replies.count { $0.hasPrefix("-OVERLOADED") } == 500 - 6 * 64)
        #expect(try cluster.ask(cluster.connect(), ["DBSIZE"]) == ":\(replies.count { $0 == "*1 :1" })")
    }

    @Test(arguments: [(others: 0, error: "-UNAVAILABLE"), (others: 100, error: "-OVERLOADED")])
    func aLockTimeoutIsAnOverloadOnlyWhileOthersWaitForAdmission(others: Int, error: String) throws {
        let cluster = try RedisCluster.strict(nodes: 3)
        try cluster.send(cluster.connect(1), "EVAL 'INCR hot;SLEEP 4500' 2 hot other")
        let client = cluster.connect(0)
        try cluster.send(client, "MSET hot 7 cold 7")
        _ = self.send((0..<others).map { "EVAL 'INCR a\($0);SLEEP 300' 2 a\($0) b\($0)" }, in: cluster)
        try cluster.pass(.seconds(6))
        #expect(client.take().hasPrefix(error))
        #expect(try cluster.ask(cluster.connect(2), ["EXISTS cold"]) == ":0")
    }

    @Test func waitersForOneKeyDoNotHoldUpOthers() throws {
        let cluster = try RedisCluster.strict(nodes: 3)
        try cluster.send(cluster.connect(1), "EVAL 'INCR hot;SLEEP 800' 2 hot other")
        let waiters = self.send((0..<100).map { "MSET hot 1 k\($0) 1" }, in: cluster)
        let client = cluster.connect(0)
        try cluster.send(client, "MSET x 1 y 1")
        #expect(client.take() == "+OK")
        try cluster.wait(.seconds(2))
        #expect(waiters.allSatisfy { $0.take() == "+OK" })
    }

    @Test func keysOfPausedOwnersDoNotHoldUpOthers() throws {
        let cluster = try RedisCluster.strict(nodes: 5)
        func keys(withPausedOwners count: Int) throws -> [String] {
            try (0..<4_000).map { "k\($0)" }.filter { key in
                try cluster.owners(of: name(key)).count { $0 >= 3 } == count
            }
        }
        let stuck = try keys(withPausedOwners: 2)
        let healthy = try keys(withPausedOwners: 0)
        try #require(stuck.count >= 600 && healthy.count >= 2)
        for node in [3, 4] { cluster.pause(node, for: .seconds(5)) }
        let waiters = self.send((0..<300).map { "MSET \(stuck[$0]) 1 \(stuck[$0 + 300]) 1" }, in: cluster)
        try cluster.pass(.milliseconds(600))
        let client = cluster.connect(0)
        try cluster.send(client, "MSET \(healthy[0]) 1 \(healthy[1]) 1")
        #expect(client.take() == "+OK")
        #expect(waiters.count { !$0.isAnswered } > 200)
    }
}
