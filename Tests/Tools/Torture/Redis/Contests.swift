/// One counter that all clients want at the same time.
enum Tickets {
    static func round(_ user: RedisUser) -> Bool {
        user.record(user.ask(.count, "tickets", nil, ["INCR", "tickets"], RedisUser.number))
    }

    static func judge(_ history: History, _ verdict: inout Verdict) {
        for events in history.byKey(.count, .total) {
            let done = events.filter { $0.verb == .count && $0.outcome == .done }
            let unknown = events.count { $0.verb == .count && $0.outcome == .unknown }
            var first: [[Int]: Event] = [:]
            for event in done where history.isCurrent(event) {
                guard let other = first.updateValue(event, forKey: event.seen) else { continue }
                verdict.add(.numbersAreUnique, "two clients got the same number", other, event)
            }
            for total in events where total.verb == .total {
                let figures = "\(done.count) increments were acknowledged, \(unknown) unknown"
                if total.seen[0] < done.count { verdict.add(.acknowledgedIsKept, figures, total) }
                if total.seen[0] > done.count + unknown { verdict.add(.refusedIsNothing, figures, total) }
            }
        }
    }
}

/// Locks by `SET … NX`, without a time to live: some are let go at once, the others never.
enum Locks {
    static func round(_ user: RedisUser) -> Bool {
        let holder = user.recorder.next("holders")
        let isKept = user.below(2) == 0
        // The names go with the time, so that a lock whose holder has lost its node stops nobody for long.
        let tenth = user.recorder.now / 100_000
        let key = isKept ? "lock:kept:\(tenth - user.below(40))" : "lock:\(tenth / 10)"
        let lock = user.ask(.lock, key, holder, ["SET", key, "\(holder)", "NX"]) { $0 == .null ? [0] : [1] }
        guard !isKept, lock.seen == [1] else { return user.record(lock) }
        user.rest(5)
        return user.record(lock, user.ask(.unlock, key, holder, ["DEL", key], RedisUser.number))
    }

    static func judge(_ history: History, _ verdict: inout Verdict) {
        for all in history.byKey(.lock, .unlock) {
            let unlocks = all.filter { $0.verb == .unlock && $0.outcome != .refused }
            let ends = Dictionary(unlocks.map { ($0.item, $0) }) { first, _ in first }
            let tries = all.filter { $0.verb == .lock }
            let winners = tries.filter { $0.seen == [1] && history.isCurrent($0) }.sorted { $0.ended < $1.ended }
            for (one, next) in zip(winners, winners.dropFirst()) where next.ended < ends[one.item]?.began ?? .max {
                verdict.add(.locksAreExclusive, "two clients hold the lock", one, next)
            }
            for unlock in unlocks where unlock.seen == [0] && history.isCurrent(unlock) {
                verdict.add(.answersAreTrue, "the holder did not find its lock", unlock)
            }
            let holders = tries.filter { $0.seen == [1] || $0.outcome == .unknown }
            for loser in tries where loser.seen == [0] && history.isCurrent(loser) {
                let isHeld = holders.contains {
                    $0.began <= loser.ended && loser.began <= ends[$0.item]?.settled ?? .max
                }
                if !isHeld { verdict.add(.answersAreTrue, "nobody held the lock", loser) }
            }
        }
    }
}

/// `WATCH k; GET k; MULTI; SET k <a new number>; …; EXEC`. Each number follows the one that was read, so they form one chain.
enum Swaps {
    /// What else stands in the transaction.
    private static let company: [[[String]]] = [
        [], [["PUBLISH", "swaps", "x"]], [["MSET", "swaps:a", "1", "swaps:b", "2"]], [["MGET", "swaps:a", "swaps:b"]],
        [["EVAL", "return redis.call('set', KEYS[1], 1)", "1", "swaps:a"]], [["TIME"]],
        [["SET", "swaps:c", "1"], ["RENAME", "swaps:c", "swaps:d"]], [["DEL", "swaps:a", "swaps:b"]],
    ]

    static func round(_ user: RedisUser) -> Bool {
        let key = "swapped:\(user.below(2))"
        let watch = user.ask(.latest, key, nil, ["WATCH", key]) { _ in [] }
        let read = watch.outcome == .done ? user.ask(.latest, key, nil, ["GET", key], RedisUser.value) : watch
        guard read.outcome == .done else {
            user.link.close()
            return user.record(read)
        }
        let item = user.recorder.next("swaps") + 1
        let others = self.company[user.below(self.company.count)]
        let began = user.begin(.swap, key, item)
        let replies = user.link.call([["MULTI"], ["SET", key, "\(item)"]] + others + [["EXEC"]])
        let reply = RedisUser.part(0, of: replies)
        var swap = user.end(began, "EXEC with \(others.last?[0] ?? "SET")", reply)
        swap.seen = read.seen
        if reply == .null { swap.outcome = .refused }
        if reply.outcome == .done, let odd = replies.last?.list.first(where: { $0.outcome != .done }),
            odd.outcome == nil
        {
            swap.oddity = "\(odd)"
        }
        if reply.outcome != .done { user.link.close() }
        return user.record(swap)
    }

    static func judge(_ history: History, _ verdict: inout Verdict) {
        for events in history.byKey(.swap, .latest) {
            let swaps = events.filter { $0.verb == .swap && $0.outcome != .refused }
            let writers = Dictionary(swaps.map { ($0.item ?? 0, $0) }) { first, _ in first }
            for event in events where event.seen.contains(where: { $0 != 0 && writers[$0] == nil }) {
                verdict.add(.refusedIsNothing, "the value of a transaction that was refused is read", event)
            }
            let done = swaps.filter { $0.outcome == .done && history.isCurrent($0) }
            var first: [[Int]: Event] = [:]
            for swap in done {
                guard let other = first.updateValue(swap, forKey: swap.seen) else { continue }
                verdict.add(.watchProtects, "two transactions have replaced the same value", other, swap)
            }
            guard let last = events.first(where: \.isFinal) else { continue }
            // Of each value in the chain that leads to the last one, what has replaced it.
            var heirs = [last.seen[0]: last]
            var value = last.seen[0]
            while let writer = writers[value], heirs.updateValue(writer, forKey: writer.seen[0]) == nil {
                value = writer.seen[0]
            }
            for swap in done where heirs[swap.item ?? 0] == nil {
                var fork = swap.seen[0]
                while heirs[fork] == nil, let writer = writers[fork], writer.seen[0] < fork { fork = writer.seen[0] }
                // A write whose outcome is unknown may take effect late, and is then the later value.
                guard let heir = heirs[fork], heir.outcome == .done, history.isCurrent(heir) else { continue }
                verdict.add(.acknowledgedIsKept, "the last value does not follow from a transaction", swap, heir)
            }
        }
    }
}
