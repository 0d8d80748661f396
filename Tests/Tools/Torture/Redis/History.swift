import Synchronization

/// What one client has asked and was told. Times are microseconds since the run began.
struct Event: Sendable, CustomStringConvertible {
    enum Verb: String, CaseIterable {
        /// `item` goes into a set, or its bit into a counter; `remove` takes it out, `clear` takes all.
        case add, remove, clear
        /// `seen` are the items that a key has; with an `item`, only that one was asked for.
        case read
        /// `INCR`, which answers `seen`, and `GET` of its key.
        case count, total
        /// `item` tries for a lock, which it has got if `seen` is 1, and lets go.
        case lock, unlock
        /// A watched transaction puts `item` in the place of `seen`; `latest` is `GET` of its key.
        case swap, latest
        /// `item` keys are written together; `look` finds `seen` of them.
        case write, look
        /// The job `item` goes into a queue. `pop` is handed `seen`, and so is `move`, which leaves it in another key.
        case push, pop, move
        /// `seen` are the jobs that are in a queue, or in that other key.
        case rest
        /// The amount `item` goes from one account to another; `audit` finds the balances `seen`.
        case transfer, audit
        /// The job `seen` goes from one list to another; `census` finds the jobs `seen` in all of them.
        case shift, census
    }

    enum Outcome { case done, refused, unknown }

    var verb: Verb
    var key: String
    var item: Int?
    var seen: [Int] = []
    var outcome = Outcome.done
    var began = 0
    var ended = 0
    /// Whether it was asked when all faults and all other clients had ended.
    var isFinal = false
    /// Of a `write`: whether it is a part of a script, which does not go on after a failure as `EXEC` does.
    var isScript = false
    /// Of an `audit` or a `census`: whether it takes locks, so that no fallback answers it.
    var isLocked = false
    /// An answer that neither Redis nor a fault of a node explains.
    var oddity: String?
    /// The node and the words, for people.
    var said = ""

    /// The latest moment at which it can have taken effect.
    var settled: Int { self.outcome == .unknown ? .max : self.ended }

    var description: String {
        "[\(self.began / 1_000)–\(self.ended / 1_000) ms] \(self.verb) \(self.key) \(self.item.map(String.init) ?? "-") "
            + "\(self.outcome) \(self.seen.count > 64 ? "\(self.seen.count) items" : "\(self.seen)") (\(self.said))"
    }
}

/// All that has happened in a run, and until when its faults have left each promise in force.
struct History: Sendable {
    var events: [Event] = []
    /// From each fault to the moment at which all nodes were normal again.
    var faults: [(name: String, time: ClosedRange<Int>)] = []
    /// Until then no fallback was in play, so that a plain read has seen all that was acknowledged.
    var freshUntil = Int.max
    /// Until then nobody could write without most owners of a key, so that reading and writing it was one step.
    var exclusiveUntil = Int.max

    /// Whether the event must have seen all that was acknowledged before it began.
    func isCurrent(_ event: Event) -> Bool {
        let isPlain = [.read, .look, .swap].contains(event.verb)
        return event.isFinal || event.ended < (isPlain ? self.freshUntil : self.exclusiveUntil)
    }

    /// Whether the event is an answer that must show all or nothing of each transaction. A side without most owners writes
    /// key by key, and the half that it leaves stays, so a final read is no exception.
    func mustSeeWhole(_ event: Event) -> Bool {
        guard event.outcome == .done, event.ended < self.exclusiveUntil else { return false }
        return event.isLocked || event.isFinal || event.ended < self.freshUntil
    }

    /// The events with these verbs, one list for each key.
    func byKey(_ verbs: Event.Verb...) -> [[Event]] {
        Dictionary(grouping: self.events.filter { verbs.contains($0.verb) }, by: \.key)
            .sorted { $0.key < $1.key }.map(\.value)
    }

    /// Events and faults in the order of time.
    var text: String {
        let faults = self.faults.map {
            ($0.time.lowerBound, "[\($0.time.lowerBound / 1_000)–\($0.time.upperBound / 1_000) ms] FAULT \($0.name)\n")
        }
        return (faults + self.events.map { ($0.began, "\($0)\n") }).sorted { $0.0 < $1.0 }.map(\.1).joined()
    }
}

/// What the clients of a run share. Safe from any thread.
final class Recorder: Sendable {
    let history = Mutex(History())
    let operations = OperationLog()
    let isOver = Atomic<Bool>(false)
    /// The node that is about to fail. Roaming clients send to it without pausing, so that the fault interrupts writes.
    let victim = Mutex<Int?>(nil)
    private let start = ContinuousClock.now
    private let issued = Mutex<[String: Int]>([:])

    var now: Int { Int((ContinuousClock.now - self.start) / .microseconds(1)) }

    func record(_ event: Event) { self.history.withLock { $0.events.append(event) } }

    /// How many numbers of that series were given out.
    func count(_ series: String) -> Int { self.issued.withLock { $0[series, default: 0] } }

    /// The next number of that series, from 0 on.
    @discardableResult
    func next(_ series: String) -> Int {
        self.issued.withLock {
            $0[series, default: 0] += 1
            return $0[series, default: 0] - 1
        }
    }
}
