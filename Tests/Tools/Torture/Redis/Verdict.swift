/// What docs/guarantees.md promises a Redis client.
enum Promise: String, CaseIterable {
    case acknowledgedIsKept = "what was acknowledged is kept"
    case refusedIsNothing = "what was refused has not happened"
    case deletedStaysDeleted = "what was deleted does not come back"
    case answersAreTrue = "an answer has all that was acknowledged before"
    case numbersAreUnique = "INCR gives nobody the same number twice"
    case locksAreExclusive = "a lock has one holder"
    case watchProtects = "WATCH keeps others away"
    case allOrNothing = "a transaction takes effect wholly or not at all"
    case nobodySeesHalf = "nobody sees half of a transaction"
    case writesComeFirst = "a push or PUBLISH waits for the writes before it"
    case noJobIsLost = "no job is lost"
    case jobsAreHandedOutOnce = "a job is handed out once in normal times"
    case errorsAreDocumented = "a fault leads only to the errors that are documented for it"
}

/// The promises that a history breaks, each time with the events that show it.
struct Verdict {
    private(set) var breaches: [Promise: [(why: String, events: [Event])]] = [:]

    init(_ history: History) {
        for judge in [Members.judge, Tickets.judge, Locks.judge, Swaps.judge, Writes.judge, Queues.judge] {
            judge(history, &self)
        }
        Bank.judge(history, &self)
        Carousel.judge(history, &self)
        for event in history.events {
            if let oddity = event.oddity { self.add(.errorsAreDocumented, oddity, event) }
        }
    }

    mutating func add(_ promise: Promise, _ why: String, _ events: Event...) {
        self.breaches[promise, default: []].append((why, events))
    }

    /// For each broken promise a count, and the first breach of each kind of key.
    var lines: [String] {
        Promise.allCases.flatMap { promise -> [String] in
            guard let all = self.breaches[promise] else { return [] }
            let kinds = Dictionary(grouping: all) { $0.events[0].key.prefix { $0 != ":" } }.sorted { $0.key < $1.key }
            return ["  BROKEN: \(promise.rawValue)"]
                + kinds.flatMap { kind, some in
                    ["    \(some.count) times in '\(kind)', such as: \(some[0].why)"]
                        + some[0].events.map { "      \($0)" }
                }
        }
    }
}
