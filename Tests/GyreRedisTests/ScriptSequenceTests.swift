import GyreBase
import GyreRedis
import GyreSimulator
import Testing

@Suite("Consecutive scripts of a transaction")
struct ScriptSequenceTests {
    private static let increment = "EVAL 'INCR n' 1 n"
    private let cluster: RedisCluster

    init() throws { self.cluster = try RedisCluster(nodes: 3) }

    /// Returns the reply to `EXEC`.
    private func exec(_ commands: [String]) throws -> String {
        let replies = try self.cluster.ask(self.cluster.connect(), ["MULTI"] + commands + ["EXEC"])
        return replies.split(separator: " ").dropFirst(1 + commands.count).joined(separator: " ")
    }

    @Test(arguments: [(2, 1), (256, 1), (257, 2)])
    func runTogetherAndInOrder(count: Int, sequences: Int) throws {
        let replies = try self.exec(Array(repeating: Self.increment, count: count))
        #expect(replies == "*\(count) " + (1...count).map { "*1 :\($0)" }.joined(separator: " "))
        #expect(self.cluster.scriptSequenceCount(of: 0) == sequences)
    }

    @Test func keepTheirPlaceAmongOtherCommands() throws {
        let replies = try self.exec([Self.increment, Self.increment, "INCR n", Self.increment])
        #expect(replies == "*4 *1 :1 *1 :2 :3 *1 :4")
        #expect(self.cluster.scriptSequenceCount(of: 0) == 2)
    }

    @Test func continueAfterAScriptThatCannotStart() throws {
        let refused = ["EVALSHA " + String(repeating: "0", count: 40) + " 0", "EVAL_RO \"#!lua\\nPING\" 0"]
        let replies = try self.exec([Self.increment] + refused + [Self.increment])
        #expect(replies.hasPrefix("*4 *1 :1 -NOSCRIPT") && replies.hasSuffix("*_ro command. *1 :2"), "\(replies)")
        #expect(self.cluster.scriptSequenceCount(of: 0) == 1)
    }

    @Test func returnToTheEventLoopAfterFiftyMilliseconds() throws {
        #expect(try self.exec(Array(repeating: "EVAL 'INCR n;SLEEP 20' 1 n", count: 7)).hasSuffix(":7"))
        #expect(self.cluster.scriptSequenceCount(of: 0) == 3)
    }

    @Test func returnToTheEventLoopWithLargeReplies() throws {
        try converse("SETRANGE s 150000 x -> :150001", in: self.cluster)
        #expect(try self.exec(Array(repeating: "EVAL 'GET s' 1 s", count: 4)).hasPrefix("*4 *1 $150001"))
        #expect(self.cluster.scriptSequenceCount(of: 0) == 2)
    }

    @Test func returnToTheEventLoopAfterReservingMuchMemory() throws {
        // The reply alone is below the limit of a sequence.
        try converse("SETRANGE s 200000 x -> :200001", in: self.cluster)
        #expect(try self.exec(Array(repeating: "EVAL 'GET s' 1 s", count: 4)).hasPrefix("*4 *1 $200001"))
        #expect(self.cluster.scriptSequenceCount(of: 0) == 4)
    }

    @Test func reserveMemoryForWhatEarlierScriptsHaveWritten() throws {
        let client = self.cluster.connect()
        let scripts = (0..<3).map { "EVAL 'SETRANGE s\($0) 500000 x' 1 s\($0)" }
        client.send(["MULTI"] + scripts + ["EVAL 'SLEEP 1000' 0", "EXEC"])
        try self.cluster.pass(.milliseconds(600))
        #expect(self.cluster.memory(of: 0) >= 1_500_000)
        #expect(try self.cluster.ask(client, []).hasSuffix("*4 *1 :500001 *1 :500001 *1 :500001 *0"))
    }

    @Test func letALongPipelineCommitBetweenItsTransactions() throws {
        let client = self.cluster.connect()
        // Sequences of three scripts would first end with a transaction after 21 scripts.
        let transaction = ["MULTI"] + Array(repeating: "EVAL 'INCR n;SLEEP 20' 1 n", count: 7) + ["EXEC"]
        client.send(Array(repeatElement(transaction, count: 5).joined()))
        // The transactions that were acknowledged in each interval. A read of the key could wait for its lock.
        var counts: [Int] = []
        for _ in 0..<60 {
            try self.cluster.pass(.milliseconds(25))
            counts.append(client.take().split(separator: " ").count { $0 == "*7" })
        }
        #expect(counts.filter { $0 > 0 } == [1, 1, 1, 1, 1])
    }

    @Test func endWithAScriptThatIsStopped() throws {
        let monitor = self.cluster.connect()
        try converse("MONITOR -> +OK", in: self.cluster, on: monitor)
        let replies = try self.exec([Self.increment, "EVAL 'SETRANGE s 90000000 x' 1 s", "EVAL 'DECR n' 1 n"])
        #expect(replies.hasPrefix("-TOOLARGE"), "\(replies)")
        let seen = monitor.take()
        #expect(seen.contains(#"lua] "INCR""#) && seen.contains(#"lua] "SETRANGE""#), "\(seen)")
        #expect(!seen.contains(#"lua] "DECR""#), "\(seen)")
        try converse("EXISTS n s -> :0", in: self.cluster)
    }

    @Test func doNotShareTheSelectedDatabase() throws {
        #expect(try self.exec(["EVAL 'SELECT 1;INCR n' 0", Self.increment]) == "*2 *2 +OK :1 *1 :1")
    }

    @Test func functionStatsNamesTheFunctionThatRunsNow() throws {
        let quick = "FUNCTION LOAD \"#!lua name=a\\nFUNCTIONS quick;INCR n\""
        let slow = "FUNCTION LOAD \"#!lua name=b\\nFUNCTIONS slow;SLEEP 500\""
        try converse("\(quick) | \(slow) -> $1 a $1 b", in: self.cluster)
        let client = self.cluster.connect()
        try self.cluster.send(client, "MULTI", "FCALL quick 1 n", "FCALL slow 0", "FCALL quick 1 n", "EXEC")
        #expect(try self.cluster.ask(self.cluster.connect(), ["FUNCTION STATS"]).contains("$4 name $4 slow"))
        try self.cluster.wait(.seconds(1))
        #expect(client.take().hasSuffix("*3 *1 :1 *0 *1 :2"))
        #expect(try self.cluster.ask(self.cluster.connect(), ["FUNCTION STATS"]).contains("running_script $-1"))
    }
}
