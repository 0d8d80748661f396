import GyreBase
import GyreCausality
import GyreData
import NIOCore

/// Lists.
enum Lists {
    private static let ends: (Keyword, Keyword) = ("LEFT", "RIGHT")
    private static let pushes: Command.Flags = [.write, .denyOOM, .fast, .feedsConsumers]
    private static let moves: Command.Flags = [.write, .denyOOM, .feedsConsumers]

    static let commands: [Command] = [
        Command("lpush", arity: -3, Self.pushes, run: Self.push(atHead: true)),
        Command("rpush", arity: -3, Self.pushes, run: Self.push(atHead: false)),
        Command("lpushx", arity: -3, Self.pushes, run: Self.push(atHead: true, onlyIfExists: true)),
        Command("rpushx", arity: -3, Self.pushes, run: Self.push(atHead: false, onlyIfExists: true)),
        Command("lpop", arity: -2, [.write, .fast], run: Self.pop(atHead: true)),
        Command("rpop", arity: -2, [.write, .fast], run: Self.pop(atHead: false)),
        Command(
            "blpop", arity: -3, [.write, .noScript, .blocking], keys: .allButLast, run: Self.popFirst(atHead: true)),
        Command(
            "brpop", arity: -3, [.write, .noScript, .blocking], keys: .allButLast, run: Self.popFirst(atHead: false)),
        Command("lmpop", arity: -4, .write, keys: .counted(at: 1), run: Self.popSeveral(from: 1)),
        Command("blmpop", arity: -5, [.write, .blocking], keys: .counted(at: 2), run: Self.popSeveral(from: 2)),
        Command("lmove", arity: 5, Self.moves, keys: .firstTwo, run: Self.move(namesEnds: true)),
        Command("rpoplpush", arity: 3, Self.moves, keys: .firstTwo, run: Self.move(namesEnds: false)),
        Command(
            "blmove", arity: 6, [Self.moves, .noScript, .blocking], keys: .firstTwo, run: Self.move(namesEnds: true)),
        Command(
            "brpoplpush", arity: 4, [Self.moves, .noScript, .blocking], keys: .firstTwo,
            run: Self.move(namesEnds: false)),
        Command("llen", arity: 2, [.readOnly, .fast], run: Members.count(.list)),
        Command("lrange", arity: 4, .readOnly) { arguments, transaction in
            let (from, to, list) = (
                try arguments.integer(2), try arguments.integer(3), try transaction.key.collection(.list)
            )
            return .array(Range(from: from, to: to, of: list.count(at: 0)).map { .bulk(list[$0].value) })
        },
        Command("lindex", arity: 3, .readOnly) { arguments, transaction in
            let (index, list) = (try arguments.integer(2), try transaction.key.collection(.list))
            return .value(Self.place(index, in: list).map { list[$0].value })
        },
        Command("lpos", arity: -3, .readOnly, run: Self.find),
        Command("lset", arity: 4, [.write, .denyOOM]) { arguments, transaction in
            let index = try arguments.integer(2)
            guard transaction.key.exists else { throw ReplyError.noSuchKey }
            guard let place = Self.place(index, in: try transaction.key.collection(.list)) else {
                throw ReplyError("ERR index out of range")
            }
            try transaction.key.change(.list) { $0.replace(at: place, with: arguments[3]) }
            transaction.notify(.list, "lset")
            return .ok
        },
        Command("lrem", arity: 4, .write) { arguments, transaction in
            let count = try arguments.integer(2)
            defer { transaction.notify(.list, "lrem", isRemoval: true) }
            return try transaction.key.change(.list) { list in
                let found = Self.places(
                    of: arguments[3], in: list, fromBack: count < 0, count: count == 0 ? .max : count.magnitude)
                return .count(list.take(found).count)
            }
        },
        Command("ltrim", arity: 4, .write) { arguments, transaction in
            let (from, to) = (try arguments.integer(2), try arguments.integer(3))
            try transaction.key.change(.list) { list in
                let kept = Range(from: from, to: to, of: list.count(at: 0))
                list.take([0..<kept.lowerBound, kept.upperBound..<list.count(at: 0)].joined())
            }
            transaction.notify(.list, "ltrim", isRemoval: true)
            return .ok
        },
        Command("linsert", arity: 5, [.write, .denyOOM, .feedsConsumers], run: Self.insert),
    ]

    // MARK: - The ends

    private static func push(atHead: Bool, onlyIfExists: Bool = false) -> Command.DataHandler {
        { arguments, transaction in
            guard transaction.key.exists || !onlyIfExists else { return .integer(0) }
            return .count(try Self.push(arguments.from(2), atHead: atHead, key: 0, in: &transaction))
        }
    }

    /// Adds elements one after the other at an end; returns how many there are.
    @discardableResult
    private static func push(_ values: [ByteBuffer], atHead: Bool, key: Int, in transaction: inout Transaction) throws
        -> Int
    {
        var marks = SeededRandom(seed: transaction.random.next())
        defer { transaction.notify(.list, atHead ? "lpush" : "rpush", key: key) }
        return try transaction[key].change(.list) { list in
            list.push(values, isFront: atHead) { marks.next() }
            return list.count(at: 0)
        }
    }

    private static func pop(_ count: Int64, atHead: Bool, key: Int, in transaction: inout Transaction) throws
        -> [ByteBuffer]
    {
        transaction[key].noteHandOver()
        defer { transaction.notify(.list, atHead ? "lpop" : "rpop", key: key, isRemoval: true) }
        return try transaction[key].change(.list) { list in
            let length = list.count(at: 0)
            return list.take((0..<min(Int(count), length)).lazy.map { atHead ? $0 : length - 1 - $0 }).map(\.value)
        }
    }

    private static func pop(atHead: Bool) -> Command.DataHandler {
        { arguments, transaction in
            guard arguments.count <= 3 else { throw ReplyError.arity(arguments) }
            let count = try arguments.optionalAmount()
            guard transaction.key.exists else { return count == nil ? .null : .nullArray }
            let popped = try Self.pop(count ?? 1, atHead: atHead, key: 0, in: &transaction)
            return count == nil ? .value(popped.first) : .bulks(popped)
        }
    }

    private static func popFirst(atHead: Bool) -> Command.DataHandler {
        { _, transaction in
            try Members.popFirst(in: &transaction) { try Self.pop(1, atHead: atHead, key: $0, in: &$1).map(Reply.bulk) }
        }
    }

    private static func popSeveral(from position: Int) -> Command.DataHandler {
        { arguments, transaction in
            let (atHead, count) = try Members.popOptions(arguments, from: position, ends: Self.ends)
            return try Members.popFirst(in: &transaction) {
                [.bulks(try Self.pop(count, atHead: atHead, key: $0, in: &$1))]
            }
        }
    }

    /// `LMOVE` and its kin: stored in the one list before it is gone from the other.
    private static func move(namesEnds: Bool) -> Command.DataHandler {
        { arguments, transaction in
            let fromHead = try namesEnds && arguments.isFirst(of: Self.ends, at: 3)
            let toHead = try !namesEnds || arguments.isFirst(of: Self.ends, at: 4)
            guard transaction.key.exists else { return .null }
            _ = try transaction[1].collection(.list)
            let expiry = transaction[1].expiry
            let moved = try Self.pop(1, atHead: fromHead, key: 0, in: &transaction)
            try Self.push(moved, atHead: toHead, key: 1, in: &transaction)
            // A list of one element that is rotated was empty for a moment.
            if transaction[1].expiry != expiry { transaction[1].expire(at: expiry) }
            return .value(moved.first)
        }
    }

    // MARK: - Elements within

    /// The element at a place from either end; nil outside.
    private static func place(_ index: Int64, in list: Collection) -> Int? {
        let count = Int64(list.count(at: 0))
        let place = index < 0 ? index &+ count : index
        return (0..<count).contains(place) ? Int(place) : nil
    }

    /// The places of the first `count` elements that are `value`, among `looks` from an end.
    private static func places(
        of value: ByteBuffer, in list: Collection, fromBack: Bool = false, count: UInt64, looks: Int = .max
    ) -> [Int] {
        let length = list.count(at: 0)
        var found: [Int] = []
        for step in 0..<min(length, looks) {
            let place = fromBack ? length - 1 - step : step
            if list[place].value == value { found.append(place) }
            if found.count == count { break }
        }
        return found
    }

    @Sendable private static func insert(_ arguments: Arguments, _ transaction: inout Transaction) throws -> Reply {
        let isBefore = try arguments.isFirst(of: ("BEFORE", "AFTER"), at: 2)
        guard transaction.key.exists else { return .integer(0) }
        var marks = SeededRandom(seed: transaction.random.next())
        defer { transaction.notify(.list, "linsert") }
        return try transaction.key.change(.list) { list in
            guard let pivot = Self.places(of: arguments[3], in: list, count: 1).first else { return .integer(-1) }
            let place = isBefore ? pivot : pivot + 1
            let low = place > 0 ? Collection.place(list[place - 1].key) : nil
            let high = place < list.count(at: 0) ? Collection.place(list[place].key) : nil
            let (before, after) = (
                low ?? (high ?? 0) - Collection.placeStep * 2, high ?? (low ?? 0) + Collection.placeStep * 2
            )
            if after - before >= 2 {
                list.put(Collection.placeKey(before + (after - before) / 2, mark: marks.next()), arguments[4])
            } else {
                // No room is left in between, so all get new places.
                var all = list.pairs(at: 0).map(\.value)
                all.insert(arguments[4], at: place)
                list.removeAll()
                list.push(all, isFront: false) { marks.next() }
            }
            return .count(list.count(at: 0))
        }
    }

    /// `LPOS`.
    @Sendable private static func find(_ arguments: Arguments, _ transaction: inout Transaction) throws -> Reply {
        var (rank, count, most): (Int64, Int64?, Int64) = (1, nil, 0)
        for index in stride(from: 3, to: arguments.count, by: 2) {
            guard index + 1 < arguments.count else { throw ReplyError.syntax }
            switch arguments.keyword(index) {
            case "RANK": rank = try arguments.integer(index + 1)
            case "COUNT": count = try arguments.integer(index + 1, atLeast: 0, or: "ERR COUNT can't be negative")
            case "MAXLEN": most = try arguments.integer(index + 1, atLeast: 0, or: "ERR MAXLEN can't be negative")
            default: throw ReplyError.syntax
            }
        }
        guard rank != 0 else {
            throw ReplyError(
                "ERR RANK can't be zero: use 1 to start from the first match, 2 from the second ... "
                    + "or use negative to start from the end of the list")
        }
        guard rank != .min else {
            throw ReplyError(
                "ERR value is out of range, value must between -9223372036854775807 and 9223372036854775807")
        }
        let wanted = count == 0 ? .max : rank.magnitude - 1 + (count ?? 1).magnitude
        let found = Self.places(
            of: arguments[2], in: try transaction.key.collection(.list), fromBack: rank < 0, count: wanted,
            looks: most == 0 ? .max : Int(most)
        ).dropFirst(Int(rank.magnitude - 1)).map { Reply.count($0) }
        return count == nil ? found.first ?? .null : .array(found)
    }
}
