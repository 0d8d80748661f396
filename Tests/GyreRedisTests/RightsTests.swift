import GyreBase
import GyreMessages
import GyreRedis
import GyreSimulator
import NIOCore
import Testing

@Suite("Rights count at the moment of the effect")
struct RightsTests {
    /// Allows everything but commands on the keys of some buckets, and the channel `secret` while there are any.
    private struct Without: Rights {
        var buckets: [String] = []
        var isAdmin: Bool { false }

        func refusal(of command: Command, _ arguments: Arguments, in database: ByteBuffer) -> Reply? {
            command.permissions != nil && self.buckets.contains(String(buffer: database)) ? .error("NOPERM") : nil
        }
        func sees(_ name: ObjectName) -> Bool { true }
        func seesAll(of bucket: ByteBuffer) -> Bool { true }
        func hears(_ message: ByteBuffer, on channel: ByteBuffer) -> Bool {
            self.buckets.isEmpty || String(buffer: channel) != "secret"
        }
    }

    private let cluster: RedisCluster
    private let connection: SimConnection
    private let revoke: (String) -> Void

    init() throws {
        var rights = Without()
        self.cluster = try RedisCluster(nodes: 3)
        self.connection = self.cluster.connect()
        self.connection.client.user = User { rights }
        self.revoke = { rights.buckets.append($0) }
    }

    private func converse(_ text: String, at place: SourceLocation = #_sourceLocation) throws {
        try GyreRedisTests.converse(text, in: self.cluster, on: self.connection, at: place)
    }

    private func other(_ commands: String...) throws -> String {
        try self.cluster.ask(self.cluster.connect(), commands)
    }

    @Test(arguments: ["PING", "DBSIZE"]) func anExecIsRefusedAsAWhole(_ first: String) throws {
        try self.converse("MULTI | \(first) | SET a 1 | SELECT 1 | SET b 1")
        self.revoke("redis:1")
        try self.converse("EXEC | MULTI | SET c 1 | EXEC -> -NOPERM +OK +QUEUED *1 +OK")
        #expect(try self.other("EXISTS a", "SELECT 1", "EXISTS b") == ":0 +OK :0")
    }

    @Test(arguments: [
        (["SET a 1"], "-NOPERM"), (["GET a"], "-NOPERM"), (["INCR a"], "-NOPERM"), (["MSET a 1 b 1"], "-NOPERM"),
        (["BLPOP a 0"], "-NOPERM"), (["EVAL 'SET a 1' 1 a"], "-NOPERM"),
        (["MULTI", "SET a 1", "SELECT 0", "EXEC"], "+OK +QUEUED +QUEUED -NOPERM"),
        (["MULTI", "DBSIZE", "SET a 1", "EXEC"], "+OK +QUEUED +QUEUED -NOPERM"),
    ])
    func whatWaitsInAPipelineIsRefused(_ commands: [String], _ replies: String) throws {
        self.connection.send(["EVAL 'SLEEP 500' 1 a"] + commands)
        try self.cluster.wait(.milliseconds(200))
        self.revoke("redis")
        try self.converse("PING -> -NOPERM \(replies) +PONG")
        #expect(try self.other("EXISTS a b") == ":0")
    }

    @Test func aTransactionThatHasBegunIsNotCommitted() throws {
        try self.cluster.send(self.connection, "MULTI", "SET a 1", "EVAL 'SLEEP 500' 0", "EXEC")
        self.revoke("redis")
        try self.converse("PING -> +OK +QUEUED +QUEUED -NOPERM +PONG")
        #expect(try self.other("EXISTS a") == ":0")
    }

    @Test(arguments: ["BLPOP q 0", "BLPOP p q 0", "BLMOVE q r LEFT LEFT 0"])
    func aBlockedClientLeavesTheJobToTheNext(_ command: String) throws {
        let next = self.cluster.connect()
        try self.cluster.send(self.connection, command)
        try self.cluster.send(next, "BLPOP q 0")
        self.revoke("redis")
        try self.cluster.send(self.cluster.connect(), "RPUSH q job")
        #expect(self.connection.take() == "-NOPERM")
        #expect(next.take() == "*2 $1 q $3 job")
    }

    @Test(arguments: ["SUBSCRIBE secret news", "PSUBSCRIBE *"])
    func aSubscriberHearsNoMore(_ command: String) throws {
        let listener = self.cluster.connect()
        try self.cluster.send(listener, "SUBSCRIBE secret news")
        try self.converse("HELLO 3 | \(command)")
        self.revoke("redis")
        _ = try self.other("PUBLISH secret one", "PUBLISH news two")
        let heard = self.connection.take()
        #expect(heard.hasSuffix("two") && !heard.contains("one"))
        #expect(listener.take().contains("one"))
        try self.converse("PUBSUB CHANNELS | PUBSUB NUMSUB secret -> *1 $4 news *2 $6 secret :0")
    }
}
