import Glibc
import GyreBase
import Synchronization

/// A client that stays with one node, so that this is asked as soon as it is back. Used by one thread.
final class RedisUser {
    let recorder: Recorder
    let link: RedisLink
    /// The Redis ports of all nodes.
    let ports: [UInt16]
    var random: SeededRandom
    private let node: Int

    init(node: Int, ports: [UInt16], recorder: Recorder, random: SeededRandom) {
        self.node = node
        self.ports = ports
        self.recorder = recorder
        self.random = random
        self.link = RedisLink(port: ports[node])
    }

    /// Does one round after the other until the run is over, and counts under `name` those that were answered.
    func work(_ name: String, pause: Int, _ round: () -> Bool) {
        while !self.recorder.isOver.load(ordering: .relaxed) {
            let isAnswered = self.link.open() && round()
            if isAnswered { self.recorder.next(name) }
            self.rest(isAnswered ? pause : max(pause, 20))
        }
    }

    func below(_ bound: Int) -> Int { Int(self.random.below(UInt64(bound))) }

    /// Sleeps for so many milliseconds on average.
    func rest(_ milliseconds: Int) { usleep(UInt32(self.below(2_000 * milliseconds + 1))) }

    /// An event that begins now.
    func begin(_ verb: Event.Verb, _ key: String, _ item: Int? = nil) -> Event {
        Event(verb: verb, key: key, item: item, began: self.recorder.now)
    }

    /// The event, ended now by `reply`. `read` says what an answer that is no error shows, and nil if it makes no sense.
    func end(_ event: Event, _ what: String, _ reply: Reply, _ read: (Reply) -> [Int]? = { _ in [] }) -> Event {
        var event = event
        event.ended = self.recorder.now
        event.said = "n\(self.node + 1) \(what)"
        let seen = reply.outcome == .done ? read(reply) : []
        if let outcome = reply.outcome, let seen {
            (event.outcome, event.seen) = (outcome, seen)
        } else {
            (event.outcome, event.oddity) = (.unknown, "\(reply)")
        }
        if event.outcome != .done { event.said += ": \(reply)" }
        return event
    }

    /// Asks one command; the event is not recorded yet.
    func ask(_ verb: Event.Verb, _ key: String, _ item: Int?, _ words: [String], _ read: (Reply) -> [Int]?) -> Event {
        let event = self.begin(verb, key, item)
        return self.end(event, words[0], self.link.call([words])[0], read)
    }

    /// Sends one command, or all from `MULTI` to `EXEC`. The last answer, or the first failure within it or before it.
    func transact(_ commands: [[String]]) -> Reply {
        let replies = self.link.call(commands)
        let last = replies.last ?? .lost
        let all: [Reply] = replies + last.list
        return all.first { $0.outcome != .done } ?? last
    }

    /// The commands as one transaction.
    static func multi(_ commands: [[String]]) -> [[String]] { [["MULTI"]] + commands + [["EXEC"]] }

    /// Records the events, and says whether all were acknowledged.
    @discardableResult
    func record(_ events: Event...) -> Bool {
        for event in events { self.recorder.record(event) }
        return events.allSatisfy { $0.outcome == .done }
    }

    /// The answer to command `index` of those between `MULTI` and `EXEC`, or what stood in the place of all answers.
    static func part(_ index: Int, of replies: [Reply]) -> Reply {
        guard let last = replies.last else { return .lost }
        if case .list(let list) = last { return index < list.count ? list[index] : .error("too few answers: \(list)") }
        // A command that was not queued says why the transaction is aborted.
        return replies.first { $0.outcome != .done } ?? last
    }

    /// Reads an answer that is one number.
    static func number(_ reply: Reply) -> [Int]? { reply.number.map { [$0] } }

    /// Reads one number, with 0 for a key that is not there.
    static func value(_ reply: Reply) -> [Int]? { reply == .null ? [0] : self.number(reply) }

    /// Reads a list of numbers.
    static func numbers(_ reply: Reply) -> [Int]? {
        guard case .list(let list) = reply else { return nil }
        let numbers = list.compactMap(\.number)
        return numbers.count == list.count ? numbers : nil
    }
}
