import GyreBase
import GyreCausality
import GyreExecutor
import NIOCore

/// Strings as arrays of bits.
enum Bits {
    static let commands: [Command] = [
        Command("getbit", arity: 3, [.readOnly, .fast]) { arguments, transaction in
            let (place, mask) = try Self.bit(arguments)
            return .flag(try Self.byte(at: place, of: transaction.key) & mask != 0)
        },
        Command("setbit", arity: 4, [.write, .denyOOM]) { arguments, transaction in
            let (place, mask) = try Self.bit(arguments)
            guard arguments.keyword(3) == "0" || arguments.keyword(3) == "1" else {
                throw ReplyError("ERR bit is not an integer or out of range")
            }
            let old = try Self.byte(at: place, of: transaction.key)
            let new = arguments.keyword(3) == "1" ? old | mask : old & ~mask
            let grows = place >= transaction.key.bytes
            try transaction.key.write(ByteBuffer(integer: new), at: Int64(place))
            if grows || new != old { transaction.notify(.string, "setbit") }
            return .flag(old & mask != 0)
        },
        Command("bitcount", arity: -2, .readOnly, run: Self.count),
        Command("bitpos", arity: -3, .readOnly, run: Self.position),
        Command(
            "bitop", arity: -4, [.write, .denyOOM], keys: Command.Keys(first: 2, last: -1, step: 1), run: Self.combine),
    ]

    /// Commands that scan a string read this many bytes at a time, so that a large string is not copied in full.
    private static let pieceBytes = PagedString.pageBytes

    static let badOffset = ReplyError("ERR bit offset is not an integer or out of range")

    private static func bit(_ arguments: Arguments) throws -> (place: Int, mask: UInt8) {
        guard let bit = try? arguments.integer(2), (0..<1 << 32).contains(bit) else { throw Self.badOffset }
        return (Int(bit / 8), 0x80 >> UInt8(bit % 8))
    }

    static func byte(at place: Int, of key: KeyState) throws -> UInt8 {
        try key.substring(place..<place + 1).readableBytesView.first ?? 0
    }

    /// Parses `[start [end [BYTE|BIT]]]` into a range of bits in the string.
    private static func span(_ arguments: Arguments, from index: Int, of key: KeyState) throws -> Range<Int> {
        guard arguments.count <= index + 3 else { throw ReplyError.syntax }
        let from = arguments.count > index ? try arguments.integer(index) : 0
        let isInBits = try arguments.count == index + 3 && arguments.isFirst(of: ("BIT", "BYTE"), at: index + 2)
        let to = arguments.count > index + 1 ? try arguments.integer(index + 1) : -1
        let length = try key.stringLength()
        let places = Range(from: from, to: to, inStringOf: isInBits ? length * 8 : length)
        return isInBits ? places : places.lowerBound * 8..<places.upperBound * 8
    }

    @Sendable private static func position(_ arguments: Arguments, _ transaction: inout Transaction) throws -> Reply {
        let bit = try arguments.integer(2)
        guard bit == 0 || bit == 1 else { throw ReplyError("ERR The bit argument must be 1 or 0.") }
        let range = try Self.span(arguments, from: 3, of: transaction.key)
        guard transaction.key.exists else { return .integer(-bit) }
        var place = range.lowerBound
        var isFound = false
        while place < range.upperBound, !isFound {
            let first = place / 8
            let piece = try transaction.key.substring(first..<min(first + Self.pieceBytes, (range.upperBound + 7) / 8))
            piece.withUnsafeReadableBytes { bytes in
                for byte in bytes {
                    let wanted = (bit == 1 ? byte : ~byte) & (0xFF >> (place % 8))
                    place += wanted.leadingZeroBitCount - place % 8
                    isFound = wanted != 0
                    if isFound { break }
                }
            }
        }
        // If no end is given, the string counts as padded with zeros.
        let isPadded = bit == 0 && arguments.count < 5 && !range.isEmpty
        return .count(range.contains(place) || isPadded ? place : -1)
    }

    @Sendable private static func combine(_ arguments: Arguments, _ transaction: inout Transaction) throws -> Reply {
        let operation = Keyword(arguments[1])
        guard ["AND", "OR", "XOR", "NOT"].contains(operation) else { throw ReplyError.syntax }
        guard operation != "NOT" || transaction.count == 2 else {
            throw ReplyError("ERR BITOP NOT must be called with a single source key.")
        }
        // Each key is processed once, even if it is named several times.
        var sources: [ObjectName: (string: ByteBuffer, times: Int)] = [:]
        for key in 1..<transaction.count {
            let string = try sources[transaction[key].name]?.string ?? transaction[key].string() ?? ByteBuffer()
            sources[transaction[key].name, default: (string, 0)].times += 1
        }
        let (lengths, isAnd, isOr) = (sources.values.map(\.string.readableBytes), operation == "AND", operation == "OR")
        var result = ByteBuffer(repeating: 0xFF, count: isAnd || operation == "NOT" ? lengths.min() ?? 0 : 0)
        result.writeRepeatingByte(0, count: (lengths.max() ?? 0) - result.readableBytes)
        result.withUnsafeMutableReadableBytes { target in
            for (string, times) in sources.values where isAnd || isOr || times % 2 == 1 {
                string.withUnsafeReadableBytes { other in
                    for (place, byte) in other.enumerated() {
                        if isAnd {
                            target[place] &= byte
                        } else if isOr {
                            target[place] |= byte
                        } else {
                            target[place] ^= byte
                        }
                    }
                }
            }
        }
        if result.readableBytes == 0 { transaction.key.remove() } else { try transaction.key.put(result) }
        transaction.notify(.string, "set")
        return .count(result.readableBytes)
    }

    @Sendable private static func count(_ arguments: Arguments, _ transaction: inout Transaction) throws -> Reply {
        guard arguments.count != 3 else { throw ReplyError.syntax }
        let range = try Self.span(arguments, from: 2, of: transaction.key)
        guard !range.isEmpty else { return .integer(0) }
        let first = range.lowerBound / 8
        let last = (range.upperBound - 1) / 8
        var sum = 0
        for start in stride(from: first, through: last, by: Self.pieceBytes) {
            let piece = try transaction.key.substring(start..<min(start + Self.pieceBytes, last + 1))
            sum += piece.withUnsafeReadableBytes { bytes in bytes.reduce(0) { $0 + $1.nonzeroBitCount } }
        }
        let before = try Self.byte(at: first, of: transaction.key) & ~(0xFF >> (range.lowerBound % 8))
        let after = try Self.byte(at: last, of: transaction.key) & ~(0xFF << (7 - (range.upperBound - 1) % 8))
        return .count(sum - before.nonzeroBitCount - after.nonzeroBitCount)
    }
}
