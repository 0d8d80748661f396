/// Accounts that begin empty and may be overdrawn. Amounts only move between them, so their sum is always 0.
enum Bank {
    private static let accounts = (0..<6).map { "account:\($0)" }
    private static let named = "redis.call('decrby', KEYS[1], ARGV[1]) redis.call('incrby', KEYS[2], ARGV[1]) return 1"
    /// It writes what it has computed, so that anybody who comes between changes the sum.
    private static let unnamed = """
        local from, to = redis.call('get', ARGV[1]) or 0, redis.call('get', ARGV[2]) or 0
        redis.call('set', ARGV[1], from - ARGV[3]) redis.call('set', ARGV[2], to + ARGV[3]) return 1
        """
    private static let reading =
        "local all = {} for i, k in ipairs(KEYS) do all[i] = redis.call('get', k) end return all"

    static func transfer(_ user: RedisUser) -> Bool {
        let order = self.accounts.shuffled(using: &user.random)
        // Amounts differ, so that two halves do not make up for each other.
        let (from, to, amount) = (order[0], order[1], 1 + user.below(10_000))
        let commands: [[String]]
        switch user.below(4) {
        case 0: commands = [["MULTI"], ["DECRBY", from, "\(amount)"], ["INCRBY", to, "\(amount)"], ["EXEC"]]
        case 1: commands = [["EVAL", self.named, "2", from, to, "\(amount)"]]
        case 2: commands = [["EVAL", self.unnamed, "0", from, to, "\(amount)"]]
        default: return self.transferWatched(amount, from, to, user)
        }
        let began = user.begin(.transfer, "bank", amount)
        return user.record(user.end(began, "\(commands[0][0]) \(from) \(to)", user.transact(commands)))
    }

    private static func transferWatched(_ amount: Int, _ from: String, _ to: String, _ user: RedisUser) -> Bool {
        let began = user.begin(.transfer, "bank", amount)
        var event = user.end(began, "WATCH", user.transact([["WATCH", from, to]]))
        if event.outcome == .done {
            event = user.end(began, "MGET after WATCH", user.transact([["MGET", from, to]])) { self.balances($0, 2) }
        }
        if event.outcome == .done {
            let (less, more) = (event.seen[0] - amount, event.seen[1] + amount)
            let reply = user.transact([["MULTI"], ["SET", from, "\(less)"], ["SET", to, "\(more)"], ["EXEC"]])
            event = user.end(began, "WATCH \(from) \(to)", reply)
            if reply == .null { event.outcome = .refused }
        }
        // No watch may be left for the next transfer.
        if event.outcome != .done { user.link.close() }
        return user.record(event)
    }

    static func round(_ user: RedisUser) -> Bool { user.record(self.audit(user, isLocked: user.below(3) == 0)) }

    /// Reads all accounts at once.
    static func audit(_ user: RedisUser, isLocked: Bool) -> Event {
        let plain: [String] = user.below(2) == 0 ? ["MGET"] : ["EVAL_RO", self.reading, "\(self.accounts.count)"]
        let gets: [[String]] = self.accounts.map { ["GET", $0] }
        let commands: [[String]] = isLocked ? RedisUser.multi(gets) : [plain + self.accounts]
        var began = user.begin(.audit, "bank")
        began.isLocked = isLocked
        return user.end(began, commands[0][0], user.transact(commands)) { self.balances($0, self.accounts.count) }
    }

    private static func balances(_ reply: Reply, _ count: Int) -> [Int]? {
        let balances: [Int] = reply.list.compactMap { RedisUser.value($0)?.first }
        return balances.count == count ? balances : nil
    }

    static func judge(_ history: History, _ verdict: inout Verdict) {
        for audit in history.events where audit.verb == .audit && history.mustSeeWhole(audit) {
            let sum = audit.seen.reduce(0, +)
            if sum != 0 { verdict.add(audit.isFinal ? .allOrNothing : .nobodySeesHalf, "the sum is \(sum)", audit) }
        }
    }
}
