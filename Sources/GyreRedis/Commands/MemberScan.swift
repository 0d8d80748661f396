import GyreBase
import GyreCausality
import GyreExecutor
import NIOCore

/// `SSCAN`, `HSCAN` and `ZSCAN`. Members are returned in the order of their hashes, and the cursor is the hash of the
/// next member. A cursor is therefore valid on every node, even if members are added or removed.
struct MemberScan {
    /// A collection within both limits is returned in one page, as in Redis.
    private static let small = (members: 128, bytes: 32 << 10)

    private let cursor: UInt64
    private var pattern: GlobPattern?
    private var count = 10
    private var hasValues: Bool

    private init(_ arguments: Arguments, _ kind: Collection.Kind) throws {
        guard let cursor = UInt64(String(buffer: arguments[2])) else { throw ReplyError("ERR invalid cursor") }
        (self.cursor, self.hasValues) = (cursor, kind != .set)
        var index = 3
        while let option = arguments.keyword(index) {
            index += 2
            switch option {
            case "NOVALUES" where kind == .hash: (self.hasValues, index) = (false, index - 1)
            case "NOVALUES": throw ReplyError("ERR NOVALUES option can only be used in HSCAN")
            case "MATCH" where index <= arguments.count: self.pattern = try GlobPattern(arguments[index - 1])
            case "COUNT" where try index <= arguments.count && arguments.integer(index - 1) > 0:
                self.count = Int(try arguments.integer(index - 1))
            default: throw ReplyError.syntax
            }
        }
    }

    static func handler(_ kind: Collection.Kind) -> Command.DataHandler {
        { arguments, transaction in
            let scan = try MemberScan(arguments, kind)
            let (members, next) = try scan.page(of: &transaction.key, kind)
            var found: [Reply] = []
            // An ordinary pattern takes one or two matching steps per byte, so the step limit grows with the page.
            var steps = members.reduce(GlobPattern.stepsMax) { $0 + 2 * ($1.key.readableBytes + 16) }
            for (key, value) in members {
                if let pattern = scan.pattern {
                    guard let isMatch = pattern.matches(key, within: &steps) else { throw GlobPattern.tooCostly }
                    guard isMatch else { continue }
                }
                found.append(.bulk(key))
                if scan.hasValues {
                    found.append(kind == .sorted ? .text((Double(text: value) ?? 0).text) : .bulk(value))
                }
            }
            return .array([.text("\(next)"), .array(found)])
        }
    }

    /// Returns all members in the order that Redis uses for small collections, or nil if they need several pages.
    private func singlePage(of key: inout KeyState, _ kind: Collection.Kind, size: Int) throws -> [Members.Member]? {
        if kind == .set, size <= MemberOrder.integerSetMax,
            let numbers = MemberOrder.integerSet(try key.pairs(.set).map(\.key))
        {
            return numbers.map { (key: $0, value: ByteBuffer()) }
        }
        guard size <= self.count || size <= Self.small.members && key.bytes <= Self.small.bytes else { return nil }
        let members = try key.pairs(kind)
        return kind == .sorted ? MemberOrder.byScore(members) : members
    }

    private func page(of key: inout KeyState, _ kind: Collection.Kind) throws -> ([Members.Member], next: UInt64) {
        let size = try key.collection(kind, byName: true).count(at: 0)
        if self.cursor == 0, let members = try self.singlePage(of: &key, kind, size: size) { return (members, 0) }
        guard let order = key.hashOrder() else { return ([], 0) }
        let first = order.rank { $0.score < Double(self.cursor) }
        var end = first + min(self.count, size - first)
        // Members with the same hash must be on the same page, because a cursor cannot point between them.
        if end > first, let last = order[end - 1..<end].first { end = order.rank { $0.score <= last.score } }
        let names = order[first..<end].map(\.member)
        return (
            zip(names, try key.members(names, kind)).compactMap { name, value in value.map { (name, $0) } },
            UInt64(order[end..<end + 1].first?.score ?? 0)
        )
    }
}
