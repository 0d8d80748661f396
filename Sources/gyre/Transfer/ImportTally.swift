import GyreRedis
import GyreReports
import NIOCore

/// The outcomes of the keys in one pass of an import.
struct ImportTally {
    /// What happened to one key. The raw values are the names in JSON output. In a pass that only compares, `written`
    /// and `deleted` mean that the key would be written or deleted.
    enum Outcome: String, CaseIterable {
        case written, deleted, equal, expired, different, conflict, unsupported, failed
        case changedHere = "changed_in_gyre"
        case onlyHere = "only_in_gyre"

        var words: String {
            switch self {
            case .conflict: "not overwritten"
            case .changedHere: "changed in Gyre"
            case .onlyHere: "only in Gyre"
            default: self.rawValue
            }
        }
    }

    private typealias Example = (key: SourceKey, reason: String?)

    /// The outcomes that need the user's attention.
    private static let listed: [Outcome] = [.different, .conflict, .unsupported, .failed, .changedHere, .onlyHere]
    /// The maximum number of keys listed per outcome, in JSON and in text.
    private static let (examplesMax, linesMax) = (1_000, 20)

    private var all: [Outcome: (count: Int, examples: [Example])] = [:]
    private(set) var total = 0
    /// Whether the keys belong to Redis databases. False for an import into one bucket.
    var hasDatabases = true

    subscript(outcomes: Outcome...) -> Int { outcomes.reduce(0) { $0 + (self.all[$1]?.count ?? 0) } }

    mutating func add(_ key: SourceKey, _ outcome: Outcome, reason: String? = nil) {
        self.total += 1
        self.all[outcome, default: (0, [])].count += 1
        guard outcome != .equal, self.all[outcome]?.count ?? 0 <= Self.examplesMax else { return }
        // Copy the key, because a slice would retain the whole buffer that it was read from.
        let copy = ByteBuffer(bytes: key.key.readableBytesView.prefix(8_192))
        self.all[outcome]?.examples.append((SourceKey(key.database, copy), reason))
    }

    /// The tally with the `written` and `deleted` keys counted as `different`.
    var asComparison: ImportTally {
        var tally = self
        for outcome in [Outcome.written, .deleted] {
            guard let (count, examples) = tally.all.removeValue(forKey: outcome) else { continue }
            tally.all[.different, default: (0, [])].count += count
            tally.all[.different]?.examples += examples
        }
        return tally
    }

    var summary: String {
        let parts = Outcome.allCases.filter { self[$0] > 0 }.map { "\(self[$0]) \($0.words)" }
        return parts.isEmpty ? "no keys" : parts.joined(separator: ", ")
    }

    func lines(_ outcomes: [Outcome] = Self.listed) -> [String] {
        outcomes.flatMap { outcome -> [String] in
            let shown = (self.all[outcome]?.examples ?? []).prefix(Self.linesMax).map { key, reason in
                "  \(outcome.words): \(self.hasDatabases ? key.text : key.word)\(reason.map { " (\($0))" } ?? "")"
            }
            return shown + (self[outcome] > shown.count ? ["  and \(self[outcome] - shown.count) more"] : [])
        }
    }

    var json: JSONText {
        let keys = Self.listed.flatMap { outcome in
            (self.all[outcome]?.examples ?? []).map { key, reason in
                JSONText.object([
                    ("database", self.hasDatabases ? .integer(Int64(key.database)) : .null), KeyText(key.key).field,
                    ("outcome", .text(outcome.rawValue)), ("reason", reason.map { .text($0) } ?? .null),
                ])
            }
        }
        let counts: [(String, JSONText)] = Outcome.allCases.map { ($0.rawValue, .integer(Int64(self[$0]))) }
        return .object(counts + [("keys", .list(keys))])
    }
}
