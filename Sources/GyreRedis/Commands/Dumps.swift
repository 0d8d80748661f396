import GyreBase
import GyreCausality
import GyreExecutor
import NIOCore

/// `DUMP` and `RESTORE`, which move whole values between servers in Redis's serialization format.
enum Dumps {
    static let commands: [Command] =
        [
            Command("dump", arity: 2, .readOnly) { _, transaction in
                .value(try RedisValue(&transaction.key)?.payload(at: transaction.key.now))
            }
        ]
        // `MIGRATE` on a Redis Cluster node sends `RESTORE-ASKING`.
        + ["restore", "restore-asking"].map {
            Command($0, arity: -4, [.write, .denyOOM, .storesArgument], run: Self.restore)
        }

    private static func options(_ arguments: Arguments) throws -> (mayReplace: Bool, isMoment: Bool) {
        var (mayReplace, isMoment, eviction, index) = (false, false, Keyword?.none, 4)
        while let option = arguments.keyword(index) {
            index += 1
            switch option {
            case "REPLACE": mayReplace = true
            case "ABSTTL": isMoment = true
            case "IDLETIME", "FREQ":
                // These options are validated and then ignored, as in Redis without eviction.
                guard index < arguments.count, eviction ?? option == option else { throw ReplyError.syntax }
                let number = try arguments.integer(index)
                if option == "FREQ", !(0...255).contains(number) {
                    throw ReplyError("ERR Invalid FREQ value, must be >= 0 and <= 255")
                }
                guard number >= 0 else { throw ReplyError("ERR Invalid IDLETIME value, must be >= 0") }
                (eviction, index) = (option, index + 1)
            default: throw ReplyError.syntax
            }
        }
        return (mayReplace, isMoment)
    }

    private static func value(_ payload: ByteBuffer) throws -> RedisValue {
        do { return try RedisValue(payload: payload) } catch let reason as Unsupported {
            throw ReplyError(limit: reason == .tooLarge ? "TOOLARGE \(reason)" : "ERR Bad data format: \(reason)")
        } catch let error as RDBError {
            throw ReplyError(
                error == .checksum ? "ERR DUMP payload version or checksum are wrong" : "ERR Bad data format")
        }
    }

    @Sendable private static func restore(_ arguments: Arguments, _ transaction: inout Transaction) throws -> Reply {
        let (mayReplace, isMoment) = try Self.options(arguments)
        guard mayReplace || !transaction.key.exists else { throw ReplyError("BUSYKEY Target key name already exists.") }
        let (ttl, now) = (try arguments.integer(2), transaction.key.now)
        guard ttl >= 0 else { throw ReplyError("ERR Invalid TTL value, must be >= 0") }
        let expiry = ttl == 0 ? nil : try Expiry.Form(unit: 1, isMoment: isMoment).expiry(arguments, 2, at: now)
        let value = try Self.value(arguments[3])
        if let expiry, transaction.key.isPast(expiry) {
            transaction.delete()
            return .ok
        }
        switch value {
        case .string(let bytes): try transaction.key.put(bytes, expiry: expiry)
        case .collection(let members):
            transaction.key.remove()
            try transaction.key.change(members.kind) { $0 = members }
            if expiry != nil, transaction.key.exists { transaction.key.expire(at: expiry) }
        }
        transaction.notify(.generic, "restore")
        return .ok
    }
}
