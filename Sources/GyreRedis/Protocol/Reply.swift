import GyreBase
import GyreCausality
package import GyreData
package import GyreMessages
package import NIOCore

/// What a client is told. Pure value.
package enum Reply: Equatable, Sendable {
    /// A short text such as `OK`; no line break in it.
    case simple(StaticString)
    /// An error; its first word is its code. Line breaks in it are written as spaces.
    case error(String)
    /// A number.
    case integer(Int64)
    /// Bytes.
    case bulk(ByteBuffer)
    /// Nothing in place of bytes.
    case null
    /// Nothing in place of an array; only RESP2 tells the two apart.
    case nullArray
    /// Replies in order.
    indirect case array([Reply])
    /// Members without an order; RESP2 shows an array.
    indirect case set([Reply])
    /// A fraction; RESP2 shows it as text.
    case double(Double)
    /// Something that the client did not ask for now; RESP2 shows it as an array.
    indirect case push([Reply])
    /// A reply that is encoded already.
    case raw(ByteBuffer)
    /// The beginning of an array of so many replies, which follow by themselves.
    case header(Int)
    /// Pairs of key and value; RESP2 shows them as one array.
    indirect case map([(Reply, Reply)])
    /// Pairs in an order; RESP2 shows them as one array, RESP3 as an array of arrays.
    indirect case pairs([(Reply, Reply)])
    /// Pairs of key and value; RESP2 shows them as an array of arrays.
    indirect case keyed([(Reply, Reply)])

    /// `OK`.
    package static var ok: Reply { .simple("OK") }
    /// A text as bytes.
    package static func text(_ text: String) -> Reply { .bulk(ByteBuffer(string: text)) }
    /// Bytes, or null.
    static func value(_ bytes: ByteBuffer?) -> Reply { bytes.map(Reply.bulk) ?? .null }
    static func bulks(_ all: [ByteBuffer]) -> Reply { .array(all.map(Reply.bulk)) }
    /// A number of things.
    package static func count(_ count: some BinaryInteger) -> Reply { .integer(Int64(clamping: count)) }
    static func flag(_ isSet: Bool) -> Reply { .integer(isSet ? 1 : 0) }

    /// Equal when kind and content are.
    package static func == (a: Self, b: Self) -> Bool {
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
    package var code: Substring? { if case .error(let text) = self { text.prefix { $0 != " " } } else { nil } }

    /// Whether the store has failed or refused. An error in a command's arguments, or a key of another type, is no failure.
    var isFailure: Bool {
        self.code.map { !Self.commandErrorCodes.contains($0) } ?? false
    }

    /// The codes with which Redis fails one command of a transaction or a script, and goes on with the others.
    private static let commandErrorCodes: [Substring] = [
        "ERR", "WRONGTYPE", "INVALIDOBJ", "NOSCRIPT", "NOGROUP", "BUSYGROUP", "BUSYKEY",
    ]

    /// About how many bytes it has when it is written.
    package var bytesExpected: Int {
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

    /// The reply to a plain `GET` or `SET`; nil where a collection was found, which only the command's handler can judge.
    package init?(plain response: ClientResponse) {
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
    /// Why a reply of so many bytes is not kept for its client; nil if it is.
    func refusal(ofReply bytes: Int) -> Reply? {
        bytes > Reply.bytesMax ? .tooLong : self.hasRoom(for: bytes) ? nil : .overloaded
    }
}

extension Transaction {
    /// Refuses a command that would write what some node may not read.
    func require(_ format: FormatVersion) throws(ReplyError) {
        guard self.format < format else { return }
        throw ReplyError(
            limit:
                "UNAVAILABLE this command is not available until all nodes have been up at the same time with "
                + "\(format.firstRelease.map { "version \($0) or later" } ?? "the newest version");"
                + " see 'gyre status'")
    }
}

/// A command that cannot be carried out as it stands.
package struct ReplyError: Error, Sendable {
    /// Begins with a code, which is `ERR` for most.
    package let text: String
    /// Whether it is for a limit that Redis does not have.
    private(set) var isLimit = false

    /// Wraps the text.
    package init(_ text: String) { self.text = text }
    init(limit text: String) { (self.text, self.isLimit) = (text, true) }

    /// Options that make no sense.
    package static var syntax: ReplyError { ReplyError("ERR syntax error") }
    /// A number that is none.
    package static var notInteger: ReplyError { ReplyError("ERR value is not an integer or out of range") }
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
    /// A word that follows a command without meaning anything there.
    package static func subcommand(_ arguments: Arguments) -> ReplyError {
        if let error = Subcommand.arityError(arguments) { return error }
        let name = arguments.name.uppercased()
        let page = name == "SENTINEL" ? "docs/using/failover.md" : "docs/reference/redis-commands.md"
        return ReplyError(
            "ERR unknown subcommand or wrong number of arguments for '\(arguments.shown(1, 64))'."
                + " For the \(name) subcommands that Gyre supports, see \(page).")
    }
}

/// What went wrong, in the words that Redis clients get.
extension Reply {
    /// Nothing was done, since the node has no room for it.
    package static let overloaded = Reply(Failure.overloaded)

    /// The most bytes of one reply, however much memory there is: it is encoded in one buffer.
    package static let bytesMax = 512 << 20
    /// That in place of a longer one.
    static let tooLong = Reply.error(
        "TOOLARGE the reply would exceed the limit of \(Self.bytesMax >> 20) MiB; nothing was changed")

    /// A list is full, since it cannot go on in segments.
    static let unsealed = Reply.error(
        "TOOLARGE a list can grow by more than \(Collection.bytesMax >> 20) MiB only if its bucket has conflicts=lww, "
            + "all nodes run 0.9.0 or later, and a majority of them are up and have free disk space; see 'gyre status'")

    /// What a handler has thrown.
    package init(thrown error: any Error) {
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
        case .valueTooLarge(let limit): self.init(Failure.tooLarge(limit: UInt64(limit)))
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

    /// Why a transaction has not taken effect.
    package init(_ error: ExecutionError) {
        switch error {
        case .failed(let failure): self.init(failure)
        case .key(let error): self.init(error)
        case .partial(let cause):
            let text = if case .error(let text) = Reply(cause) { text } else { "" }
            // In lower case, so that a client does not take the code of the cause for the code of the reply.
            let code = text.prefix { $0 != " " }
            // That nothing was changed is true of the failed write only.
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
        case .busy: self = .error("UNAVAILABLE a key is locked by another transaction; nothing was changed")
        case .tooLarge:
            self = .error(
                "TOOLARGE a transaction or script can access at most \(TransactionLimits.keysMax) keys and write at "
                    + "most \(TransactionLimits.bytesMax >> 20) MiB; nothing was changed")
        case .notAtomic:
            self = .error(
                "UNAVAILABLE at most \(Executor.leasesMax) keys can be locked together while a node is down or runs an "
                    + "older version; nothing was changed")
        case .abandoned: self.init(Failure.unexpectedResponse)
        }
    }

    /// Why a request to the node has failed.
    package init(_ failure: Failure) { self = .error(Self.text(of: failure)) }

    static func text(of failure: Failure) -> String {
        switch failure {
        // The code that clients know for a store without room.
        case .diskFull:
            "OOM the disk is full; free disk space or add a node (commands that delete or consume data still work)"
        case .clocksDisagree:
            "UNAVAILABLE the command depends on the current time, but the nodes' clocks disagree (see 'gyre status'); "
                + "nothing was changed"
        // A node also reports 0 when it gave up without counting.
        case .unavailable(let needed, 0):
            "UNAVAILABLE not enough replicas are reachable (\(needed) required); see 'gyre status'"
        case .unavailable(let needed, let got):
            "UNAVAILABLE not enough replicas are reachable (\(needed) required, \(got) reached); see 'gyre status'"
        case .unknown(let needed, let got):
            "UNKNOWN \(got) of \(needed) required replicas acknowledged the write; it may still take effect"
        case .overloaded: "OVERLOADED the node has reached a resource limit; try again later"
        case .tooLarge(let limit) where limit == UInt64(Siblings.siblingsMax):
            "TOOLARGE the key has \(limit) siblings; read them with GYRE.GET, "
                + "then write one value with GYRE.PUT and the returned context"
        // Only limits on bytes are this large. A smaller limit may count bytes or items.
        case .tooLarge(let limit) where limit >= 1 << 20:
            "TOOLARGE the data exceeds the limit of \(limit) bytes; split it across several keys"
        case .tooLarge(let limit): "TOOLARGE the request exceeds a limit of \(limit); see docs/reference/limits.md"
        case .timeout: "TIMEOUT the command timed out; if it was a write, it may still take effect"
        case .longList: "WRONGTYPE Operation against a key holding the wrong kind of value"
        case .readOnly(let home, let bucket): "READONLY \(home.refusalText(bucket: bucket))"
        case .missingSegment:
            "ERR a segment of this list is missing; run 'gyre repair', restore a backup, "
                + "or remove the missing elements with LTRIM"
        case .unexpectedResponse: "ERR the node sent an unexpected response"
        case .badRequest(let reason): "ERR \(reason)"
        case .notMember: "NOTMEMBER this node is not an active member of the cluster; try another node"
        case .corrupt: "CORRUPT the key's record is corrupt on every replica that responded"
        case .exists: "ERR the key already has a value"
        case .lockBusy: "ERR the key is locked by another command; nothing was changed"
        case .conflict: "ERR another command changed the key at the same time; nothing was changed"
        case .denied(let reason): "NOPERM \(reason)"
        }
    }
}
