import GyreBase
import GyreCausality
import GyreExecutor
import NIOCore

/// Helpers shared by the commands of several collection types.
enum Members {
    typealias Member = (key: ByteBuffer, value: ByteBuffer)

    /// The maximum number of random members that one command returns for a negative count.
    private static let drawnMax = 1 << 20

    /// `SCARD`, `HLEN` and the like.
    static func count(_ kind: Collection.Kind) -> Command.DataHandler {
        { _, transaction in
            .count(try transaction.key.collection(kind, byName: true).shownCount(at: transaction.key.now))
        }
    }

    /// Removes members, and replies with the number of members that existed.
    static func remove(
        _ members: [ByteBuffer], _ kind: Collection.Kind, _ event: String, in transaction: inout Transaction
    ) throws -> Reply {
        let now = transaction.key.now
        let count = try transaction.key.change(kind, byName: true) { all in members.count { all.remove($0, at: now) } }
        transaction.notify(KeyEvent.Class(kind), event, isRemoval: true)
        return .count(count)
    }

    /// Replaces a key with a new collection. An empty collection deletes the key.
    static func store(
        _ kind: Collection.Kind, _ event: String, key: Int = 0, in transaction: inout Transaction,
        _ fill: (inout Collection) -> Void
    ) throws {
        transaction[key].remove()
        try transaction[key].change(kind, fill)
        transaction.notify(KeyEvent.Class(kind), event, key: key)
    }

    /// Returns `count` distinct random members. A negative count returns that many members and allows repeats.
    static func draw(_ count: Int64, _ kind: Collection.Kind, in transaction: inout Transaction) throws -> [Member] {
        guard count >= -Int64.max / 2 else { throw ReplyError("ERR value is out of range") }
        let (all, now) = (try transaction.key.collection(kind), transaction.key.now)
        let length = all.count(at: now)
        guard length > 0 else { return [] }
        guard count >= -Int64(Self.drawnMax) else {
            throw ReplyError(limit: "TOOLARGE a negative count can request at most \(Self.drawnMax) members")
        }
        let living = length == all.count(at: 0) ? nil : all.pairs(at: now)
        // A partial shuffle that records only the positions that it has swapped.
        var moved: [Int: Int] = [:]
        let members: [Member] = (0..<(count < 0 ? Int(-count) : min(Int(count), length))).map { drawn in
            let first = count < 0 ? 0 : drawn
            var place = first + Int(transaction.random.below(UInt64(length - first)))
            if count > 1 { place = moved.updateValue(moved[first] ?? first, forKey: place) ?? place }
            return living?[place] ?? all[place]
        }
        return count >= length ? MemberOrder.ofWholeDraw(members, kind) : members
    }

    /// Implements `SRANDMEMBER`, `HRANDFIELD` and `ZRANDMEMBER`. `option` is the keyword that adds values to the reply.
    static func random(
        _ kind: Collection.Kind, option: Keyword? = nil,
        value: @escaping @Sendable (ByteBuffer) -> Reply = { .bulk($0) }
    ) -> Command.DataHandler {
        { arguments, transaction in
            let hasValues = arguments.count == 4 && arguments.keyword(3) == option
            guard arguments.count <= 3 || hasValues else { throw ReplyError.syntax }
            let drawn = try Self.draw(arguments.count > 2 ? try arguments.integer(2) : 1, kind, in: &transaction)
            guard arguments.count > 2 else { return .value(drawn.first?.key) }
            return hasValues ? .pairs(drawn.map { (.bulk($0.key), value($0.value)) }) : .bulks(drawn.map(\.key))
        }
    }

    /// Parses `numkeys key [key …] [LIMIT n]` of `SINTERCARD` and `ZINTERCARD`. Returns the limit, or `Int.max` if
    /// none.
    static func cardinalityLimit(_ arguments: Arguments) throws -> Int {
        let count = try arguments.integer(1, atLeast: 1, or: "ERR numkeys should be greater than 0")
        guard count <= arguments.count - 2 else {
            throw ReplyError("ERR Number of keys can't be greater than number of args")
        }
        let index = 2 + Int(count)
        guard arguments.count > index else { return .max }
        guard arguments.count == index + 2, arguments.keyword(index) == "LIMIT" else { throw ReplyError.syntax }
        let limit = try arguments.integer(index + 1, atLeast: 0, or: "ERR LIMIT can't be negative")
        return limit == 0 ? .max : Int(limit)
    }

    // MARK: - Popping from the first non-empty key

    /// Parses `numkeys key [key …] END [COUNT n]` at `position`. Returns whether END is `ends.0`, and the count.
    static func popOptions(
        _ arguments: Arguments, from position: Int, ends: (Keyword, Keyword)
    ) throws -> (isFirstEnd: Bool, count: Int64) {
        let keys = try arguments.integer(position, atLeast: 1, or: "ERR numkeys should be greater than 0")
        guard keys < arguments.count - position - 1 else { throw ReplyError.syntax }
        let index = position + 1 + Int(keys)
        let isFirstEnd = try arguments.isFirst(of: ends, at: index)
        guard arguments.count > index + 1 else { return (isFirstEnd, 1) }
        guard arguments.count == index + 3, arguments.keyword(index + 1) == "COUNT" else { throw ReplyError.syntax }
        return (isFirstEnd, try arguments.integer(index + 2, atLeast: 1, or: "ERR count should be greater than 0"))
    }

    /// Calls `take` on the first key that exists, and replies with that key's name followed by the result.
    static func popFirst(
        in transaction: inout Transaction, _ take: (Int, inout Transaction) throws -> [Reply]
    ) throws -> Reply {
        guard let key = (0..<transaction.count).first(where: { transaction[$0].exists }) else { return .nullArray }
        let taken = try take(key, &transaction)
        return .array([.bulk(transaction[key].name.key)] + taken)
    }
}

extension Arguments {
    /// Whether the argument at `index` is the first of two options. Throws a syntax error if it is neither.
    func isFirst(of options: (Keyword, Keyword), at index: Int) throws(ReplyError) -> Bool {
        guard self.keyword(index) == options.0 || self.keyword(index) == options.1 else { throw .syntax }
        return self.keyword(index) == options.0
    }
}

extension Collection {
    /// Removes the members at the given indices, and returns them.
    @discardableResult
    mutating func take(_ places: some Sequence<Int>) -> [Members.Member] {
        let taken = places.map { self[$0] }
        for one in taken { self.remove(one.key, at: 0) }
        return taken
    }

    /// Returns the keys and values of the visible members, sorted by key.
    func pairs(at now: UInt64) -> [Members.Member] {
        var pairs: [Members.Member] = []
        self.forEach(at: now) { key, value in
            pairs.append((key, value))
            return true
        }
        return pairs
    }
}

extension KeyState {
    /// All members of the collection of that type.
    mutating func pairs(_ kind: Collection.Kind) throws -> [Members.Member] {
        try self.collection(kind).pairs(at: self.now)
    }

    /// Returns the value of a member, or nil if it does not exist.
    mutating func member(_ key: ByteBuffer, _ kind: Collection.Kind) throws -> ByteBuffer? {
        try self.collection(kind, byName: true).value(of: key, at: self.now)
    }

    /// Returns the value of each member, or nil for one that does not exist.
    mutating func members(_ keys: [ByteBuffer], _ kind: Collection.Kind) throws -> [ByteBuffer?] {
        let all = try self.collection(kind, byName: true)
        return keys.map { all.value(of: $0, at: self.now) }
    }
}
