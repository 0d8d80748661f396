import GyreBase
import GyreCausality
import GyreMessages
import GyreSimulator
import NIOCore
import Testing

extension RedisCluster {
    /// A cluster whose database 0 is strict. More than three nodes need `sloppy=off` for that.
    static func strict(nodes: Int) throws -> RedisCluster {
        let cluster = try RedisCluster(nodes: nodes)
        guard nodes > 3 else { return cluster }
        _ = try cluster.ask(.admin(.bucketSet(BucketName(ByteBuffer(string: "redis")), [.sloppy(false)])))
        try cluster.wait(.seconds(1))
        return cluster
    }

    /// Sends commands through node 0 of three, and kills that node when only its own disk has their write.
    func strandWrite(_ commands: [String], of key: String) throws {
        try self.wait(.milliseconds(100))
        let object = try name(key)
        let before = self.records(of: object)
        _ = self.takeRequests()
        let client = self.connect(0)
        client.send(commands)
        try self.wait(.seconds(1)) {
            self.takeRequests().contains {
                if case .write(let write) = $0.request { write.name == object } else { false }
            }
        }
        self.isolate([0])
        try self.wait(.milliseconds(100))
        try #require(!client.isAnswered)
        let after = self.records(of: object)
        let changed = zip(self.owners(of: object), zip(before, after)).filter { $1.0 != $1.1 }.map(\.0)
        try #require(changed == [0])
        try self.kill(0)
        self.isolate([])
        try self.wait(.seconds(5))
    }

    /// Starts node 0 again, and expects the same replies from every node, both at once and after repairs.
    func rejoin(expecting line: String, at place: SourceLocation = #_sourceLocation) throws {
        try self.start(0)
        for pause in [TimeSpan.seconds(4), .seconds(10)] {
            try self.wait(pause)
            for node in 0..<3 { try converse(line, in: self, on: self.connect(node), at: place) }
        }
    }
}

@Suite("Writes of strict keys")
struct StrictWriteTests {
    // MARK: - A write that only a crashed node has stored

    @Test func theLastItemIsSoldOnce() throws {
        let cluster = try RedisCluster.strict(nodes: 3)
        try converse("SET stock 1", in: cluster)
        try cluster.strandWrite(["EVAL \"DECR stock\" 1 stock"], of: "stock")
        try converse("EVAL \"DECR stock\" 1 stock -> *1 :0", in: cluster, on: cluster.connect(1))
        try cluster.rejoin(expecting: "GET stock -> $1 0")
    }

    @Test func transfersBetweenFieldsKeepTheSum() throws {
        let cluster = try RedisCluster.strict(nodes: 3)
        try converse("HSET h a 100 b 100 c 100", in: cluster)
        try cluster.strandWrite(["WATCH h", "MULTI", "HSET h a 90 b 110", "EXEC"], of: "h")
        try converse(
            """
            WATCH h | HMGET h b c -> +OK *2 $3 100 $3 100
            MULTI | HSET h b 90 c 110 | EXEC -> +OK +QUEUED *1 :0
            """, in: cluster, on: cluster.connect(1))
        try cluster.rejoin(expecting: "HMGET h a b c -> *3 $3 100 $2 90 $3 110")
    }

    @Test(arguments: ["SET k new XX", "SET k new"])
    func aDeletedKeyStaysDeleted(command: String) throws {
        let cluster = try RedisCluster.strict(nodes: 3)
        try converse("SET k old", in: cluster)
        try cluster.strandWrite([command], of: "k")
        try converse("DEL k -> :1", in: cluster, on: cluster.connect(1))
        try cluster.rejoin(expecting: "GET k -> $-1")
    }

    @Test func aStreamGetsNoSibling() throws {
        let cluster = try RedisCluster.strict(nodes: 3)
        try converse("XADD s 1-0 f \(String(repeating: "x", count: 2_000))", in: cluster)
        try cluster.strandWrite(["XADD s 2-0 f lost"], of: "s")
        try converse("XADD s 3-0 f kept", in: cluster, on: cluster.connect(1))
        try cluster.rejoin(expecting: "XRANGE s 2 + -> *1 *2 $3 3-0 *2 $1 f $4 kept")
        _ = cluster.takeRequests()
        for number in 4..<10 { try converse("XADD s \(number)-0 f v", in: cluster, on: cluster.connect(number % 3)) }
        #expect(cluster.takeRequests().count { $0.request.isAppending } == 6)
        try cluster.wait(.seconds(1))
        #expect(try cluster.records(of: name("s")).map(\.versions.count) == [1, 1, 1])
    }

    /// A script reads an undeclared key from one replica, so the cache of that node gets an entry that is dropped
    /// afterwards.
    @Test func aCachedJournalLosesItsUnconfirmedEntry() throws {
        let cluster = try RedisCluster.strict(nodes: 3)
        try converse("RPUSH l \(String(repeating: "x", count: 200)) a", in: cluster)
        try cluster.strandWrite(["RPUSH l lost"], of: "l")
        try converse("RPUSH l b | RPUSH l c -> :3 :4", in: cluster, on: cluster.connect(1))
        try cluster.start(0)
        try converse("EVAL \"LRANGE l 1 -1\" 2 x y -> *1 *3 $1 a $1 b $1 c", in: cluster)
        try converse("RPUSH l d | LRANGE l 1 -1 -> :5 *4 $1 a $1 b $1 c $1 d", in: cluster)
    }

    // MARK: - Order

    @Test func aSetThatWasForwardedToAPausedNodeReplacesNoLaterWrite() throws {
        let cluster = try RedisCluster.strict(nodes: 5)
        var failures = 0
        for place in 0..<3 {
            let key = "k\(place)"
            let owners = try cluster.owners(of: name(key))
            let entry = try #require((0..<5).first { !owners.contains($0) })
            for paused in owners {
                // A node forwards a `SET` only while its lease of ballots is fresh. Otherwise it takes the lock.
                try converse("SET \(key) 0\nwait 100", in: cluster, on: cluster.connect(entry))
                for other in 0..<5 where other != paused {
                    cluster.delayMessages(from: other, to: paused, for: .seconds(4))
                    cluster.delayMessages(from: paused, to: other, for: .seconds(4))
                }
                if try cluster.ask(cluster.connect(entry), ["SET \(key) 1"]) != "+OK" { failures += 1 }
                let writer = cluster.connect(try #require(owners.first { $0 != paused }))
                try converse("SET \(key) 2\nSET \(key) 3\nwait 6000", in: cluster, on: writer)
                for node in 0..<5 { try converse("GET \(key) -> $1 3", in: cluster, on: cluster.connect(node)) }
            }
        }
        #expect(failures > 0)
    }

    @Test(arguments: [1, 3, 5])
    func pipelinedSetsTakeEffectInOrder(nodes: Int) throws {
        let cluster = try RedisCluster.strict(nodes: nodes)
        for node in 0..<nodes {
            let sets = (0..<40).map { "SET k \(node)-\($0)" }
            let replies = Array(repeating: "+OK", count: sets.count).joined(separator: " ")
            #expect(try cluster.ask(cluster.connect(node), sets) == replies)
            try converse("GET k -> $4 \(node)-39", in: cluster)
            try converse(
                "SET k 1 | SET k 2 | INCR k | SET k 7 | GET k | DEL k | SET k 8 | GET k -> "
                    + "+OK +OK :3 +OK $1 7 :1 +OK $1 8", in: cluster, on: cluster.connect(node))
        }
    }

    @Test(arguments: [3, 4])
    func aPipelinedMSETKeepsItsPlaceAmongWritesOfItsKeys(nodes: Int) throws {
        let cluster = try RedisCluster(nodes: nodes)
        try converse(
            """
            MSET a 1 b 1 | MSET a 2 c 2 | MSET c 3 d 3 | SET a 4 | SET e 4 | SET e 5 | MSET e 6 f 6
            MGET a b c d e f -> *6 $1 4 $1 1 $1 3 $1 3 $1 6 $1 6
            """, in: cluster)
    }

    @Test(arguments: [3, 5])
    func aHotKeyReturnsNoError(nodes: Int) throws {
        let cluster = try RedisCluster.strict(nodes: nodes)
        let clients = (0..<64).map { cluster.connect($0 % nodes) }
        var sent = Array(repeating: 0, count: clients.count)
        var errors: [String] = []
        try cluster.wait(.seconds(60)) {
            for (number, client) in clients.enumerated() where client.isAnswered {
                let reply = client.take()
                if reply.hasPrefix("-") { errors.append(reply) }
                guard sent[number] < 12 else { continue }
                sent[number] += 1
                client.send([(number + sent[number]).isMultiple(of: 2) ? "SET k \(number)" : "GET k"])
            }
            return clients.allSatisfy(\.isAnswered)
        }
        #expect(errors == [])
        #expect(sent.allSatisfy { $0 == 12 } && clients.allSatisfy(\.isAnswered))
    }

    // MARK: - Locks

    @Test(arguments: [QuorumSize.standard, .count(2), .one])
    func aKeyOperationLocksWhateverItsReadQuorum(reads: QuorumSize) throws {
        let cluster = try RedisCluster.strict(nodes: 3)
        var request = try KeyOperationRequest(.increment(by: 2), on: name("n"))
        request.reads = reads
        #expect(try cluster.perform(request) == .operated(.incremented(sum: 2)))
        #expect(cluster.takeGets().map { $0.lock != nil } == [true])
    }

    @Test(arguments: [("DEL h", ":1"), ("SET h v NX", "$-1"), ("DEL h other", ":1")])
    func aHashIsNotReadWithoutItsLockWhileThatIsHeld(command: String, reply: String) throws {
        let cluster = try RedisCluster.strict(nodes: 3)
        try converse("HSET h f 1", in: cluster)
        _ = cluster.takeRequests()
        try converse("\(command) -> \(reply)", in: cluster)
        #expect(cluster.takeGets().allSatisfy { $0.lock != nil })
        try converse("DEL h\nHSET h f 1 | HPEXPIRE h 10 FIELDS 1 f\nwait 20\nSET h v NX -> +OK", in: cluster)
    }

    /// The database is not strict, and many keys have no majority of owners, so their scripts run key by key.
    @Test(arguments: ["0", "1 own", "2 own other"])
    func undeclaredKeysAreLockedWithTwoOfFiveNodesDown(keys: String) throws {
        let cluster = try RedisCluster(nodes: 5)
        let names = (0..<12).map { "u\($0)" }
        try #require(names.contains { try Set(cluster.owners(of: name($0))).isSuperset(of: [3, 4]) })
        for node in [3, 4] { try cluster.kill(node) }
        try cluster.wait(.seconds(12))
        let clients = (0..<3).map(cluster.connect)
        for key in names {
            for (index, client) in clients.enumerated() {
                client.send(["EVAL \"APPEND \(key) x\" " + keys.replacing(" o", with: " \(index)")])
            }
            try cluster.wait(.seconds(5)) { clients.allSatisfy(\.isAnswered) }
            #expect(clients.map { $0.take() }.sorted() == ["*1 :1", "*1 :2", "*1 :3"], "\(key)")
            try converse("GETSET \(key) done -> $3 xxx", in: cluster)
        }
    }
}
