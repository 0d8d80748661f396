import GyreBase
import GyreRedis
import GyreSimulator
import Testing

@Suite("CLIENT PAUSE")
struct ClientPauseTests {
    private let cluster: RedisCluster
    private let admin: SimConnection

    init() throws {
        self.cluster = try RedisCluster(nodes: 3)
        self.admin = self.cluster.connect()
    }

    private func converse(_ text: String, at place: SourceLocation = #_sourceLocation) throws {
        try GyreRedisTests.converse(text, in: self.cluster, on: self.admin, at: place)
    }

    @Test func aPausedWriteAndTheCommandsBehindItRunAfterThePause() throws {
        let client = self.cluster.connect()
        try self.converse("SET k old | CLIENT PAUSE 60000 WRITE -> +OK +OK")
        try self.cluster.send(client, "GET k", "SET k", "SET k new", "GET k")
        #expect(client.take() == "$3 old -ERR wrong number of arguments for 'set' command")
        try self.converse("GET k | CLIENT UNPAUSE -> $3 old +OK")
        #expect(try self.cluster.ask(client, []) == "+OK $3 new")
    }

    @Test(arguments: ["INCR k", "PUBLISH news x", "FLUSHDB", "EVAL return 0", "FCALL f 0"])
    func commandsThatMayWriteWait(command: String) throws {
        let client = self.cluster.connect()
        try self.converse("CLIENT PAUSE 60000 WRITE")
        try self.cluster.send(client, command)
        #expect(client.replyCount == 0)
        try self.converse("CLIENT UNPAUSE")
        #expect(try !self.cluster.ask(client, []).isEmpty)
    }

    @Test(arguments: ["GET k", "EVAL_RO return 0", ##"EVAL "#!lua flags=no-writes\nreturn" 0"##])
    func commandsThatCannotWriteRun(command: String) throws {
        let client = self.cluster.connect()
        try self.converse("CLIENT PAUSE 600000 WRITE")
        #expect(try !self.cluster.ask(client, [command]).isEmpty)
    }

    @Test func anExecWaitsOnlyIfItWrites() throws {
        let client = self.cluster.connect()
        try self.cluster.ask(client, ["MULTI", "SET k v"])
        try self.converse("CLIENT PAUSE 60000 WRITE | MULTI | GET k | EXEC -> +OK +OK +QUEUED *1 $-1")
        try self.cluster.send(client, "EXEC")
        try self.converse("GET k | CLIENT UNPAUSE -> $-1 +OK")
        #expect(try self.cluster.ask(client, []) == "*1 +OK")
    }

    @Test func aSecondPauseNeitherShortensNorWeakensTheFirst() throws {
        let client = self.cluster.connect()
        try self.converse("MULTI | CLIENT PAUSE 2000 ALL | CLIENT PAUSE 10 WRITE | EXEC")
        client.send(["PING"])
        try self.cluster.pass(.milliseconds(1_500))
        #expect(client.replyCount == 0)
        try self.cluster.pass(.seconds(1))
        #expect(client.take() == "+PONG")
    }

    @Test func otherNodesAreNotPausedAndAPauseCanAlwaysBeEnded() throws {
        try self.converse("CLIENT PAUSE 600000")
        #expect(try self.cluster.ask(self.cluster.connect(1), ["SET k v"]) == "+OK")
        try self.converse("CLIENT UNPAUSE | GET k -> +OK $1 v")
    }

    @Test func thePausedCommandOfADisconnectedClientIsNotRun() throws {
        let client = self.cluster.connect()
        try self.converse("CLIENT PAUSE 60000 WRITE")
        try self.cluster.send(client, "SET k v")
        client.close()
        try self.converse("CLIENT UNPAUSE\nwait 100\nGET k -> $-1")
    }

    @Test func invalidPausesAreRefused() throws {
        try self.converse(
            """
            CLIENT PAUSE 86400001 -> -ERR timeout is out of range: a pause can last at most 86400000 ms
            CLIENT PAUSE -1 | CLIENT PAUSE x -> -ERR timeout is negative -ERR timeout is not an integer or out of range
            CLIENT PAUSE 1 READ -> -ERR CLIENT PAUSE mode must be WRITE or ALL
            SET k v -> +OK
            """)
    }
}
