/// Counters, fields of hashes, sets and sorted sets, which all clients add to, read and delete.
///
/// Each increment of a counter is another power of two. So a sum says which increments are in it, and is judged like a set.
enum Members {
    enum Family: String, CaseIterable { case counter, field, set, sorted }

    /// So many items go into one key; then the next one takes its place.
    static let itemsMax = 60
    /// Keys of each family in use: so many that each is asked rarely, and stays behind on a node that was away.
    private static let places = 12
    /// With this a set of thirty members is stored as a journal.
    private static let padding = "." + String(repeating: "x", count: 70)

    static func round(_ user: RedisUser) -> Bool {
        let family = [.counter, .counter, .field, .set, .sorted][user.below(5)] as Family
        let place = "\(family):\(user.below(self.places))"
        let choice = user.below(100)
        let number = choice < 60 ? user.recorder.next(place) : max(0, user.recorder.count(place) - 1)
        let (key, item) = ("\(place):\(number / self.itemsMax)", number % self.itemsMax)
        if choice < 60 { return user.record(self.add(item, to: key, family, user)) }
        if choice < 64 { return user.record(self.remove(nil, ["DEL", key], user)) }
        guard choice < 85, family == .set || family == .sorted else { return user.record(self.read(key, user)) }
        let recent = max(0, item - user.below(4))
        return user.record(
            self.remove(recent, [family == .set ? "SREM" : "ZREM", key, "\(recent)" + self.padding], user))
    }

    static func read(_ key: String, _ user: RedisUser) -> Event {
        switch Family(rawValue: String(key.prefix { $0 != ":" })) {
        case .set: user.ask(.read, key, nil, ["SMEMBERS", key], RedisUser.numbers)
        case .sorted: user.ask(.read, key, nil, ["ZRANGE", key, "0", "-1"], RedisUser.numbers)
        case .field: user.ask(.read, key, nil, ["HGET", key, "sum"], self.bits)
        default: user.ask(.read, key, nil, ["GET", key], self.bits)
        }
    }

    private static func add(_ item: Int, to key: String, _ family: Family, _ user: RedisUser) -> Event {
        switch family {
        case .counter: user.ask(.add, key, item, ["INCRBY", key, "\(1 << item)"], self.bits)
        case .field: user.ask(.add, key, item, ["HINCRBY", key, "sum", "\(1 << item)"], self.bits)
        case .set: user.ask(.add, key, item, ["SADD", key, "\(item)" + self.padding]) { $0 == .number(1) ? [] : nil }
        case .sorted:
            user.ask(.add, key, item, ["ZADD", key, "\(item)", "\(item)" + self.padding]) {
                $0 == .number(1) ? [] : nil
            }
        }
    }

    /// A removal that answers 0 says that there was nothing to remove, which is judged as a read.
    private static func remove(_ item: Int?, _ words: [String], _ user: RedisUser) -> Event {
        var event = user.ask(item == nil ? .clear : .remove, words[1], item, words, RedisUser.number)
        if event.seen == [0] { event.verb = .read }
        event.seen = []
        return event
    }

    static func bits(_ reply: Reply) -> [Int]? {
        RedisUser.value(reply).map { sum in (0..<Int.bitWidth).filter { sum[0] >> $0 & 1 == 1 } }
    }

    // MARK: - Judging

    /// What the history says about one item.
    private struct Life {
        let add: Event
        /// No removal that could take it had begun before this.
        var safeUntil = Int.max
        /// A removal that has certainly seen it.
        var removal: Event?
    }

    static func judge(_ history: History, _ verdict: inout Verdict) {
        for events in history.byKey(.add, .remove, .clear, .read) {
            let lives = self.lives(events, history)
            // An increment answers the sum, which has its own item at least.
            for view in events where view.outcome == .done && (view.verb == .read || !view.seen.isEmpty) {
                self.judge(view, lives, isCurrent: history.isCurrent(view), &verdict)
            }
        }
    }

    private static func lives(_ events: [Event], _ history: History) -> [Int: Life] {
        let removals = events.filter { ($0.verb == .remove || $0.verb == .clear) && $0.outcome != .refused }
            .sorted { $0.ended < $1.ended }
        var lives: [Int: Life] = [:]
        for add in events where add.verb == .add && add.outcome != .refused {
            var life = Life(add: add)
            for removal in removals where (removal.item ?? add.item) == add.item && removal.settled >= add.began {
                life.safeUntil = min(life.safeUntil, removal.began)
                let hasSeen = removal.verb == .remove || add.settled < removal.began && history.isCurrent(removal)
                if life.removal == nil, removal.outcome == .done, hasSeen { life.removal = removal }
            }
            lives[add.item ?? 0] = life
        }
        return lives
    }

    /// Whether the view shows an increment of a field that the removal may not have seen, which brings the whole sum
    /// back (docs/operating/regions.md#active-active-regions).
    private static func isOutlived(_ removal: Event, in view: Event, _ lives: [Int: Life]) -> Bool {
        view.key.hasPrefix(Family.field.rawValue)
            && view.seen.compactMap { lives[$0]?.add }.contains { $0.outcome == .unknown && $0.began < removal.ended }
    }

    private static func judge(_ view: Event, _ lives: [Int: Life], isCurrent: Bool, _ verdict: inout Verdict) {
        for item in view.seen {
            guard let life = lives[item], life.add.began <= view.ended else {
                verdict.add(.refusedIsNothing, "item \(item) was refused or never added", view)
                continue
            }
            if isCurrent, let removal = life.removal, removal.ended < view.began,
                !self.isOutlived(removal, in: view, lives)
            {
                verdict.add(.deletedStaysDeleted, "item \(item) is back", life.add, removal, view)
            }
        }
        guard isCurrent else { return }
        let seen = Set(view.seen)
        let asked = view.verb == .read ? view.item : nil
        for (item, life) in lives where life.add.settled < view.began && view.ended < life.safeUntil {
            guard !seen.contains(item), (asked ?? item) == item else { continue }
            verdict.add(view.isFinal ? .acknowledgedIsKept : .answersAreTrue, "item \(item) is missing", life.add, view)
        }
    }
}
