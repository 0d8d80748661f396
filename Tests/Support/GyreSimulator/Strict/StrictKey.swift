import GyreBase
import GyreHistory
import GyreRedis
import NIOCore

/// A key of the strict workload. Its kind determines which commands the clients send.
struct StrictKey: Hashable {
    enum Kind: Hashable {
        /// A string. Some writes give it a TTL that is too long to expire during a run.
        case register
        /// A string that is only read and overwritten, so that most writes are plain `SET` commands, which take no
        /// lock.
        case plain
        /// A string that expires at the end of the `ExpiryPeriod` in which it was written.
        case expiring
        /// A string that is also written with W = 1, and so without ballots. It is not linearizable, but must not lose
        /// an acknowledged write.
        case mixedQuorums
        case counter
        /// A list whose elements are padded to `elementBytes`, so that it grows large enough to be stored as a journal
        /// or, with larger elements, in segments.
        case list(elementBytes: Int)
    }

    /// The groups of keys. An operation uses only the keys of one group, because the checker searches each group as a
    /// whole.
    static let groups: [[StrictKey]] = [
        [StrictKey(text: "string", kind: .register)],
        [StrictKey(text: "plain", kind: .plain)],
        [StrictKey(text: "expiring", kind: .expiring)],
        (0..<96).map { StrictKey(text: "weak\($0)", kind: .mixedQuorums) },
        [StrictKey(text: "counter", kind: .counter)],
        [StrictKey(text: "journal", kind: .list(elementBytes: 400))],
        [StrictKey(text: "long", kind: .list(elementBytes: 1_500))],
        ["a", "b", "c"].map { StrictKey(text: $0, kind: .register) },
        [StrictKey(text: "stock", kind: .counter), StrictKey(text: "orders", kind: .list(elementBytes: 400))],
    ]

    /// A TTL that exceeds the sum of all clock jumps in a run, so that the key never expires.
    private static let distantSeconds = 10 * 365 * 86_400
    private static let padding: Character = "_"

    let text: String
    let kind: Kind

    var name: ObjectName {
        guard let name = RedisHistory.name(self.text) else { preconditionFailure("\(self.text) is not a valid key") }
        return name
    }

    /// The command that returns the whole value.
    var read: StrictCommand {
        if case .list = self.kind { return self.command(.range, "LRANGE", "0 -1") }
        return self.command(.get, "GET")
    }

    /// A command that rewrites the key without changing its value.
    var touch: String { "EXPIRE \(self.text) \(Self.distantSeconds)" }

    /// Strips the padding from a value, which gives the form that the history records.
    static func withoutPadding(_ value: String) -> String { String(value.prefix { $0 != Self.padding }) }

    /// Draws a command. `number` is unique in the run, and `expiry` is when an expiring key would expire.
    func drawCommand(number: Int, expiry: WallTime, _ random: inout SeededRandom) -> StrictCommand {
        let roll = random.below(100)
        if roll < 30 { return self.read }
        switch self.kind {
        case .register:
            let option = random.chance(1, in: 5) ? " EX \(Self.distantSeconds)" : ""
            return self.stringWrite("v\(number)", option: option, roll: roll)
        case .expiring:
            return self.stringWrite("v\(number)", option: " PXAT \(expiry.milliseconds)", roll: roll)
        case .plain where roll < 55:
            return self.read
        case .plain, .mixedQuorums:
            return self.command(.set("v\(number)"), "SET", "v\(number)")
        case .counter:
            if roll < 80 { return self.command(.increment(by: 1), "INCR") }
            if roll < 92 { return self.command(.set("\(number)000"), "SET", "\(number)000") }
            return self.command(.getDelete, "GETDEL")
        case .list(let elementBytes):
            if roll < 34 { return self.command(.delete, "DEL") }
            if roll < 54 { return self.command(.pop, "LPOP") }
            let element = "e\(number)"
            let padding = String(repeating: Self.padding, count: elementBytes - element.count)
            return self.command(.push(element), "RPUSH", element + padding)
        }
    }

    private func stringWrite(_ value: String, option: String, roll: UInt64) -> StrictCommand {
        switch roll {
        case ..<64: self.command(.set(value), "SET", value + option)
        case ..<73: self.command(.setIfAbsent(value), "SET", "\(value) NX\(option)")
        case ..<82: self.command(.setIfPresent(value), "SET", "\(value) XX\(option)")
        case ..<91: self.command(.delete, "DEL")
        default: self.command(.getDelete, "GETDEL")
        }
    }

    private func command(_ action: HistoryCommand.Action, _ name: String, _ arguments: String? = nil) -> StrictCommand {
        StrictCommand(
            meaning: HistoryCommand(self.text, action),
            line: "\(name) \(self.text)" + (arguments.map { " \($0)" } ?? ""))
    }
}

/// A command as the client sends it, and as the checker understands it.
struct StrictCommand: Sendable {
    let meaning: HistoryCommand
    let line: String
}

extension HistoryCommand {
    var isRead: Bool { self.action == .get || self.action == .range }
}

extension HistoryResult {
    /// Converts a Redis reply. Returns nil for an error, or for a type of reply that the workload's commands never
    /// return.
    init?(_ reply: Reply) {
        switch reply {
        case .ok:
            self = .ok
        case .null, .nullArray:
            self = .null
        case .integer(let number):
            self = .integer(Int(number))
        case .bulk(let bytes):
            self = .string(StrictKey.withoutPadding(String(buffer: bytes)))
        case .array(let items):
            var elements: [String] = []
            for item in items {
                guard case .string(let element) = HistoryResult(item) else { return nil }
                elements.append(element)
            }
            self = .list(elements)
        default:
            return nil
        }
    }

    /// The key's value, if this is the result of `StrictKey.read`. Nil if the key does not exist.
    var value: HistoryValue? {
        switch self {
        case .string(let text): .string(text)
        case .list(let elements): elements.isEmpty ? nil : .list(elements)
        case .ok, .null, .integer, .error: nil
        }
    }
}
