/// Jobs as RQ, Sidekiq and Laravel keep them: a hash, and its number in a list.
enum Queues {
    /// How workers take a job: out of the list, into another list, or by a script into a sorted set.
    enum Kind: String, CaseIterable { case popped, moved, reserved }

    private static let pushing = "redis.call('hset', KEYS[1], 'data', 'x') return redis.call('lpush', KEYS[2], ARGV[1])"
    private static let reserving =
        "local job = redis.call('rpop', KEYS[1]) if job then redis.call('zadd', KEYS[2], 1, job) end return job"

    static func produce(_ user: RedisUser) -> Bool {
        let number = user.recorder.next("jobs")
        let (job, queue) = ("job:\(number)", Kind.allCases[user.below(3)].rawValue)
        let isScript = user.below(2) == 0
        var (write, push) = (user.begin(.write, job, 1), user.begin(.push, queue, number))
        let replies = user.link.call(
            isScript
                ? [["EVAL", self.pushing, "2", job, queue, "\(number)"]]
                : [["MULTI"], ["HSET", job, "data", "x"], ["LPUSH", queue, "\(number)"], ["EXEC"]])
        write = user.end(write, isScript ? "EVAL" : "EXEC", RedisUser.part(0, of: replies))
        push = user.end(push, isScript ? "EVAL" : "EXEC", RedisUser.part(1, of: replies))
        write.isScript = isScript
        return user.record(write, push)
    }

    static func consume(_ kind: Kind, _ user: RedisUser) -> Bool {
        let (queue, taken) = (kind.rawValue, "\(kind):taken")
        let words =
            switch kind {
            case .popped: ["BRPOP", queue, "0.5"]
            case .moved:
                user.below(2) == 0 ? ["BLMOVE", queue, taken, "RIGHT", "LEFT", "0.5"] : ["RPOPLPUSH", queue, taken]
            case .reserved: ["EVAL", self.reserving, "2", queue, taken]
            }
        let take = user.ask(kind == .popped ? .pop : .move, queue, nil, words) {
            $0 == .null ? [] : RedisUser.number($0.list.last ?? $0)
        }
        guard let job = take.seen.first else {
            user.rest(20)
            return take.outcome == .done || user.record(take)
        }
        user.record(take, Writes.look("job:\(job)", count: 1, user))
        // The job was handed out, so nothing depends on what comes of this.
        if kind != .popped {
            _ = user.link.call([kind == .moved ? ["LREM", taken, "1", "\(job)"] : ["ZREM", taken, "\(job)"]])
        }
        return true
    }

    /// What is left in a queue, and what was taken from it and not finished.
    static func rests(_ kind: Kind, _ user: RedisUser) -> [Event] {
        [["LRANGE", kind.rawValue], [kind == .reserved ? "ZRANGE" : "LRANGE", "\(kind):taken"]].map {
            user.ask(.rest, kind.rawValue, nil, $0 + ["0", "-1"], RedisUser.numbers)
        }
    }

    static func judge(_ history: History, _ verdict: inout Verdict) {
        for events in history.byKey(.push, .pop, .move, .rest) {
            let pushed = events.filter { $0.verb == .push && $0.outcome != .refused }
            let pushes = Dictionary(pushed.map { ($0.item ?? 0, $0) }) { first, _ in first }
            var found: [Int: Event] = [:]
            for event in events.sorted(by: { $0.ended < $1.ended }) {
                for job in event.seen {
                    guard let push = pushes[job] else {
                        verdict.add(.refusedIsNothing, "job \(job) was refused or never pushed", event)
                        continue
                    }
                    guard let other = found.updateValue(event, forKey: job), event.verb != .rest else { continue }
                    let life = min(push.began, event.ended)...event.ended
                    if !history.faults.contains(where: { $0.time.overlaps(life) }) {
                        verdict.add(.jobsAreHandedOutOnce, "no fault explains job \(job) twice", other, event)
                    }
                }
            }
            // A pop whose answer never came may have taken one job along, as with Redis. A move may not.
            let lost = pushed.filter { $0.outcome == .done && found[$0.item ?? 0] == nil }
            let excused = events.count { $0.verb == .pop && $0.outcome == .unknown }
            for push in lost.dropFirst(excused) {
                verdict.add(.noJobIsLost, "\(lost.count) jobs are nowhere, \(excused) pops had no answer", push)
            }
        }
    }
}
