import GyreBase
import GyreCausality
import GyreRedis
import NIOCore

/// Clients in all regions that write the same journals, so that the regions replay each other's entries (INV 28).
final class SharedCollections {
    /// Pads the members, so that a few of them make a collection large enough for a journal.
    private static let padding = String(repeating: "x", count: 700)

    private var random: SeededRandom
    private let expires: Bool
    private var number = 0
    /// The number of acknowledged increments of each counter field in the hash `shared`. `sent` counts all attempts.
    private var acknowledged = [0, 0, 0]
    private var sent = [0, 0, 0]
    /// The write-once fields that are known to be present. `removed` has those known to be removed.
    private var present: Set<Int> = []
    private var removed: Set<Int> = []

    init(random: SeededRandom, expires: Bool) {
        self.random = random
        self.expires = expires
    }

    /// Sometimes sends one request through `host`.
    func act(at host: SimRedisHost) {
        func send(_ command: String, then: @escaping (Reply) -> Void = { _ in }) {
            host.connect().send([command]) { if let reply = $0.last, !reply.isErrorReply { then(reply) } }
        }
        self.number += 1
        let number = self.number
        let index = Int(self.random.below(3))
        switch self.random.below(12) {
        case 0, 1:
            self.sent[index] += 1
            send("HINCRBY shared c\(index) 1") { _ in self.acknowledged[index] += 1 }
        case 2, 3: send("HSET shared f\(number) \(Self.padding)") { _ in self.present.insert(number) }
        case 4:
            guard let old = self.present.sorted().suffix(4).randomElement(using: &self.random) else { return }
            self.present.remove(old)
            send("HDEL shared f\(old)") { if $0 == .integer(1) { self.removed.insert(old) } }
        case 5, 6: send(self.conflictingCommand(on: "m\(index)"))
        default: break
        }
    }

    /// Draws a command on the key `contested`. That key is checked only for convergence.
    private func conflictingCommand(on member: String) -> String {
        switch self.random.below(24) {
        case 0: "DEL contested"
        case 1 where self.expires: "EXPIRE contested 3"
        case 2, 3: "PERSIST contested"
        case 4 where self.random.chance(1, in: 3): self.expires ? "SET contested 1 EX 1000" : "SET contested 1"
        case 5...7: "ZREM contested \(member)"
        case 8...10: "ZADD contested 5 \(member)"
        case 11...16: "ZINCRBY contested 1 \(member)"
        default: "ZADD contested 1 a\(Self.padding) 1 b\(Self.padding) 1 c\(member)\(Self.padding)"
        }
    }

    /// Checks a region's collections. `shown` returns the collection stored under a key.
    func check(in region: String, shown: (String) -> Collection?) throws(Violation) {
        let hash = shown("shared")
        func value(_ field: String) -> ByteBuffer? { hash?.value(of: ByteBuffer(string: field), at: 0) }
        for index in self.sent.indices {
            let sum = Int(value("c\(index)").flatMap(Counter.number) ?? 0)
            let range = self.acknowledged[index]...self.sent[index]
            guard range.contains(sum) else {
                throw Violation("INV 28", "field c\(index) is \(sum) in \(region), outside the expected range \(range)")
            }
        }
        if let lost = self.present.sorted().first(where: { value("f\($0)") == nil }) {
            throw Violation("INV 28", "\(region) is missing the acknowledged field f\(lost)")
        }
        if let kept = self.removed.sorted().first(where: { value("f\($0)") != nil }) {
            throw Violation("INV 28", "\(region) still has the deleted field f\(kept)")
        }
    }
}
