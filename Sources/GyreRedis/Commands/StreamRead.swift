import GyreBase
import GyreCausality
import GyreExecutor
import NIOCore

/// `XREAD` and `XREADGROUP`. A blocked client keeps one instance and runs it repeatedly.
struct StreamRead {
    static let commands = [Self.command("xread", arity: -4, .readOnly), Self.command("xreadgroup", arity: -7, .write)]

    /// The limit on the entries, including pending ones, that one command scans because it lists a stream more than
    /// once.
    private static let repeatedWorkMax = 100_000

    /// Where the reading of one stream begins.
    private enum Start {
        case after(EntryID)
        /// The IDs `$` and `+`, until the first read resolves them.
        case end, lastEntry
        /// The ID `>`.
        case undelivered
    }

    /// The timeout of `BLOCK`, where 0 means no timeout. Nil without `BLOCK`.
    private(set) var seconds: Double?
    private var most = Int.max
    private var reader: GroupReader?
    private var keepsPending = true
    /// The positions of the keys among the arguments.
    private var keys = 0..<0
    private var starts: [Start] = []
    /// The number of pending entries that were skipped while reading the latest stream.
    private var passedCount = 0

    private static func command(_ name: String, arity: Int, _ flags: Command.Flags) -> Command {
        Command(
            name, arity: arity, flags.union(.blocking),
            keys: Command.Keys(found: { Array((try? StreamRead(options: $0))?.keys ?? 0..<0) }),
            refine: { if (try? StreamRead(options: $0))?.seconds == nil { $1.remove(.blocking) } },
            handler: .data { arguments, transaction in
                var read = try StreamRead(arguments)
                return try read.run(in: &transaction)
            })
    }

    private init(options arguments: Arguments) throws {
        let hasGroup = arguments.keyword(0) == "XREADGROUP"
        var index = 1
        while arguments.keyword(index) != "STREAMS" {
            guard index + 2 < arguments.count else { throw ReplyError.syntax }
            switch arguments.keyword(index) {
            case "COUNT":
                let count = try arguments.integer(index + 1)
                (self.most, index) = (count > 0 ? Int(count) : .max, index + 2)
            case "BLOCK":
                let span = try arguments.integer(
                    index + 1, atLeast: .min, or: "ERR timeout is not an integer or out of range")
                guard span >= 0 else { throw ReplyError("ERR timeout is negative") }
                (self.seconds, index) = (Double(span) / 1_000, index + 2)
            case "GROUP" where hasGroup: (self.reader, index) = (try GroupReader(arguments, at: index + 1), index + 3)
            case "NOACK" where hasGroup: (self.keepsPending, index) = (false, index + 1)
            case "GROUP", "NOACK":
                let option = arguments.shown(index, 5).uppercased()
                throw ReplyError("ERR The \(option) option is only supported by XREADGROUP. You called XREAD instead.")
            default: throw ReplyError.syntax
            }
        }
        let rest = arguments.count - index - 1
        guard rest > 0 else { throw ReplyError.syntax }
        guard rest % 2 == 0 else {
            throw ReplyError(
                "ERR Unbalanced '\(arguments.name)' list of streams: for each stream key an ID or '\(hasGroup ? ">" : "$")' must be specified."
            )
        }
        guard !hasGroup || self.reader != nil else { throw ReplyError("ERR Missing GROUP option for XREADGROUP") }
        self.keys = index + 1..<index + 1 + rest / 2
    }

    init(_ arguments: Arguments) throws {
        try self.init(options: arguments)
        let hasGroup = self.reader != nil
        self.starts = try arguments.from(self.keys.upperBound).map { text in
            switch (Keyword(text), hasGroup) {
            case ("$", false): .end
            case ("+", false): .lastEntry
            case (">", true): .undelivered
            case (">", false): throw ReplyError("ERR The > ID can be specified only when calling XREADGROUP")
            case ("$", true), ("+", true):
                throw ReplyError(
                    "ERR The \(String(buffer: text)) ID is meaningless in the context of XREADGROUP: use > for new entries"
                )
            default: .after(try EntryID(text))
            }
        }
    }

    /// Reads the streams. Returns the null array if there is nothing to read.
    mutating func run(in transaction: inout Transaction, hasWaited: Bool = false) throws -> Reply {
        for key in 0..<transaction.count {
            try self.reader?.requireGroup(of: &transaction[key], " in XREADGROUP with GROUP option")
        }
        // Keep a copy for undoing, because no entry may become pending if a later stream makes the command fail.
        let before = transaction.count > 1 && self.reader != nil ? transaction : nil
        var (found, bytes): ([(Reply, Reply)], Int) = ([], 0)
        var named: Set<ObjectName> = []
        var repeatedWork = 0
        do {
            for key in 0..<transaction.count where !hasWaited || transaction[key].kind == .stream {
                self.passedCount = 0
                let read = try self.entries(of: key, in: &transaction)
                if transaction.count > 1, !named.insert(transaction[key].name).inserted {
                    repeatedWork += 1 + self.passedCount + (read?.count ?? 0)
                }
                guard repeatedWork <= Self.repeatedWorkMax else {
                    throw ReplyError(
                        limit:
                            "TOOLARGE a read can scan at most \(Self.repeatedWorkMax) entries of streams that are "
                            + "listed more than once; list each stream once")
                }
                guard let entries = read.map(Reply.array) else { continue }
                found.append((.bulk(transaction[key].name.key), entries))
                bytes += entries.bytesExpected
                guard found.count == 1 || bytes <= 2 * RedisService.replyBytesMax else {
                    throw ReplyError(
                        limit:
                            "TOOLARGE a read of several streams can return at most "
                            + "\(RedisService.replyBytesMax >> 19) MiB; use COUNT")
                }
            }
        } catch {
            if let before { transaction = before }
            throw error
        }
        return found.isEmpty ? .nullArray : .keyed(found)
    }

    /// Returns the entries of one stream, or nil if the stream is omitted from the reply.
    private mutating func entries(of key: Int, in transaction: inout Transaction) throws -> [Reply]? {
        if let reader = self.reader {
            guard case .after(let id) = self.starts[key] else {
                return try self.deliver(key, to: reader, in: &transaction)
            }
            return try self.repeatPending(key, after: id, to: reader, in: &transaction)
        }
        let stream = try transaction[key].stream()
        if case .lastEntry = self.starts[key], stream.count > 0 { return [Reply(stream[stream.count - 1])] }
        guard case .after(let id) = self.starts[key] else {
            self.starts[key] = .after(stream.header.lastID)
            return nil
        }
        let places = (stream.place(after: id)..<stream.count).prefix(self.most)
        return places.isEmpty ? nil : places.map { Reply(stream[$0]) }
    }

    private func deliver(_ key: Int, to reader: GroupReader, in transaction: inout Transaction) throws -> [Reply]? {
        let now = transaction.key.now
        var entries: [Reply] = []
        try reader.change(key, in: &transaction) { stream, group in
            let room = self.keepsPending ? reader.room(in: stream) : .max
            let ids = stream.undelivered(to: group, most: min(self.most, max(1, room)))
            guard ids.count <= room else { throw GroupReader.noRoom }
            entries = ids.map { Reply($0, of: stream) }
            stream.advance(group, over: ids)
            for id in ids where self.keepsPending {
                stream.put(
                    StreamValue.Pending(id: id, consumer: reader.consumer, deliveredAt: now, deliveries: 1),
                    in: group.name)
            }
            return !ids.isEmpty
        }
        return entries.isEmpty ? nil : entries
    }

    private mutating func repeatPending(
        _ key: Int, after id: EntryID, to reader: GroupReader, in transaction: inout Transaction
    )
        throws -> [Reply]
    {
        let now = transaction.key.now
        var entries: [Reply] = []
        var lookedCount = 0
        try reader.change(key, in: &transaction) { stream, group in
            let consumerEntries = stream.pending(in: group.name, from: id).first(self.most) {
                lookedCount += 1
                return $0.id > id && $0.consumer == reader.consumer
            }
            entries = consumerEntries.map { Reply($0.id, of: stream) }
            for var pending in consumerEntries where stream.contains(pending.id) {
                (pending.deliveredAt, pending.deliveries) = (now, pending.deliveries &+ 1)
                stream.put(pending, in: group.name)
            }
            return false
        }
        self.passedCount = lookedCount - entries.count
        return entries
    }
}

extension Sequence {
    /// Returns up to `most` of the first elements that satisfy `isWanted`, in one pass.
    func first(_ most: Int, where isWanted: (Element) -> Bool) -> [Element] {
        var (found, rest) = ([Element](), self.makeIterator())
        while found.count < most, let next = rest.next() { if isWanted(next) { found.append(next) } }
        return found
    }
}
