import GyreExecutor

/// TTLs of keys.
enum Expiry {
    /// The unit and the origin of a time in a command or a reply.
    struct Form {
        /// The length of the unit in milliseconds.
        let unit: Int64
        /// Whether the time is a Unix timestamp instead of a duration from now.
        let isMoment: Bool

        /// The four forms, each with the names of the commands that set and return an expiry in that form.
        static let all: [(form: Form, setter: String, getter: String)] = [
            (Form(unit: 1_000, isMoment: false), "expire", "ttl"), (Form(unit: 1, isMoment: false), "pexpire", "pttl"),
            (Form(unit: 1_000, isMoment: true), "expireat", "expiretime"),
            (Form(unit: 1, isMoment: true), "pexpireat", "pexpiretime"),
        ]

        /// Parses an argument into an expiry in milliseconds since 1970. As in Redis, it must fit into 63 bits.
        func expiry(_ arguments: Arguments, _ index: Int, at now: UInt64, atLeast least: Int64 = .min)
            throws(ReplyError) -> UInt64
        {
            let count = try arguments.integer(index)
            let (milliseconds, overflow) = count.multipliedReportingOverflow(by: self.unit)
            let start = self.isMoment ? 0 : Int64(clamping: now)
            guard count >= least, !overflow, milliseconds <= Int64.max - start else { throw .expiry(arguments) }
            return UInt64(clamping: start + milliseconds)
        }

        /// Parses the expiry of a hash field, which must not be negative.
        func fieldExpiry(_ arguments: Arguments, _ index: Int, at now: UInt64) throws(ReplyError) -> UInt64 {
            guard try arguments.integer(index) >= 0 else { throw ReplyError("ERR invalid expire time, must be >= 0") }
            return try self.expiry(arguments, index, at: now)
        }

        /// Returns the reply that shows an expiry in this form, or -1 if there is no expiry.
        func reply(_ expiry: UInt64?, at now: UInt64) -> Reply {
            guard let expiry else { return .integer(-1) }
            let milliseconds = min(self.isMoment ? expiry : expiry - min(expiry, now), UInt64(Int64.max))
            return .count((milliseconds + UInt64(self.unit / 2)) / UInt64(self.unit))
        }
    }

    /// The `NX`, `XX`, `GT` and `LT` options of `EXPIRE`, which are conditions on the current expiry.
    struct Condition {
        private var (onlyIfNone, onlyIfAny, onlyIfLater, onlyIfEarlier) = (false, false, false, false)

        init(_ arguments: Arguments, _ positions: Range<Int>) throws(ReplyError) {
            for index in positions {
                switch arguments.keyword(index) {
                case "NX": self.onlyIfNone = true
                case "XX": self.onlyIfAny = true
                case "GT": self.onlyIfLater = true
                case "LT": self.onlyIfEarlier = true
                default: throw ReplyError("ERR Unsupported option \(arguments.shown(index, 64))")
                }
            }
            if self.onlyIfNone, self.onlyIfAny || self.onlyIfLater || self.onlyIfEarlier {
                throw ReplyError("ERR NX and XX, GT or LT options at the same time are not compatible")
            }
            if self.onlyIfLater, self.onlyIfEarlier {
                throw ReplyError("ERR GT and LT options at the same time are not compatible")
            }
        }

        /// Whether the conditions are met. A missing expiry counts as later than any other.
        func allows(_ new: UInt64, insteadOf old: UInt64?) -> Bool {
            guard let old else { return !self.onlyIfAny && !self.onlyIfLater }
            return !self.onlyIfNone && (!self.onlyIfLater || new > old) && (!self.onlyIfEarlier || new < old)
        }
    }

    static let commands: [Command] =
        Form.all.flatMap { form, setter, getter in
            [
                Command(setter, arity: -3, [.write, .fast, .blind]) { arguments, transaction in
                    let condition = try Condition(arguments, 3..<arguments.count)
                    let expiry = try form.expiry(arguments, 2, at: transaction.key.now)
                    guard transaction.key.exists, condition.allows(expiry, insteadOf: transaction.key.expiry) else {
                        return .flag(false)
                    }
                    transaction.expire(at: expiry)
                    return .flag(true)
                },
                Command(getter, arity: 2, [.readOnly, .fast, .headOnly]) { _, transaction in
                    transaction.key.exists ? form.reply(transaction.key.expiry, at: transaction.key.now) : .integer(-2)
                },
            ]
        } + [
            Command("persist", arity: 2, [.write, .fast, .blind]) { _, transaction in
                defer { transaction.expire(at: nil) }
                return .flag(transaction.key.expiry != nil)
            }
        ]
}

extension Expiry.Form {
    /// Returns the form of `EX`, `PX`, `EXAT` or `PXAT`, or nil for any other option.
    init?(option: Keyword) {
        let (isInSeconds, isMoment) = (option == "EX" || option == "EXAT", option == "EXAT" || option == "PXAT")
        guard isInSeconds || isMoment || option == "PX" else { return nil }
        self.init(unit: isInSeconds ? 1_000 : 1, isMoment: isMoment)
    }
}

extension Transaction {
    /// Sets or removes the expiry of the command's key, if the key exists.
    mutating func expire(at expiry: UInt64?) {
        guard self.key.exists, expiry != nil || self.key.expiry != nil else { return }
        self.key.expire(at: expiry)
        self.notify(.generic, expiry == nil ? "persist" : "expire")
    }
}
