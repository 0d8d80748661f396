import GyreBase
import GyreCausality
import GyreExecutor
import GyreMessages
import NIOCore

/// Strings and counters. Increments made on both sides of a network partition are all included after it heals.
enum Strings {
    /// The flags of all commands that store an argument as a value.
    private static let stores: Command.Flags = [.write, .denyOOM, .storesArgument]

    static let commands: [Command] = [
        Command(
            "get", arity: 2, [.readOnly, .fast], keys: .first, plain: Self.plainGet,
            handler: .data { _, transaction in .value(try transaction.key.string()) }),
        Command(
            "set", arity: -3, [Self.stores, .blind, .headOnly], keys: .first, plain: Self.plainSet,
            refine: { arguments, flags in
                // `IFEQ` reveals the old value just as `GET` does, so both require permission to read.
                let readsValue = (3..<max(3, arguments.count)).contains { index in
                    let option = arguments.keyword(index)
                    return option == "GET" || option == "IFEQ"
                }
                if readsValue { flags.subtract([.blind, .headOnly]) }
            }, handler: .data(Self.set)),
        Self.setWithTTL("setex", unit: 1_000), Self.setWithTTL("psetex", unit: 1),
        Command("setnx", arity: 3, [Self.stores, .fast, .blind, .headOnly]) { arguments, transaction in
            guard !transaction.key.exists else { return .flag(false) }
            try transaction.store(arguments[2])
            return .flag(true)
        },
        Command("getset", arity: 3, [Self.stores, .fast]) { arguments, transaction in
            let old = try transaction.key.string()
            try transaction.store(arguments[2])
            return .value(old)
        },
        Command("getdel", arity: 2, [.write, .fast, .deletes]) { _, transaction in
            let old = try transaction.key.string()
            transaction.delete()
            return .value(old)
        },
        Command("delifeq", arity: 3, [.write, .fast, .deletes]) { arguments, transaction in
            guard try transaction.key.hasValue(arguments[2]) else { return .flag(false) }
            transaction.delete()
            return .flag(true)
        },
        Command("getex", arity: -2, [.write, .fast], run: Self.getAndExpire),
        Command(
            "mget", arity: -2, [.readOnly, .fast, .perKey], keys: .all, plain: Self.plainGet,
            handler: .data { _, transaction in
                var strings = StringReader()
                return .array((0..<transaction.count).map { .value(try? strings.read(transaction[$0])) })
            }),
        Command(
            "mset", arity: -3, [Self.stores, .blind, .headOnly, .perKey], keys: .pairs, plain: Self.plainSet,
            handler: .data(Self.setMany(onlyIfNew: false))),
        Command(
            "msetnx", arity: -3, [Self.stores, .blind, .headOnly], keys: .pairs, run: Self.setMany(onlyIfNew: true)
        ),
        Command("strlen", arity: 2, [.readOnly, .fast]) { _, transaction in
            .count(try transaction.key.stringLength())
        },
        Command("getrange", arity: 4, .readOnly, run: Self.getRange),
        Command("substr", arity: 4, .readOnly, run: Self.getRange),
        Command("setrange", arity: 4, [Self.stores, .blind]) { arguments, transaction in
            let offset = try arguments.integer(2)
            guard offset >= 0 else { throw ReplyError("ERR offset is out of range") }
            guard arguments[3].readableBytes > 0 else {
                return .count(try transaction.key.stringLength())
            }
            // Use Redis's error for a string above its limit of 512 MiB, because clients recognize that error.
            guard offset <= 512 << 20 - arguments[3].readableBytes else {
                throw ReplyError("ERR string exceeds maximum allowed size (proto-max-bulk-len)")
            }
            defer { transaction.notify(.string, "setrange") }
            return .count(try transaction.key.write(arguments[3], at: offset))
        },
        Command("append", arity: 3, [Self.stores, .fast]) { arguments, transaction in
            let length = try transaction.key.stringLength()
            defer { transaction.notify(.string, "append") }
            return .count(try transaction.key.write(arguments[2], at: Int64(length)))
        },
        Command("incr", arity: 2, [.write, .denyOOM, .fast], run: Self.increment(sign: 1)),
        Command("decr", arity: 2, [.write, .denyOOM, .fast], run: Self.increment(sign: -1)),
        Command("incrby", arity: 3, [.write, .denyOOM, .fast], run: Self.increment(sign: 1)),
        Command("decrby", arity: 3, [.write, .denyOOM, .fast], run: Self.increment(sign: -1)),
        Command("incrbyfloat", arity: 3, [.write, .denyOOM, .fast]) { arguments, transaction in
            guard let number = Fraction(try transaction.key.string()), let change = Fraction(arguments[2]) else {
                throw try arguments.double(2).isFinite ? ReplyError.notFloat : Fraction.notFinite
            }
            let sum = try number.text(adding: change)
            try transaction.key.update(to: sum)
            transaction.notify(.string, "incrbyfloat")
            return .bulk(sum)
        },
    ]

    @Sendable private static func plainGet(_: Arguments, _ name: ObjectName, _: Client) -> ClientRequest? {
        .get(GetRequest(name: name))
    }

    /// Returns the put for an unconditional `SET`, or nil if the command needs the current value or its expiry has
    /// passed.
    @Sendable private static func plainSet(_ arguments: Arguments, _ name: ObjectName, _ client: Client) throws
        -> ClientRequest?
    {
        guard arguments.count > 3 else { return client.put(arguments[2], under: name, ttl: nil) }
        let now = client.service.host.clusterTime.milliseconds
        let options = try SetOptions(arguments, from: 3, at: now)
        guard options.isUnconditional, let expiry = options.expiry, expiry > now else { return nil }
        return client.put(arguments[2], under: name, ttl: expiry - now, expiry: options.isExpiryAbsolute ? expiry : nil)
    }

    @Sendable private static func set(_ arguments: Arguments, _ transaction: inout Transaction) throws -> Reply {
        let options = try SetOptions(arguments, from: 3, at: transaction.key.now)
        let old = options.returnsOld ? Reply.value(try transaction.key.string()) : nil
        guard transaction.key.exists ? !options.onlyIfNew : !options.onlyIfThere else { return old ?? .null }
        if let expected = options.expected, try !transaction.key.hasValue(expected) { return old ?? .null }
        if options.keepsTTL {
            try transaction.key.putKeepingTTL(arguments[2])
            transaction.notify(.string, "set")
        } else {
            try transaction.store(arguments[2], expiry: options.expiry)
        }
        return old ?? .ok
    }

    private static func setWithTTL(_ name: String, unit: Int64) -> Command {
        let form = Expiry.Form(unit: unit, isMoment: false)
        return Command(
            name, arity: 4, [Self.stores, .blind, .headOnly], keys: .first,
            plain: { arguments, name, client in
                let now = client.service.host.clusterTime.milliseconds
                return client.put(
                    arguments[3], under: name, ttl: try form.expiry(arguments, 2, at: now, atLeast: 1) - now)
            },
            handler: .data { arguments, transaction in
                try transaction.store(
                    arguments[3], expiry: form.expiry(arguments, 2, at: transaction.key.now, atLeast: 1))
                return .ok
            })
    }

    /// Implements `MSET` and `MSETNX`. With `onlyIfNew`, either all values are stored or none.
    private static func setMany(onlyIfNew: Bool) -> Command.DataHandler {
        { arguments, transaction in
            guard arguments.count % 2 == 1 else { throw ReplyError.arity(arguments) }
            let keys = 0..<transaction.count
            if onlyIfNew, keys.contains(where: { transaction[$0].exists }) { return .flag(false) }
            let limit = KeyState.valueBytesMax
            for key in keys where arguments[2 + 2 * key].readableBytes > limit {
                throw KeyError.valueTooLarge(limit: limit)
            }
            for key in keys { try transaction.store(arguments[2 + 2 * key], key: key) }
            return onlyIfNew ? .flag(true) : .ok
        }
    }

    /// Implements `GETEX`, which accepts the expiry options of `SET`, and `PERSIST`.
    @Sendable private static func getAndExpire(_ arguments: Arguments, _ transaction: inout Transaction) throws -> Reply
    {
        guard arguments.count > 2 else { return .value(try transaction.key.string()) }
        let persists = arguments.count == 3 && arguments.keyword(2) == "PERSIST"
        let expiry = persists ? nil : try SetOptions(arguments, from: 2, at: transaction.key.now).expiry
        guard persists || expiry != nil && arguments.count == 4 else { throw ReplyError.syntax }
        let value = try transaction.key.string()
        transaction.expire(at: expiry)
        return .value(value)
    }

    @Sendable private static func getRange(_ arguments: Arguments, _ transaction: inout Transaction) throws -> Reply {
        let (from, to) = (try arguments.integer(2), try arguments.integer(3))
        let range = Range(from: from, to: to, inStringOf: try transaction.key.stringLength())
        return .bulk(try transaction.key.substring(range))
    }

    private static func increment(sign: Int64) -> Command.DataHandler {
        { arguments, transaction in
            let (change, overflow) = (arguments.count > 2 ? try arguments.integer(2) : 1).multipliedReportingOverflow(
                by: sign)
            guard !overflow else { throw ReplyError("ERR decrement would overflow") }
            let sum = try transaction.key.increment(by: change)
            transaction.notify(.string, "incrby")
            return .integer(sum)
        }
    }
}

extension KeyState {
    /// Whether the key is a string with exactly these bytes. A key of another type is an error.
    fileprivate func hasValue(_ value: ByteBuffer) throws -> Bool {
        try self.stringLength() == value.readableBytes && self.string() == value
    }
}

extension Transaction {
    /// Stores a string as `SET` does. An expiry in the past deletes the key.
    fileprivate mutating func store(_ value: ByteBuffer, expiry: UInt64? = nil, key: Int = 0) throws {
        if let expiry, self[key].isPast(expiry) { return self.delete(key: key) }
        try self[key].put(value, expiry: expiry)
        self.notify(.string, "set", key: key)
        if expiry != nil { self.notify(.generic, "expire", key: key) }
    }
}

/// The options of `SET`.
private struct SetOptions {
    /// When the key expires, in milliseconds since 1970.
    var expiry: UInt64?
    /// Whether the expiry was given with `EXAT` or `PXAT`.
    var isExpiryAbsolute = false
    var (keepsTTL, onlyIfNew, onlyIfThere, returnsOld) = (false, false, false, false)
    /// The value that the key must have (`IFEQ`).
    var expected: ByteBuffer?

    /// Whether the command is independent of the key's current value.
    var isUnconditional: Bool {
        self.expected == nil && !(self.keepsTTL || self.onlyIfNew || self.onlyIfThere || self.returnsOld)
    }

    init(_ arguments: Arguments, from first: Int, at now: UInt64) throws(ReplyError) {
        var index = first
        while let option = arguments.keyword(index) {
            index += 1
            switch option {
            case "NX": self.onlyIfNew = true
            case "XX": self.onlyIfThere = true
            case "IFEQ" where self.expected == nil && index < arguments.count:
                self.expected = arguments[index]
                index += 1
            case "GET": self.returnsOld = true
            case "KEEPTTL": self.keepsTTL = true
            default:
                guard let form = Expiry.Form(option: option), self.expiry == nil, index < arguments.count else {
                    throw .syntax
                }
                self.expiry = try form.expiry(arguments, index, at: now, atLeast: 1)
                self.isExpiryAbsolute = form.isMoment
                index += 1
            }
        }
        if self.onlyIfNew && self.onlyIfThere || self.expiry != nil && self.keepsTTL { throw .syntax }
        if self.expected != nil, self.onlyIfNew || self.onlyIfThere { throw .syntax }
    }
}
