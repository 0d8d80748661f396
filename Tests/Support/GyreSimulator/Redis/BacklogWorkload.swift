import GyreBase
import GyreCausality
import GyreRedis
import NIOCore

/// The replies that the clients of a long list received (INV 27). The list is renamed back and forth between two keys,
/// and its elements are numbered.
struct BacklogHistory {
    static let keys = ["backlog", "moved"]
    /// Pads each element, so that a list of about ten is stored in segments. The lists of other workloads stay too
    /// small for that.
    static let padding = String(repeating: "0", count: 800)
    static var rule: SealingRule {
        var rule = SealingRule()
        (rule.longBytes, rule.segmentBytes) = (8_000, 2_000)
        return rule
    }

    var count = 0
    var pushed: [Int] = []
    /// The elements that clients have popped. Used only for lookups, never iterated.
    var popped: Set<Int> = []
    /// The number of elements that may have been removed by pops with an unknown outcome.
    var blind = 0
}

extension SimWorld {
    func useBacklog(at host: SimRedisHost) {
        let way = self.redis.random.below(24)
        if way < 2 {
            // Rename only if it is safe. If both sides of a network partition can write, a rename may replace a list
            // that it has not seen.
            guard self.isDecidedOnce(since: 0) else { return }
            return host.connect().send([way == 0 ? "RENAMENX backlog moved" : "RENAMENX moved backlog"]) { _ in }
        }
        if way < 13 {
            let numbers = (1...4).map { self.redis.backlog.count + $0 }
            self.redis.backlog.count += numbers.count
            let elements = numbers.map { BacklogHistory.padding + String($0) }.joined(separator: " ")
            return host.connect().send(["\(way < 4 ? "LPUSH" : "RPUSH") backlog \(elements)"]) {
                if $0[0].code == nil { self.redis.backlog.pushed += numbers }
            }
        }
        self.redis.backlog.blind += 3
        host.connect().send([way < 17 ? "RPOP moved 3" : "LPOP backlog 3"]) { replies throws(Violation) in
            if replies[0].code == nil || replies[0].isRefusal { self.redis.backlog.blind -= 3 }
            if replies[0].code == "ERR", self.isDecidedOnce(since: 0) {
                throw Violation("INV 27", "a pop returned \(replies[0])")
            }
            for number in (replies[0].items ?? []).map(\.number)
            where !self.redis.backlog.popped.insert(number).inserted && self.isDecidedOnce(since: 0) {
                throw Violation("INV 27", "element \(number) was popped twice")
            }
        }
    }

    /// Checks that every segment of a list exists, that no acknowledged element is lost, and that no popped element has
    /// reappeared.
    func checkBacklog() throws(Violation) {
        var seen = self.redis.backlog.popped
        for head in BacklogHistory.keys.compactMap({ self.latest($0).flatMap { Collection($0) } }) {
            var values: [SegmentID: ByteBuffer] = [:]
            for segment in head.segments {
                values[segment.id] = self.latest(segment.id.name).flatMap { Collection($0) }?.segmentBytes
            }
            guard let list = head.expanded(from: values) else {
                throw Violation("INV 27", "a list is missing a segment")
            }
            for number in (0..<list.length).map({ Reply.bulk(list[$0].value).number })
            where !seen.insert(number).inserted && self.isDecidedOnce(since: 0) {
                throw Violation("INV 27", "element \(number) is duplicated or reappeared after it was popped")
            }
            if head.isLong { self.mark(.sealed) }
        }
        let lost = self.redis.backlog.pushed.filter { !seen.contains($0) }
        guard lost.count <= self.redis.backlog.blind else { throw Violation("INV 27", "elements \(lost) are lost") }
    }
}
