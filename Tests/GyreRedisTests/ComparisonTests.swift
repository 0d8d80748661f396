import GyreBase
import GyreSimulator
import Testing

@Suite("SET with IFEQ, and DELIFEQ")
struct ComparisonTests {
    @Test func setWritesOnlyOverTheExpectedValue() throws {
        try converse(
            """
            SET k a IFEQ a | SET k a IFEQ "" | SET k a IFEQ a GET | EXISTS k -> $-1 $-1 $-1 :0
            SET k a | SET k b IFEQ x | SET k b IFEQ x GET | SET k b IFEQ x EX 100 | GET k -> +OK $-1 $1 a $-1 $1 a
            SET k b IFEQ a EX 100 | TTL k | SET k c KEEPTTL IFEQ b GET | TTL k -> +OK :100 $1 b :100
            SET k GET IFEQ c | TTL k | SET k d IFEQ GET | SET k e IFEQ d PXAT 1 | EXISTS k -> +OK :-1 +OK +OK :0
            INCR n | SET n 5 IFEQ 01 | SET n 5 IFEQ 1 | INCR n -> :1 $-1 +OK :6
            """)
    }

    @Test(arguments: [
        "SET k v IFEQ", "SET k v IFEQ a NX", "SET k v XX IFEQ a", "SET k v IFEQ a IFEQ a", "GETEX k IFEQ a",
    ])
    func conflictingOptionsAreRefused(command: String) throws { try converse("\(command) -> -ERR syntax error") }

    @Test func deleteRemovesOnlyTheExpectedValue() throws {
        let wrongType = "-WRONGTYPE Operation against a key holding the wrong kind of value"
        try converse(
            """
            DELIFEQ k "" | SET k a | DELIFEQ k b | DELIFEQ k a | EXISTS k -> :0 +OK :0 :1 :0
            SET k "" | DELIFEQ k "" -> +OK :1
            RPUSH l a | DELIFEQ l a | SET l b IFEQ a | LLEN l -> :1 \(wrongType) \(wrongType) :1
            SET k a PX 50
            wait 100
            DELIFEQ k a | SET k b IFEQ a -> :0 $-1
            """)
    }

    @Test(arguments: ["SET k new IFEQ old", "DELIFEQ k old"])
    func oneOfSeveralNodesWins(command: String) throws {
        let cluster = try RedisCluster(nodes: 5)
        let clients = (0..<5).map { cluster.connect($0) }
        try converse("SET k old", in: cluster)
        for client in clients { client.send([command]) }
        try cluster.wait(.seconds(5)) { clients.allSatisfy(\.isAnswered) }
        let replies = clients.map { $0.take() }
        #expect(replies.count { $0 == "+OK" || $0 == ":1" } == 1, "\(replies)")
        #expect(replies.count { $0 == "$-1" || $0 == ":0" } == 4, "\(replies)")
    }
}
