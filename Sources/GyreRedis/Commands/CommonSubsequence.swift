import GyreExecutor
import NIOCore

/// `LCS`: the longest common subsequence of two strings.
enum CommonSubsequence {
    static let commands = [Command("lcs", arity: -3, .readOnly, keys: .firstTwo, run: Self.run)]

    /// The limit on the product of the lengths of the two strings. Time and memory are proportional to that product.
    private static let cellsMax = 1 << 24

    @Sendable private static func run(_ arguments: Arguments, _ transaction: inout Transaction) throws -> Reply {
        guard let strings = try? (0...1).map({ Array(buffer: try transaction[$0].string() ?? ByteBuffer()) }) else {
            throw ReplyError("ERR The specified keys must contain string values")
        }
        var (options, given, shortest) = (OptionReader(arguments, from: 3), Set<Keyword>(), Int64(0))
        while let option = options.next() {
            switch option {
            case "LEN", "IDX", "WITHMATCHLEN": given.insert(option)
            case "MINMATCHLEN": shortest = try arguments.integer(options.take())
            default: throw ReplyError.syntax
            }
        }
        guard !given.isSuperset(of: ["LEN", "IDX"]) else {
            throw ReplyError("ERR If you want both the length and indexes, please just use IDX.")
        }
        guard strings[0].count * strings[1].count <= Self.cellsMax else {
            throw ReplyError(
                limit:
                    "TOOLARGE the strings are too long for LCS: "
                    + "the product of their lengths must not exceed \(Self.cellsMax)")
        }
        let runs = Self.runs(strings[0], strings[1])
        let common = runs.reversed().flatMap { strings[0][$0.starts[0]...].prefix($0.length) }
        guard given.contains("IDX") else {
            return given.contains("LEN") ? .count(common.count) : .bulk(ByteBuffer(bytes: common))
        }
        let matches = runs.filter { $0.length >= shortest }.map { starts, length -> Reply in
            let ranges = starts.map { Reply.array([.count($0), .count($0 + length - 1)]) }
            return .array(given.contains("WITHMATCHLEN") ? ranges + [.count(length)] : ranges)
        }
        return .map([(.text("matches"), .array(matches)), (.text("len"), .count(common.count))])
    }

    /// Returns the contiguous runs of the subsequence with their offsets in both strings, last run first.
    private static func runs(_ a: [UInt8], _ b: [UInt8]) -> [(starts: [Int], length: Int)] {
        // For each pair of prefixes, whether dropping the last byte of `a` leaves a longer match than dropping that of
        // `b`.
        var shortensA = [Bool](repeating: false, count: a.count * b.count)
        var lengths = [UInt16](repeating: 0, count: b.count + 1)
        for i in a.indices {
            var diagonal: UInt16 = 0
            for j in b.indices {
                let (above, left) = (lengths[j + 1], lengths[j])
                shortensA[i * b.count + j] = above > left
                (lengths[j + 1], diagonal) = (a[i] == b[j] ? diagonal + 1 : max(above, left), above)
            }
        }
        var runs: [(starts: [Int], length: Int)] = []
        var (i, j) = (a.count - 1, b.count - 1)
        while i >= 0, j >= 0 {
            let length = (0...min(i, j)).prefix { a[i - $0] == b[j - $0] }.count
            (i, j) = (i - length, j - length)
            if length > 0 {
                runs.append(([i + 1, j + 1], length))
            } else if shortensA[i * b.count + j] {
                i -= 1
            } else {
                j -= 1
            }
        }
        return runs
    }
}
