import GyreBase
import GyreCausality
import GyreMessages
import GyreNode
import GyreRedis
import GyreStorage
import NIOCore

/// Accounts that sum to 0 and are changed only by transactions (INV 23). If a minority of the owners can serve the
/// accounts, a node may run a transaction key by key. From then on, only the transfer counts are checked.
struct Bank {
    /// The keys of the accounts. They are written both as counters and as strings.
    static let accounts = ["b:0", "b:1", "b:2"]
    /// The key of a hash that stores one more account in a field. The hash grows into a journal.
    static let ledger = "b:ledger"
    /// Two counters that each transfer increments.
    static let twins = ["b:left", "b:right"]

    /// The number of acknowledged transfers.
    var transfers = 0
    /// The sum of the `transactionsBypassed` counters of all stopped incarnations.
    var bypassedBefore: UInt64 = 0
    /// Whether a node without a majority has declined to run a transaction on the accounts atomically.
    var mayBeUnbalanced = false

    static func has(_ name: ObjectName) -> Bool { name.key.readableBytesView.starts(with: "b:".utf8) }
}

extension SimWorld {
    func useBank(at host: SimRedisHost) {
        let accounts = Bank.accounts.shuffled(using: &self.redis.random)
        let (from, to, amount) = (accounts[0], accounts[1], self.redis.random.within(1...1_000))
        let counts = Bank.twins.map { "INCR \($0)" }
        let credit =
            self.redis.random.chance(1, in: 2)
            ? ["INCRBY \(to) \(amount)"]
            : ["HINCRBY \(Bank.ledger) sum \(amount)", "HSET \(Bank.ledger) last\(amount % 8) \(from)"]
        let commands = ["DECRBY \(from) \(amount)"] + credit + counts
        let connection = host.connect()
        switch self.redis.random.below(5) {
        case 0, 1: self.transfer(["MULTI"] + commands + ["EXEC"], on: connection, at: host)
        case 2:
            let named = accounts.prefix(Int(self.redis.random.below(4)))
            self.transfer(
                ["EVAL \"\(commands.joined(separator: ";"))\" \(named.count) \(named.joined(separator: " "))"],
                on: connection, at: host)
        case 3:
            connection.ask(["WATCH \(from) \(to)", "MGET \(from) \(to)"]) { replies in
                guard let found = replies[1].items?.map({ Int64($0.number) }) else { return connection.close() }
                let set = "MSET \(from) \(found[0] - amount) \(to) \(found[1] + amount)"
                self.transfer(["MULTI", set] + counts + ["EXEC"], on: connection, at: host)
            }
        default: break
        }
        // Audit concurrently with the transfer, through a random node.
        guard let other = self.nodes[Int(self.redis.random.below(UInt64(self.plan.machineCount)))].incarnation?.redis
        else {
            return
        }
        other.later(self.links.drawLatency() * self.redis.random.within(0...12)) { self.audit(at: other) }
    }

    private func transfer(_ commands: [String], on connection: SimConnection, at host: SimRedisHost) {
        for key in Bank.twins { self.redis.counts[key, default: .init()].possible += 1 }
        self.strikeSoon(at: host)
        connection.send(commands) { replies in
            let reply = replies[commands.count - 1]
            // An `EXEC` that runs key by key replies with an array header first, which leaves the outcome unknown.
            if case .header = reply { return }
            if reply.items != nil { self.redis.bank.transfers += 1 }
            for key in Bank.twins { self.noteIncrement(of: key, reply == .nullArray ? .overloaded : reply) }
        }
    }

    /// Whether every unlocked read reaches a participant of each open transaction and waits for its outcome.
    private var readsMeetHolders: Bool {
        let bypassed = self.nodes.reduce(self.redis.bank.bypassedBefore) {
            $0 + ($1.incarnation?.node.counters.transactionsBypassed ?? 0)
        }
        guard !self.plan.redisHasFallbacks, self.plan.everyReplicas.allSatisfy({ self.plan.reads(at: $0) * 2 > $0 })
        else { return false }
        // In a strict database, no read may bypass an open transaction.
        let isStrict =
            !self.plan.startsWithoutID && self.plan.everyReplicas.allSatisfy { self.plan.writes(at: $0) * 2 > $0 }
        return isStrict || bypassed == 0
    }

    private func audit(at host: SimRedisHost) {
        let (connection, least) = (host.connect(), self.redis.bank.transfers)
        let twins = Bank.twins.shuffled(using: &self.redis.random)
        let reads = (twins + Bank.accounts).map { "GET \($0)" } + ["HGET \(Bank.ledger) sum"]
        let way = self.readsMeetHolders ? Int(self.redis.random.below(4)) : 0
        guard way < 3 else {
            return connection.ask([reads[0]]) { first in
                connection.send([reads[1]]) { second throws(Violation) in
                    guard second[0].code == nil, second[0].number < first[0].number, self.readsMeetHolders else {
                        return
                    }
                    throw Violation(
                        "INV 23",
                        "a client read \(first[0].number) from \(twins[0]) and then \(second[0].number) from "
                            + "\(twins[1]), so it saw a partial transaction"
                    )
                }
            }
        }
        let ways = [
            ["MULTI"] + reads + ["EXEC"], ["EVAL_RO \"\(reads.joined(separator: ";"))\" 0"],
            ["MGET \(twins[0]) \(twins[1])"],
        ]
        connection.send(ways[way]) { replies throws(Violation) in
            guard let found = replies.last?.items?.map(\.number), way == 0 || self.readsMeetHolders,
                !self.redis.bank.mayBeUnbalanced
            else { return }
            guard found[0] == found[1], found[0] >= least, found.dropFirst(2).reduce(0, +) == 0 else {
                throw Violation(
                    "INV 23",
                    "\(ways[way][0].prefix(7)) read the inconsistent balances \(found) after \(least) transfers")
            }
            if least > 0 { self.mark(.audited) }
        }
    }

    /// Checks, after all faults have ended, that each transfer is atomic and that no transaction remains on a disk (INV
    /// 24).
    func checkBank() throws(Violation) {
        let ledger = self.latest(Bank.ledger).flatMap { Collection($0) }?.value(of: ByteBuffer(string: "sum"), at: 0)
        let found = ((Bank.twins + Bank.accounts).map { self.latest($0)?.value } + [ledger]).map {
            $0.flatMap(Counter.number) ?? 0
        }
        guard found[0] == found[1] && found.dropFirst(2).reduce(0, +) == 0 || self.redis.bank.mayBeUnbalanced else {
            throw Violation("INV 23", "the final balances \(found) are inconsistent")
        }
        for key in Bank.twins { try self.checkCount(of: key, self.latest(key)?.value, "INV 23") }
        let isClean = { self.members.allSatisfy { $0.disk.recovered.transactions.isEmpty } }
        try self.poll(until: self.queue.now.advanced(by: .seconds(10)), isDone: isClean)
        for machine in self.members {
            guard let stored = machine.disk.recovered.transactions.first else { continue }
            let record = try? TransactionRecord.read(key: stored.key, value: stored.value)
            throw Violation(
                "INV 24",
                "a transaction is still unresolved on the disk of node \(machine.index) long after the faults ended: "
                    + (record.map { "\($0)" } ?? "unreadable"))
        }
    }
}
