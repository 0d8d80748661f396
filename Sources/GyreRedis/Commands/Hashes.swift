import GyreBase
import GyreCausality
import GyreExecutor
import NIOCore

/// Hashes, and the TTLs of their fields.
enum Hashes {
    static let commands: [Command] =
        [
            Command("hset", arity: -4, [.write, .denyOOM, .fast]) { .count(try Self.set($0, in: &$1)) },
            Command("hmset", arity: -4, [.write, .denyOOM, .fast]) { arguments, transaction in
                _ = try Self.set(arguments, in: &transaction)
                return .ok
            },
            Command("hsetnx", arity: 4, [.write, .denyOOM, .fast]) { arguments, transaction in
                .count(
                    try transaction.key.member(arguments[2], .hash) == nil ? Self.set(arguments, in: &transaction) : 0)
            },
            Command("hdel", arity: -3, [.write, .fast]) { try Members.remove($0.from(2), .hash, "hdel", in: &$1) },
            Command("hget", arity: 3, [.readOnly, .fast]) { .value(try $1.key.member($0[2], .hash)) },
            Command("hmget", arity: -3, [.readOnly, .fast]) {
                .array(try $1.key.members($0.from(2), .hash).map(Reply.value))
            },
            Command("hexists", arity: 3, [.readOnly, .fast]) { .flag(try $1.key.member($0[2], .hash) != nil) },
            Command("hstrlen", arity: 3, [.readOnly, .fast]) {
                .count(try $1.key.member($0[2], .hash)?.readableBytes ?? 0)
            },
            Command("hlen", arity: 2, [.readOnly, .fast], run: Members.count(.hash)),
            Command("hgetall", arity: 2, .readOnly) {
                .map(try $1.key.pairs(.hash).map { (.bulk($0.key), .bulk($0.value)) })
            },
            Command("hkeys", arity: 2, .readOnly) { .bulks(try $1.key.pairs(.hash).map(\.key)) },
            Command("hvals", arity: 2, .readOnly) { .bulks(try $1.key.pairs(.hash).map(\.value)) },
            Command("hscan", arity: -3, .readOnly, run: MemberScan.handler(.hash)),
            Command("hrandfield", arity: -2, .readOnly, run: Members.random(.hash, option: "WITHVALUES")),
            Command("hincrby", arity: 4, [.write, .denyOOM, .fast], run: Self.increment),
            Command("hincrbyfloat", arity: 4, [.write, .denyOOM, .fast], run: Self.incrementByFraction),
            Command("hpersist", arity: -5, [.write, .fast]) { try Self.persist(Self.fields($0, at: 2), in: &$1) },
            Command("hgetdel", arity: -5, [.write, .fast]) { arguments, transaction in
                let (fields, now) = (try Self.fields(arguments, at: 2), transaction.key.now)
                defer { transaction.notify(.hash, "hdel", isRemoval: true) }
                return try transaction.key.change(.hash, byName: true) { hash in
                    .array(
                        fields.map { field in
                            defer { hash.remove(field, at: now) }
                            return .value(hash.value(of: field, at: now))
                        })
                }
            },
        ]
        + Expiry.Form.all.flatMap { form, setter, getter in
            [
                Command("h" + setter, arity: -6, [.write, .denyOOM, .fast], run: Self.expire(form)),
                Command("h" + getter, arity: -5, [.readOnly, .fast]) { arguments, transaction in
                    let fields = try Self.fields(arguments, at: 2)
                    let (hash, now) = (try transaction.key.collection(.hash, byName: true), transaction.key.now)
                    return .array(
                        fields.map {
                            hash.value(of: $0, at: now) == nil ? .integer(-2) : form.reply(hash.end(of: $0), at: now)
                        })
                },
            ]
        }

    /// Returns how many fields are new.
    private static func set(_ arguments: Arguments, in transaction: inout Transaction) throws -> Int {
        guard arguments.count % 2 == 0 else { throw ReplyError.arity(arguments) }
        let now = transaction.key.now
        defer { transaction.notify(.hash, "hset") }
        return try transaction.key.change(.hash, byName: true) { hash in
            stride(from: 2, to: arguments.count, by: 2).count { hash.put(arguments[$0], arguments[$0 + 1], at: now) }
        }
    }

    @Sendable private static func increment(_ arguments: Arguments, _ transaction: inout Transaction) throws -> Reply {
        let change = try arguments.integer(3)
        do throws(KeyError) {
            let now = transaction.key.now
            let sum = try transaction.key.change(.hash, byName: true) { hash in
                Result { () throws(KeyError) in try hash.increment(arguments[2], by: change, at: now) }
            }.get()
            transaction.notify(.hash, "hincrby")
            return .integer(sum)
        } catch {
            throw error == .notInteger ? ReplyError("ERR hash value is not an integer") : error
        }
    }

    @Sendable private static func incrementByFraction(_ arguments: Arguments, _ transaction: inout Transaction) throws
        -> Reply
    {
        let field = arguments[2]
        guard let change = Fraction(arguments[3]) else {
            throw try arguments.double(3).isFinite ? ReplyError.notFloat : ReplyError("ERR value is NaN or Infinity")
        }
        let old = try transaction.key.member(field, .hash)
        guard let sum = try Fraction(old)?.text(adding: change) else {
            throw ReplyError("ERR hash value is not a float")
        }
        try transaction.key.change(.hash, byName: true) {
            _ = $0.put(field, sum, until: old == nil ? nil : $0.end(of: field))
        }
        transaction.notify(.hash, "hincrbyfloat")
        return .bulk(sum)
    }

    // MARK: - TTLs of fields

    static let noFields = ReplyError("ERR Mandatory argument FIELDS is missing or not at the right position")

    /// Parses `FIELDS numfields field [field …]`.
    private static func fields(_ arguments: Arguments, at index: Int) throws -> [ByteBuffer] {
        guard index + 1 < arguments.count, arguments.keyword(index) == "FIELDS" else { throw Self.noFields }
        guard try arguments.integer(index + 1) == Int64(arguments.count - index - 2), arguments.count > index + 2 else {
            throw ReplyError("ERR The `numfields` parameter must match the number of arguments")
        }
        return arguments.from(index + 2)
    }

    private static func expire(_ form: Expiry.Form) -> Command.DataHandler {
        { arguments, transaction in
            let (now, index) = (transaction.key.now, arguments.keyword(3) == "FIELDS" ? 3 : 4)
            let condition = try Expiry.Condition(arguments, 3..<index)
            let fields = try Self.fields(arguments, at: index)
            return try Self.expire(fields, at: form.fieldExpiry(arguments, 2, at: now), if: condition, in: &transaction)
        }
    }

    /// Sets the expiry of fields. The reply for each field is -2 if it does not exist, 0 if the condition is not met, 1
    /// if the expiry was set, and 2 if the field was deleted because the expiry has passed.
    static func expire(
        _ fields: [ByteBuffer], at expiry: UInt64, if condition: Expiry.Condition? = nil,
        in transaction: inout Transaction
    ) throws -> Reply {
        let now = transaction.key.now
        let isPast = transaction.key.isPast(expiry)
        let replies = try transaction.key.change(.hash, byName: true) { hash in
            fields.map { field -> Reply in
                guard hash.value(of: field, at: now) != nil else { return .integer(-2) }
                guard condition?.allows(expiry, insteadOf: hash.end(of: field)) ?? true else { return .integer(0) }
                if isPast { hash.remove(field, at: now) } else { hash.expire(field, at: expiry, now: now) }
                return .integer(isPast ? 2 : 1)
            }
        }
        transaction.notify(.hash, isPast ? "hdel" : "hexpire", isRemoval: true)
        return .array(replies)
    }

    static func persist(_ fields: [ByteBuffer], in transaction: inout Transaction) throws -> Reply {
        let now = transaction.key.now
        defer { transaction.notify(.hash, "hpersist") }
        return try transaction.key.change(.hash, byName: true) { hash in
            .array(
                fields.map { field in
                    guard hash.value(of: field, at: now) != nil else { return .integer(-2) }
                    guard hash.end(of: field) != nil else { return .integer(-1) }
                    hash.expire(field, at: nil, now: now)
                    return .integer(1)
                })
        }
    }
}
