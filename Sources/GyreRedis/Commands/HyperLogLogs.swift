import GyreBase
import GyreCausality
import GyreExecutor
import NIOCore

/// HyperLogLogs: strings that estimate the number of distinct elements. Elements added on both sides of a network
/// partition are all counted after it heals.
enum HyperLogLogs {
    static let commands: [Command] = [
        Command("pfadd", arity: -2, [.write, .denyOOM, .fast]) { arguments, transaction in
            var all = try Self.union(in: transaction)
            let isChanged = arguments.from(2).count { all.add($0) } > 0 || !transaction.key.exists
            if isChanged { try Self.store(all, in: &transaction) }
            return .flag(isChanged)
        },
        Command("pfcount", arity: -2, .readOnly, keys: .all) { .integer(try Self.union(in: $1).count) },
        Command("pfmerge", arity: -2, [.write, .denyOOM], keys: .all) { _, transaction in
            try Self.store(Self.union(in: transaction), in: &transaction)
            return .ok
        },
    ]

    /// Returns the union of all keys of the command.
    private static func union(in transaction: Transaction) throws -> HyperLogLog {
        var (all, seen) = (HyperLogLog?.none, Set<ObjectName>())
        for key in 0..<transaction.count where seen.insert(transaction[key].name).inserted {
            guard let string = try transaction[key].string() else { continue }
            do throws(HyperLogLog.Flaw) {
                let one = try HyperLogLog(string)
                if all?.join(one) == nil { all = one }
            } catch {
                throw ReplyError(
                    error == .damaged
                        ? "INVALIDOBJ Corrupted HLL object detected"
                        : "WRONGTYPE Key is not a valid HyperLogLog string value.")
            }
        }
        return all ?? HyperLogLog()
    }

    private static func store(_ all: HyperLogLog, in transaction: inout Transaction) throws {
        try transaction.key.extend(to: all)
        transaction.notify(.string, "pfadd")
    }
}
