import GyreBase
import GyreCausality
public import GyreExecutor
public import GyreMessages
public import NIOCore

/// A reply or push message to a Redis client.
public enum Reply: Equatable, Sendable {
    /// A status such as `OK`. It must not contain a line break.
    case simple(StaticString)
    /// An error; its first word is its code. Line breaks in it are written as spaces.
    case error(String)
    case integer(Int64)
    /// A binary string.
    case bulk(ByteBuffer)
    /// A null string.
    case null
    /// A null array. Only RESP2 distinguishes it from `null`.
    case nullArray
    indirect case array([Reply])
    /// An unordered set, which RESP2 encodes as an array.
    indirect case set([Reply])
    /// A floating-point number, which RESP2 encodes as text.
    case double(Double)
    /// An out-of-band message, which RESP2 encodes as an array.
    indirect case push([Reply])
    /// A reply that is encoded already.
    case raw(ByteBuffer)
    /// The header of an array with this many elements, which are sent as separate replies.
    case header(Int)
    /// A map, which RESP2 encodes as one flat array.
    indirect case map([(Reply, Reply)])
    /// Ordered pairs, which RESP2 encodes as one flat array, and RESP3 as an array of arrays.
    indirect case pairs([(Reply, Reply)])
    /// A map that RESP2 encodes as an array of arrays.
    indirect case keyed([(Reply, Reply)])

    public static var ok: Reply { .simple("OK") }
    /// A bulk string with the given text.
    public static func text(_ text: String) -> Reply { .bulk(ByteBuffer(string: text)) }
    /// A bulk string, or null.
    static func value(_ bytes: ByteBuffer?) -> Reply { bytes.map(Reply.bulk) ?? .null }
    static func bulks(_ all: [ByteBuffer]) -> Reply { .array(all.map(Reply.bulk)) }
    /// An integer reply, clamped to 64 bits.
    public static func count(_ count: some BinaryInteger) -> Reply { .integer(Int64(clamping: count)) }
    static func flag(_ isSet: Bool) -> Reply { .integer(isSet ? 1 : 0) }

    public static func == (a: Self, b: Self) -> Bool {
        switch (a, b) {
        case (.simple(let x), .simple(let y)): x.description == y.description
        case (.error(let x), .error(let y)): x == y
        case (.integer(let x), .integer(let y)): x == y
        case (.header(let x), .header(let y)): x == y
        case (.bulk(let x), .bulk(let y)), (.raw(let x), .raw(let y)): x == y
        case (.null, .null), (.nullArray, .nullArray): true
        case (.array(let x), .array(let y)), (.set(let x), .set(let y)), (.push(let x), .push(let y)): x == y
        case (.double(let x), .double(let y)): x == y
        case (.map(let x), .map(let y)), (.pairs(let x), .pairs(let y)), (.keyed(let x), .keyed(let y)):
            x.elementsEqual(y, by: ==)
        default: false
        }
    }

    var isError: Bool { if case .error = self { true } else { false } }
    /// The first word of an error; nil for any other reply.
    public var code: Substring? { if case .error(let text) = self { text.prefix { $0 != " " } } else { nil } }

    /// Whether the reply reports a failure or refusal by the store. Invalid arguments and type errors are not failures.
    var isFailure: Bool {
        self.code.map { !Self.commandErrorCodes.contains($0) } ?? false
    }

    /// The error codes with which Redis fails one command of a transaction or script and continues with the others.
    private static let commandErrorCodes: [Substring] = [
        "ERR", "WRONGTYPE", "INVALIDOBJ", "NOSCRIPT", "NOGROUP", "BUSYGROUP", "BUSYKEY",
    ]

    /// The approximate encoded size.
    public var bytesExpected: Int {
        switch self {
        case .simple(let text): text.utf8CodeUnitCount + 3
        case .error(let text): text.utf8.count + 3
        case .integer, .null, .nullArray, .header, .double: 16
        case .raw(let bytes): bytes.readableBytes
        case .bulk(let bytes): bytes.readableBytes + 16
        case .array(let all), .set(let all), .push(let all): all.reduce(16) { $0 + $1.bytesExpected }
        case .map(let pairs), .pairs(let pairs), .keyed(let pairs):
            pairs.reduce(16) { $0 + $1.0.bytesExpected + $1.1.bytesExpected }
        }
    }

    /// Builds the reply to a plain `GET` or `SET`. Returns nil if a collection was found, which the command's handler
    /// must process.
    public init?(plain response: ClientResponse) {
        switch response {
        case .stored: self = .ok
        case .notFound: self = .null
        case .found(let record):
            guard let (value, isCollection) = Siblings.latest(of: record) else {
                self = Reply(Failure.corrupt)
                return
            }
            guard !isCollection else { return nil }
            self = .bulk(value)
        default: self = Reply(Failure(response))
        }
    }
}

extension Memory {
    /// Returns the error reply if a reply of `bytes` is too long or does not fit into memory, and otherwise nil.
    func refusal(ofReply bytes: Int) -> Reply? {
        bytes > Reply.bytesMax ? .tooLong : self.hasRoom(for: bytes) ? nil : .overloaded
    }
}

/// An error that a command returns to its client.
public struct ReplyError: Error, Sendable {
    /// The message. It begins with an error code, which is usually `ERR`.
    public let text: String
    /// Whether the error is caused by a limit that Redis does not have.
    private(set) var isLimit = false

    public init(_ text: String) { self.text = text }
    init(limit text: String) { (self.text, self.isLimit) = (text, true) }

    /// Invalid options.
    public static var syntax: ReplyError { ReplyError("ERR syntax error") }
    /// An argument or value that is not a 64-bit integer.
    public static var notInteger: ReplyError { ReplyError("ERR value is not an integer or out of range") }
    static var notFloat: ReplyError { ReplyError("ERR value is not a valid float") }
    static var noSuchKey: ReplyError { ReplyError("ERR no such key") }
    /// Too few or too many arguments.
    static func arity(_ arguments: Arguments) -> ReplyError {
        ReplyError("ERR wrong number of arguments for '\(arguments.name)' command")
    }
    /// A time that is out of range.
    static func expiry(_ arguments: Arguments) -> ReplyError {
        ReplyError("ERR invalid expire time in '\(arguments.name)' command")
    }
    /// An unknown subcommand, or one with the wrong number of arguments.
    public static func subcommand(_ arguments: Arguments) -> ReplyError {
        if let error = Subcommand.arityError(arguments) { return error }
        let name = arguments.name.uppercased()
        let page = name == "SENTINEL" ? "docs/using/failover.md" : "docs/reference/redis-commands.md"
        return ReplyError(
            "ERR unknown subcommand or wrong number of arguments for '\(arguments.shown(1, 64))'."
                + " For the \(name) subcommands that Gyre supports, see \(page).")
    }
}

/// Error replies.
extension Reply {
    /// The node lacks the resources for the command, which has had no effect.
    public static let overloaded = Reply(Failure.overloaded)

    /// The maximum size of one reply. It is independent of the memory limit, because a reply is encoded in one buffer.
    public static let bytesMax = 512 << 20
    /// The error that replaces a reply longer than `bytesMax`.
    static let tooLong = Reply.error(
        "TOOLARGE the reply would exceed the limit of \(Self.bytesMax >> 20) MiB; nothing was changed")

    /// The error for a list that is full and cannot be continued in segments.
    static let unsealed = Reply.error(
        "TOOLARGE a list can grow by more than \(Collection.bytesMax >> 20) MiB only if its bucket has conflicts=lww, "
            + "and a majority of the nodes are up and have free disk space; see 'gyre status'")

    /// Converts an error that a handler has thrown.
    public init(thrown error: any Error) {
        switch error {
        case let error as ReplyError: self = .error(error.text)
        case let error as KeyError: self.init(error)
        case let error as Failure: self.init(error)
        default: self = .error("ERR \(error)")
        }
    }

    init(_ error: KeyError) {
        switch error {
        case .wrongType: self = .error("WRONGTYPE Operation against a key holding the wrong kind of value")
        case .notInteger: self = .error(ReplyError.notInteger.text)
        case .overflow: self = .error("ERR increment or decrement would overflow")
        case .valueTooLarge(let limit): self.init(Failure.tooLarge(.valueBytes, limit))
        case .collectionTooLarge:
            self = .error(
                "TOOLARGE the collection would exceed the limit of \(Collection.bytesMax >> 20) MiB; remove members, "
                    + "or use another key")
        case .largeCollection(let error): self = .error("TOOLARGE \(error)")
        case .listTooLarge:
            self = .error(
                "TOOLARGE the list would exceed the limit of \(Collection.listBytesMax >> 30) GiB or "
                    + "\(Collection.segmentsMax) segments; remove elements, or use another key")
        case .longList:
            self = .error(
                "TOOLARGE the list has grown beyond 32 MiB and is stored in segments; "
                    + "read at most 128 MiB at a time with LRANGE or LPOP")
        case .needsOwners:
            self = .error(
                "UNAVAILABLE this operation on a long list requires conflicts=lww and a reachable majority of the "
                    + "key's owners; nothing was changed")
        case .corrupt, .deferred: self.init(Failure.corrupt)
        }
    }

    /// Converts the error of a transaction.
    public init(_ error: ExecutionError) {
        switch error {
        case .failed(let failure): self.init(failure)
        case .key(let error): self.init(error)
        case .partial(let cause):
            let text = if case .error(let text) = Reply(cause) { text } else { "" }
            // Show the cause's error code in lower case, so that clients do not mistake it for the reply's code.
            let code = text.prefix { $0 != " " }
            // The remark that nothing was changed applies only to the failed write, so remove it.
            let untrue = "; nothing was changed"
            let reason = text.dropFirst(code.count).dropLast(text.hasSuffix(untrue) ? untrue.count : 0)
            self = .error(
                "UNKNOWN the command may have been partially applied; "
                    + "one of its writes failed (\(code.lowercased())):\(reason)")
        case .notRun:
            self = .error(
                "UNAVAILABLE this command was not run because an earlier write to the same key got no response; "
                    + "try again")
        case .lockLost:
            self = .error("UNAVAILABLE could not keep the keys locked on enough of their owners; nothing was changed")
        case .busy: self.init(Failure.lockTimeout)
        case .tooLarge:
            self = .error(
                "TOOLARGE a transaction or script can access at most \(TransactionLimits.keysMax) keys and write at "
                    + "most \(TransactionLimits.bytesMax >> 20) MiB; nothing was changed")
        case .notAtomic:
            self = .error(
                "UNAVAILABLE at most \(Executor.leasesMax) keys can be locked together while a node is down; "
                    + "nothing was changed")
        case .abandoned: self.init(Failure.unexpectedResponse)
        }
    }

    /// Converts the failure of a request to the node.
    public init(_ failure: Failure) { self = .error(Self.text(of: failure)) }

    static func text(of failure: Failure) -> String {
        switch failure {
        // Clients know `OOM` as the error code of a full store.
        case .diskFull:
            "OOM the disk is full; free disk space or add a node (commands that delete or consume data still work)"
        case .clocksDisagree:
            "UNAVAILABLE the command depends on the current time, but the nodes' clocks disagree (see 'gyre status'); "
                + "nothing was changed"
        // The count of replicas reached is also 0 if the node gave up without counting, so omit it.
        case .unavailable(let needed, 0):
            "UNAVAILABLE not enough replicas are reachable (\(needed) required); see 'gyre status'"
        case .unavailable(let needed, let got):
            "UNAVAILABLE not enough replicas are reachable (\(needed) required, \(got) reached); see 'gyre status'"
        case .unknown(let needed, let got):
            "UNKNOWN \(got) of \(needed) required replicas acknowledged the write; it may still take effect"
        case .overloaded: "OVERLOADED the node has reached a resource limit; try again later"
        case .tooLarge(.siblings, let limit):
            "TOOLARGE the key has \(limit) siblings; read them with GYRE.GET, "
                + "then write one value with GYRE.PUT and the returned context"
        case .tooLarge(.valueBytes, let limit), .tooLarge(.collectionBytes, let limit),
            .tooLarge(.recordBytes, let limit):
            "TOOLARGE the data exceeds the limit of \(limit) bytes; split it across several keys"
        case .tooLarge: "TOOLARGE \(failure.explanation); see docs/reference/limits.md"
        case .timeout: "TIMEOUT the command timed out; if it was a write, it may still take effect"
        case .longList: "WRONGTYPE Operation against a key holding the wrong kind of value"
        case .readOnly(let home, let bucket): "READONLY \(home.refusalText(bucket: bucket))"
        case .missingSegment:
            "ERR a segment of this list is missing; run 'gyre repair', restore a backup, "
                + "or remove the missing elements with LTRIM"
        case .notAtomic: "UNAVAILABLE \(failure.explanation); nothing was changed"
        case .absentNodes: "UNAVAILABLE \(failure.explanation); see 'gyre status'"
        case .unexpectedResponse: "ERR the node sent an unexpected response"
        case .badRequest(let reason): "ERR \(reason)"
        case .notMember: "NOTMEMBER this node is not an active member of the cluster; try another node"
        case .corrupt: "CORRUPT the key's record is corrupt or lost on its replicas; see 'gyre status'"
        case .lockTimeout: "UNAVAILABLE \(failure.explanation); nothing was changed"
        case .exists: "ERR the key already has a value"
        case .lockBusy: "ERR the key is locked by another command; nothing was changed"
        case .conflict: "ERR another command changed the key at the same time; nothing was changed"
        case .denied(let reason): "NOPERM \(reason)"
        }
    }
}
