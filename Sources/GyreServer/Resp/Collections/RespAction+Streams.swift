import GyreBase
import GyreCausality
import GyreWire
import NIOCore

/// Streams, as logs that are read by range.
extension RespAction {
    static func stream(_ command: RespCommand, _ words: RespParser) throws(RespRefusal) -> Run? {
        switch command {
        case .xadd: return try Self.addEntry(words)
        case .xlen: return { .integer(Int64($0.opened(.stream).count(at: 0))) }
        case .xrange, .xrevrange: return try Self.entries(words, isReversed: command == .xrevrange)
        case .xdel:
            var keys: [ByteBuffer] = []
            for index in 2..<words.count { keys.append(try EntryID(words.argument(index), sequence: 0).key) }
            return Self.removal(.stream, keys)
        case .xtrim:
            var index = 2
            guard let trim = try StreamTrim(words, &index), index == words.count else { throw .syntax }
            return { cell in .integer(Int64(trim.apply(to: &cell))) }
        default: return nil
        }
    }

    private static func addEntry(_ words: RespParser) throws(RespRefusal) -> Run {
        var index = 2
        let mustExist = words.shown(index, 11).uppercased() == "NOMKSTREAM"
        if mustExist { index += 1 }
        let trim = try StreamTrim(words, &index)
        let fields = index + 1
        guard fields < words.count, (words.count - fields) % 2 == 0 else { throw .arity("xadd") }
        let wish = String(buffer: words.argument(index))
        var wanted: EntryID?
        if wish != "*" {
            // `5-*` leaves the second number to the server.
            let hasOpenEnd = wish.hasSuffix("-*")
            wanted = try EntryID(ByteBuffer(string: hasOpenEnd ? String(wish.dropLast(2)) : wish), sequence: 0)
            guard hasOpenEnd || wanted != EntryID(milliseconds: 0, sequence: 0) else {
                throw RespRefusal("ERR The ID specified in XADD must be greater than 0-0")
            }
        }
        var value = ByteWriter()
        for index in fields..<words.count { value.writeCounted(words.argument(index)) }
        return { [bytes = value.finish(), wanted] cell in
            guard cell.value != nil || !mustExist else { return .null }
            let last = cell.opened(.stream).lastKey.map { EntryID(key: $0) }
            let id: EntryID
            if let wanted, wish.hasSuffix("-*"), wanted.milliseconds >= last?.milliseconds ?? 0 {
                id =
                    wanted.milliseconds == last?.milliseconds
                    ? last?.next ?? wanted
                    : EntryID(milliseconds: wanted.milliseconds, sequence: wanted.milliseconds == 0 ? 1 : 0)
            } else if let wanted {
                guard last.map({ $0 < wanted }) ?? true else {
                    return .error(
                        "ERR The ID specified in XADD is equal or smaller than the target stream top item")
                }
                id = wanted
            } else {
                // Begun by chance, so that entries of two sides do not meet under one ID.
                let fresh = EntryID(milliseconds: cell.now, sequence: UInt64.random(in: 0..<1 << 32))
                id = last.map { $0 < fresh ? fresh : $0.next } ?? fresh
            }
            cell.change(.stream) { _ = $0.put(id.key, bytes) }
            if let trim { _ = trim.apply(to: &cell) }
            return .text(id.text)
        }
    }

    private static func entries(_ words: RespParser, isReversed: Bool) throws(RespRefusal) -> Run {
        let (low, high) = (words.argument(isReversed ? 3 : 2), words.argument(isReversed ? 2 : 3))
        let range = (try EntryID(bound: low, isLow: true), try EntryID(bound: high, isLow: false))
        var most = Int64.max
        if words.count > 4 {
            guard words.count == 6, words.word(4) == RespParser.packed("COUNT") else { throw .syntax }
            most = try words.integer(5)
        }
        return { [most] cell in
            let stream = cell.opened(.stream)
            let first = stream.place(of: range.0.key)
            let end = stream.place(of: range.1.key) + (stream.value(of: range.1.key, at: 0) == nil ? 0 : 1)
            return .array(
                (0..<max(0, min(Int(most), end - first))).map { step in
                    let (key, value) = stream[isReversed ? end - 1 - step : first + step]
                    return .array([.text(EntryID(key: key).text), .array(Self.fields(value))])
                })
        }
    }

    private static func fields(_ value: ByteBuffer) -> [RespAnswer] {
        var reader = ByteReader(value)
        var fields: [RespAnswer] = []
        while reader.readableBytes > 0, let field = try? reader.readCounted(bytesMax: value.readableBytes) {
            fields.append(.bulk(field))
        }
        return fields
    }
}

/// The name of an entry: a moment and a number.
private struct EntryID: Comparable {
    let milliseconds: UInt64
    let sequence: UInt64

    init(milliseconds: UInt64, sequence: UInt64) { (self.milliseconds, self.sequence) = (milliseconds, sequence) }

    /// `sequence` stands for a number that is left out.
    init(_ text: ByteBuffer, sequence: UInt64) throws(RespRefusal) {
        let parts = text.readableBytes > 41 ? [] : String(buffer: text).split(separator: "-", maxSplits: 1)
        guard let first = parts.first.flatMap({ UInt64($0) }),
            let second = parts.count == 2 ? UInt64(parts[1]) : sequence
        else { throw RespRefusal("ERR Invalid stream ID specified as stream command argument") }
        self.init(milliseconds: first, sequence: second)
    }

    /// An end of a range; one with a bracket in front is outside of it.
    init(bound text: ByteBuffer, isLow: Bool) throws(RespRefusal) {
        if text == ByteBuffer(string: "-") {
            self.init(milliseconds: 0, sequence: 0)
        } else if text == ByteBuffer(string: "+") {
            self.init(milliseconds: .max, sequence: .max)
        } else if text.readableBytesView.first == UInt8(ascii: "(") {
            let id = try EntryID(
                text.getSlice(at: text.readerIndex + 1, length: text.readableBytes - 1) ?? text,
                sequence: isLow ? 0 : .max)
            self = isLow ? id.next : id.previous
        } else {
            self = try EntryID(text, sequence: isLow ? 0 : .max)
        }
    }

    init(key: ByteBuffer) {
        self.init(
            milliseconds: key.getInteger(at: key.readerIndex) ?? 0,
            sequence: key.getInteger(at: key.readerIndex + 8) ?? 0)
    }

    /// Keys have the order of the entries.
    var key: ByteBuffer {
        var key = ByteBuffer(integer: self.milliseconds)
        key.writeInteger(self.sequence)
        return key
    }

    var text: String { "\(self.milliseconds)-\(self.sequence)" }
    var next: EntryID {
        let (sequence, isFull) = self.sequence.addingReportingOverflow(1)
        return EntryID(milliseconds: isFull ? self.milliseconds &+ 1 : self.milliseconds, sequence: sequence)
    }
    var previous: EntryID {
        let (sequence, isEmpty) = self.sequence.subtractingReportingOverflow(1)
        return EntryID(milliseconds: isEmpty ? self.milliseconds &- 1 : self.milliseconds, sequence: sequence)
    }

    static func < (a: EntryID, b: EntryID) -> Bool { (a.milliseconds, a.sequence) < (b.milliseconds, b.sequence) }
}

/// What `MAXLEN` and `MINID` leave of a stream. What Redis may do roughly is done exactly.
private struct StreamTrim {
    private let countMax: Int64
    private let least: EntryID?

    /// Nil when there is none at `index`, which moves behind it.
    init?(_ words: RespParser, _ index: inout Int) throws(RespRefusal) {
        let word = words.word(index)
        guard [RespParser.packed("MAXLEN"), RespParser.packed("MINID")].contains(word) else { return nil }
        index += 1
        if ["=", "~"].contains(words.shown(index, 1)) { index += 1 }
        guard index < words.count else { throw .syntax }
        if word == RespParser.packed("MAXLEN") {
            let count = try words.integer(index)
            guard count >= 0 else { throw RespRefusal("ERR The MAXLEN argument must be >= 0.") }
            (self.countMax, self.least) = (count, nil)
        } else {
            (self.countMax, self.least) = (.max, try EntryID(words.argument(index), sequence: 0))
        }
        index += 1
        if index + 1 < words.count, words.word(index) == RespParser.packed("LIMIT") { index += 2 }
    }

    /// Says how many it has removed.
    func apply(to cell: inout RespCell) -> Int {
        cell.change(.stream) { stream in
            let surplus =
                self.least.map { stream.place(of: $0.key) } ?? max(0, stream.count(at: 0) - Int(self.countMax))
            return stream.take(Array(0..<surplus)).count
        }
    }
}
