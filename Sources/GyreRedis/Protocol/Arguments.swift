import GyreBase
import GyreCausality
import GyreExecutor
public import NIOCore

/// The case-insensitive name of a command or option. A word longer than 20 bytes equals no literal.
public struct Keyword: Hashable, Sendable, ExpressibleByStringLiteral {
    /// The last sixteen bytes in upper case, with the earliest byte most significant.
    private var packed: UInt128 = 0
    /// The bytes before the last sixteen.
    private var front: UInt32 = 0

    init(_ bytes: UnsafeRawBufferPointer) {
        guard bytes.count <= 20 else { return }
        for byte in bytes {
            let isLower = byte &- UInt8(ascii: "a") < 26
            self.front = self.front &<< 8 | UInt32(truncatingIfNeeded: self.packed &>> 120)
            self.packed = self.packed &<< 8 | UInt128(isLower ? byte &- 32 : byte == 0 ? 255 : byte)
        }
    }

    public func hash(into hasher: inout Hasher) { hasher.combine(self.packed) }

    // swift-format-ignore: NoLeadingUnderscores
    /// The hash function that `Dictionary` and `Set` call.
    public func _rawHashValue(seed: Int) -> Int {
        let low = tableHash(UInt64(truncatingIfNeeded: self.packed), seed: seed)
        return tableHash(UInt64(truncatingIfNeeded: self.packed >> 64), seed: low)
    }

    public init(_ bytes: ByteBuffer) { self = bytes.withUnsafeReadableBytes { Keyword($0) } }
    public init(stringLiteral text: StaticString) {
        self = text.withUTF8Buffer { Keyword(UnsafeRawBufferPointer($0)) }
    }
}

/// A command as a client sent it: its name, followed by its arguments.
public struct Arguments: Sendable {
    private let all: [ByteBuffer]
    /// The approximate size of the command on the connection.
    let bytes: Int

    /// `all` must contain at least the command's name.
    public init(_ all: [ByteBuffer], bytes: Int? = nil) {
        (self.all, self.bytes) = (all, bytes ?? all.reduce(0) { $0 + $1.readableBytes + 6 })
    }

    /// The number of arguments, including the name.
    public var count: Int { self.all.count }
    /// The argument at an index. Index 0 is the name.
    public subscript(index: Int) -> ByteBuffer { self.all[index] }
    /// Returns the arguments from `index` on.
    public func from(_ index: Int) -> [ByteBuffer] { Array(self.all.dropFirst(index)) }

    /// A copy with its own storage. A slice would keep its whole receive buffer alive.
    var copied: Arguments {
        Arguments(self.all.map { $0.withUnsafeReadableBytes { ByteBuffer(bytes: $0) } }, bytes: self.bytes)
    }
    /// The approximate memory that the command uses while it waits or runs.
    public var keptBytes: Int { self.bytes + (self.count + 1) * Reservation.itemBytes }
    /// The name in lower case, for error messages.
    var name: String { self.shown(0, 128).lowercased() }

    /// Returns an argument as a keyword, or nil if `index` is past the end.
    public func keyword(_ index: Int) -> Keyword? { index < self.count ? Keyword(self.all[index]) : nil }

    /// Returns up to `bytesMax` bytes of an argument as text, for error messages.
    public func shown(_ index: Int, _ bytesMax: Int) -> String {
        String(decoding: self.all[index].readableBytesView.prefix(bytesMax), as: UTF8.self)
    }

    /// Parses an argument as an integer.
    public func integer(_ index: Int) throws(ReplyError) -> Int64 {
        let bytes = self.all[index]
        guard bytes.readableBytes <= 20, let number = Int64(String(buffer: bytes)) else { throw .notInteger }
        return number
    }

    /// Parses an argument as an integer of at least `least`. Throws `error` for anything else.
    func integer(_ index: Int, atLeast least: Int64, or error: String) throws(ReplyError) -> Int64 {
        guard let number = try? self.integer(index), number >= least else { throw ReplyError(error) }
        return number
    }

    /// Parses the optional count after the key, as in `LPOP key [count]`. Returns nil if it is absent.
    func optionalAmount() throws(ReplyError) -> Int64? {
        self.count > 2 ? try self.integer(2, atLeast: 0, or: "ERR value is out of range, must be positive") : nil
    }

    /// Parses an argument as a floating-point number.
    func double(_ index: Int) throws(ReplyError) -> Double {
        guard let value = Double(text: self.all[index]) else { throw .notFloat }
        return value
    }

    /// Parses an argument as a database number.
    func database(_ index: Int) throws(ReplyError) -> Int {
        let number = try self.integer(index)
        guard (0..<Int64(Database.count)).contains(number) else { throw ReplyError("ERR DB index is out of range") }
        return Int(number)
    }
}

extension Range<Int> {
    /// Converts an inclusive Redis index range over `count` elements. Negative indices count from the end.
    init(from: Int64, to: Int64, of count: Int) {
        let count = Int64(count)
        let first = Swift.max(0, from < 0 ? from + count : from)
        let last = Swift.min(count - 1, to < 0 ? to + count : to)
        self = first <= last ? Int(first)..<Int(last) + 1 : 0..<0
    }

    /// Converts an index range in a string. Unlike in other ranges, an end before the start of the string is clamped to
    /// index 0.
    init(from: Int64, to: Int64, inStringOf count: Int) {
        self = to < from && from < 0 ? 0..<0 : Range(from: from, to: Swift.max(to, -Int64(count)), of: count)
    }
}
