import GyreBase
import GyreCausality
import GyreWire
import NIOCore

/// Sorted sets of one key. A member's value is its score as text.
extension RespAction {
    static func sorted(_ command: RespCommand, _ words: RespParser) throws(RespRefusal) -> Run? {
        let members = (2..<max(2, words.count)).map { words.argument($0) }
        switch command {
        case .zadd: return try Self.putScores(words)
        case .zincrby:
            let change = try words.fraction(2)
            let member = words.argument(3)
            return { cell in
                guard let sum = Self.add(change, to: member, in: &cell) else { return Self.notANumber }
                return .double(sum)
            }
        case .zrem: return Self.removal(.sorted, members)
        case .zcard: return { .integer(Int64($0.opened(.sorted).count(at: $0.now))) }
        case .zscore: return { Self.score(of: members[0], in: $0.opened(.sorted), at: $0.now) }
        case .zmscore:
            return { cell in
                let set = cell.opened(.sorted)
                return .array(members.map { Self.score(of: $0, in: set, at: cell.now) })
            }
        case .zrank, .zrevrank: return try Self.rank(command, words)
        case .zscan: return try Self.scan(.sorted, words)
        case .zrandmember: return try Self.anyScored(words)
        case .zpopmin, .zpopmax: return try Self.pop(command, words)
        case .zcount, .zlexcount:
            let range = try SortedRange(command, words, from: 2)
            return { .integer(Int64(range.ranks(in: $0.opened(.sorted).ranking).count)) }
        case .zrange, .zrevrange, .zrangebyscore, .zrevrangebyscore, .zrangebylex, .zrevrangebylex:
            let range = try SortedRange(command, words, from: 2)
            return { cell in
                Self.listed(range.of(cell.opened(.sorted).ranking), withScores: range.hasScores)
            }
        case .zremrangebyrank, .zremrangebyscore, .zremrangebylex:
            let range = try SortedRange(command, words, from: 2)
            return { cell in
                let now = cell.now
                let found = range.of(cell.opened(.sorted).ranking)
                if !found.isEmpty {
                    cell.change(.sorted) { set in for one in found { set.remove(one.member, at: now) } }
                }
                return .integer(Int64(found.count))
            }
        default: return nil
        }
    }

    private static let notANumber = RespAnswer.error("ERR resulting score is not a number (NaN)")

    static func listed(_ all: [Scored], withScores hasScores: Bool) -> RespAnswer {
        Self.listed(all.map { (.bulk($0.member), .double($0.score)) }, withSecond: hasScores)
    }

    static func scoreText(_ value: ByteBuffer) -> String { RespAnswer.decimal(Double(text: value) ?? 0) }

    private static func score(of member: ByteBuffer, in set: Collection, at now: UInt64) -> RespAnswer {
        set.value(of: member, at: now).flatMap(Double.init(text:)).map { .double($0) } ?? .null
    }

    /// Adds to a score; whole numbers so that what two sides of a partition add is all there afterwards. Nil for a sum that is no number.
    private static func add(_ change: Double, to member: ByteBuffer, in cell: inout RespCell) -> Double? {
        let now = cell.now
        let old = cell.opened(.sorted).value(of: member, at: now).flatMap(Double.init(text:))
        let sum = (old ?? 0) + change
        guard !sum.isNaN else { return nil }
        cell.change(.sorted) { set in
            let most = 9_007_199_254_740_992.0
            if let whole = Int64(exactly: change), sum.rounded() == sum, abs(sum) < most, abs(old ?? 0) < most {
                set.add(whole, to: member, at: now)
            } else {
                set.put(member, ByteBuffer(string: RespAnswer.decimal(sum)))
            }
        }
        return sum
    }

    private struct AddOptions {
        var onlyIfNew = false
        var onlyIfThere = false
        var onlyIfGreater = false
        var onlyIfLess = false
        var countsChanges = false
        var adds = false
        /// Where the pairs begin.
        private(set) var first = 2

        init(_ words: RespParser) throws(RespRefusal) {
            options: while self.first < words.count {
                switch words.word(self.first) {
                case RespParser.packed("NX"): self.onlyIfNew = true
                case RespParser.packed("XX"): self.onlyIfThere = true
                case RespParser.packed("GT"): self.onlyIfGreater = true
                case RespParser.packed("LT"): self.onlyIfLess = true
                case RespParser.packed("CH"): self.countsChanges = true
                case RespParser.packed("INCR"): self.adds = true
                default: break options
                }
                self.first += 1
            }
            guard self.first < words.count, (words.count - self.first) % 2 == 0 else { throw .syntax }
            if self.onlyIfNew, self.onlyIfThere {
                throw RespRefusal("ERR XX and NX options at the same time are not compatible")
            }
            if self.onlyIfGreater && self.onlyIfLess || self.onlyIfNew && (self.onlyIfGreater || self.onlyIfLess) {
                throw RespRefusal("ERR GT, LT, and/or NX options at the same time are not compatible")
            }
            if self.adds, words.count - self.first > 2 {
                throw RespRefusal("ERR INCR option supports a single increment-element pair")
            }
        }

        func allows(_ new: Double, insteadOf old: Double?) -> Bool {
            guard let old else { return !self.onlyIfThere }
            return !self.onlyIfNew && !(self.onlyIfGreater && new <= old) && !(self.onlyIfLess && new >= old)
        }
    }

    private static func putScores(_ words: RespParser) throws(RespRefusal) -> Run {
        let options = try AddOptions(words)
        var pairs: [(score: Double, member: ByteBuffer)] = []
        for index in stride(from: options.first, to: words.count, by: 2) {
            pairs.append((try words.fraction(index), words.argument(index + 1)))
        }
        return { [pairs] cell in
            let now = cell.now
            if options.adds, let (change, member) = pairs.first {
                let old = cell.opened(.sorted).value(of: member, at: now).flatMap(Double.init(text:))
                guard !((old ?? 0) + change).isNaN else { return Self.notANumber }
                guard options.allows((old ?? 0) + change, insteadOf: old) else { return .null }
                return Self.add(change, to: member, in: &cell).map { .double($0) } ?? Self.notANumber
            }
            let (added, changed) = cell.change(.sorted) { set in
                var counts: (added: Int64, changed: Int64) = (0, 0)
                for (score, member) in pairs {
                    // Without options the old score is of no interest.
                    let old = options.first == 2 ? nil : set.value(of: member, at: now).flatMap(Double.init(text:))
                    guard options.allows(score, insteadOf: old) else { continue }
                    let isNew = set.put(member, ByteBuffer(string: RespAnswer.decimal(score)), at: now)
                    if isNew { counts.added += 1 } else if old != score { counts.changed += 1 }
                }
                return counts
            }
            return .integer(options.countsChanges ? added + changed : added)
        }
    }

    private static func rank(_ command: RespCommand, _ words: RespParser) throws(RespRefusal) -> Run {
        let hasScore = words.count == 4 && words.shown(3, 10).uppercased() == "WITHSCORE"
        guard words.count == 3 || hasScore else { throw .syntax }
        let member = words.argument(2)
        return { cell in
            let set = cell.opened(.sorted)
            guard let score = set.value(of: member, at: 0).flatMap(Double.init(text:)) else { return .null }
            let place = set.ranking.rank { $0 < Scored(member: member, score: score) }
            let rank = RespAnswer.integer(Int64(command == .zrank ? place : set.count(at: 0) - 1 - place))
            return hasScore ? .array([rank, .double(score)]) : rank
        }
    }

    private static func anyScored(_ words: RespParser) throws(RespRefusal) -> Run {
        let hasScores = words.count == 4 && words.shown(3, 11).uppercased() == "WITHSCORES"
        guard words.count <= 3 || hasScores else { throw .syntax }
        let count = words.count > 2 ? try words.integer(2) : nil
        return { cell in
            let chosen = Self.chosen(cell.opened(.sorted), count ?? 1, at: 0)
            guard count != nil else { return Self.shown(chosen.first?.key) }
            return Self.listed(
                chosen.map { (.bulk($0.key), .double(Double(text: $0.value) ?? 0)) }, withSecond: hasScores)
        }
    }

    private static func pop(_ command: RespCommand, _ words: RespParser) throws(RespRefusal) -> Run {
        guard words.count <= 3 else { throw .syntax }
        let count = words.count == 3 ? try words.amount(2) : nil
        return { cell in
            let popped = Self.pop(command == .zpopmax, count ?? 1, from: &cell)
            guard count == nil else { return Self.listed(popped, withScores: true) }
            return .array(popped.first.map { [.bulk($0.member), .double($0.score)] } ?? [])
        }
    }

    /// Takes the first members, or the last ones, out of a sorted set.
    static func pop(_ isLast: Bool, _ count: Int64, from cell: inout RespCell) -> [Scored] {
        cell.hasHandedOver = cell.value != nil
        return cell.change(.sorted) { set in
            let length = set.count(at: 0)
            let most = min(Int(count), length)
            let popped = isLast ? set.ranking[length - most..<length].reversed() : set.ranking[0..<most]
            for one in popped { set.remove(one.member, at: 0) }
            return popped
        }
    }
}
