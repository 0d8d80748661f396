import GyreBase
public import NIOCore

/// The limits on what a Redis client may send. They are checked before memory is reserved.
public struct ParserLimits: Sendable {
    /// The maximum number of arguments of one command, including its name.
    public var argumentsMax = 1 << 20
    /// The longest argument in bytes. It exceeds the limit on values, so that a slightly oversized value gets an
    /// ordinary error reply.
    public var bulkBytesMax = 40 << 20
    /// The maximum size of one command in bytes.
    public var commandBytesMax = 64 << 20
    /// The longest inline command in bytes, its end of line included.
    public var inlineBytesMax = 64 << 10

    public init() {}
}

/// Input that violates the Redis protocol. The client receives the reason, and the connection is closed.
public struct ParseError: Error, Equatable, Sendable, CustomStringConvertible {
    /// The reason, in Redis's wording if Redis has the same error.
    public let reason: String

    public init(_ reason: String) { self.reason = reason }

    public var description: String { self.reason }
}

/// Parses a client's bytes into Redis commands, which are arrays of bulk strings or inline commands. Each connection
/// has its own parser.
///
/// Parsing is incremental. An incomplete command uses memory only for the bytes received, and only an unfinished line
/// is scanned twice. Arguments are slices that share the storage of the received bytes.
///
/// Accessors that the connection calls for each command are `mutating` even if they only read, because the parser would
/// otherwise be copied for the call.
public struct CommandParser {
    /// The longest line that can hold a count or a length.
    private static let headerBytesMax = 32

    private let limits: ParserLimits
    private var buffer = ByteBuffer()
    /// The positions of the arguments, relative to the reader index. That index stays at the start of the command until
    /// it is consumed.
    private var places: [(start: Int, count: Int)] = []
    /// The arguments of an inline command, after unquoting.
    private var inline: [ByteBuffer] = []
    /// The declared number of arguments, or zero until the command's first line has been read.
    private var expected = 0
    /// The parse position, relative to the reader index.
    private var position = 0

    public init(limits: ParserLimits = ParserLimits()) { self.limits = limits }

    /// The number of received bytes that have not been consumed.
    public var bufferedBytes: Int { mutating get { self.buffer.readableBytes } }

    /// The memory for the positions of the arguments that were found so far. It can exceed `bufferedBytes`.
    public var indexBytes: Int { mutating get { self.places.count * MemoryLayout<(Int, Int)>.stride } }

    /// Adds received bytes.
    public mutating func append(_ bytes: ByteBuffer) {
        if self.buffer.readableBytes == 0 {
            self.buffer = bytes
        } else {
            self.makeRoom(for: bytes.readableBytes)
            self.buffer.writeImmutableBuffer(bytes)
        }
    }

    /// Makes room for `count` more bytes, and drops the consumed commands. Simply growing the buffer would keep them,
    /// and would copy them while their arguments are in use.
    private mutating func makeRoom(for count: Int) {
        guard self.buffer.readerIndex > 0 else { return self.buffer.reserveCapacity(minimumWritableBytes: count) }
        var rest = ByteBufferAllocator().buffer(capacity: self.buffer.readableBytes + count)
        rest.writeImmutableBuffer(self.buffer)
        self.buffer = rest
    }

    /// Returns true if a complete command is available. The command stays current, even if this is called again, until
    /// `consume` is called.
    public mutating func next() throws(ParseError) -> Bool {
        if !self.inline.isEmpty { return true }
        while self.expected == 0 {
            guard let first = self.byte(at: 0) else {
                // An idle connection keeps no storage.
                self.buffer = ByteBuffer()
                return false
            }
            if first != UInt8(ascii: "*") { return try self.readInline() }
            guard let count = try self.number(from: 1, "invalid multibulk length", "too big mbulk count string")
            else { return false }
            guard count <= self.limits.argumentsMax else { throw ParseError("invalid multibulk length") }
            if count > 0 {
                self.expected = count
            } else {
                // As in Redis, empty and null arrays are ignored.
                self.skip(self.position)
            }
        }
        while self.places.count < self.expected {
            guard let kind = self.byte(at: self.position) else { return false }
            guard kind == UInt8(ascii: "$") else {
                throw ParseError("expected '$', got '\((32...126).contains(kind) ? UnicodeScalar(kind) : " ")'")
            }
            let header = self.position
            guard let count = try self.number(from: header + 1, "invalid bulk length", "too big bulk count string")
            else { return false }
            guard (0...self.limits.bulkBytesMax).contains(count) else { throw ParseError("invalid bulk length") }
            guard self.position + count + 2 <= self.limits.commandBytesMax else {
                throw ParseError("the command is too long")
            }
            guard self.position + count + 2 <= self.buffer.readableBytes else {
                // Reserve the whole argument, because repeated growth copies megabytes. Wait until a part has arrived,
                // so that a declared length alone cannot claim memory.
                let missing = self.position + count + 2 - self.buffer.readableBytes
                if missing / 16 < self.buffer.readableBytes { self.makeRoom(for: missing) }
                self.position = header
                return false
            }
            guard self.byte(at: self.position + count) == 13, self.byte(at: self.position + count + 1) == 10 else {
                throw ParseError("an argument does not match its declared length")
            }
            self.places.append((self.position, count))
            self.position += count + 2
        }
        return true
    }

    /// The number of arguments of the current command, including its name.
    public var count: Int {
        mutating get { self.inline.isEmpty ? self.places.count : self.inline.count }
    }

    /// The size of the current command in bytes.
    public var commandBytes: Int {
        mutating get { self.position > 0 ? self.position : self.inline.reduce(0) { $0 + $1.readableBytes + 6 } }
    }

    /// The current command, as slices of the received bytes.
    public var arguments: Arguments {
        mutating get {
            let count = self.count
            var all: [ByteBuffer] = []
            all.reserveCapacity(count)
            for index in 0..<count { all.append(self.argument(index)) }
            return Arguments(all, bytes: self.commandBytes)
        }
    }

    /// Returns an argument of the current command as a slice. Index 0 is the name.
    public mutating func argument(_ index: Int) -> ByteBuffer {
        if !self.inline.isEmpty { return self.inline[index] }
        let place = self.places[index]
        guard let slice = self.buffer.getSlice(at: self.buffer.readerIndex + place.start, length: place.count) else {
            preconditionFailure("an argument outside of what was received")
        }
        return slice
    }

    /// The name of the current command.
    public var name: Keyword {
        mutating get {
            if !self.inline.isEmpty { return Keyword(self.inline[0]) }
            let place = self.places[0]
            return self.buffer.withUnsafeReadableBytes {
                Keyword(UnsafeRawBufferPointer(rebasing: $0[place.start..<place.start + place.count]))
            }
        }
    }

    /// Advances past the current command, and returns its size on the connection.
    @discardableResult
    public mutating func consume() -> Int {
        let bytes = self.position
        self.skip(self.position)
        self.expected = 0
        self.places.removeAll(keepingCapacity: self.places.count <= 64)
        if !self.inline.isEmpty { self.inline = [] }
        return bytes
    }

    private mutating func skip(_ count: Int) {
        self.buffer.moveReaderIndex(forwardBy: count)
        self.position = 0
    }

    private func byte(at offset: Int) -> UInt8? {
        self.buffer.withUnsafeReadableBytes { offset < $0.count ? $0[offset] : nil }
    }

    /// Reads a decimal number and its line terminator, and moves the position past them. Returns nil if the line is
    /// incomplete.
    private mutating func number(
        from start: Int, _ malformed: String, _ tooLong: String
    ) throws(ParseError) -> Int? {
        enum Line {
            case number(Int, end: Int)
            case unfinished
            case malformed
            case tooLong
        }
        let line = self.buffer.withUnsafeReadableBytes { bytes -> Line in
            var index = start
            var value = 0
            var digits = 0
            let isNegative = index < bytes.count && bytes[index] == UInt8(ascii: "-")
            if isNegative { index += 1 }
            while index < bytes.count {
                let byte = bytes[index]
                if byte == 13 {
                    guard index + 1 < bytes.count else { return .unfinished }
                    guard bytes[index + 1] == 10, digits > 0 else { return .malformed }
                    return .number(isNegative ? -value : value, end: index + 2)
                }
                guard index - start < Self.headerBytesMax else { return .tooLong }
                guard byte >= UInt8(ascii: "0"), byte <= UInt8(ascii: "9"), digits < 18 else { return .malformed }
                value = value * 10 + Int(byte - UInt8(ascii: "0"))
                digits += 1
                index += 1
            }
            return .unfinished
        }
        switch line {
        case .number(let value, let end):
            self.position = end
            return value
        case .unfinished: return nil
        case .malformed: throw ParseError(malformed)
        case .tooLong: throw ParseError(tooLong)
        }
    }

    // MARK: - Inline commands

    /// Reads an inline command, which is a line of words as typed into a raw connection. Empty lines are ignored.
    private mutating func readInline() throws(ParseError) -> Bool {
        while true {
            let view = self.buffer.readableBytesView.prefix(self.limits.inlineBytesMax)
            guard let end = view.firstIndex(of: 10) else {
                guard view.count < self.limits.inlineBytesMax else { throw ParseError("too big inline request") }
                return false
            }
            var words = Words(view[..<end])
            self.inline = try words.all()
            self.position = end - self.buffer.readerIndex + 1
            if !self.inline.isEmpty {
                self.expected = self.inline.count
                return true
            }
            self.skip(self.position)
            guard let first = self.byte(at: 0) else {
                self.buffer = ByteBuffer()
                return false
            }
            if first == UInt8(ascii: "*") { return try self.next() }
        }
    }
}

/// Splits a line into words. A quoted word may contain spaces. Inside double quotes, each of `\n \r \t \b \a \\ \"
/// \xHH` stands for one byte.
private struct Words {
    private let bytes: ByteBufferView.SubSequence
    private var index: Int

    init(_ bytes: ByteBufferView.SubSequence) {
        self.bytes = bytes
        self.index = bytes.startIndex
    }

    mutating func all() throws(ParseError) -> [ByteBuffer] {
        var words: [ByteBuffer] = []
        while let byte = self.peek {
            if Self.isSpace(byte) {
                self.index += 1
            } else {
                words.append(try self.word())
            }
        }
        return words
    }

    private var peek: UInt8? { self.index < self.bytes.endIndex ? self.bytes[self.index] : nil }

    private static func isSpace(_ byte: UInt8) -> Bool { byte == 32 || (9...13).contains(byte) || byte == 0 }

    private mutating func word() throws(ParseError) -> ByteBuffer {
        var word = ByteBuffer()
        while let byte = self.peek, !Self.isSpace(byte) {
            self.index += 1
            if byte == UInt8(ascii: "\"") || byte == UInt8(ascii: "'") {
                try self.quoted(by: byte, into: &word)
                if let after = self.peek, !Self.isSpace(after) { throw ParseError("unbalanced quotes in request") }
            } else {
                word.writeInteger(byte)
            }
        }
        return word
    }

    private mutating func quoted(by quote: UInt8, into word: inout ByteBuffer) throws(ParseError) {
        while let byte = self.peek {
            self.index += 1
            if byte == quote { return }
            guard byte == UInt8(ascii: "\\"), let next = self.peek else {
                word.writeInteger(byte)
                continue
            }
            if quote == UInt8(ascii: "'") {
                if next == quote { self.index += 1 }
                word.writeInteger(next == quote ? next : byte)
            } else {
                self.index += 1
                word.writeInteger(self.escaped(next))
            }
        }
        throw ParseError("unbalanced quotes in request")
    }

    private mutating func escaped(_ byte: UInt8) -> UInt8 {
        switch byte {
        case UInt8(ascii: "n"): return 10
        case UInt8(ascii: "r"): return 13
        case UInt8(ascii: "t"): return 9
        case UInt8(ascii: "b"): return 8
        case UInt8(ascii: "a"): return 7
        case UInt8(ascii: "x"):
            guard self.index + 1 < self.bytes.endIndex, let high = Self.digit(self.bytes[self.index]),
                let low = Self.digit(self.bytes[self.index + 1])
            else { return byte }
            self.index += 2
            return high << 4 | low
        default: return byte
        }
    }

    private static func digit(_ byte: UInt8) -> UInt8? {
        switch byte {
        case UInt8(ascii: "0")...UInt8(ascii: "9"): byte - UInt8(ascii: "0")
        case UInt8(ascii: "a")...UInt8(ascii: "f"): byte - UInt8(ascii: "a") + 10
        case UInt8(ascii: "A")...UInt8(ascii: "F"): byte - UInt8(ascii: "A") + 10
        default: nil
        }
    }
}
