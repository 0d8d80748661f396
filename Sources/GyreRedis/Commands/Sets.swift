import GyreBase
import GyreCausality
import GyreExecutor
import NIOCore

enum Sets {
    static let commands: [Command] =
        [
            Command("sadd", arity: -3, [.write, .denyOOM, .fast]) { arguments, transaction in
                // An existing member is added again, so that it survives a concurrent removal.
                let count = try transaction.key.change(.set, byName: true) { set in
                    (2..<arguments.count).count { set.put(arguments[$0]) }
                }
                if count > 0 { transaction.notify(.set, "sadd") }
                return .count(count)
            },
            Command("srem", arity: -3, [.write, .fast]) { try Members.remove($0.from(2), .set, "srem", in: &$1) },
            Command("smembers", arity: 2, .readOnly) { _, transaction in
                .set(MemberOrder.ofSet(try transaction.key.pairs(.set).map(\.key)).map(Reply.bulk))
            },
            Command("scard", arity: 2, [.readOnly, .fast], run: Members.count(.set)),
            Command("sismember", arity: 3, [.readOnly, .fast]) { .flag(try $1.key.member($0[2], .set) != nil) },
            Command("smismember", arity: -3, [.readOnly, .fast]) { arguments, transaction in
                .array(try transaction.key.members(arguments.from(2), .set).map { .flag($0 != nil) })
            },
            Command("srandmember", arity: -2, .readOnly, run: Members.random(.set)),
            Command("sscan", arity: -3, .readOnly, run: MemberScan.handler(.set)),
            Command("spop", arity: -2, [.write, .fast]) { arguments, transaction in
                guard arguments.count <= 3 else { throw ReplyError.syntax }
                let count = try arguments.optionalAmount()
                let drawn = try Members.draw(count ?? 1, .set, in: &transaction).map(\.key)
                _ = try Members.remove(drawn, .set, "spop", in: &transaction)
                return count == nil ? .value(drawn.first) : .set(drawn.map(Reply.bulk))
            },
            Command("smove", arity: 4, [.write, .fast], keys: .firstTwo, run: Self.move),
            Command("sintercard", arity: -3, .readOnly, keys: .counted(at: 1)) { arguments, transaction in
                let limit = try Members.cardinalityLimit(arguments)
                let inputs = try Self.inputs(from: 0, in: &transaction)
                return .count(SetOperation.intersectionCount(of: inputs, limit: limit))
            },
        ]
        + SetOperation.allCases.flatMap { operation in
            let name = "s" + operation.rawValue
            return [
                Command(name, arity: -2, .readOnly, keys: .all) { _, transaction in
                    .set(try Self.combine(from: 0, in: &transaction, operation).map(Reply.bulk))
                },
                Command(name + "store", arity: -3, [.write, .denyOOM], keys: .all) { arguments, transaction in
                    let members = try Self.combine(from: 1, in: &transaction, operation)
                    try Members.store(.set, arguments.name, in: &transaction) { set in
                        for member in members { set.put(member) }
                    }
                    return .count(members.count)
                },
            ]
        }

    @Sendable private static func move(_ arguments: Arguments, _ transaction: inout Transaction) throws -> Reply {
        let member = arguments[3]
        guard transaction.key.exists else { return .flag(false) }
        let (isThere, isNew) = (
            try transaction[0].member(member, .set) != nil, try transaction[1].member(member, .set) == nil
        )
        guard isThere, transaction[0].name != transaction[1].name else { return .flag(isThere) }
        transaction.key.noteHandOver()
        _ = try Members.remove([member], .set, "srem", in: &transaction)
        if isNew { try transaction[1].change(.set, byName: true) { _ = $0.put(member) } }
        transaction.notify(.set, "sadd", key: 1)
        return .flag(true)
    }

    /// Applies `operation` to the keys from index `first` on, and returns the members in the order of `SMEMBERS`.
    private static func combine(from first: Int, in transaction: inout Transaction, _ operation: SetOperation) throws
        -> [ByteBuffer]
    {
        let members = operation.apply(to: try Self.inputs(from: first, in: &transaction)).map(\.member)
        return MemberOrder.integerSet(members) ?? members.sorted { Collection.order($0, $1) < 0 }
    }

    private static func inputs(from first: Int, in transaction: inout Transaction) throws -> [StoredOperand] {
        var inputs: [StoredOperand] = []
        // Skip repeated keys. The first key may repeat once, because subtracting a set from itself changes the result.
        var seen: Set<ObjectName> = []
        for key in first..<transaction.count where key == first || seen.insert(transaction[key].name).inserted {
            inputs.append(try StoredOperand(&transaction[key], .set))
        }
        return inputs
    }
}
