import GyreBase
import GyreCausality
import GyreExecutor
import GyreMessages
import GyreRedis
import NIOCore

/// The history of Redis clients' operations on counters, collections and transactions, across all nodes and faults. A
/// command counts as possibly applied from the moment it is sent, because its node may stop before it replies.
struct RedisHistory {
    /// The increments of one counter.
    struct Count {
        var acknowledged = 0
        /// All increments that were sent, except those that certainly had no effect.
        var possible = 0
    }

    /// The state of a collection member. Each member is added only once.
    struct Member {
        var isAdded = false
        /// Whether a client has tried to remove the member.
        var mayBeGone = false
        var isGone = false
    }

    /// An acknowledged transaction. For each register that it read, `reads` has the ID of the transaction that wrote
    /// the value (0 for none). `writes` lists the registers that it wrote.
    struct Committed {
        let id: Int
        let reads: [(register: Int, writer: Int)]
        let writes: [Int]
    }

    static let counters = ["c0", "c1", "c2"]
    static let registers = ["r0", "r1", "r2"]
    static let collections = ["set", "hash", "sorted", "q0", "q1"]
    /// The hash field and sorted set member that clients increment.
    static let sum = "sum"

    var random: SeededRandom
    /// The random stream of the clients that send key operations.
    var operationRandom: SeededRandom
    var bitmap: BitmapHistory
    /// The increments of each key.
    var counts: [String: Count] = [:]
    var members: [String: [Member]] = [:]
    /// The number of pops with an unknown outcome, each of which may have removed an element.
    var blindPops = 0
    var transactions = 0
    var committed: [Committed] = []
    var bank = Bank()
    var stream = StreamHistory()
    /// Each node's record when a lock was requested, by the lock's tag. The injected bug `digestBeforeGrant` uses this.
    var earlyReads: [UInt64: [Siblings]] = [:]
    var backlog = BacklogHistory()
    var sealingRule = BacklogHistory.rule

    static func name(_ key: String) -> ObjectName? {
        try? ObjectName(bucket: ByteBuffer(string: "redis"), key: ByteBuffer(string: key))
    }
}

extension Reply {
    /// Whether the reply means that the command had no effect.
    var isRefusal: Bool { ["UNAVAILABLE", "NOTMEMBER", "OVERLOADED"].contains(self.code) }
    var items: [Reply]? { if case .array(let all) = self { all } else { nil } }
    var number: Int { if case .bulk(let text) = self { Int(String(buffer: text)) ?? 0 } else { 0 } }
}

extension SimWorld {
    /// Sends random commands, and schedules the next ones while clients are being served.
    func onRedisClient() {
        guard self.isServing else { return }
        self.queue.schedule(.redisClient, after: .milliseconds(self.redis.random.within(1...160)))
        self.sendKeyOperation()
        self.useBitmap()
        // Sometimes several clients run the same kind of operation on one key at once.
        let (kind, key) = (self.redis.random.below(10), Int(self.redis.random.below(30)))
        for _ in 0..<(self.redis.random.chance(1, in: 5) ? 3 : 1) {
            let machine = self.nodes[Int(self.redis.random.below(UInt64(self.plan.machineCount)))]
            guard let host = machine.incarnation?.redis else { continue }
            if self.options.plantedBug?.isOfBank ?? self.redis.random.chance(1, in: 2) { self.useBank(at: host) }
            if key % 4 == 0 { self.useStream(at: host) }
            if key % 4 == 1 { self.useBacklog(at: host) }
            switch kind {
            case 0..<3: self.increment(RedisHistory.counters[key % 3], at: host)
            case 3..<5: self.transact(on: [key % 3, (key % 3 + 1 + key / 15) % 3], at: host)
            case 5..<8: self.changeMembers(of: RedisHistory.collections[key % 3], at: host)
            default: self.useQueue(RedisHistory.collections[3 + key % 2], at: host)
            }
        }
    }

    /// Returns a `SLEEP` command for a script. The sleep is usually negligible, but sometimes so long that the script's
    /// locks must be renewed.
    private func drawSleep() -> String { "SLEEP \(self.redis.random.chance(1, in: 12) ? 2_500 : 1)" }

    // MARK: - Counters

    private func increment(_ key: String, at host: SimRedisHost) {
        switch self.redis.random.below(6) {
        case 0:
            self.redis.counts[key, default: .init()].possible += 1
            self.changeUnlocked(key, at: host) {
                _ = try? $0.increment(by: 1)
            } then: {
                self.noteIncrement(of: key, $0)
            }
        case 1: self.increment(key, by: ["MULTI", "INCRBY \(key) 3", "DECRBY \(key) 2", "EXEC"], at: host)
        case 2: self.increment(key, by: ["EVAL \"INCR \(key);\(self.drawSleep())\" 1 \(key)"], at: host)
        default: self.increment(key, by: ["INCR \(key)"], at: host)
        }
    }

    private func increment(_ key: String, by commands: [String], at host: SimRedisHost) {
        self.redis.counts[key, default: .init()].possible += 1
        host.connect().send(commands) { self.noteIncrement(of: key, $0[commands.count - 1]) }
    }

    func noteIncrement(of key: String, _ reply: Reply) {
        if reply.code == nil { self.redis.counts[key]?.acknowledged += 1 }
        if reply.isRefusal { self.redis.counts[key]?.possible -= 1 }
    }

    /// Reads, changes and writes a key without a lock, as the Swift client does with older nodes.
    private func changeUnlocked(
        _ key: String, at host: SimRedisHost, _ change: @escaping (inout KeyState) -> Void,
        then: @escaping (Reply) -> Void
    ) {
        guard let name = RedisHistory.name(key) else { return }
        host.ask(.get(GetRequest(name: name)), timeout: .seconds(1)) { response in
            guard var key = try? KeyState(response, name, at: host.clusterTime) else { return then(.overloaded) }
            change(&key)
            guard let request = try? key.request(RequestID(client: .max / 3, sequence: self.redis.random.next())) else {
                return
            }
            host.ask(request, timeout: .seconds(1)) { then(Reply(plain: $0) ?? .null) }
        }
    }

    // MARK: - Collections

    func newMember(of key: String) -> Int {
        self.redis.members[key, default: []].append(RedisHistory.Member())
        return (self.redis.members[key]?.count ?? 0) - 1
    }

    private func changeMembers(of key: String, at host: SimRedisHost) {
        let way = self.redis.random.below(6)
        if way < 2, key != "set" {
            let command = key == "hash" ? "HINCRBY hash \(RedisHistory.sum) 1" : "ZINCRBY sorted 1 \(RedisHistory.sum)"
            return self.increment(key, by: [command], at: host)
        }
        if way == 2, let member = self.redis.members[key]?.firstIndex(where: { $0.isAdded && !$0.mayBeGone }) {
            self.redis.members[key]?[member].mayBeGone = true
            return host.connect().send(["\(key == "set" ? "SREM" : key == "hash" ? "HDEL" : "ZREM") \(key) \(member)"])
            {
                if $0[0] == .integer(1) { self.redis.members[key]?[member].isGone = true }
            }
        }
        let member = self.newMember(of: key)
        func note(_ reply: Reply) { self.redis.members[key]?[member].isAdded = reply.code == nil }
        if way == 0 {
            let text = ByteBuffer(string: "\(member)")
            return self.changeUnlocked(key, at: host, { _ = try? $0.change(.set) { $0.put(text) } }, then: note)
        }
        let command =
            key == "set" ? "SADD set \(member)" : "\(key == "hash" ? "HSET" : "ZADD") \(key) \(member) \(member)"
        host.connect().send([command]) { note($0[0]) }
    }

    private func useQueue(_ key: String, at host: SimRedisHost) {
        let way = self.redis.random.below(7)
        guard way < 3 else {
            let member = self.newMember(of: key)
            return host.connect().send(["RPUSH \(key) \(member)"]) {
                self.redis.members[key]?[member].isAdded = $0[0].code == nil
            }
        }
        self.redis.blindPops += 1
        host.connect().send([["LMPOP 2 q0 q1 LEFT", "BLPOP \(key) 0.4", "BLPOP q1 q0 0.4"][Int(way)]]) {
            replies throws(Violation) in
            if replies[0].code == nil || replies[0].isRefusal { self.redis.blindPops -= 1 }
            guard let popped = replies[0].items, case .bulk(let name) = popped[0] else { return }
            let (key, member) = (String(buffer: name), (popped[1].items?[0] ?? popped[1]).number)
            if self.redis.members[key]?[member].isGone == true, self.isDecidedOnce(since: 0) {
                throw Violation("INV 22", "element \(member) of \(key) was popped twice")
            }
            self.redis.members[key]?[member].isGone = true
            self.mark(.popped)
        }
    }

    // MARK: - Transactions

    /// Reads two registers, and writes the transaction's number to the first one or to both.
    private func transact(on registers: [Int], at host: SimRedisHost) {
        self.redis.transactions += 1
        let (id, writes) = (self.redis.transactions, self.redis.random.chance(1, in: 2) ? registers : [registers[0]])
        let keys = registers.map { RedisHistory.registers[$0] }.joined(separator: " ")
        let set = "MSET " + writes.map { "\(RedisHistory.registers[$0]) \(id)" }.joined(separator: " ")
        let commands =
            self.redis.random.chance(1, in: 4)
            ? ["EVAL \"MGET \(keys);\(set);\(self.drawSleep())\" 2 \(keys)"]
            : ["WATCH \(keys)", "MGET \(keys)", "MULTI", "MGET \(keys)", set, "EXEC"]
        host.connect().send(commands) { replies throws(Violation) in
            guard let found = replies.last?.items?.first?.items else { return }
            if replies.count > 1, let shown = replies[1].items, shown != found {
                throw Violation(
                    "INV 21", "transaction \(id) ran although \(keys) had changed since WATCH")
            }
            guard self.isDecidedOnce(since: 0) else { return }
            self.redis.committed.append(
                .init(id: id, reads: Array(zip(registers, found.map(\.number))), writes: writes))
        }
    }
}

extension PlantedBug {
    /// Whether the bug can be detected only in runs with Redis clients.
    var isOfRedis: Bool {
        [.countByValue, .countOnOwnRecord, .gatherByValue, .watchWithoutLocks, .headBeforeSegment].contains(self)
            || self.isOfBank
    }

    /// Whether the bug breaks atomic commit.
    var isOfBank: Bool {
        [
            .commitKeyByKey, .readWithoutProbe, .voteWithoutEntry, .forgetEntry, .forgetDecision,
            .commitWithoutDecision, .recoverToAbort, .forgetBeforeDone, .removalOvertakesMerge, .voteWithoutComparison,

        ].contains(self)
    }
}
