/// A check that cannot fail proves nothing: short histories that are in order, and one change in each that a judge must find.
enum Forgeries {
    private struct Case {
        let promise: Promise
        let events: [Event]
        let forge: (inout History) -> Void

        init(_ promise: Promise, _ events: [Event], forge: @escaping (inout History) -> Void) {
            (self.promise, self.events, self.forge) = (promise, events, forge)
        }
    }

    /// Throws unless each history passes as it is, and breaks its promise when it is forged. Says how many there are.
    static func check() throws -> Int {
        let cases = self.members + self.contests + self.jobs + self.transactions
        for (index, one) in cases.enumerated() {
            var history = History(events: one.events, faults: [("a kill", 0...100)])
            for place in history.events.indices {
                (history.events[place].began, history.events[place].ended) = (2 * place, 2 * place + 1)
            }
            try demand(
                Verdict(history).breaches.isEmpty, "history \(index) is in order, but: \(Verdict(history).lines)")
            one.forge(&history)
            try demand(Verdict(history).breaches[one.promise] != nil, "forged history \(index) passes: \(one.promise)")
        }
        try demand(Set(cases.map(\.promise)) == Set(Promise.allCases), "a promise has no forged history")
        return cases.count
    }

    private static func did(_ verb: Event.Verb, _ item: Int?, _ seen: [Int] = [], _ outcome: Event.Outcome = .done)
        -> Event
    {
        Event(verb: verb, key: "k", item: item, seen: seen, outcome: outcome)
    }

    private static func last(_ verb: Event.Verb, _ seen: [Int]) -> Event {
        Event(verb: verb, key: "k", seen: seen, isFinal: true)
    }

    private static var members: [Case] {
        let (add, maybe) = (self.did(.add, 0), self.did(.add, 0, [], .unknown))
        var field = [add, self.did(.add, 1, [], .unknown), self.did(.clear, nil), self.last(.read, [0, 1])]
        for place in field.indices { field[place].key = "field" }
        return [
            Case(.deletedStaysDeleted, field) { $0.events[1].outcome = .done },
            Case(.deletedStaysDeleted, field) { $0.events[3].seen = [0] },
            Case(.acknowledgedIsKept, [maybe, self.last(.read, [])]) { $0.events[0].outcome = .done },
            Case(.acknowledgedIsKept, [add, self.did(.clear, nil, [], .unknown), self.last(.read, [])]) {
                $0.events[1].outcome = .refused
            },
            Case(.refusedIsNothing, [maybe, self.last(.read, [0])]) { $0.events[0].outcome = .refused },
            // An increment that is counted twice is the next power of two.
            Case(.refusedIsNothing, [add, self.last(.read, [0])]) { $0.events[1].seen = [1] },
            Case(.deletedStaysDeleted, [add, self.did(.clear, nil), self.did(.add, 1, [1])]) {
                $0.events[2].seen = [0, 1]
            },
            Case(.deletedStaysDeleted, [maybe, self.did(.remove, 0), self.last(.read, [])]) { $0.events[2].seen = [0] },
            Case(.answersAreTrue, [add, self.did(.add, 1, [0, 1])]) { $0.events[1].seen = [1] },
            Case(.answersAreTrue, [add, self.did(.read, 1)]) { $0.events[1].item = 0 },
            Case(.errorsAreDocumented, [maybe]) { $0.events[0].oddity = "ERR" },
        ]
    }

    private static var contests: [Case] {
        let counts = [self.did(.count, nil, [1]), self.did(.count, nil, [], .unknown), self.did(.count, nil, [3])]
        let locks = [
            self.did(.lock, 1, [1]), self.did(.lock, 2, [0]), self.did(.unlock, 1, [1]), self.did(.lock, 3, [1]),
        ]
        let swaps = [self.did(.swap, 1, [0]), self.did(.swap, 2, [0], .unknown), self.last(.latest, [2])]
        return [
            Case(.numbersAreUnique, counts) { $0.events[2].seen = [1] },
            Case(.acknowledgedIsKept, counts + [self.last(.total, [2])]) { $0.events[3].seen = [1] },
            Case(.refusedIsNothing, counts + [self.last(.total, [3])]) { $0.events[1].outcome = .refused },
            Case(.locksAreExclusive, locks) { $0.events[1].seen = [1] },
            Case(.locksAreExclusive, locks) { $0.events[2].outcome = .refused },
            Case(.answersAreTrue, locks) { $0.events[2].seen = [0] },
            Case(.answersAreTrue, locks) { $0.events[3].seen = [0] },
            Case(.watchProtects, swaps) { $0.events[1].outcome = .done },
            Case(.refusedIsNothing, swaps) { $0.events[1].outcome = .refused },
            Case(.acknowledgedIsKept, swaps) { $0.events[2].seen = [0] },
        ]
    }

    private static var transactions: [Case] {
        let audits: [Event] = [self.did(.audit, nil, [-7, 7]), self.last(.audit, [-9, 9])]
        let censuses: [Event] = [self.did(.census, nil, Carousel.jobs), self.last(.census, Carousel.jobs)]
        let batch: [Event] = [self.did(.write, 6, [], .unknown), self.last(.look, [6])]
        return [
            Case(.nobodySeesHalf, audits) { $0.events[0].seen = [-7, 0] },
            // Fallbacks excuse no reader that takes locks.
            Case(.nobodySeesHalf, audits) { history in
                history.freshUntil = 0
                history.events[0].isLocked = true
                history.events[0].seen = [0, 7]
            },
            Case(.allOrNothing, audits) { $0.events[1].seen = [-9, 7] },
            Case(.nobodySeesHalf, censuses) { $0.events[0].seen.removeLast(1) },
            Case(.allOrNothing, censuses) { $0.events[1].seen.append(0) },
            // One job is lost and another doubled, so their number is right.
            Case(.allOrNothing, censuses) { $0.events[1].seen[0] = 1 },
            Case(.allOrNothing, batch) { $0.events[1].seen = [3] },
        ]
    }

    private static var jobs: [Case] {
        let (push, rest) = (self.did(.push, 7), self.last(.rest, []))
        let maybe = self.did(.write, 6, [], .unknown)
        let early = [self.did(.write, 1, [], .unknown), self.did(.look, 1, [0])]
        return [
            Case(.acknowledgedIsKept, [maybe, self.last(.look, [0])]) { $0.events[0].outcome = .done },
            Case(.refusedIsNothing, [maybe, self.last(.look, [6])]) { $0.events[0].outcome = .refused },
            Case(.writesComeFirst, early) { $0.events[0].outcome = .done },
            Case(.writesComeFirst, early) { $0.events[0].isScript = true },
            Case(.noJobIsLost, [push, self.did(.pop, nil, [], .unknown), rest]) { $0.events[1].outcome = .refused },
            Case(.noJobIsLost, [push, self.did(.move, nil, [], .unknown), self.last(.rest, [7])]) {
                $0.events[2].seen = []
            },
            Case(.refusedIsNothing, [push, self.did(.pop, nil, [7]), rest]) { $0.events[0].outcome = .refused },
            Case(.jobsAreHandedOutOnce, [push, self.did(.pop, nil, [7]), self.did(.pop, nil, [7]), rest]) {
                $0.faults = []
            },
        ]
    }
}
