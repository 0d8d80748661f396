/// A key that both of the `Sites` change. As with `Members`, each increment is another power of two.
struct SiteKey {
    enum Stage: Int { case before, apart, longApart, after }

    /// A `limiter` gets `EXPIRE` with each increment, and a `counter` is emptied by `GETDEL`.
    enum Family: CaseIterable { case limiter, field, counter, set, sorted, hash, jobs }

    /// The site that takes also adds all the time, or leaves the key empty, or writes it anew after a long time.
    enum Plot: CaseIterable { case busy, emptied, renewed }

    let name: String
    let family: Family
    let plot: Plot
    let takingSite: Int
    /// What follows the number of a member; a long one makes the collection a journal.
    let padding: String

    static func all(round: Int) -> [SiteKey] {
        var keys: [SiteKey] = []
        for family in Family.allCases {
            for plot in Plot.allCases {
                for place in 0..<4 {
                    let padding = "." + String(repeating: "x", count: place < 2 ? 1 : 400)
                    let name = "\(family):\(plot):\(round):\(place)"
                    keys.append(
                        SiteKey(name: name, family: family, plot: plot, takingSite: place % 2, padding: padding))
                }
            }
        }
        return keys
    }

    func takersAdd(in stage: Stage) -> Bool {
        switch stage {
        case .before, .after: true
        case .apart: self.plot == .busy
        case .longApart: self.plot != .emptied
        }
    }

    func add(_ item: Int, _ user: RedisUser) -> Event {
        let (amount, member) = ("\(1 << item)", "\(item)" + self.padding)
        let words =
            switch self.family {
            case .limiter, .counter: ["INCRBY", self.name, amount]
            case .field: ["HINCRBY", self.name, "sum", amount]
            case .set: ["SADD", self.name, member]
            case .sorted: ["ZADD", self.name, "\(item)", member]
            case .hash: ["HSET", self.name, member, "x"]
            case .jobs: ["RPUSH", self.name, member]
            }
        let event = user.ask(.add, self.name, item, words) { _ in [] }
        // Whatever comes of this, the sum must stay.
        if self.family == .limiter { _ = user.link.call([["EXPIRE", self.name, "100000"]]) }
        return event
    }

    /// Takes that item, or what the key hands out; a removal for each item that the answer names.
    func take(_ item: Int, _ user: RedisUser) -> [Event] {
        let take: Event
        switch self.family {
        case .limiter, .field: return []
        case .counter: take = user.ask(.clear, self.name, nil, ["GETDEL", self.name], Members.bits)
        case .jobs:
            take = user.ask(.clear, self.name, nil, ["LPOP", self.name]) { $0 == .null ? [] : RedisUser.number($0) }
        case .set, .sorted, .hash:
            let command = self.family == .set ? "SREM" : self.family == .sorted ? "ZREM" : "HDEL"
            take = user.ask(.clear, self.name, item, [command, self.name, "\(item)" + self.padding]) {
                $0 == .number(1) ? [item] : []
            }
        }
        guard take.outcome == .done else { return [take] }
        return take.seen.map { item in
            var removal = take
            (removal.verb, removal.item, removal.seen) = (.remove, item, [])
            return removal
        }
    }

    func read(_ user: RedisUser) -> Event {
        switch self.family {
        case .hash: user.ask(.read, self.name, nil, ["HKEYS", self.name], RedisUser.numbers)
        case .jobs: user.ask(.read, self.name, nil, ["LRANGE", self.name, "0", "-1"], RedisUser.numbers)
        case .limiter, .field, .counter, .set, .sorted: Members.read(self.name, user)
        }
    }
}
