import GyreCausality
public import NIOCore

/// Parses the RESP2 replies of another server. A status reply such as `OK` is returned as `bulk`.
public struct ReplyParser: Sendable {
    /// Replaces a string longer than `bytesMax`, whose bytes are discarded as they arrive.
    public static let tooLarge = Reply.error("TOOLARGE the reply is too long")
    private static let bytesMax = 2 * CollectionLimits.large.bytesMax
    private static let lineBytesMax = 64 << 10
    private static let depthMax = 8
    private static let elementsMax = 1 << 20

    /// The received bytes that have not been parsed yet.
    public var rest = ByteBuffer()
    private var skipped = 0
    /// The incomplete arrays, innermost last. `openBytes` is their total size.
    private var open: [(count: Int, elements: [Reply])] = []
    private var openBytes = 0

    public init() {}

    /// Adds received bytes.
    public mutating func append(_ bytes: ByteBuffer) {
        if self.rest.readerIndex > 0 { self.rest = ByteBuffer(bytes: self.rest.readableBytesView) }
        self.rest.writeImmutableBuffer(bytes)
    }

    /// Returns the next line without its terminator, or nil if it is incomplete. Empty lines are keepalives and are
    /// skipped.
    public mutating func line() throws(ParseError) -> ByteBuffer? {
        while let end = self.rest.readableBytesView.prefix(Self.lineBytesMax).firstIndex(of: 10) {
            let line = ByteBuffer(self.rest.readableBytesView[..<end].dropLast())
            self.rest.moveReaderIndex(to: end + 1)
            if line.readableBytes > 0 { return line }
        }
        guard self.rest.readableBytes < Self.lineBytesMax else { throw ParseError("a line in the reply is too long") }
        return nil
    }

    /// The next reply; nil until it is complete.
    public mutating func next() throws(ParseError) -> Reply? {
        while var reply = try self.element() {
            self.openBytes = self.open.isEmpty ? 0 : self.openBytes + reply.bytesExpected
            guard self.openBytes <= Self.bytesMax else { throw ParseError("an array in the reply is too long") }
            if case .header(let count) = reply {
                self.open.append((count, []))
                continue
            }
            while let last = self.open.indices.last {
                self.open[last].elements.append(reply)
                guard self.open[last].elements.count == self.open[last].count else { break }
                reply = .array(self.open.removeLast().elements)
            }
            if self.open.isEmpty { return reply }
        }
        return nil
    }

    private mutating func element() throws(ParseError) -> Reply? {
        if self.skipped > 0 {
            let count = min(self.skipped, self.rest.readableBytes)
            self.rest.moveReaderIndex(forwardBy: count)
            self.skipped -= count
            return self.skipped == 0 ? Self.tooLarge : nil
        }
        let start = self.rest.readerIndex
        guard var line = try self.line(), let kind: UInt8 = line.readInteger() else { return nil }
        switch (Unicode.Scalar(kind), Counter.number(line).map { Int($0) }) {
        case ("+", _): return .bulk(line)
        case ("-", _): return .error(String(buffer: line))
        case (":", let number?): return .count(number)
        case ("$", -1), ("*", -1): return .null
        case ("*", 0): return .array([])
        case ("*", let count?) where (1...Self.elementsMax).contains(count) && self.open.count < Self.depthMax:
            return .header(count)
        case ("$", let length?) where (0...Self.bytesMax).contains(length):
            if let bytes = self.rest.readSlice(length: length + 2)?.getSlice(at: 0, length: length) {
                return .bulk(bytes)
            }
            self.rest.moveReaderIndex(to: start)
            return nil
        case ("$", let length?) where (0..<Int.max - 2).contains(length):
            self.skipped = length + 2
            return try self.element()
        default: throw ParseError("the reply is not in the Redis protocol")
        }
    }
}
