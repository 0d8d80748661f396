/// Jobs that move between three lists for ever. None is added or finished, so each is always in exactly one place.
enum Carousel {
    static let jobs = Array(0..<12)
    private static let lists = (0..<3).map { "carousel:\($0)" }
    private static let filling =
        "if redis.call('exists', KEYS[1]) == 0 then redis.call('rpush', KEYS[1], unpack(ARGV)) end"
    private static let moving =
        "local job = redis.call('rpop', KEYS[1]) if job then redis.call('lpush', KEYS[2] or ARGV[1], job) end return job"
    private static let reading =
        "local all = {} for i, k in ipairs(KEYS) do all[i] = redis.call('lrange', k, 0, -1) end return all"

    /// Puts the jobs into the first list, and says whether that was acknowledged. May be repeated until the first move.
    static func fill(port: UInt16) -> Bool {
        let link = RedisLink(port: port)
        let jobs: [String] = self.jobs.map { "\($0)" }
        let words: [String] = ["EVAL", self.filling, "1", self.lists[0]] + jobs
        return link.open() && link.call([words])[0] == .null
    }

    static func round(_ user: RedisUser) -> Bool {
        let order = self.lists.shuffled(using: &user.random)
        let words: [String]
        switch user.below(6) {
        case 0, 1: words = ["LMOVE", order[0], order[1], "RIGHT", "LEFT"]
        case 2: words = ["EVAL", self.moving, "2", order[0], order[1]]
        case 3: words = ["EVAL", self.moving, "1", order[0], order[1]]
        default: return user.record(self.census(user, isLocked: user.below(2) == 0))
        }
        return user.record(user.ask(.shift, "carousel", nil, words) { $0 == .null ? [] : RedisUser.number($0) })
    }

    /// Reads all lists at once.
    static func census(_ user: RedisUser, isLocked: Bool) -> Event {
        let script: [String] = ["EVAL_RO", self.reading, "\(self.lists.count)"] + self.lists
        let ranges: [[String]] = self.lists.map { ["LRANGE", $0, "0", "-1"] }
        let commands: [[String]] = isLocked ? RedisUser.multi(ranges) : [script]
        var began = user.begin(.census, "carousel")
        began.isLocked = isLocked
        return user.end(began, commands[0][0], user.transact(commands)) { reply in
            let jobs: [Reply] = reply.list.flatMap { $0.list }
            return RedisUser.numbers(.list(jobs))
        }
    }

    static func judge(_ history: History, _ verdict: inout Verdict) {
        for census in history.events where census.verb == .census && history.mustSeeWhole(census) {
            guard census.seen.sorted() != self.jobs else { continue }
            verdict.add(census.isFinal ? .allOrNothing : .nobodySeesHalf, "a job is not in exactly one place", census)
        }
    }
}
