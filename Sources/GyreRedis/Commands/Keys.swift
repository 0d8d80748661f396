import GyreBase
public import GyreCausality
import GyreExecutor
import NIOCore

/// Keys of any type.
enum Keys {
    static let commands: [Command] = [
        Command("del", arity: -2, [.write, .blind, .headOnly, .perKey, .deletes], keys: .all, run: Self.delete),
        Command(
            "unlink", arity: -2, [.write, .fast, .blind, .headOnly, .perKey, .deletes], keys: .all, run: Self.delete),
        Command("exists", arity: -2, [.readOnly, .fast, .headOnly, .perKey], keys: .all, run: Self.exists),
        Command("touch", arity: -2, [.readOnly, .fast, .headOnly, .perKey], keys: .all, run: Self.exists),
        Command("type", arity: 2, [.readOnly, .fast, .headOnly]) { _, transaction in .simple(transaction.key.typeName)
        },
        Command("rename", arity: 3, .write, keys: .firstTwo, run: Self.rename(onlyIfNew: false)),
        Command(
            "renamenx", arity: 3, [.write, .fast], keys: .firstTwo, run: Self.rename(onlyIfNew: true)),
        Command(
            "copy", arity: -3, [.write, .denyOOM],
            keys: .firstTwo.inBucket { $1 == 2 ? try Self.copyOptions($0).bucket : nil }, run: Self.copy),
        Command(
            "move", arity: 3, [.write, .fast],
            keys: Command.Keys(
                first: 1, last: 1, step: 1, bucket: { $1 == 0 ? Database.buckets[try $0.database(2)] : nil },
                isInTwoBuckets: true)
        ) { _, transaction in
            guard transaction[0].name != transaction[1].name else { throw Self.sameObjects }
            guard transaction[0].exists, !transaction[1].exists else { return .flag(false) }
            try Self.handOver("move", in: &transaction)
            return .flag(true)
        },
        Command("object", arity: -2, [.readOnly, .container], keys: .at(2...2), run: Self.describe),
        Command("memory", arity: -2, [.readOnly, .container], keys: .at(2...2)) { arguments, transaction in
            guard arguments.keyword(1) == "USAGE", transaction.count == 1 else {
                throw ReplyError.subcommand(arguments)
            }
            // The approximate size of the key, value, context and timestamp on the disk of each replica.
            let bytes = transaction.key.bytes + ((try? transaction.key.list())?.sums.bytes ?? 0)
            return transaction.key.exists ? .count(bytes + arguments[2].readableBytes + 64) : .null
        },
    ]

    private static let sameObjects = ReplyError("ERR source and destination objects are the same")

    @Sendable private static func delete(_: Arguments, _ transaction: inout Transaction) -> Reply {
        var count = 0
        for key in 0..<transaction.count where transaction[key].exists {
            transaction.delete(key: key)
            count += 1
        }
        return .count(count)
    }

    @Sendable private static func exists(_: Arguments, _ transaction: inout Transaction) -> Reply {
        .count((0..<transaction.count).count { transaction[$0].exists })
    }

    private static func rename(onlyIfNew: Bool) -> Command.DataHandler {
        { _, transaction in
            guard transaction.key.exists else { throw ReplyError.noSuchKey }
            if onlyIfNew, transaction[1].exists { return .flag(false) }
            guard transaction[0].name != transaction[1].name else { return .ok }
            try Self.handOver("rename", in: &transaction)
            return onlyIfNew ? .flag(true) : .ok
        }
    }

    /// Moves the value and the TTL of the first key to the second.
    private static func handOver(_ event: String, in transaction: inout Transaction) throws {
        let source = transaction[0]
        try transaction[1].put(copyOf: source)
        transaction[0].noteHandOver()
        transaction[0].remove()
        transaction.notify(.generic, event + "_from", isRemoval: true)
        transaction.notify(.generic, event + "_to", key: 1)
    }

    private static func copyOptions(_ arguments: Arguments) throws -> (bucket: ByteBuffer?, mayReplace: Bool) {
        var (bucket, mayReplace, index) = (ByteBuffer?.none, false, 3)
        while let option = arguments.keyword(index) {
            index += 1
            switch option {
            case "REPLACE": mayReplace = true
            case "DB" where index < arguments.count:
                bucket = Database.buckets[try arguments.database(index)]
                index += 1
            default: throw ReplyError.syntax
            }
        }
        return (bucket, mayReplace)
    }

    @Sendable private static func copy(_ arguments: Arguments, _ transaction: inout Transaction) throws -> Reply {
        let source = transaction[0]
        guard source.name != transaction[1].name else { throw Self.sameObjects }
        guard source.exists, try !transaction[1].exists || Self.copyOptions(arguments).mayReplace else {
            return .flag(false)
        }
        try transaction[1].put(copyOf: source)
        transaction.notify(.generic, "copy_to", key: 1)
        return .flag(true)
    }

    /// Implements `OBJECT`. It reports the encoding that Redis would typically use for such a value.
    @Sendable private static func describe(_ arguments: Arguments, _ transaction: inout Transaction) throws -> Reply {
        let subcommand = arguments.keyword(1)
        guard transaction.count == 1, ["ENCODING", "REFCOUNT", "IDLETIME"].contains(subcommand) else {
            throw ReplyError.subcommand(arguments)
        }
        guard transaction.key.exists else { return .null }
        guard subcommand == "ENCODING" else { return .flag(subcommand == "REFCOUNT") }
        switch transaction.key.kind {
        case .set: return .text("hashtable")
        case .list: return .text("quicklist")
        case .hash, .sorted: return .text("listpack")
        case .stream: return .text("stream")
        case nil:
            return .text(
                (try? transaction.key.integer()) != nil ? "int" : transaction.key.bytes <= 44 ? "embstr" : "raw")
        }
    }
}

extension KeyState {
    /// The reply of `TYPE`.
    var typeName: StaticString { self.kind?.typeName ?? (self.exists ? "string" : "none") }
}

extension Collection.Kind {
    /// The name of this type in the reply of `TYPE`.
    public var typeName: StaticString {
        switch self {
        case .set: "set"
        case .hash: "hash"
        case .sorted: "zset"
        case .list: "list"
        case .stream: "stream"
        }
    }
}

extension Transaction {
    /// Deletes one key and records a `del` event.
    mutating func delete(key: Int = 0) {
        self[key].remove()
        self.notify(.generic, "del", key: key)
    }
}
