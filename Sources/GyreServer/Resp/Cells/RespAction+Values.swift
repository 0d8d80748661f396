import GyreBase
import GyreCausality
import GyreMessages
import GyreWire
import NIOCore

/// Whole values: showing, storing and deleting them.
extension RespAction {
    typealias Run = (inout RespCell) -> RespAnswer

    static func shown(_ value: ByteBuffer?) -> RespAnswer { value.map { .bulk($0) } ?? .null }

    /// What a command shows of a value.
    static func look(_ command: RespCommand, _ words: RespParser) throws(RespRefusal) -> Run {
        switch command {
        case .get: return { Self.shown($0.value) }
        case .strlen: return { .integer(Int64($0.value?.readableBytes ?? 0)) }
        case .getbit:
            let place = try Self.bit(words, 2)
            return { cell in
                guard let value = cell.value, place / 8 < value.readableBytes else { return .integer(0) }
                return .integer(Int64(value.readableBytesView[value.readerIndex + place / 8] >> (7 - place % 8) & 1))
            }
        case .bitcount: return try Self.countBits(words)
        default:
            let (from, to) = (try words.integer(2), try words.integer(3))
            return { cell in
                let value = cell.value ?? ByteBuffer()
                let range = Self.range(from, to, count: value.readableBytes)
                return .bulk(
                    value.getSlice(at: value.readerIndex + range.lowerBound, length: range.count) ?? ByteBuffer())
            }
        }
    }

    /// Places from either end, negative ones from the last on, as Redis counts them.
    static func range(_ from: Int64, _ to: Int64, count: Int) -> Range<Int> {
        let count = Int64(count)
        let first = max(0, from < 0 ? from + count : from)
        let last = min(count - 1, to < 0 ? to + count : to)
        return first <= last ? Int(first)..<Int(last) + 1 : 0..<0
    }

    private static func countBits(_ words: RespParser) throws(RespRefusal) -> Run {
        guard words.count != 3, words.count <= 5 else { throw .syntax }
        let (from, to) = words.count > 2 ? (try words.integer(2), try words.integer(3)) : (0, -1)
        let isInBits = words.count == 5 && words.word(4) == RespParser.packed("BIT")
        guard words.count < 5 || isInBits || words.word(4) == RespParser.packed("BYTE") else { throw .syntax }
        return { cell in
            guard let value = cell.value else { return .integer(0) }
            let bytes = value.readableBytesView
            let bits = Self.range(from, to, count: isInBits ? bytes.count * 8 : bytes.count)
            let range = isInBits ? bits : bits.lowerBound * 8..<bits.upperBound * 8
            guard !range.isEmpty else { return .integer(0) }
            var sum = 0
            for index in range.lowerBound / 8...(range.upperBound - 1) / 8 {
                var byte = bytes[bytes.startIndex + index]
                if index == range.lowerBound / 8 { byte &= 0xFF >> (range.lowerBound % 8) }
                if index == (range.upperBound - 1) / 8 { byte &= 0xFF << (7 - (range.upperBound - 1) % 8) }
                sum += byte.nonzeroBitCount
            }
            return .integer(Int64(sum))
        }
    }

    /// What a command shows of a key whose value it does not look at.
    static func lookAround(_ command: RespCommand, _ words: RespParser) throws(RespRefusal) -> Run {
        switch command {
        case .type: return { .simple($0.value == nil ? "none" : $0.kind?.typeName ?? "string") }
        case .exists, .touch: return { .integer($0.value == nil ? 0 : 1) }
        case .ttl: return { Self.life($0) { $0.left.map { ($0 + 500) / 1_000 } } }
        case .pttl: return { Self.life($0) { $0.left } }
        case .expiretime: return { Self.life($0) { $0.end.map { ($0 + 500) / 1_000 } } }
        case .pexpiretime: return { Self.life($0) { $0.end } }
        case .memory:
            guard words.word(1) == RespParser.packed("USAGE") else { throw .subcommand("MEMORY", words) }
            // Key, value, context and date as they lie on the disk of each replica, about.
            let key = words.argument(2).readableBytes
            return { $0.value == nil ? .null : .integer(Int64($0.bytes + key + 64)) }
        default: return try Self.describe(words)
        }
    }

    /// A figure of a value's life: -2 for nothing there, -1 for ever.
    private static func life(_ cell: RespCell, _ figure: (RespCell) -> UInt64?) -> RespAnswer {
        guard cell.value != nil else { return .integer(-2) }
        return .integer(figure(cell).map { Int64(clamping: $0) } ?? -1)
    }

    /// `OBJECT`: what Redis would keep the value as.
    private static func describe(_ words: RespParser) throws(RespRefusal) -> Run {
        switch words.word(1) {
        case RespParser.packed("ENCODING"):
            return { cell in
                guard let value = cell.value else { return .null }
                if let kind = cell.kind { return .text(kind.encodingName) }
                return .text(Tally.number(value) != nil ? "int" : value.readableBytes <= 44 ? "embstr" : "raw")
            }
        case RespParser.packed("REFCOUNT"): return { $0.value == nil ? .null : .integer(1) }
        case RespParser.packed("IDLETIME"): return { $0.value == nil ? .null : .integer(0) }
        default: throw .subcommand("OBJECT", words)
        }
    }

    // MARK: - Storing

    static func store(_ command: RespCommand, _ words: RespParser, at now: WallTime) throws(RespRefusal) -> Run {
        let ok = RespAnswer.simple("OK")
        switch command {
        case .set:
            let value = words.argument(2)
            let options = words.count > 3 ? try RespSetOptions(words, from: 3, at: now) : RespSetOptions()
            return { cell in
                let old = Self.shown(cell.value)
                let isAllowed = options.onlyIfThere ? cell.value != nil : options.onlyIfNew ? cell.value == nil : true
                guard isAllowed else { return options.returnsOld ? old : .null }
                if options.isInThePast {
                    cell.remove()
                } else {
                    let end = options.timeToLive.map { cell.now + $0 }
                    cell.put(value, until: options.keepsExpiry ? cell.end : end)
                }
                return options.returnsOld ? old : ok
            }
        case .setex, .psetex:
            let life = try words.life(2, unit: command == .setex ? 1_000 : 1, command, at: now)
            let value = words.argument(3)
            return { cell in
                cell.put(value, until: cell.now + life)
                return ok
            }
        case .setnx:
            let value = words.argument(2)
            return { cell in
                guard cell.value == nil else { return .integer(0) }
                cell.put(value)
                return .integer(1)
            }
        case .getset:
            let value = words.argument(2)
            return { cell in
                defer { cell.put(value) }
                return Self.shown(cell.value)
            }
        case .getex: return try Self.getAndLive(words, at: now)
        default:
            return { cell in
                defer { if cell.value != nil { cell.remove() } }
                return command == .getdel ? Self.shown(cell.value) : .integer(cell.value == nil ? 0 : 1)
            }
        }
    }

    /// `GETEX`, whose options are those of `SET` about life, and `PERSIST`.
    private static func getAndLive(_ words: RespParser, at now: WallTime) throws(RespRefusal) -> Run {
        let lasts = words.count == 3 && words.word(2) == RespParser.packed("PERSIST")
        let options =
            lasts || words.count == 2 ? RespSetOptions() : try RespSetOptions(words, from: 2, at: now, of: .getex)
        let hasLife = options.timeToLive != nil || options.isInThePast
        guard words.count == 2 || lasts || hasLife && words.count == 4 else { throw .syntax }
        return { cell in
            let value = Self.shown(cell.value)
            guard words.count > 2, cell.value != nil else { return value }
            if !lasts {
                cell.live(until: cell.now + (options.timeToLive ?? 0))
            } else if cell.end != nil {
                cell.live(until: nil)
            }
            return value
        }
    }

    // MARK: - Parts

    /// `APPEND`, `SETRANGE` and `SETBIT`.
    static func write(_ command: RespCommand, _ words: RespParser) throws(RespRefusal) -> Run {
        let part = words.argument(words.count - 1)
        switch command {
        case .append:
            return { cell in
                var value = cell.value ?? ByteBuffer()
                guard value.readableBytes + part.readableBytes <= Self.valueBytesMax else { return Self.tooLarge }
                value.writeImmutableBuffer(part)
                cell.put(value, until: cell.end)
                return .integer(Int64(value.readableBytes))
            }
        case .setrange:
            let start = try words.integer(2)
            guard start >= 0 else { throw RespRefusal("ERR offset is out of range") }
            return { cell in
                guard part.readableBytes > 0 else { return .integer(Int64(cell.value?.readableBytes ?? 0)) }
                guard start <= Int64(Self.valueBytesMax - part.readableBytes) else { return Self.tooLarge }
                var value = Self.filled(cell.value, Int(start) + part.readableBytes)
                value.setBuffer(part, at: value.readerIndex + Int(start))
                cell.put(value, until: cell.end)
                return .integer(Int64(value.readableBytes))
            }
        default:
            let place = try Self.bit(words, 2)
            guard part == ByteBuffer(string: "0") || part == ByteBuffer(string: "1") else {
                throw RespRefusal("ERR bit is not an integer or out of range")
            }
            return { cell in
                guard place / 8 < Self.valueBytesMax else { return Self.tooLarge }
                var value = Self.filled(cell.value, place / 8 + 1)
                let index = value.readerIndex + place / 8
                let byte: UInt8 = value.getInteger(at: index) ?? 0
                let mask = UInt8(1) << (7 - place % 8)
                value.setInteger(part == ByteBuffer(string: "1") ? byte | mask : byte & ~mask, at: index)
                cell.put(value, until: cell.end)
                return .integer(byte & mask == 0 ? 0 : 1)
            }
        }
    }

    /// The longest value that a node takes.
    private static let valueBytesMax = 8 << 20
    private static let tooLarge = RespAnswer.error(RespFailure.text(.tooLarge(limit: UInt64(Self.valueBytesMax))))

    /// The value with zeros behind it, as long as it takes.
    private static func filled(_ value: ByteBuffer?, _ count: Int) -> ByteBuffer {
        var filled = value ?? ByteBuffer()
        filled.writeRepeatingByte(0, count: max(0, count - filled.readableBytes))
        return filled
    }

    private static func bit(_ words: RespParser, _ index: Int) throws(RespRefusal) -> Int {
        guard let place = try? words.integer(index), (0..<1 << 32).contains(place) else {
            throw RespRefusal("ERR bit offset is not an integer or out of range")
        }
        return Int(place)
    }
}
