import GyreBase
import GyreCausality
import GyreExecutor
import GyreMessages
import GyreSimulator
import NIOCore
import TestSize
import Testing

/// The operations that HTTP, the command line and the Swift client send, as the executor applies them.
@Suite struct KeyOperationTests {
    private func text(_ string: String) -> ByteBuffer { ByteBuffer(string: string) }

    private func request(_ operation: KeyOperation, on key: String, locks: Bool = false) throws -> KeyOperationRequest {
        var request = KeyOperationRequest(
            operation, on: try ObjectName(bucket: self.text("redis"), key: self.text(key)))
        request.takesLock = locks
        return request
    }

    private func change(_ edits: [MemberEdit], of key: String, locks: Bool = false) throws -> KeyOperationRequest {
        try self.request(.change(CollectionChange(edits: edits, returnsMembers: true)), on: key, locks: locks)
    }

    /// The members that a reply lists, as `name=value`.
    private func members(_ response: ClientResponse?) -> [String]? {
        guard case .operated(.changed(_, let listing?)) = response else { return nil }
        return listing.members.map { "\(String(buffer: $0.name))=\(String(buffer: $0.value))" }
    }

    @Test(
        arguments: TestSize.choose(
            short: [(Int64(600), false), (-600, true)], long: [(600, false), (600, true), (-600, false), (-600, true)]))
    func aNodeWithAWrongClockKeepsValuesAndTheirExpiries(seconds: Int64, locks: Bool) throws {
        let cluster = try RedisCluster(nodes: 5)
        cluster.moveClock(of: 4, by: .seconds(seconds))
        try cluster.wait(.seconds(6))
        try converse(
            """
            SADD s a | EXPIRE s 300
            SET n 5 EX 300
            HSET h old 1 soon 2 | HEXPIRE h 300 FIELDS 1 soon | HPEXPIRE h 100 FIELDS 1 old
            wait 1000
            """, in: cluster)
        let set = try cluster.perform(self.change([.add(self.text("x"))], of: "s", locks: locks), at: 4)
        #expect(self.members(set) == ["a=", "x="])
        let sum = try cluster.perform(self.request(.increment(by: 2), on: "n", locks: locks), at: 4)
        #expect(sum == .operated(.incremented(sum: 7)))
        let edits: [MemberEdit] = ["old", "soon"].map { .increment(field: self.text($0), by: 10) }
        #expect(
            self.members(try cluster.perform(self.change(edits, of: "h", locks: locks), at: 4)) == [
                "old=10", "soon=12",
            ])
        try converse(
            """
            wait 290000
            SCARD s | GET n | HLEN h -> :2 $1 7 :2
            wait 15000
            EXISTS s n | HKEYS h -> :0 *1 $3 old
            """, in: cluster)
    }

    @Test func withoutAMajorityOfClocksOnlyKeysThatCannotExpireAreChanged() throws {
        let cluster = try RedisCluster(nodes: 3)
        try converse("SADD s a | EXPIRE s 3600 | HSET h a 1 | HEXPIRE h 3600 FIELDS 1 a\nwait 500", in: cluster)
        for node in 0..<3 { try cluster.kill(node) }
        cluster.moveClock(of: 2, by: .seconds(7_200))
        for node in [0, 2] { try cluster.start(node) }
        try cluster.wait(.seconds(6))
        #expect(try cluster.perform(self.change([.add(self.text("x"))], of: "s"), at: 2) == .failed(.clocksDisagree))
        let put = MemberEdit.put(field: self.text("b"), value: self.text("2"))
        for node in [0, 2] {
            #expect(try cluster.perform(self.change([put], of: "h"), at: node) == .failed(.clocksDisagree))
        }
        // To the node whose clock is ahead, the hash has no field left. A Redis command must not replace it either.
        #expect(try cluster.ask(cluster.connect(2), ["HSET h b 2"]).hasPrefix("-UNAVAILABLE"))
        #expect(try cluster.perform(self.request(.increment(by: 1), on: "n"), at: 2) == .operated(.incremented(sum: 1)))
    }

    @Test func withoutALockOneReplicaIsEnough() throws {
        let cluster = try RedisCluster(nodes: 3)
        _ = try cluster.ask(.admin(.bucketSet(BucketName.redisDatabases[0], [.sloppy(true)])))
        try converse("wait 500\nSET n 5 | SADD s a\nwait 500", in: cluster)
        cluster.isolate([0])
        var increment = try self.request(.increment(by: 1), on: "n")
        increment.readTimeoutMilliseconds = 200
        let refused = try cluster.perform(increment)
        #expect(refused == .operated(.readTimedOut) || refused == .failed(.unavailable(needed: 2, got: 1)))
        var addition = try self.change([.add(self.text("x"))], of: "s")
        increment.reads = .one
        increment.writes = .one
        addition.reads = .one
        addition.writes = .one
        #expect(try cluster.perform(increment) == .operated(.incremented(sum: 6)))
        #expect(self.members(try cluster.perform(addition)) == ["a=", "x="])
        cluster.isolate([])
        try converse("wait 60000\nGET n | SCARD s -> $1 6 :2", in: cluster, on: cluster.connect(1))
    }

    @Test(arguments: [false, true])
    func theReadAndTheWriteHaveTheQuorumsOfTheRequest(locks: Bool) throws {
        // Four nodes are not strict, so the request decides about the lock.
        let cluster = try RedisCluster(nodes: 4)
        var request = try self.change([.add(self.text("x"))], of: "s", locks: locks)
        request.reads = .all
        request.primaryReads = .one
        request.writes = .count(3)
        request.primaryWrites = .quorum
        _ = cluster.takeRequests()
        #expect(self.members(try cluster.perform(request)) == ["x="])
        let sent = cluster.takeRequests().map(\.request).filter { $0.name == request.name }
        guard sent.count == 2, case .get(let get) = sent[0], case .write(.put(let put)) = sent[1] else {
            Issue.record("expected one get and one put, not \(sent)")
            return
        }
        #expect([get.reads, get.primaryReads, put.writes, put.primaryWrites] == [.all, .one, .count(3), .quorum])
        #expect((get.lock != nil) == locks)
    }

    @Test(arguments: [false, true])
    func aChangeThatFailsHalfwayChangesNothing(locks: Bool) throws {
        let cluster = try RedisCluster(nodes: 3)
        try converse("HSET h name ann", in: cluster)
        let edits: [MemberEdit] = [
            .put(field: self.text("a"), value: self.text("1")), .increment(field: self.text("name"), by: 1),
        ]
        #expect(
            try cluster.perform(self.change(edits, of: "h", locks: locks))
                == .failed(.badRequest("cannot increment 'name': it is not a 64-bit integer")))
        try converse("HKEYS h | HSET h b 2 -> *1 $4 name :1", in: cluster)
    }

    @Test func aKeyOfAnotherTypeAndAnInvalidEditAreRefused() throws {
        let cluster = try RedisCluster()
        try converse("SET v text | SADD s a | XADD x * f v | SET most \(Int64.max)", in: cluster)
        let x = self.text("x")
        let requests = [
            try self.request(.increment(by: 1), on: "v"), try self.request(.increment(by: 1), on: "s"),
            try self.request(.increment(by: 1), on: "most"), try self.change([.add(x)], of: "v"),
            try self.change([.push(x, isFront: true)], of: "s"), try self.change([.remove(x)], of: "x"),
            try self.change([.add(x), .push(x, isFront: true)], of: "new"),
            try self.change([.score(member: x, .nan)], of: "new"),
            try self.change([.put(field: x, value: x, expiry: .max)], of: "new"),
            try self.request(.change(CollectionChange(kind: .hash, edits: [.remove(x)])), on: "s"),
            try self.request(.change(CollectionChange(kind: .stream, edits: [.remove(x)])), on: "new"),
        ]
        for request in requests {
            let response = try cluster.perform(request)
            if case .failed(.badRequest) = response { continue }
            Issue.record("\(request) was answered with \(String(describing: response))")
        }
        try converse("GET v | SMEMBERS s | XLEN x | EXISTS new -> $4 text *1 $1 a :1 :0", in: cluster)
    }

    /// Lists of 200 elements are stored as journals.
    @Test(arguments: [3, 200], [false, true])
    func editsOfAListHaveTheResultOfApplyingThemOneByOne(length: Int, locks: Bool) throws {
        let cluster = try RedisCluster()
        var random = SeededRandom(seed: UInt64(length))
        var expected = (0..<length).map { "element-\($0)" }
        try converse("RPUSH q \(expected.joined(separator: " "))", in: cluster)
        for _ in 0..<20 {
            var edits: [MemberEdit] = []
            for _ in 0..<6 {
                let element = "element-\(random.below(4))"
                switch random.below(3) {
                case 0:
                    edits.append(.remove(self.text(element)))
                    expected.removeAll { $0 == element }
                case let way:
                    edits.append(.push(self.text(element), isFront: way == 1))
                    expected.insert(element, at: way == 1 ? 0 : expected.count)
                }
            }
            #expect(
                self.members(try cluster.perform(self.change(edits, of: "q", locks: locks)))
                    == expected.map { "=\($0)" })
        }
        #expect(self.members(try cluster.perform(self.change([], of: "q"))) == expected.map { "=\($0)" })
    }

    @Test func aLongListIsRefused() throws {
        let cluster = try RedisCluster(nodes: 3)
        cluster.sealLists(from: 2_000, every: 500)
        try converse("RPUSH q \((0..<400).map { "element-\($0)" }.joined(separator: " ")) -> :400", in: cluster)
        #expect(try cluster.perform(self.change([.push(self.text("x"), isFront: true)], of: "q")) == .failed(.longList))
        try converse("LLEN q -> :400", in: cluster)
    }

    @Test func membersAreNotListedWithoutMemoryAndNothingIsChangedThen() throws {
        let cluster = try RedisCluster()
        for letter in "abcd" { try converse("SADD s \(String(repeating: letter, count: 30_000)) -> :1", in: cluster) }
        cluster.takeMemory(256 << 20, of: 0)
        #expect(try cluster.perform(self.change([.add(self.text("x"))], of: "s")) == .failed(.overloaded))
        cluster.takeMemory(-(256 << 20), of: 0)
        try converse("SCARD s -> :4", in: cluster)
    }

    @Test func eachChangeIsAnnouncedOnceAndWakesBlockedClients() throws {
        let cluster = try RedisCluster(nodes: 3)
        let subscriber = cluster.connect(1)
        try cluster.ask(subscriber, ["CONFIG SET notify-keyspace-events KA", "SUBSCRIBE __keyspace@0__:k"])
        let consumer = cluster.connect(2)
        consumer.send(["BLPOP q 0"])
        try cluster.wait(.seconds(2))
        let x = self.text("x")
        let steps: [(KeyOperationRequest, event: String?)] = [
            (try self.change([.add(x)], of: "k"), "sadd"), (try self.change([.remove(self.text("y"))], of: "k"), nil),
            (try self.change([.remove(x)], of: "k", locks: true), "del"),
            (try self.request(.increment(by: 1), on: "k"), "incrby"),
        ]
        for (request, event) in steps {
            _ = try cluster.perform(request)
            try cluster.wait(.milliseconds(200))
            #expect(subscriber.take() == event.map { "*3 $7 message $16 __keyspace@0__:k $\($0.count) \($0)" } ?? "")
        }
        _ = try cluster.perform(self.change([.push(x, isFront: false)], of: "q"))
        try cluster.wait(.milliseconds(200))
        #expect(consumer.take() == "*2 $1 q $1 x")
    }
}
