import GyreBase
import GyreCausality
import GyreExecutor
import GyreMessages
import NIOCore

enum Lists {
    private static let ends: (Keyword, Keyword) = ("LEFT", "RIGHT")
    private static let pushes: Command.Flags = [.write, .denyOOM, .fast]
    private static let moves: Command.Flags = [.write, .denyOOM]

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
            let (from, to, list) = (try arguments.integer(2), try arguments.integer(3), try transaction.key.list())
            return .bulks(try transaction.elements(Range(from: from, to: to, of: list.length), of: list))
        },
        Command("lindex", arity: 3, .readOnly) { arguments, transaction in
            let (index, list) = (try arguments.integer(2), try transaction.key.list())
            return .value(try Self.place(index, in: list).map { try transaction.elements($0..<$0 + 1, of: list)[0] })
        },
        Command("lpos", arity: -3, .readOnly, run: Self.find),
        Command("lset", arity: 4, [.write, .denyOOM]) { arguments, transaction in
            let index = try arguments.integer(2)
            guard transaction.key.exists else { throw ReplyError.noSuchKey }
            guard let place = Self.place(index, in: try transaction.key.list()) else {
                throw ReplyError("ERR index out of range")
            }
            try Self.add([arguments[3]], "lset", in: &transaction) { list, rights, mark in
                list.set(arguments[3], at: place, rights: rights, mark: mark)
            }
            return .ok
        },
        Command("lrem", arity: 4, .write) { arguments, transaction in
            let count = try arguments.integer(2)
            let found = try transaction.places(
                of: arguments[3], in: transaction.key.list(), fromBack: count < 0,
                count: count == 0 ? .max : count.magnitude)
            try transaction.key.change(.list) { $0.remove(found.sorted().map { $0..<$0 + 1 }) }
            transaction.notify(.list, "lrem", isRemoval: true)
            return .count(found.count)
        },
        Command("ltrim", arity: 4, .write) { arguments, transaction in
            let (from, to) = (try arguments.integer(2), try arguments.integer(3))
            try transaction.key.change(.list) { list in
                let kept = Range(from: from, to: to, of: list.length)
                list.remove([0..<kept.lowerBound, kept.upperBound..<list.length])
            }
            transaction.notify(.list, "ltrim", isRemoval: true)
            return .ok
        },
        Command("linsert", arity: 5, [.write, .denyOOM], run: Self.insert),
    ]

    // MARK: - The ends

    private static func push(atHead: Bool, onlyIfExists: Bool = false) -> Command.DataHandler {
        { arguments, transaction in
            guard transaction.key.exists || !onlyIfExists else { return .integer(0) }
            let values = arguments.from(2)
            return .count(
                try Self.add(values, atHead ? "lpush" : "rpush", in: &transaction) { list, _, mark in
                    list.push(values, isFront: atHead, mark: mark)
                    return true
                })
        }
    }

    /// Calls `body` to add elements if there is room for them, and returns the new length of the list. `body` returns
    /// false if its change would move elements that belong to another region.
    @discardableResult
    private static func add(
        _ values: [ByteBuffer], _ event: String, key: Int = 0, in transaction: inout Transaction,
        _ body: (inout Collection, SealingRights?, () -> UInt64) -> Bool
    ) throws -> Int {
        let room = Room(for: transaction[key].name, in: transaction)
        let seed = transaction.random.next()
        defer { transaction.notify(.list, event, key: key) }
        return try transaction[key].change(.list) { list in
            Result {
                try room.require(for: values, in: list)
                var marks = ListMarks(for: list, rights: room.rights, rule: room.rule, seed: seed)
                let isDone = body(&list, room.rights) { marks.next() }
                guard isDone else {
                    throw room.refusal("ERR the command would move list elements that belong to another region")
                }
                return list.length
            }
        }.get()
    }

    /// Returns the indices and the values of up to `count` elements at one end of the list.
    private static func peek(_ count: Int64, atHead: Bool, key: Int, in transaction: inout Transaction) throws
        -> (indices: Range<Int>, values: [ByteBuffer])
    {
        let list = try transaction[key].list()
        let indices = atHead ? (0..<list.length).prefix(Int(count)) : (0..<list.length).suffix(Int(count))
        return (indices, try transaction.elements(indices, of: list))
    }

    private static func pop(_ count: Int64, atHead: Bool, key: Int, in transaction: inout Transaction) throws
        -> [ByteBuffer]
    {
        let (indices, values) = try Self.peek(count, atHead: atHead, key: key, in: &transaction)
        transaction[key].noteHandOver()
        try transaction[key].change(.list) { $0.remove([indices]) }
        transaction.notify(.list, atHead ? "lpop" : "rpop", key: key, isRemoval: true)
        return atHead ? values : values.reversed()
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

    /// Implements `LMOVE` and its variants. The element is stored in the destination before it is removed from the
    /// source.
    private static func move(namesEnds: Bool) -> Command.DataHandler {
        { arguments, transaction in
            let fromHead = try namesEnds && arguments.isFirst(of: Self.ends, at: 3)
            let toHead = try !namesEnds || arguments.isFirst(of: Self.ends, at: 4)
            guard transaction.key.exists else { return .null }
            let room = Room(for: transaction[1].name, in: transaction)
            if try transaction[1].list().isLong || room.rights != nil, transaction[0].name != transaction[1].name {
                let values = try Self.peek(1, atHead: fromHead, key: 0, in: &transaction).values
                try room.require(for: values, in: transaction[1].list())
            }
            let isRotation = transaction[0].name == transaction[1].name
            let expiry = transaction[1].expiry
            let moved = try Self.pop(1, atHead: fromHead, key: 0, in: &transaction)
            try Self.add([], toHead ? "lpush" : "rpush", key: 1, in: &transaction) { list, _, mark in
                list.push(moved, isFront: toHead, mark: mark)
                return true
            }
            // Rotating a list of one element empties it briefly, which resets its expiry.
            if isRotation, transaction[1].expiry != expiry { transaction[1].expire(at: expiry) }
            return .value(moved.first)
        }
    }

    // MARK: - Access by index or value

    /// Resolves an index, which counts from the end if it is negative. Returns nil if it is out of range.
    private static func place(_ index: Int64, in list: Collection) -> Int? {
        let count = Int64(list.length)
        let place = index < 0 ? index &+ count : index
        return (0..<count).contains(place) ? Int(place) : nil
    }

    @Sendable private static func insert(_ arguments: Arguments, _ transaction: inout Transaction) throws -> Reply {
        let isBefore = try arguments.isFirst(of: ("BEFORE", "AFTER"), at: 2)
        guard transaction.key.exists else { return .integer(0) }
        guard let pivot = try transaction.places(of: arguments[3], in: transaction.key.list(), count: 1).first else {
            return .integer(-1)
        }
        return .count(
            try Self.add([arguments[4]], "linsert", in: &transaction) { list, rights, mark in
                list.insert(arguments[4], at: isBefore ? pivot : pivot + 1, rights: rights, mark: mark)
            })
    }

    /// Implements `LPOS`.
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
        let found = try transaction.places(
            of: arguments[2], in: transaction.key.list(), fromBack: rank < 0, count: wanted,
            looks: most == 0 ? .max : Int(most)
        ).dropFirst(Int(rank.magnitude - 1)).map { Reply.count($0) }
        return count == nil ? found.first ?? .null : .array(found)
    }
}

/// The limits on adding elements to one list.
private struct Room {
    /// The size charged for an element in addition to its value.
    private static let overheadBytes = 32

    let bucket: ByteBuffer
    let rule: SealingRule
    /// Nil if the cluster is not a region.
    let rights: SealingRights?

    init(for name: ObjectName, in transaction: Transaction) {
        self.bucket = name.bucket
        self.rule = transaction.sealingRule
        self.rights = transaction.sealingTable?.rights(in: name.bucket)
    }

    func require(for values: [ByteBuffer], in list: Collection) throws {
        guard !values.isEmpty else { return }
        let bytes = values.reduce(0) { $0 + $1.readableBytes + Self.overheadBytes }
        guard self.rights?.canAdd(bytes: bytes, to: list, rule: self.rule) ?? true else {
            throw self.refusal(
                "TOOLARGE the list cannot grow further in this region, because another region has added to it")
        }
        guard list.isLong else { return }
        guard values.allSatisfy({ $0.readableBytes <= Segment.elementBytesMax }) else {
            throw Failure.tooLarge(.valueBytes, Segment.elementBytesMax)
        }
        guard list.bytes + list.sums.bytes < Collection.listBytesMax, list.sums.count < Collection.segmentsMax else {
            throw KeyError.listTooLarge
        }
    }

    /// Builds an error that advises setting a home region for the bucket, or waiting until all nodes know of it.
    func refusal(_ cause: String) -> ReplyError {
        if self.rights?.isHome == true {
            return ReplyError(
                limit:
                    "\(cause); retry when all nodes of all regions are up and have learned the home of the database; "
                    + "if a region is lost, run: gyre region remove REGION")
        }
        let bucket = bucketArgument(self.bucket.readableBytesView)
        let region = self.rights?.region ?? "REGION"
        return ReplyError(
            limit: "\(cause); to make this region the only one that writes to the database, run: "
                + "gyre bucket set \(bucket) home=\(region)")
    }
}
