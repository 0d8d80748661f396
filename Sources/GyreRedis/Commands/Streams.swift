import GyreBase
import GyreCausality
import GyreExecutor
import NIOCore

/// Streams as logs: adding, removing, and reading by range.
enum Streams {
    static let commands: [Command] = [
        Command("xadd", arity: -5, [.write, .denyOOM, .fast], run: Self.add),
        Command("xlen", arity: 2, [.readOnly, .fast]) { _, transaction in .count(try transaction.key.stream().count) },
        Command("xrange", arity: -4, .readOnly, run: Self.range(isReversed: false)),
        Command("xrevrange", arity: -4, .readOnly, run: Self.range(isReversed: true)),
        Command("xdel", arity: -3, [.write, .fast]) { arguments, transaction in
            let ids = try arguments.from(2).map { try EntryID($0) }
            let count = try transaction.changeStream { stream in ids.count { stream.delete($0) } }
            if count > 0 { transaction.notify(.stream, "xdel", isRemoval: true) }
            return .count(count)
        },
        Command("xtrim", arity: -4, .write) { arguments, transaction in
            let trim = try StreamTrim(arguments)
            guard trim.end == arguments.count, !trim.mustExist else { throw ReplyError.syntax }
            return .count(try trim.apply(in: &transaction))
        },
        Command("xsetid", arity: -3, [.write, .denyOOM, .fast], run: Self.setID),
    ]

    @Sendable private static func add(_ arguments: Arguments, _ transaction: inout Transaction) throws -> Reply {
        let trim = try StreamTrim(arguments)
        guard trim.end + 1 < arguments.count, (arguments.count - trim.end) % 2 == 1 else {
            throw ReplyError.arity(arguments)
        }
        let text = arguments.shown(trim.end, 64)
        // An ID such as `5-*` lets the server choose the sequence number.
        let hasOpenEnd = text.hasSuffix("-*")
        let wanted = text == "*" ? nil : try EntryID(ByteBuffer(string: hasOpenEnd ? text.dropLast() + "0" : text))
        guard hasOpenEnd || wanted != .zero else {
            throw ReplyError("ERR The ID specified in XADD must be greater than 0-0")
        }
        guard transaction.key.exists || !trim.mustExist else { return .null }
        guard let least = try transaction.key.stream().header.lastID.next else {
            throw ReplyError("ERR The stream has exhausted the last possible ID, unable to add more items")
        }
        var id = wanted ?? Self.automaticID(from: least, in: &transaction)
        if hasOpenEnd, id.milliseconds == least.milliseconds { id = least }
        guard id >= least else {
            throw ReplyError("ERR The ID specified in XADD is equal or smaller than the target stream top item")
        }
        // Entries may fill the stream only up to the collection limit. The space above it is for consumer groups.
        let bytesMax = transaction.key.collectionBytesMax
        let before = transaction.key.bytes + arguments.keptBytes > bytesMax ? transaction : nil
        try transaction.changeStream { $0.add(StreamValue.Entry(id: id, fields: arguments.from(trim.end + 1))) }
        transaction.notify(.stream, "xadd")
        _ = try trim.apply(in: &transaction)
        if let before, transaction.key.bytes > max(before.key.bytes, bytesMax) {
            transaction = before
            throw transaction.key.sizeError
        }
        return .text(id.text)
    }

    /// Generates an ID. Its lowest 32 bits come from the node's identity, so that two nodes that continue from the same
    /// entry do not generate the same ID.
    private static func automaticID(from least: EntryID, in transaction: inout Transaction) -> EntryID {
        let (now, nodeBits) = (transaction.key.now, transaction.node.rawValue & 0xFFFF_FFFF)
        guard now <= least.milliseconds else { return EntryID(milliseconds: now, sequence: nodeBits) }
        // Keep the sequence number below 2⁶³, because Java clients parse it as a signed number.
        if least.sequence < 1 << 62 {
            // Use a random step while the last ID is ahead of the clock. The node bits alone are then not unique,
            // because this node could continue from the same ID on both sides of a network partition.
            let step = 1 + (now < least.milliseconds ? transaction.random.below(1 << 16) : 0)
            return EntryID(milliseconds: least.milliseconds, sequence: (least.sequence >> 32 + step) << 32 | nodeBits)
        }
        return least.milliseconds == .max ? least : EntryID(milliseconds: least.milliseconds + 1, sequence: nodeBits)
    }

    private static func range(isReversed: Bool) -> Command.DataHandler {
        { arguments, transaction in
            let low = try EntryID(bound: arguments[isReversed ? 3 : 2], isLow: true)
            let high = try EntryID(bound: arguments[isReversed ? 2 : 3], isLow: false)
            guard arguments.count == 4 || arguments.count == 6 && arguments.keyword(4) == "COUNT" else {
                throw ReplyError.syntax
            }
            let most = arguments.count == 6 ? Int(try arguments.integer(5)) : .max
            let stream = try transaction.key.stream()
            let (first, end) = (stream.place(of: low), stream.place(after: high))
            return .array(
                (0..<max(0, min(most, end - first))).map { Reply(stream[isReversed ? end - 1 - $0 : first + $0]) })
        }
    }

    @Sendable private static func setID(_ arguments: Arguments, _ transaction: inout Transaction) throws -> Reply {
        func tooSmall(_ bound: String) -> ReplyError {
            ReplyError("ERR The ID specified in XSETID is smaller than \(bound)")
        }
        let id = try EntryID(arguments[2])
        var (added, deleted) = (Int64?.none, EntryID.zero)
        guard arguments.count % 2 == 1 else { throw ReplyError.syntax }
        for index in stride(from: 3, to: arguments.count, by: 2) {
            if try arguments.isFirst(of: ("ENTRIESADDED", "MAXDELETEDID"), at: index) {
                added = try arguments.integer(index + 1)
            } else {
                deleted = try EntryID(arguments[index + 1])
            }
        }
        guard added ?? 0 >= 0 else { throw ReplyError("ERR entries_added must be positive") }
        guard id >= deleted else { throw tooSmall("the provided max_deleted_entry_id") }
        guard transaction.key.exists else { throw ReplyError.noSuchKey }
        let stream = try transaction.key.stream()
        guard id >= stream.header.maxDeletedID else { throw tooSmall("current max_deleted_entry_id") }
        guard stream.place(after: id) == stream.count else { throw tooSmall("the target stream top item") }
        guard added ?? .max >= stream.count else {
            throw ReplyError("ERR The entries_added specified in XSETID is smaller than the target stream length")
        }
        try transaction.changeStream { stream in
            stream.header.lastID = id
            if let added { stream.header.entriesAdded = UInt64(added) }
            if deleted != .zero { stream.header.maxDeletedID = deleted }
        }
        transaction.notify(.stream, "xsetid")
        return .ok
    }
}

extension Reply {
    init(_ entry: StreamValue.Entry) { self = .array([.text(entry.id.text), .bulks(entry.fields)]) }

    /// Builds the reply for the entry `id`. Its fields are null if the entry has been deleted.
    init(_ id: EntryID, of stream: StreamState) {
        self = .array([.text(id.text), stream.fields(of: id).map(Reply.bulks) ?? .nullArray])
    }
}

/// Parses entry IDs in command arguments.
extension EntryID {
    /// Parses an ID. `sequence` is used if the text has no sequence number.
    init(_ text: ByteBuffer, sequence: UInt64 = 0) throws(ReplyError) {
        let parts =
            text.readableBytes > 41
            ? [] : String(buffer: text).split(separator: "-", maxSplits: 1, omittingEmptySubsequences: false)
        guard let first = parts.first.flatMap({ UInt64($0) }),
            let second = parts.count == 2 ? UInt64(parts[1]) : sequence
        else { throw ReplyError("ERR Invalid stream ID specified as stream command argument") }
        self.init(milliseconds: first, sequence: second)
    }

    /// Parses a bound of a range. A leading `(` makes the bound exclusive.
    init(bound text: ByteBuffer, isLow: Bool) throws(ReplyError) {
        switch Keyword(text) {
        case "-": self = .zero
        case "+": self = .max
        case _ where text.readableBytesView.first == UInt8(ascii: "("):
            let id = try EntryID(ByteBuffer(text.readableBytesView.dropFirst()), sequence: isLow ? 0 : .max)
            guard let inside = isLow ? id.next : id.previous else {
                throw ReplyError("ERR invalid \(isLow ? "start" : "end") ID for the interval")
            }
            self = inside
        default: self = try EntryID(text, sequence: isLow ? 0 : .max)
        }
    }
}

/// The options of `XADD` and `XTRIM`. Approximate trimming (`~`) is performed exactly.
private struct StreamTrim {
    private(set) var mustExist = false
    /// The position of the first argument that is not an option.
    private(set) var end = 2
    private var countMax: Int64?
    private var least: EntryID?
    private var limit: Int64?

    init(_ arguments: Arguments) throws(ReplyError) {
        var isRough = false
        options: while self.end + 1 < arguments.count {
            switch arguments.keyword(self.end) {
            case "NOMKSTREAM": self.mustExist = true
            case "LIMIT":
                self.end += 1
                self.limit = try arguments.integer(self.end)
            case "MAXLEN", "MINID":
                guard !self.trims else {
                    throw ReplyError("ERR syntax error, MAXLEN and MINID options at the same time are not compatible")
                }
                let isLength = arguments.keyword(self.end) == "MAXLEN"
                let sign = self.end + 2 < arguments.count ? arguments.keyword(self.end + 1) : nil
                isRough = sign == "~"
                self.end += isRough || sign == "=" ? 2 : 1
                if isLength {
                    self.countMax = try arguments.integer(self.end)
                } else {
                    self.least = try EntryID(arguments[self.end])
                }
            default: break options
            }
            self.end += 1
        }
        guard self.countMax ?? 0 >= 0 else { throw ReplyError("ERR The MAXLEN argument must be >= 0.") }
        guard let limit = self.limit else { return }
        guard limit >= 0 else { throw ReplyError("ERR The LIMIT argument must be >= 0.") }
        guard isRough else {
            let missing = self.trims ? "the special ~ option" : "specifying a trimming strategy"
            throw ReplyError("ERR syntax error, LIMIT cannot be used without \(missing)")
        }
    }

    private var trims: Bool { self.countMax != nil || self.least != nil }

    /// Trims the stream, and returns the number of removed entries.
    func apply(in transaction: inout Transaction) throws -> Int {
        guard self.trims else { return 0 }
        let count = try transaction.changeStream { stream in
            var surplus = self.least.map { stream.place(of: $0) } ?? max(0, stream.count - Int(self.countMax ?? .max))
            if let limit = self.limit, limit > 0 { surplus = min(surplus, Int(limit)) }
            stream.trim(surplus)
            return surplus
        }
        if count > 0 { transaction.notify(.stream, "xtrim", isRemoval: true) }
        return count
    }
}
