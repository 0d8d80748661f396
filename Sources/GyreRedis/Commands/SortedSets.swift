import GyreBase
import GyreCausality
import GyreExecutor
import NIOCore

/// Sorted sets. A member's value is its score as text.
enum SortedSets {
    private static let waits: Command.Flags = [.write, .noScript, .blocking, .fast]

    static let commands: [Command] = [
        Command("zadd", arity: -4, [.write, .denyOOM, .fast], run: Self.add),
        Command("zincrby", arity: 4, [.write, .denyOOM, .fast]) {
            try Self.increment($0[3], by: $0.double(2), in: &$1)
        },
        Command("zrem", arity: -3, [.write, .fast]) { try Members.remove($0.from(2), .sorted, "zrem", in: &$1) },
        Command("zcard", arity: 2, [.readOnly, .fast], run: Members.count(.sorted)),
        Command("zscore", arity: 3, [.readOnly, .fast]) { Self.score(try $1.key.member($0[2], .sorted)) },
        Command("zmscore", arity: -3, [.readOnly, .fast]) {
            .array(try $1.key.members($0.from(2), .sorted).map(Self.score))
        },
        Command("zrank", arity: -3, [.readOnly, .fast], run: Self.rank(isReversed: false)),
        Command("zrevrank", arity: -3, [.readOnly, .fast], run: Self.rank(isReversed: true)),
        Command("zscan", arity: -3, .readOnly, run: MemberScan.handler(.sorted)),
        Command(
            "zrandmember", arity: -2, .readOnly, run: Members.random(.sorted, option: "WITHSCORES", value: Self.score)),
        Command("zcount", arity: 4, [.readOnly, .fast], run: Self.count(by: .score)),
        Command("zlexcount", arity: 4, [.readOnly, .fast], run: Self.count(by: .text)),
        Command("zrange", arity: -4, .readOnly, run: Self.range(by: .options)),
        Command("zrevrange", arity: -4, .readOnly, run: Self.range(by: .rank, isReversed: true)),
        Command("zrangebyscore", arity: -4, .readOnly, run: Self.range(by: .score)),
        Command("zrevrangebyscore", arity: -4, .readOnly, run: Self.range(by: .score, isReversed: true)),
        Command("zrangebylex", arity: -4, .readOnly, run: Self.range(by: .text)),
        Command("zrevrangebylex", arity: -4, .readOnly, run: Self.range(by: .text, isReversed: true)),
        Command("zremrangebyrank", arity: 4, .write, run: Self.removeRange(by: .rank)),
        Command("zremrangebyscore", arity: 4, .write, run: Self.removeRange(by: .score)),
        Command("zremrangebylex", arity: 4, .write, run: Self.removeRange(by: .text)),
        Command("zpopmin", arity: -2, [.write, .fast], run: Self.pop(isLowest: true)),
        Command("zpopmax", arity: -2, [.write, .fast], run: Self.pop(isLowest: false)),
        Command("bzpopmin", arity: -3, Self.waits, keys: .allButLast, run: Self.popFirst(isLowest: true)),
        Command("bzpopmax", arity: -3, Self.waits, keys: .allButLast, run: Self.popFirst(isLowest: false)),
        Command("zmpop", arity: -4, .write, keys: .counted(at: 1), run: Self.popSeveral(from: 1)),
        Command("bzmpop", arity: -5, [.write, .blocking], keys: .counted(at: 2), run: Self.popSeveral(from: 2)),
    ]

    static func listed(_ all: [Scored], withScores hasScores: Bool) -> Reply {
        hasScores ? .pairs(all.map { (.bulk($0.member), .double($0.score)) }) : .bulks(all.map(\.member))
    }

    @Sendable private static func score(_ value: ByteBuffer?) -> Reply {
        value.flatMap(Double.init(text:)).map(Reply.double) ?? .null
    }

    // MARK: - Scores

    /// Adds to a score. An integer is stored as an increment, so that concurrent increments are all preserved.
    private static func increment(
        _ member: ByteBuffer, by change: Double, _ options: AddOptions = AddOptions(), in transaction: inout Transaction
    ) throws -> Reply {
        let old = try transaction.key.member(member, .sorted).flatMap(Double.init(text:))
        let sum = (old ?? 0) + change
        guard !sum.isNaN else { throw ReplyError("ERR resulting score is not a number (NaN)") }
        guard options.allows(sum, insteadOf: old) else { return .null }
        try transaction.key.change(.sorted, byName: true) { set in
            let most = 9_007_199_254_740_992.0
            if let whole = Int64(exactly: change), sum.rounded() == sum, abs(sum) < most, abs(old ?? 0) < most {
                set.add(whole, to: member, at: 0)
            } else {
                set.put(member, ByteBuffer(string: sum.text))
            }
        }
        transaction.notify(.sorted, "zincr")
        return .double(sum)
    }

    private struct AddOptions {
        var (onlyIfNew, onlyIfThere, onlyIfGreater, onlyIfLess) = (false, false, false, false)
        var (countsChanges, increments) = (false, false)
        /// The position of the first score-member pair.
        private(set) var first = 2

        init() {}

        init(_ arguments: Arguments) throws(ReplyError) {
            options: while let option = arguments.keyword(self.first) {
                switch option {
                case "NX": self.onlyIfNew = true
                case "XX": self.onlyIfThere = true
                case "GT": self.onlyIfGreater = true
                case "LT": self.onlyIfLess = true
                case "CH": self.countsChanges = true
                case "INCR": self.increments = true
                default: break options
                }
                self.first += 1
            }
            guard self.first < arguments.count, (arguments.count - self.first) % 2 == 0 else { throw .syntax }
            if self.onlyIfNew, self.onlyIfThere {
                throw ReplyError("ERR XX and NX options at the same time are not compatible")
            }
            if self.onlyIfGreater && self.onlyIfLess || self.onlyIfNew && (self.onlyIfGreater || self.onlyIfLess) {
                throw ReplyError("ERR GT, LT, and/or NX options at the same time are not compatible")
            }
            if self.increments, arguments.count - self.first > 2 {
                throw ReplyError("ERR INCR option supports a single increment-element pair")
            }
        }

        func allows(_ new: Double, insteadOf old: Double?) -> Bool {
            guard let old else { return !self.onlyIfThere }
            return !self.onlyIfNew && !(self.onlyIfGreater && new <= old) && !(self.onlyIfLess && new >= old)
        }
    }

    @Sendable static func add(_ arguments: Arguments, _ transaction: inout Transaction) throws -> Reply {
        let options = try AddOptions(arguments)
        let pairs = try stride(from: options.first, to: arguments.count, by: 2).map {
            (try arguments.double($0), arguments[$0 + 1])
        }
        if options.increments { return try Self.increment(pairs[0].1, by: pairs[0].0, options, in: &transaction) }
        // The old score is needed only for options and notifications.
        let compares = options.first > 2 || transaction.events != nil
        var (added, changed) = (0, 0)
        try transaction.key.change(.sorted, byName: true) { set in
            for (score, member) in pairs {
                let old = compares ? set.value(of: member, at: 0).flatMap(Double.init(text:)) : nil
                guard options.allows(score, insteadOf: old) else { continue }
                if set.put(member, ByteBuffer(string: score.text)) { added += 1 } else if old != score { changed += 1 }
            }
        }
        if added + changed > 0 { transaction.notify(.sorted, "zadd") }
        return .count(options.countsChanges ? added + changed : added)
    }

    // MARK: - Ranks

    private static func rank(isReversed: Bool) -> Command.DataHandler {
        { arguments, transaction in
            let hasScore = arguments.count == 4 && arguments.keyword(3) == "WITHSCORE"
            guard arguments.count == 3 || hasScore else { throw ReplyError.syntax }
            let set = try transaction.key.collection(.sorted)
            guard let score = set.value(of: arguments[2], at: 0).flatMap(Double.init(text:)) else {
                return hasScore ? .nullArray : .null
            }
            let place = set.ranking.rank { $0 < Scored(member: arguments[2], score: score) }
            let rank = Reply.count(isReversed ? set.count(at: 0) - 1 - place : place)
            return hasScore ? .array([rank, .double(score)]) : rank
        }
    }

    private static func count(by: SortedRange.By) -> Command.DataHandler {
        { .count(try SortedRange($0, by: by).ranks(in: $1.key.collection(.sorted).ranking).count) }
    }

    private static func range(by: SortedRange.By, isReversed: Bool = false) -> Command.DataHandler {
        { arguments, transaction in
            let range = try SortedRange(arguments, by: by, isReversed: isReversed)
            return Self.listed(range.of(try transaction.key.collection(.sorted).ranking), withScores: range.hasScores)
        }
    }

    private static func removeRange(by: SortedRange.By) -> Command.DataHandler {
        { arguments, transaction in
            let found = try SortedRange(arguments, by: by).of(transaction.key.collection(.sorted).ranking)
            return try Members.remove(found.map(\.member), .sorted, arguments.name, in: &transaction)
        }
    }

    // MARK: - The ends

    private static func pop(_ count: Int64, isLowest: Bool, key: Int, in transaction: inout Transaction) throws
        -> [Scored]
    {
        transaction[key].noteHandOver()
        defer { transaction.notify(.sorted, isLowest ? "zpopmin" : "zpopmax", key: key, isRemoval: true) }
        return try transaction[key].change(.sorted) { set in
            let length = set.count(at: 0)
            let most = min(Int(count), length)
            let popped = isLowest ? set.ranking[0..<most] : set.ranking[length - most..<length].reversed()
            for one in popped { set.remove(one.member, at: 0) }
            return popped
        }
    }

    private static func flat(_ popped: [Scored]) -> [Reply] {
        popped.flatMap { [.bulk($0.member), .double($0.score)] }
    }

    private static func pop(isLowest: Bool) -> Command.DataHandler {
        { arguments, transaction in
            guard arguments.count <= 3 else { throw ReplyError.syntax }
            let count = try arguments.optionalAmount()
            let popped = try Self.pop(count ?? 1, isLowest: isLowest, key: 0, in: &transaction)
            return count == nil ? .array(Self.flat(popped)) : Self.listed(popped, withScores: true)
        }
    }

    private static func popFirst(isLowest: Bool) -> Command.DataHandler {
        { _, transaction in
            try Members.popFirst(in: &transaction) { Self.flat(try Self.pop(1, isLowest: isLowest, key: $0, in: &$1)) }
        }
    }

    private static func popSeveral(from position: Int) -> Command.DataHandler {
        { arguments, transaction in
            let (isLowest, count) = try Members.popOptions(arguments, from: position, ends: ("MIN", "MAX"))
            return try Members.popFirst(in: &transaction) { key, transaction in
                [
                    .array(
                        try Self.pop(count, isLowest: isLowest, key: key, in: &transaction).map {
                            .array(Self.flat([$0]))
                        })
                ]
            }
        }
    }
}
