import GyreBase
import GyreMessages
import GyreRedis
import GyreSimulator
import NIOCore
import Testing

@Suite("Pipelined writes that share a transaction")
struct PipelineGroupTests {
    /// Allows every command whose first argument is not `secret`.
    private struct WithoutSecret: Rights {
        var isAdmin: Bool { false }

        func refusal(of command: Command, _ arguments: Arguments, in database: ByteBuffer) -> Reply? {
            arguments.count > 1 && String(buffer: arguments[1]) == "secret" ? .error("NOPERM") : nil
        }
        func sees(_ name: ObjectName) -> Bool { true }
        func seesAll(of bucket: ByteBuffer) -> Bool { true }
        func hears(_ message: ByteBuffer, on channel: ByteBuffer) -> Bool { true }
    }

    /// Sends a pipeline through node 0, and returns how many transactions and single writes that has taken.
    private func commits(of commands: [String], in cluster: RedisCluster) throws -> Int {
        let before = try #require(try cluster.statusCounter("transactions_committed", of: 0))
        _ = cluster.takeRequests()
        let connection = cluster.connect()
        let replies = try cluster.ask(connection, commands)
        #expect(connection.isAnswered && !replies.contains("-"), "\(replies.prefix(200))")
        let writes = cluster.takeRequests().count { if case .write = $0.request { true } else { false } }
        try cluster.wait(.milliseconds(100))
        let after = try #require(try cluster.statusCounter("transactions_committed", of: 0))
        return writes + Int(after - before)
    }

    // MARK: - Cost

    @Test(arguments: [PipelineMode.strict, .available])
    func aHundredWritesTakeOneCommit(mode: PipelineMode) throws {
        let cluster = try mode.cluster()
        // Storing a new script is a write of its own.
        try converse("EVAL 'INCR KEYS[1];INCR total' 1 first\nwait 100", in: cluster)
        let templates = [
            "HSET hash<a> f v", "EVAL 'INCR KEYS[1];INCR total' 1 counter<a>",
            "MULTI | INCR left<a> | INCR right | EXEC",
            "INCR one",
        ]
        for template in templates {
            let commands = (0..<100).flatMap { pipelineCommands(template, "\($0)", "") }
            let commits = try self.commits(of: commands, in: cluster)
            #expect(commits == 1, "\(template)")
        }
        // The first write starts at once if a read follows it.
        let mixed = (0..<100).flatMap { ["RPUSH list\($0) e", "LLEN list\($0)", "PUBLISH news m"] }
        #expect(try self.commits(of: mixed, in: cluster) == 2)
        try converse("MGET total right one | HGET hash99 f -> *3 $3 101 $3 100 $3 100 $1 v", in: cluster)
    }

    @Test func strictSetsShareACommitAndStrictReadsNeedNone() throws {
        let cluster = try PipelineMode.strict.cluster()
        #expect(try self.commits(of: (0..<100).map { "SET k\($0) v" }, in: cluster) == 1)
        #expect(try self.commits(of: (0..<100).flatMap { ["SET k\($0) w", "EXISTS j\($0)"] }, in: cluster) == 2)
        _ = cluster.takeRequests()
        let replies = try cluster.ask(cluster.connect(), (0..<100).map { "GET k\($0)" })
        #expect(replies == Array(repeating: "$1 w", count: 100).joined(separator: " "))
        let gets = cluster.takeRequests().compactMap { if case .get(let get) = $0.request { get } else { nil } }
        #expect(gets.count <= 200 && gets.allSatisfy { $0.lock == nil })
    }

    @Test func aTransactionHasAtMost1024Keys() throws {
        let cluster = try RedisCluster(nodes: 3)
        #expect(try self.commits(of: (0..<1_025).map { "INCR k\($0)" }, in: cluster) == 2)
    }

    @Test(arguments: [PipelineMode.strict, .available])
    func slowScriptsDoNotKeepTheirKeysLocked(mode: PipelineMode) throws {
        let cluster = try mode.cluster()
        let producer = cluster.connect(0)
        producer.send(Array(repeating: "EVAL 'INCR n;INCR other;SLEEP 60' 2 n other", count: 30))
        try cluster.pass(.milliseconds(200))
        let began = cluster.now
        try converse("INCRBY n 1000", in: cluster, on: cluster.connect(1))
        #expect(cluster.now.since(began) < .milliseconds(400))
        #expect(try cluster.ask(producer, []).hasSuffix("*2 :1029 :29 *2 :1030 :30"))
    }

    // MARK: - Failures

    @Test(arguments: PipelineMode.allCases)
    func aFailingCommandDoesNotAffectTheOthers(mode: PipelineMode) throws {
        let cluster = try mode.cluster()
        let connection = cluster.connect()
        try converse("SET text v | RPUSH list e", in: cluster)
        let failing = [
            "LPUSH text e", "INCR text", "LMOVE list text LEFT LEFT", "SETRANGE large 40000000 x",
            "EVAL 'SETRANGE large 40000000 x' 0", "EVAL 'INCR text' 1 text",
            "EVALSHA \(String(repeating: "0", count: 40)) 0",
            "MULTI | SET large 1 | SETRANGE large 40000000 x | EXEC",
        ]
        for (round, template) in failing.enumerated() {
            let commands = pipelineCommands(template, "", "")
            let alone = try cluster.ask(connection, commands)
            #expect(alone.contains("-"), "\(template)")
            let replies = try cluster.ask(connection, ["INCR a", "INCR b"] + commands + ["INCR c", "INCR d"])
            let count = ":\(round + 1)"
            #expect(replies == "\(count) \(count) \(alone) \(count) \(count)", "\(template)")
        }
        try converse("MGET a b c d text large | LLEN list -> *6 $1 8 $1 8 $1 8 $1 8 $1 v $-1 :1", in: cluster)
        #expect(cluster.memory(of: 0) < 1_024)
    }

    @Test func theCommandsAroundAFailingOneStillShareCommits() throws {
        let cluster = try RedisCluster(nodes: 3)
        let before = (0..<20).map { "INCR a\($0)" }
        let after = (0..<20).map { "INCR b\($0)" }
        let replies = try cluster.ask(cluster.connect(), before + ["SETRANGE large 90000000 x"] + after)
        let outcomes = replies.split(separator: " ").filter { $0.hasPrefix(":") || $0.hasPrefix("-") }.map(String.init)
        let successes = Array(repeating: ":1", count: 20)
        #expect(outcomes == successes + ["-TOOLARGE"] + successes)
        try cluster.wait(.milliseconds(100))
        #expect(try cluster.statusCounter("transactions_committed", of: 0) == 2)
    }

    @Test func aPipelineOfFailingCommandsIsRegroupedOnlyTwice() throws {
        let cluster = try RedisCluster(nodes: 3)
        _ = cluster.takeRequests()
        let replies = try cluster.ask(cluster.connect(), (0..<20).map { "SETRANGE k\($0) 90000000 x" })
        #expect(replies.split(separator: " ").count { $0 == "-TOOLARGE" } == 20)
        // Each key is read by at most three groups, and once for its own command.
        #expect(cluster.takeRequests().count <= 4 * 20)
    }

    @Test func aWriteDoesNotWaitForTheRestOfTheNextCommand() throws {
        let cluster = try RedisCluster(nodes: 3)
        let connection = cluster.connect()
        connection.send(["INCR a", "*2\r\n$4\r\nINCR"])
        #expect(try cluster.receive(on: connection, within: .seconds(1)) == ":1")
    }

    /// The commands arrive one by one: before their transaction starts, while it runs, and after it has failed or has
    /// ended early.
    @Test(arguments: [PipelineMode.strict, .available], ["SETRANGE large 40000000 x", "EVAL 'SLEEP 110' 1 slow"])
    func commandsOfOneKeyStayInOrderWhenTheirGroupIsDissolved(mode: PipelineMode, cause: String) throws {
        let cluster = try mode.cluster()
        cluster.setLatency(.milliseconds(3))
        let connection = cluster.connect()
        connection.send(["INCR first", cause])
        let numbers = 1...120
        for _ in numbers {
            connection.send(["INCR k"])
            try cluster.pass(.milliseconds(2))
        }
        let replies = try cluster.ask(connection, [])
        #expect(replies.hasSuffix(numbers.map { " :\($0)" }.joined()), "\(replies)")
    }

    /// The permission is lost while the command waits, or while an earlier command of its transaction runs.
    @Test(arguments: PipelineMode.allCases, [false, true])
    func aCommandThatLosesItsPermissionIsRefusedAlone(mode: PipelineMode, isRunning: Bool) throws {
        let cluster = try mode.cluster()
        let connection = cluster.connect()
        var rights: (any Rights)?
        connection.client.user = User { rights }
        let script = "EVAL 'SLEEP 90' 1 slow"
        try converse(script, in: cluster)
        connection.send([isRunning ? "INCR a" : script])
        try cluster.pass(.microseconds(1))
        connection.send([isRunning ? script : "INCR a", "INCR secret", "INCR b"])
        try cluster.pass(.milliseconds(70))
        rights = WithoutSecret()
        #expect(try cluster.ask(connection, []) == (isRunning ? ":1 *0" : "*0 :1") + " -NOPERM :1")
        try converse("MGET a secret b -> *3 $1 1 $-1 $1 1", in: cluster)
    }

    /// In available mode, fallback nodes replace the owners, so that no commit can be atomic. In strict mode, the keys
    /// that have lost a majority of their owners are unavailable.
    @Test(arguments: [PipelineMode.strict, .available])
    func keysWithoutAMajorityDoNotAffectTheOthers(mode: PipelineMode) throws {
        let cluster = try mode.cluster()
        for node in [3, 4] { try cluster.kill(node) }
        try cluster.wait(.seconds(10))
        let keys = (0..<30).map { "k\($0)" }
        let hasMajority = try keys.map { key in try cluster.owners(of: name(key)).count { $0 < 3 } > 1 }
        try #require(hasMajority.contains(true) && hasMajority.contains(false))
        let replies = try cluster.ask(cluster.connect(), keys.map { "INCR \($0)" })
        let outcomes = replies.split(separator: " ").filter { $0.hasPrefix(":") || $0.hasPrefix("-") }.map(String.init)
        #expect(outcomes == hasMajority.map { $0 || mode == .available ? ":1" : "-UNAVAILABLE" })
        #expect(try cluster.statusCounter("transactions_not_atomic", of: 0) == 0)
    }

    // MARK: - Disconnecting

    @Test(arguments: PipelineMode.allCases)
    func waitingWritesRunAfterTheirClientHasDisconnected(mode: PipelineMode) throws {
        let cluster = try mode.cluster()
        let connection = cluster.connect()
        connection.send([
            "HSET job f v", "GET a", "SET a 1", "SET b 1", "INCR a", "EVAL 'INCR b' 1 b", "MULTI", "INCR a", "INCR b",
            "EXEC", "MSET c 1 d 1", "DEL d", "RPUSH queue job", "BLPOP empty 0",
        ])
        try cluster.pass(.microseconds(1))
        connection.close()
        try converse(
            """
            wait 1000
            MGET a b c d | LRANGE queue 0 -1 -> *4 $1 3 $1 3 $1 1 $-1 *1 $3 job
            RPUSH empty e
            wait 500
            LLEN empty -> :1
            """, in: cluster, on: cluster.connect(mode.runningCount - 1))
        #expect(connection.client.outliving == 0 && connection.client.pendingCount == 0)
        #expect(cluster.memory(of: 0) < 1_024)
    }
}
