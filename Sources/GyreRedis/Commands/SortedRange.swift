import GyreCausality
import NIOCore

/// A range of members of a sorted set, selected by rank, by score or lexicographically.
struct SortedRange {
    private enum Bounds {
        case rank(Int64, Int64)
        case score((Double, isOpen: Bool), (Double, isOpen: Bool))
        case text(TextBound, TextBound)
    }

    private enum TextBound {
        case least
        case greatest
        case member(ByteBuffer, isOpen: Bool)
    }

    private let bounds: Bounds
    private(set) var isReversed = false
    private(set) var hasScores = false
    /// The arguments of `LIMIT`. A negative count selects all remaining members.
    private var limit: (offset: Int64, count: Int64) = (0, -1)

    /// How the bounds of a command are interpreted.
    enum By {
        case rank, score, text
        /// The options decide, as in `ZRANGE`.
        case options
    }

    /// Reads bounds and options from argument `first` on.
    init(_ arguments: Arguments, from first: Int = 2, by: By, isReversed: Bool = false) throws(ReplyError) {
        var (isByScore, isByText, hasLimit) = (by == .score, by == .text, false)
        self.isReversed = isReversed
        var index = first + 2
        while index < arguments.count {
            switch arguments.keyword(index) {
            case "BYSCORE" where by == .options: isByScore = true
            case "BYLEX" where by == .options: isByText = true
            case "REV" where by == .options: self.isReversed = true
            case "WITHSCORES": self.hasScores = true
            case "LIMIT" where index + 2 < arguments.count:
                self.limit = (try arguments.integer(index + 1), try arguments.integer(index + 2))
                hasLimit = true
                index += 2
            default: throw .syntax
            }
            index += 1
        }
        if isByScore && isByText || isByText && self.hasScores { throw .syntax }
        if hasLimit, !isByScore, !isByText {
            throw ReplyError("ERR syntax error, LIMIT is only supported in combination with either BYSCORE or BYLEX")
        }
        let (low, high) = self.isReversed && (isByScore || isByText) ? (first + 1, first) : (first, first + 1)
        if isByScore {
            self.bounds = .score(try Self.score(arguments[low]), try Self.score(arguments[high]))
        } else if isByText {
            self.bounds = .text(try Self.text(arguments[low]), try Self.text(arguments[high]))
        } else {
            self.bounds = .rank(try arguments.integer(first), try arguments.integer(first + 1))
        }
    }

    private static func score(_ text: ByteBuffer) throws(ReplyError) -> (Double, isOpen: Bool) {
        let isOpen = text.readableBytesView.first == UInt8(ascii: "(")
        let number = isOpen ? text.getSlice(at: text.readerIndex + 1, length: text.readableBytes - 1) : text
        guard let value = number.flatMap(Double.init(text:)) else { throw ReplyError("ERR min or max is not a float") }
        return (value, isOpen)
    }

    private static func text(_ text: ByteBuffer) throws(ReplyError) -> TextBound {
        let rest = text.getSlice(at: text.readerIndex + 1, length: max(0, text.readableBytes - 1)) ?? ByteBuffer()
        switch text.readableBytesView.first {
        case UInt8(ascii: "-") where text.readableBytes == 1: return .least
        case UInt8(ascii: "+") where text.readableBytes == 1: return .greatest
        case UInt8(ascii: "["): return .member(rest, isOpen: false)
        case UInt8(ascii: "("): return .member(rest, isOpen: true)
        default: throw ReplyError("ERR min or max not valid string range item")
        }
    }

    /// Returns the members of `all` that are in the range, in the requested order.
    func of(_ all: Ranking) -> [Scored] {
        let found = all[self.ranks(in: all)]
        return self.isReversed ? found.reversed() : found
    }

    /// Returns the ranks of the members in the range.
    func ranks(in all: Ranking) -> Range<Int> {
        let (first, end): (Int, Int)
        switch self.bounds {
        case .rank(let from, let to):
            let places = Range(from: from, to: to, of: all.count)
            return self.isReversed ? all.count - places.upperBound..<all.count - places.lowerBound : places
        case .score(let low, let high):
            first = all.rank { low.isOpen ? $0.score <= low.0 : $0.score < low.0 }
            end = all.rank { high.isOpen ? $0.score < high.0 : $0.score <= high.0 }
        case .text(let low, let high):
            first = Self.rank(of: low, isLow: true, in: all)
            end = Self.rank(of: high, isLow: false, in: all)
        }
        let skipped = Int(self.limit.offset)
        guard skipped >= 0, skipped < end - first else { return 0..<0 }
        let count = min(end - first - skipped, self.limit.count < 0 ? .max : Int(self.limit.count))
        return self.isReversed ? end - skipped - count..<end - skipped : first + skipped..<first + skipped + count
    }

    /// Returns the rank of a lexicographic bound. As in Redis, this is meaningful only if all members have the same
    /// score.
    private static func rank(of bound: TextBound, isLow: Bool, in all: Ranking) -> Int {
        switch bound {
        case .least: 0
        case .greatest: all.count
        case .member(let text, let isOpen): all.rank { Collection.order($0.member, text) < (isOpen == isLow ? 1 : 0) }
        }
    }
}
