import GyreBase
import GyreExecutor
import GyreMessages
import GyreSimulator
import NIOCore
import Testing

@Suite("Transactions")
struct TransactionTests {
    /// The keys that commands write where no commit is atomic: those that go out together, and `|` where a write waits for the one before.
    private static func stages(of commands: [String], after before: String = "") throws -> String {
        let cluster = try RedisCluster.loneSurvivor()
        try cluster.ask(cluster.connect(), before.split(separator: "|").map(String.init))
        _ = cluster.takeRequests()
        try cluster.ask(cluster.connect(), commands)
        var stages: [(at: Instant, keys: [String])] = []
        for case (let at, .write(let write)) in cluster.takeRequests() {
            if stages.last?.at != at { stages.append((at, [])) }
            stages[stages.count - 1].keys.append(String(buffer: write.name.key))
        }
        return stages.map { $0.keys.sorted().joined(separator: " ") }.joined(separator: "|")
    }

    @Test(
        "put data before queues, and what only loses last",
        arguments: [
            ("", "LPUSH q j|HSET j f v|SET s v", "j s|q"),
            ("", "HSET j f v|ZADD z 1 j|XADD x * f v|RPUSH q j", "j|z|x|q"),
            ("RPUSH q a b", "LPOP q|ZADD reserved 1 a", "reserved|q"),
            ("RPUSH q a", "LPOP q|ZADD reserved 1 a", "reserved|q"),
            ("ZADD late 1 a 2 b", "ZREMRANGEBYRANK late 0 0|RPUSH q a", "q|late"),
            ("SET lock v|SET old v", "DEL lock|RPUSH q a|DEL old", "lock|q|old"),
            ("RPUSH a 1 2|RPUSH b 3", "LMOVE a b LEFT RIGHT|LMOVE b c LEFT RIGHT", "c|b|a"),
            ("RPUSH wait a", "LPUSH wait b|RPOPLPUSH wait active", "active|wait"),
            ("SADD s a", "SADD s b|SMOVE s t a", "t|s"),
            ("SET a v", "RENAME a b|RPUSH q x", "b|q|a"), ("HSET j f v g w", "HDEL j f|HSET j h x|LPUSH q j", "j|q"),
            ("", "SET a 1|DEL a|GET b", ""),
        ])
    func commitInStages(before: String, commands: String, expected: String) throws {
        let queued = commands.split(separator: "|").map(String.init)
        #expect(try Self.stages(of: ["MULTI"] + queued + ["EXEC"], after: before) == expected)
    }

    @Test func listTheirOwnChanges() throws {
        try converse(
            """
            SET old v | WATCH w | MULTI | DBSIZE | DEL old | RANDOMKEY | SADD new m | KEYS * | RANDOMKEY -> +OK +OK +OK +QUEUED +QUEUED +QUEUED +QUEUED +QUEUED +QUEUED
            EXEC -> *6 :1 :1 $-1 :1 *1 $3 new $3 new
            MULTI | SET a v | SCAN 0 COUNT 100 TYPE set | DBSIZE | EXEC -> +OK +QUEUED +QUEUED +QUEUED *3 +OK *2 $1 0 *1 $3 new :2
            """, in: RedisCluster(nodes: 3))
    }

    @Test func thatListKeysStayAtomic() throws {
        let cluster = try RedisCluster(nodes: 3)
        let commands = ["MULTI", "SET a 1", "DBSIZE", "SETRANGE b 40000000 x", "EXEC", "EXISTS a"]
        let replies = try cluster.ask(cluster.connect(), commands)
        #expect(replies.hasPrefix("+OK +QUEUED +QUEUED +QUEUED -TOOLARGE") && replies.hasSuffix(" :0"))
    }

    @Test(arguments: ["FLUSHDB", "FLUSHALL", "FUNCTION FLUSH", "SCRIPT FLUSH", "GYRE.GET b k", "GYRE.PUT b k v"])
    func refuseACommandThatCannotBeAtomicUnlessItIsAlone(command: String) throws {
        let cluster = try RedisCluster()
        for commands in [["SET a 1", command], [command, "SET a 1"]] {
            let replies = try cluster.ask(cluster.connect(), ["MULTI"] + commands + ["EXEC", "EXISTS a"])
            #expect(replies.contains("send it outside MULTI -EXECABORT") && replies.hasSuffix(" :0"))
        }
        let alone = try cluster.ask(cluster.connect(), ["MULTI", command, "EXEC"])
        #expect(alone.hasPrefix("+OK +QUEUED *1 ") && !alone.contains("-ERR"))
    }

    /// The script keeps the locks for longer than the timeout of any other command.
    @Test(arguments: ["INCR k7", "SET k7 1", "MSET k7 1 other 1"])
    func thatAreLargeMakeOtherCommandsWaitWithoutFailing(command: String) throws {
        let cluster = try RedisCluster(nodes: 3)
        let large = cluster.connect()
        large.send(["MULTI"] + (0..<1_100).map { "SET k\($0) 5" } + ["EVAL 'SLEEP 7000' 0", "EXEC"])
        try cluster.wait(.seconds(1))
        try converse("INCR free -> :1", in: cluster, on: cluster.connect(1))
        #expect(!large.isAnswered)
        #expect([":6", "+OK"].contains(try cluster.ask(cluster.connect(1), [command])))
        #expect(try !cluster.ask(large, []).contains("-"))
    }

    @Test func goOnAfterARestoreOntoAnExistingKey() throws {
        try converse(
            """
            SET k v | MULTI | INCR n | RESTORE k 0 payload | EXEC -> +OK +OK +QUEUED +QUEUED *2 :1 -BUSYKEY Target key name already exists.
            GET n -> $1 1
            """)
    }

    @Test func thatRunKeyByKeyWriteNothingAfterAFailedCommand() throws {
        try converse(
            "MULTI | SETRANGE job 40000000 x | RPUSH queue job | EXEC | LLEN queue -> +OK +QUEUED +QUEUED -TOOLARGE the data exceeds the limit of \(KeyState.valueBytesMax) bytes; split it across several keys :0",
            in: RedisCluster.loneSurvivor())
    }

    @Test func failWithoutEffectOnlyWhereNoWriteWasDone() {
        let (refused, timeout) = (ExecutionError.failed(.overloaded), ExecutionError.failed(.timeout))
        #expect(ExecutionError.ofWrites([refused], hasWritten: false) == refused)
        #expect(ExecutionError.ofWrites([refused], hasWritten: true) == .partial(refused))
        #expect(ExecutionError.ofWrites([refused, timeout], hasWritten: false) == timeout)
        #expect(ExecutionError.ofWrites([], hasWritten: true) == nil)
    }

    @Test func askForAllLeasesAtOnce() throws {
        let cluster = try RedisCluster.halved()
        _ = cluster.takeRequests()
        try converse("MSETNX " + (0..<50).map { "k\($0) v" }.joined(separator: " ") + " -> :1", in: cluster)
        #expect(Set(cluster.takeRequests().map(\.at)).count == 2)
    }

    @Test(arguments: 1...3 as ClosedRange<UInt64>)
    func overTheSameKeysFromAllNodesAllEnd(seed: UInt64) throws {
        let cluster = try RedisCluster(nodes: 3, seed: seed)
        try converse("RPUSH a 1 2 3 4 5 6 7 8 9 | RPUSH b 1 2 3 4 5 6 7 8 9 | RPUSH c 1 2 3 4 5 6 7 8 9", in: cluster)
        let clients = (0..<6).map { cluster.connect($0 % 3) }
        for (client, keys) in zip(clients, ["a b", "b c", "c a", "b a", "c b", "a c"]) {
            client.send(Array(repeating: "RPOPLPUSH \(keys)", count: 4))
        }
        try cluster.wait(.seconds(2))
        for client in clients { #expect(client.isAnswered && !client.take().contains("-")) }
        try converse("LLEN a | LLEN b | LLEN c -> :9 :9 :9", in: cluster)
    }

    @Test func keepTheirLocksForLongerThanALease() throws {
        let cluster = try RedisCluster(nodes: 3)
        let slow = cluster.connect(0)
        try cluster.send(slow, "EVAL \"INCR n;SLEEP 2600\" 1 n")
        try converse("INCR n -> :2", in: cluster, on: cluster.connect(1))
        #expect(slow.take() == "*1 :1")
    }

    @Test(arguments: [0, 1, 2])
    func beginAgainWhenAnOwnerOfTheirLockEnds(victim: Int) throws {
        let cluster = try RedisCluster(nodes: 4)
        let slow = cluster.connect(3)
        try cluster.send(slow, "EVAL \"INCR n;SLEEP 2600\" 1 n")
        try cluster.kill(victim)
        try cluster.wait(.seconds(8))
        #expect(slow.take() == "*1 :1")
        try converse("GET n -> $1 1", in: cluster, on: slow)
    }

    @Test func doNotRunWhenTheirClientHasReadAnotherValueThanTheWatchedOne() throws {
        let cluster = try RedisCluster()
        let client = cluster.connect()
        try converse("WATCH k -> +OK", in: cluster, on: client)
        try converse("SET k v", in: cluster)
        try converse("GET k -> $1 v", in: cluster, on: client)
        try converse("DEL k", in: cluster)
        try converse("MULTI | SET k w | EXEC -> +OK +QUEUED *-1", in: cluster, on: client)
    }

    @Test func areStoppedAsAWholeByALimit() throws {
        try converse(
            "WATCH a | MULTI | SET a 1 | SETRANGE b 40000000 x | EXEC | EXISTS a b -> +OK +OK +QUEUED +QUEUED -TOOLARGE the data exceeds the limit of 33554432 bytes; split it across several keys :0"
        )
    }

    @Test func endThoughTheirClientIsGoneAndGiveBackAllMemory() throws {
        let cluster = try RedisCluster(nodes: 3)
        let client = cluster.connect()
        client.send(["MULTI", "SET job data", "RPUSH queue job", "EXEC", "WATCH a b", "MULTI", "SET a 1"])
        try cluster.wait(.microseconds(1))
        #expect(cluster.memory(of: 0) > 0)
        client.close()
        try converse("wait 200\nLRANGE queue 0 -1 | GET job -> *1 $3 job $4 data", in: cluster)
        #expect(cluster.memory(of: 0) == 0)
    }

    @Test func aCommandOfManyKeysEndsAtItsFirstFailure() throws {
        let cluster = try RedisCluster(nodes: 3)
        for node in [1, 2] { try cluster.kill(node) }
        try cluster.wait(.seconds(1))
        _ = cluster.takeRequests()
        #expect(
            try cluster.ask(cluster.connect(), ["EXISTS " + (0..<1_000).map { "k\($0)" }.joined(separator: " ")])
                .hasPrefix("-UNAVAILABLE"))
        #expect(cluster.takeRequests().count == 128)
    }

    @Test(arguments: [(8 << 20, 8), (100, 128)])
    func haveFewValuesOnTheirWayWhileThoseMayBeLong(bytes: Int, most: Int) {
        var running: [Fanout] = []
        var (peak, isOver) = (0, false)
        Fanout.run(1_000, bringingValues: true) { _, fanout in
            running.append(fanout)
            peak = max(peak, running.count)
        } finish: {
            isOver = true
        }
        while !running.isEmpty { running.removeFirst().end(bytes: bytes) }
        #expect(peak == most && isOver)
    }
}
