import GyreBase
import GyreCausality
import GyreExecutor
import GyreMessages
import GyreSimulator
import NIOCore
import Testing

@Suite("Blocked clients")
struct BlockingTests {
    @Test(arguments: [("a", "b"), ("b", "a")]) func ofKeysFilledTogetherTheFirstIsTaken(first: String, second: String)
        throws
    {
        let cluster = try RedisCluster()
        let worker = cluster.connect()
        try cluster.send(worker, "BLPOP \(first) \(second) 0")
        try converse("MULTI | RPUSH a x | RPUSH b x | EXEC", in: cluster)
        try converse("PING -> *2 $1 \(first) $1 x +PONG", in: cluster, on: worker)
    }

    @Test(arguments: [0, 1], ["BLPOP l 0", "BLPOP other l 0"])
    func theOneThatHasWaitedGetsIt(node: Int, command: String) throws {
        let cluster = try RedisCluster(nodes: 3)
        let (early, late) = (cluster.connect(0), cluster.connect(node))
        try cluster.send(early, command)
        try cluster.send(late, "LPUSH l 1", "BLPOP l 0")
        try cluster.wait(.seconds(1))
        #expect((early.take(), late.take()) == ("*2 $1 l $1 1", ":1"))
        try cluster.send(early, "LPUSH l 2")
        #expect(late.take() == "*2 $1 l $1 2")
    }

    @Test func areServedInTheirOrderOnAllNodes() throws {
        let cluster = try RedisCluster(nodes: 3)
        let clients = (0..<6).map { cluster.connect($0 % 3) }
        for client in clients { try cluster.send(client, "BRPOP high low 0") }
        for (number, client) in clients.enumerated() {
            try cluster.send(cluster.connect(1), "LPUSH low \(number)")
            #expect(client.take() == "*2 $3 low $1 \(number)")
        }
    }

    @Test func allGetSomethingOfOnePush() throws {
        let cluster = try RedisCluster(nodes: 3)
        let clients = (0..<12).map { cluster.connect($0 % 3) }
        for client in clients { try cluster.send(client, "BZPOPMIN none z 0") }
        try cluster.send(cluster.connect(), "ZADD z " + (0..<12).map { "1 m\($0)" }.joined(separator: " "))
        try cluster.wait(.seconds(1))
        #expect(Set(clients.map { $0.take() }.filter { $0.hasPrefix("*3") }).count == 12)
    }

    @Test func takeFromTheFirstKeyThatHasSomething() throws {
        let cluster = try RedisCluster(nodes: 3)
        let worker = cluster.connect(0)
        try converse("BLPOP high low 0.01 -> *-1", in: cluster, on: worker)
        try converse("RPUSH low a b\nRPUSH high c\nwait 50", in: cluster, on: cluster.connect(1))
        try converse(
            """
            BLPOP high low 1 | BLPOP high low 1 | RPUSH high d | BLPOP high low 1 -> *2 $4 high $1 c *2 $3 low $1 a :1 *2 $4 high $1 d
            SET text v | BLPOP none text low 1 -> +OK -WRONGTYPE Operation against a key holding the wrong kind of value
            BLMPOP 1 2 a b WAT -> -ERR syntax error
            """, in: cluster, on: worker)
    }

    @Test(arguments: [4, 270])
    func aJobCostsTheSameWithAnyNumberOfQueues(queues: Int) throws {
        let cluster = try RedisCluster()
        let (worker, command) = (
            cluster.connect(), "BRPOP " + (1...queues).map { "q\($0)" }.joined(separator: " ") + " 1"
        )
        try cluster.ask(worker, ["LPUSH q\(queues)" + String(repeating: " job", count: 21), command])
        _ = cluster.takeRequests()
        try cluster.ask(worker, Array(repeating: command, count: 20))
        // A read under a lock, and a write.
        #expect(cluster.takeRequests().count == 40)
    }

    @Test func idleWorkersShareTheirReadsAndLockNothing() throws {
        let cluster = try RedisCluster()
        let command = "BRPOP " + (1...20).map { "q\($0)" }.joined(separator: " ") + " 2"
        let workers = (0..<50).map { _ in cluster.connect() }
        _ = cluster.takeRequests()
        for worker in workers {
            worker.send(Array(repeating: command, count: 3))
            try cluster.wait(.milliseconds(20))
        }
        try cluster.wait(.milliseconds(6_100))
        #expect(workers.allSatisfy { $0.take() == "*-1 *-1 *-1" })
        let requests = cluster.takeRequests().map(\.request)
        #expect(
            requests.count <= 20 * 8
                && requests.allSatisfy { if case .get(let get) = $0 { get.lock == nil } else { false } })
    }

    @Test func hearOfWritesOverOtherProtocols() throws {
        let cluster = try RedisCluster(nodes: 4)
        for node in 0..<4 {
            let waiting = cluster.connect(0)
            try cluster.send(waiting, "BLPOP l 0")
            var key = try KeyState(cluster.ask(.get(GetRequest(name: name("l")))), name("l"), at: cluster.clusterTime)
            try key.change(.list) { $0.push([ByteBuffer(string: "e")], isFront: true) { UInt64(node) } }
            _ = try cluster.ask(#require(try key.request(RequestID(client: 7, sequence: UInt64(node)))), at: node)
            try cluster.wait(.milliseconds(100))
            #expect(waiting.take() == "*2 $1 l $1 e")
        }
    }

    @Test func takeNothingOnceTheyAreGone() throws {
        let cluster = try RedisCluster(nodes: 3)
        let (gone, dead, next) = (cluster.connect(0), cluster.connect(2), cluster.connect(1))
        for client in [gone, dead, next] { try cluster.send(client, "BLMOVE jobs busy LEFT RIGHT 0") }
        gone.close()
        try cluster.kill(2)
        try converse("RPUSH jobs a\nwait 1500\nLRANGE busy 0 -1 -> *1 $1 a", in: cluster)
        #expect(next.take() == "$1 a")
    }
}
