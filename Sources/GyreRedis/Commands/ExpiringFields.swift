import GyreCausality
import GyreExecutor
import NIOCore

/// `HGETEX` and `HSETEX`: fields of a hash together with their TTLs.
struct ExpiringFields {
    /// The limit on the reply of `HGETEX`, which may name the same field many times.
    private static let replyBytesMax = 64 << 20

    static let commands: [Command] = [
        Command("hgetex", arity: -5, [.write, .fast]) { arguments, transaction in
            let options = try ExpiringFields(arguments, hasValues: false, at: transaction.key.now)
            let reply = Reply.array(try transaction.key.members(options.fields, .hash).map(Reply.value))
            guard reply.bytesExpected <= Self.replyBytesMax else {
                throw ReplyError(
                    limit:
                        "TOOLARGE the HGETEX reply would exceed \(Self.replyBytesMax >> 20) MiB; request fewer fields")
            }
            if let expiry = options.expiry {
                _ = try Hashes.expire(options.fields, at: expiry, in: &transaction)
            } else if options.ttlOption == "PERSIST" {
                _ = try Hashes.persist(options.fields, in: &transaction)
            }
            return reply
        },
        Command("hsetex", arity: -6, [.write, .denyOOM, .fast]) { arguments, transaction in
            let now = transaction.key.now
            let options = try ExpiringFields(arguments, hasValues: true, at: now)
            if let mustExist = options.mustExist,
                try transaction.key.members(options.fields, .hash).contains(where: { ($0 != nil) != mustExist })
            {
                return .flag(false)
            }
            try transaction.key.change(.hash, byName: true) { hash in
                for (field, value) in zip(options.fields, options.values) {
                    let keeps = options.ttlOption == "KEEPTTL" && hash.value(of: field, at: now) != nil
                    hash.put(field, value, until: keeps ? hash.end(of: field) : nil)
                }
            }
            transaction.notify(.hash, "hset")
            if let expiry = options.expiry { _ = try Hashes.expire(options.fields, at: expiry, in: &transaction) }
            return .flag(true)
        },
    ]

    private var (fields, values) = ([ByteBuffer](), [ByteBuffer]())
    private var ttlOption: Keyword?
    private var expiry: UInt64?
    /// True if all fields must exist (`FXX`), and false if none may exist (`FNX`).
    private var mustExist: Bool?

    private init(_ arguments: Arguments, hasValues: Bool, at now: UInt64) throws {
        var options = OptionReader(arguments, from: 2)
        while let option = options.next() {
            switch option {
            case "FIELDS" where self.fields.isEmpty:
                let count = try arguments.integer(options.take(), atLeast: 1, or: "ERR invalid number of fields")
                for _ in 0..<count {
                    guard let index = try? options.take(hasValues ? 2 : 1) else {
                        throw ReplyError("ERR wrong number of arguments")
                    }
                    self.fields.append(arguments[index])
                    if hasValues { self.values.append(arguments[index + 1]) }
                }
            case "FNX" where hasValues, "FXX" where hasValues:
                guard self.mustExist == nil else { throw Self.onlyOne(of: "FXX or FNX") }
                self.mustExist = option == "FXX"
            default:
                let form = Expiry.Form(option: option)
                guard form != nil || option == (hasValues ? "KEEPTTL" : "PERSIST") else {
                    throw ReplyError("ERR unknown argument: \(arguments.shown(options.index - 1, 64))")
                }
                guard self.ttlOption == nil else {
                    throw Self.onlyOne(of: "EX, PX, EXAT, PXAT or \(hasValues ? "KEEPTTL" : "PERSIST")")
                }
                (self.ttlOption, self.expiry) = (option, try form?.fieldExpiry(arguments, options.take(), at: now))
            }
        }
        guard !self.fields.isEmpty else { throw Hashes.noFields }
    }

    private static func onlyOne(of options: String) -> ReplyError {
        ReplyError("ERR Only one of \(options) arguments can be specified")
    }
}
