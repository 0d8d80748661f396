import GyreBase
import GyreSimulator
import Testing

/// A cluster in which one node reaches the owners of some keys late, and the owners of other keys at once. A write to a
/// fast key therefore overtakes an earlier write to a slow key, unless the node keeps them in order.
private final class UnevenCluster {
    static let delay = TimeSpan.milliseconds(80)

    let cluster: RedisCluster
    /// A connection to the node whose messages are delayed.
    let producer: SimConnection
    /// A connection to another node.
    let observer: SimConnection
    let observerNode: Int
    private let slowOwners: [Int]
    private let fastOwners: [Int]
    private var keyCount = 0

    init(_ mode: PipelineMode) throws {
        let cluster = try mode == .strict ? RedisCluster.strict(nodes: 8) : RedisCluster(nodes: 8)
        let lists = try (0..<100).map { cluster.owners(of: try name("sample\($0)")) }
        let pairs = lists.flatMap { slow in lists.filter(Set(slow).isDisjoint).map { (slow: slow, fast: $0) } }
        let pair = try #require(pairs.first)
        if mode == .notAtomic { try cluster.lose(Array(pair.slow.dropFirst())) }
        self.cluster = cluster
        self.slowOwners = pair.slow
        self.fastOwners = pair.fast
        self.observerNode = pair.fast[1]
        self.producer = cluster.connect(pair.fast[0])
        self.observer = cluster.connect(pair.fast[1])
    }

    func slowKey() throws -> String { try self.newKey(ownedBy: self.slowOwners) }
    func fastKey() throws -> String { try self.newKey(ownedBy: self.fastOwners) }

    /// Sends a pipeline, whose messages to the owners of the slow keys are held back for `delay`.
    func send(_ commands: [String]) {
        for owner in self.slowOwners {
            self.cluster.delayMessages(from: self.fastOwners[0], to: owner, for: Self.delay)
        }
        self.producer.send(commands)
    }

    func observe(_ command: String) throws -> String { try self.cluster.ask(self.observer, [command]) }

    /// Repeats a command on the other node until it has this reply.
    func poll(_ command: String, until reply: String, sourceLocation: SourceLocation = #_sourceLocation) throws {
        let deadline = self.cluster.now.advanced(by: .seconds(2))
        while try self.observe(command) != reply {
            try #require(
                self.cluster.now < deadline, "\(command) never returns \(reply)", sourceLocation: sourceLocation)
            try self.cluster.pass(.milliseconds(10))
        }
    }

    /// Waits for the replies to the pipeline, none of which may be an error or an aborted transaction.
    func finish(sourceLocation: SourceLocation = #_sourceLocation) throws {
        let replies = try self.cluster.ask(self.producer, [])
        #expect(self.producer.isAnswered && !replies.contains("-"), "\(replies)", sourceLocation: sourceLocation)
    }

    private func newKey(ownedBy owners: [Int]) throws -> String {
        repeat {
            self.keyCount += 1
        } while self.cluster.owners(of: try name("k\(self.keyCount)")) != owners
        return "k\(self.keyCount)"
    }
}

/// One way to create or remove the key `<a>`.
private struct WriteKind {
    static let creating = [
        WriteKind(template: "SET <a> v"),
        WriteKind(template: "MSET <a> v <b> v"),
        WriteKind(template: "HSET <a> f v"),
        WriteKind(template: "EVAL 'HSET <a> f v' 1 <a>"),
        WriteKind(template: "EVAL 'HSET <a> f v' 0"),
        WriteKind(template: "MULTI | SET <b> v | SET <a> v | EXEC"),
        WriteKind(template: "WATCH <b> | MULTI | SET <a> v | EXEC"),
    ]
    static let removing = [
        WriteKind(template: "DEL <a>", removes: true),
        WriteKind(template: "BLPOP <a> 1", removes: true),
    ]

    let template: String
    var removes = false

    var isPlainSet: Bool { self.template == "SET <a> v" }
    /// The reply to `EXISTS` once the write has taken effect.
    var effect: String { self.removes ? ":0" : ":1" }

    /// Returns the key and the commands of a write to new keys. A key that is to be removed is created first.
    func prepare(in uneven: UnevenCluster, isSlow: Bool) throws -> (key: String, commands: [String]) {
        let key = try isSlow ? uneven.slowKey() : uneven.fastKey()
        let other = try isSlow ? uneven.slowKey() : uneven.fastKey()
        if self.removes { #expect(try uneven.observe("RPUSH \(key) e") == ":1") }
        return (key, pipelineCommands(self.template, key, other))
    }
}

@Suite("Pipelined writes take effect in order")
struct PipelineOrderTests {
    @Test(arguments: PipelineMode.allCases)
    func aWorkerFindsTheDataOfItsJob(mode: PipelineMode) throws {
        let uneven = try UnevenCluster(mode)
        let job = try uneven.slowKey()
        let queue = try uneven.fastKey()
        try uneven.cluster.send(uneven.observer, "BRPOP \(queue) 0")
        uneven.send(["EXISTS \(job)", "DEL \(job)", "TTL \(job)", "HSET \(job) a 1", "LPUSH \(queue) \(job)"])
        #expect(try uneven.cluster.receive(on: uneven.observer, within: .seconds(2)) == popped(job, from: queue))
        #expect(try uneven.observe("HGET \(job) a") == "$1 1")
        #expect(try uneven.cluster.ask(uneven.producer, []) == ":0 :0 :-2 :1 :1")
    }

    @Test(arguments: PipelineMode.allCases)
    func noKindOfWriteOvertakesAnother(mode: PipelineMode) throws {
        let uneven = try UnevenCluster(mode)
        let kinds = WriteKind.creating + WriteKind.removing
        for earlier in kinds {
            for later in kinds where mode == .strict || !(earlier.isPlainSet && later.isPlainSet) {
                let first = try earlier.prepare(in: uneven, isSlow: true)
                let second = try later.prepare(in: uneven, isSlow: false)
                uneven.send(first.commands + second.commands)
                try uneven.poll("EXISTS \(second.key)", until: later.effect)
                let found = try uneven.observe("EXISTS \(first.key)")
                #expect(found == earlier.effect, "\(later.template) overtook \(earlier.template)")
                try uneven.finish()
            }
        }
    }

    /// Both writes wait behind a third one here, so that the node can combine them.
    @Test(arguments: PipelineMode.allCases)
    func writesThatWaitTogetherKeepTheirOrder(mode: PipelineMode) throws {
        let uneven = try UnevenCluster(mode)
        for kind in WriteKind.creating + WriteKind.removing {
            let first = try kind.prepare(in: uneven, isSlow: true)
            let last = try uneven.fastKey()
            uneven.send(["INCR \(try uneven.fastKey())"] + first.commands + ["RPUSH \(last) e"])
            try uneven.poll("EXISTS \(last)", until: ":1")
            #expect(try uneven.observe("EXISTS \(first.key)") == kind.effect, "RPUSH overtook \(kind.template)")
            try uneven.finish()
        }
    }

    @Test(arguments: PipelineMode.allCases)
    func aMessageFollowsTheWritesBeforeIt(mode: PipelineMode) throws {
        let uneven = try UnevenCluster(mode)
        let subscriber = uneven.cluster.connect(uneven.observerNode)
        try uneven.cluster.send(subscriber, "SUBSCRIBE news")
        #expect(subscriber.take() == "*3 $9 subscribe $4 news :1")
        for kind in WriteKind.creating + WriteKind.removing {
            let write = try kind.prepare(in: uneven, isSlow: true)
            uneven.send(["INCR \(try uneven.fastKey())"] + write.commands + ["PUBLISH news m"])
            #expect(try uneven.cluster.receive(on: subscriber, within: .seconds(2)) == "*3 $7 message $4 news $1 m")
            #expect(try uneven.observe("EXISTS \(write.key)") == kind.effect, "PUBLISH overtook \(kind.template)")
            try uneven.finish()
        }
        #expect(subscriber.take() == "")
    }

    @Test(arguments: [PipelineMode.strict, .available])
    func aFlushRemovesOnlyTheWritesBeforeIt(mode: PipelineMode) throws {
        let uneven = try UnevenCluster(mode)
        for kind in WriteKind.creating {
            let before = try kind.prepare(in: uneven, isSlow: true)
            let after = try kind.prepare(in: uneven, isSlow: false)
            uneven.send(["INCR \(try uneven.fastKey())"] + before.commands + ["FLUSHDB"] + after.commands)
            try uneven.finish()
            #expect(try uneven.observe("EXISTS \(before.key)") == ":0", "\(kind.template)")
            #expect(try uneven.observe("EXISTS \(after.key)") == ":1", "\(kind.template)")
        }
    }

    /// The writes of the other client fall between the two reads if the second read overtakes the first.
    @Test(arguments: ["GET <a> | GET <b>", "PING | GET x | GET <a> | GET <b>", "STRLEN <a> | EXISTS y | GET <b>"])
    func aReadDoesNotOvertakeAnother(template: String) throws {
        let uneven = try UnevenCluster(.strict)
        let slow = try uneven.slowKey()
        let fast = try uneven.fastKey()
        uneven.send(pipelineCommands(template, slow, fast))
        try uneven.cluster.pass(.milliseconds(20))
        try uneven.cluster.ask(uneven.observer, ["SET \(fast) v", "SET \(slow) v"])
        #expect(try uneven.cluster.ask(uneven.producer, []).hasSuffix("$1 v"))
    }

    @Test func aReadDoesNotOvertakeAWriteOfAnotherKey() throws {
        let uneven = try UnevenCluster(.strict)
        let fast = try uneven.fastKey()
        uneven.send(["SET \(try uneven.slowKey()) v", "GET \(fast)"])
        try uneven.cluster.pass(.milliseconds(20))
        #expect(try uneven.observe("SET \(fast) v") == "+OK")
        #expect(try uneven.cluster.ask(uneven.producer, []) == "+OK $1 v")
    }

    @Test func aWriteDoesNotOvertakeAReadOfAnotherKey() throws {
        let uneven = try UnevenCluster(.strict)
        let slow = try uneven.slowKey()
        let fast = try uneven.fastKey()
        uneven.send(["GET \(slow)", "SET \(fast) v"])
        try uneven.poll("EXISTS \(fast)", until: ":1")
        #expect(try uneven.observe("SET \(slow) v") == "+OK")
        #expect(try uneven.cluster.ask(uneven.producer, []) == "$-1 +OK")
    }

    @Test(arguments: [PipelineMode.available, .notAtomic])
    func consecutivePlainSetsOverlapInAvailableModeAndTheNextWriteWaitsForAll(mode: PipelineMode) throws {
        let uneven = try UnevenCluster(mode)
        let slow = try uneven.slowKey()
        let fast = try uneven.fastKey()
        let last = try uneven.fastKey()
        uneven.send(["SET \(slow) v", "SET \(fast) v", "RPUSH \(last) e"])
        try uneven.poll("EXISTS \(fast)", until: ":1")
        #expect(try uneven.observe("EXISTS \(slow)") == ":0")
        try uneven.poll("EXISTS \(last)", until: ":1")
        #expect(try uneven.observe("EXISTS \(slow)") == ":1")
        try uneven.finish()
    }

    /// Commands of one key share its queue, but not past a write to another key.
    @Test(arguments: PipelineMode.allCases, ["INCR <a>", "SET <a> 2"])
    func aSecondWriteOfAKeyDoesNotOvertakeAWriteInBetween(mode: PipelineMode, second: String) throws {
        let uneven = try UnevenCluster(mode)
        let fast = try uneven.fastKey()
        let slow = try uneven.slowKey()
        uneven.send(pipelineCommands("\(second.replacing("2", with: "1")) | HSET <b> f v | \(second)", fast, slow))
        try uneven.poll("GET \(fast)", until: "$1 2")
        #expect(try uneven.observe("EXISTS \(slow)") == ":1")
        try uneven.finish()
    }
}
