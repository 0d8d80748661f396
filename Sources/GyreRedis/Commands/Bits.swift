import GyreData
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
    ]

    private static func bit(_ arguments: Arguments) throws -> (place: Int, mask: UInt8) {
        guard let bit = try? arguments.integer(2), (0..<1 << 32).contains(bit) else {
            throw ReplyError("ERR bit offset is not an integer or out of range")
        }
        return (Int(bit / 8), 0x80 >> UInt8(bit % 8))
    }

    private static func byte(at place: Int, of key: KeyState) throws -> UInt8 {
        try key.string().flatMap { $0.getInteger(at: $0.readerIndex + place) } ?? 0
    }

    @Sendable private static func count(_ arguments: Arguments, _ transaction: inout Transaction) throws -> Reply {
        guard arguments.count != 3, arguments.count <= 5 else { throw ReplyError.syntax }
        let (from, to) = arguments.count > 2 ? (try arguments.integer(2), try arguments.integer(3)) : (0, -1)
        let isInBits = arguments.keyword(4) == "BIT"
        guard arguments.count < 5 || isInBits || arguments.keyword(4) == "BYTE" else { throw ReplyError.syntax }
        let bytes = (try transaction.key.string() ?? ByteBuffer()).readableBytesView
        let places = Range(from: from, to: to, inStringOf: isInBits ? bytes.count * 8 : bytes.count)
        let range = isInBits ? places : places.lowerBound * 8..<places.upperBound * 8
        guard !range.isEmpty else { return .integer(0) }
        let (first, last) = (range.lowerBound / 8, (range.upperBound - 1) / 8)
        let sum = bytes.withUnsafeBytes { bytes in
            let before = bytes[first] & ~(0xFF >> (range.lowerBound % 8))
            let behind = bytes[last] & ~(0xFF << (7 - (range.upperBound - 1) % 8))
            return bytes[first...last].reduce(0) { $0 + $1.nonzeroBitCount } - before.nonzeroBitCount
                - behind.nonzeroBitCount
        }
        return .count(sum)
    }
}
