import GyreBase
import GyreMessages
import GyreSimulator
import Testing

@Suite("Undeclared keys that a script assumes absent")
struct AbsentKeyTests {
    /// Whether the key `u` was read without a lock since the last call.
    private func hasReadWithoutLock(_ cluster: RedisCluster) throws -> Bool {
        let key = try name("u")
        return cluster.takeRequests().contains {
            guard case .get(let get) = $0.request else { return false }
            return get.name == key && get.lock == nil
        }
    }

    @Test func areOnlyThoseWithoutARecord() throws {
        let cluster = try RedisCluster(nodes: 3)
        try converse("EVAL 'INCR u' 2 a b -> *1 :1", in: cluster)
        #expect(try !self.hasReadWithoutLock(cluster))
        try converse("EVAL 'INCR u' 2 a b -> *1 :2", in: cluster)
        #expect(try self.hasReadWithoutLock(cluster))
        try converse("DEL u -> :1", in: cluster)
        _ = cluster.takeRequests()
        try converse("EVAL 'INCR u' 2 a b -> *1 :1", in: cluster)
        #expect(try self.hasReadWithoutLock(cluster))
    }

    @Test func areOnlyThoseThatTheNodeOwns() throws {
        let cluster = try RedisCluster(nodes: 4)
        let owners = cluster.owners(of: try name("u"))
        for node in 0..<4 {
            try converse("EVAL 'EXISTS u' 2 a b -> *1 :0", in: cluster, on: cluster.connect(node))
            #expect(try self.hasReadWithoutLock(cluster) == !owners.contains(node))
        }
    }

    @Test func areReadByAScriptThatTakesNoLocks() throws {
        let cluster = try RedisCluster(nodes: 3)
        try converse("EVAL_RO 'EXISTS u' 2 a b -> *1 :0", in: cluster)
        #expect(try self.hasReadWithoutLock(cluster))
    }

    /// The scripts write the key, only read it, and are stopped because it is absent.
    @Test(arguments: [("RPUSH u mine", "*1 :2"), ("EXISTS u", "*1 :1"), ("SETRANGE u 90000000 x", "*1 -WRONGTYPE")])
    func areValidatedBeforeTheReply(command: String, reply: String) throws {
        let cluster = try RedisCluster(nodes: 3)
        let client = cluster.connect()
        try cluster.send(client, "EVAL '\(command);SLEEP 500' 2 a b")
        #expect(try !self.hasReadWithoutLock(cluster))
        try converse("RPUSH u theirs -> :1\nwait 2000", in: cluster, on: cluster.connect(1))
        let came = client.take()
        #expect(came.hasPrefix(reply), "\(came)")
        try converse("LINDEX u 0 -> $6 theirs", in: cluster)
    }

    @Test func areSeenByTheNextScriptAndCanExpire() throws {
        try converse(
            """
            MULTI | EVAL 'SET u 1 PX 1000' 2 a b | EVAL 'INCR u' 0 | EXEC -> +OK +QUEUED +QUEUED *2 *1 +OK *1 :2
            GET u -> $1 2
            wait 1200
            GET u -> $-1
            """, in: RedisCluster(nodes: 3))
    }
}
