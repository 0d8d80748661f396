import GyreExecutor
import NIOCore

/// Strings as arrays of integers of any width.
enum BitFields {
    static let commands: [Command] = [
        Command("bitfield", arity: -2, [.write, .denyOOM]) { try Self.run(Self.steps($0), in: &$1) },
        Command("bitfield_ro", arity: -2, [.readOnly, .fast]) { arguments, transaction in
            let steps = try Self.steps(arguments)
            guard steps.allSatisfy({ $0.operand == nil }) else {
                throw ReplyError("ERR BITFIELD_RO only supports the GET subcommand")
            }
            return try Self.run(steps, in: &transaction)
        },
    ]

    /// The position and the value range of one integer in the string.
    private struct Field {
        let bytes: Range<Int>
        let values: ClosedRange<Int128>
        /// The number of bits in the field's last byte that follow the field.
        private let shift: Int

        /// Parses a type such as `u8`, and an offset. The offset is in bits, or in field widths if it begins with `#`.
        init(_ arguments: Arguments, at index: Int) throws(ReplyError) {
            let (type, offset) = (arguments.shown(index, 4), arguments.shown(index + 1, 24))
            let (isSigned, isScaled) = (type.first == "i", offset.first == "#")
            guard isSigned || type.first == "u", let width = Int(type.dropFirst()),
                (1...(isSigned ? 64 : 63)).contains(width)
            else {
                throw ReplyError(
                    "ERR Invalid bitfield type. Use something like i16 u8. Note that u64 is not supported but i64 is.")
            }
            guard let number = UInt32(offset.dropFirst(isScaled ? 1 : 0)),
                case let first = Int(number) * (isScaled ? width : 1), first < 1 << 32
            else { throw Bits.badOffset }
            let count = Int128(1) << width
            self.values = isSigned ? -count / 2...count / 2 - 1 : 0...count - 1
            self.bytes = first / 8..<(first + width + 7) / 8
            self.shift = 8 * self.bytes.upperBound - first - width
        }

        private var mask: Int128 { self.values.upperBound - self.values.lowerBound }

        func wrapped(_ number: Int128) -> Int128 {
            ((number - self.values.lowerBound) & self.mask) + self.values.lowerBound
        }

        /// Returns the bytes that contain the field as one number, including the adjacent bits.
        func window(of key: KeyState) throws -> Int128 {
            try self.bytes.reduce(0) { $0 << 8 | Int128(try Bits.byte(at: $1, of: key)) }
        }

        func value(in window: Int128) -> Int128 { self.wrapped(window >> self.shift) }

        func bytes(of window: Int128, with value: Int128) -> ByteBuffer {
            var all = ByteBuffer(integer: window & ~(self.mask << self.shift) | (value & self.mask) << self.shift)
            all.moveReaderIndex(to: all.writerIndex - self.bytes.count)
            return all
        }
    }

    private struct Step {
        let field: Field
        /// Nil for `GET`.
        let operand: Int64?
        let adds: Bool
        let overflow: Keyword

        /// Returns the new value, or nil if it overflows under `OVERFLOW FAIL`.
        func result(_ old: Int128, _ operand: Int64) -> Int128? {
            let values = self.field.values
            // As in Redis, a negative value for an unsigned field is too large, not too small.
            let isUnsigned = !self.adds && values.lowerBound == 0
            let new = isUnsigned ? Int128(UInt64(bitPattern: operand)) : Int128(operand) + (self.adds ? old : 0)
            if self.overflow == "SAT" { return min(max(new, values.lowerBound), values.upperBound) }
            return self.overflow == "WRAP" || values.contains(new) ? self.field.wrapped(new) : nil
        }
    }

    private static func steps(_ arguments: Arguments) throws -> [Step] {
        var (steps, overflow, index) = ([Step](), "WRAP" as Keyword, 2)
        while let word = arguments.keyword(index) {
            let count = word == "OVERFLOW" ? 2 : word == "GET" ? 3 : 4
            guard count < 4 || word == "SET" || word == "INCRBY", index + count <= arguments.count else {
                throw ReplyError.syntax
            }
            if word == "OVERFLOW" {
                overflow = Keyword(arguments[index + 1])
                guard ["WRAP", "SAT", "FAIL"].contains(overflow) else {
                    throw ReplyError("ERR Invalid OVERFLOW type specified")
                }
            } else {
                steps.append(
                    try Step(
                        field: Field(arguments, at: index + 1),
                        operand: word == "GET" ? nil : arguments.integer(index + 3),
                        adds: word == "INCRBY", overflow: overflow))
            }
            index += count
        }
        return steps
    }

    private static func run(_ steps: [Step], in transaction: inout Transaction) throws -> Reply {
        let length = try transaction.key.stringLength()
        // Grow the string first, so that no step takes effect if it would become too long.
        if let end = steps.filter({ $0.operand != nil }).map(\.field.bytes.upperBound).max(), end > length {
            try transaction.key.write(ByteBuffer(), at: Int64(end))
        }
        defer { transaction.notify(.string, "setbit") }
        return .array(
            try steps.map { step in
                let (field, window) = (step.field, try step.field.window(of: transaction.key))
                let old = field.value(in: window)
                guard let operand = step.operand else { return .count(old) }
                guard let new = step.result(old, operand) else { return .null }
                if new != old {
                    try transaction.key.write(field.bytes(of: window, with: new), at: Int64(field.bytes.lowerBound))
                }
                return .count(step.adds ? new : old)
            })
    }
}
