public import NIOCore

/// A Redis glob pattern. `*` matches any bytes, `?` matches one byte, `[a-c]` and `[^a-c]` match one byte of a set, and
/// `\` escapes the next byte.
///
/// Matching backtracks only to the last star, so it takes at most pattern length times text length steps. Only the
/// parts between two stars can be that expensive. Matching runs on the event loop, so the number of steps is also
/// limited.
public struct GlobPattern: Sendable {
    /// The maximum length of a pattern, which equals that of a key.
    public static let bytesMax = 4_096
    /// The step limit for matching one page of names or one message. It corresponds to a few hundredths of a second.
    static let stepsMax = 32 << 20
    /// The error for a match that exceeds the step limit.
    static let tooCostly = ReplyError(limit: "ERR the pattern takes too long to match; use a shorter pattern")

    /// The element values for `*` and `?`. Lower values are literal bytes, and sets are numbered from `firstSet`.
    private static let many: UInt16 = 256
    private static let any: UInt16 = 257
    private static let firstSet: UInt16 = 258

    /// A set of bytes, stored as a bitmap.
    private struct ByteSet {
        private var words: (UInt64, UInt64, UInt64, UInt64) = (0, 0, 0, 0)

        mutating func insert(_ bytes: ClosedRange<UInt8>) {
            func bits(from first: Int) -> UInt64 {
                ~(UInt64.max << max(0, Int(bytes.upperBound) + 1 - first)) & .max
                    << max(0, Int(bytes.lowerBound) - first)
            }
            self.words = (
                self.words.0 | bits(from: 0), self.words.1 | bits(from: 64), self.words.2 | bits(from: 128),
                self.words.3 | bits(from: 192)
            )
        }

        mutating func invert() { self.words = (~self.words.0, ~self.words.1, ~self.words.2, ~self.words.3) }

        func contains(_ byte: UInt8) -> Bool {
            let word =
                switch byte >> 6 {
                case 0: self.words.0
                case 1: self.words.1
                case 2: self.words.2
                default: self.words.3
                }
            return word >> UInt64(byte & 63) & 1 == 1
        }
    }

    private var elements: [UInt16] = []
    private var sets: [ByteSet] = []
    /// The index of the element after the last star, or 0 if there is no star.
    private var tail = 0
    /// The literal prefix of every text that matches.
    public let prefix: ByteBuffer

    /// Throws if the pattern is longer than `bytesMax`. Any other byte string is a valid pattern.
    static func check(_ pattern: ByteBuffer) throws(ReplyError) {
        guard pattern.readableBytes > Self.bytesMax else { return }
        throw ReplyError(
            limit: "ERR a pattern must be at most \(Self.bytesMax) bytes long, not \(pattern.readableBytes)")
    }

    /// Compiles a pattern.
    public init(_ pattern: ByteBuffer) throws(ReplyError) {
        try Self.check(pattern)
        let bytes = Array(pattern.readableBytesView)
        self.prefix = ByteBuffer(bytes: bytes.prefix { !"*?[\\".utf8.contains($0) })
        self.elements.reserveCapacity(bytes.count)
        var place = 0
        while place < bytes.count {
            let byte = bytes[place]
            place += 1
            switch byte {
            case UInt8(ascii: "*"):
                if self.elements.last != Self.many { self.elements.append(Self.many) }
                self.tail = self.elements.count
            case UInt8(ascii: "?"): self.elements.append(Self.any)
            case UInt8(ascii: "["):
                self.elements.append(Self.firstSet + UInt16(self.sets.count))
                self.sets.append(Self.set(in: bytes, at: &place))
            case UInt8(ascii: "\\") where place < bytes.count:
                self.elements.append(UInt16(bytes[place]))
                place += 1
            default: self.elements.append(UInt16(byte))
            }
        }
    }

    /// Returns an upper bound of the memory that the compiled pattern uses.
    static func keptBytes(of pattern: ByteBuffer) -> Int {
        pattern.withUnsafeReadableBytes { bytes in
            3 * bytes.count + 2 * MemoryLayout<ByteSet>.size * bytes.count { $0 == UInt8(ascii: "[") }
        }
    }

    /// Parses a set after its opening bracket. An unclosed set extends to the end of the pattern.
    private static func set(in bytes: [UInt8], at place: inout Int) -> ByteSet {
        var set = ByteSet()
        let isNegated = place < bytes.count && bytes[place] == UInt8(ascii: "^")
        if isNegated { place += 1 }
        while place < bytes.count, bytes[place] != UInt8(ascii: "]") {
            if bytes[place] == UInt8(ascii: "\\"), place + 1 < bytes.count { place += 1 }
            let low = bytes[place]
            if place + 2 < bytes.count, bytes[place + 1] == UInt8(ascii: "-"), bytes[place + 2] != UInt8(ascii: "]") {
                let high = bytes[place + 2]
                set.insert(min(low, high)...max(low, high))
                place += 3
            } else {
                set.insert(low...low)
                place += 1
            }
        }
        place = min(place + 1, bytes.count)
        if isNegated { set.invert() }
        return set
    }

    /// Whether every text matches.
    public var matchesAll: Bool { self.elements == [Self.many] }

    /// Whether all of `text` matches. There is no step limit, so `text` must be no longer than a key.
    public func matches(_ text: ByteBuffer) -> Bool {
        var steps = Int.max
        return self.matches(text, within: &steps) == true
    }

    /// Returns the names that match, or nil if matching exceeds the step limit.
    public func filter(_ names: [ByteBuffer]) -> [ByteBuffer]? {
        if self.matchesAll { return names }
        var found: [ByteBuffer] = []
        var steps = Self.stepsMax
        for name in names {
            guard let isMatch = self.matches(name, within: &steps) else { return nil }
            if isMatch { found.append(name) }
        }
        return found
    }

    /// Whether all of `text` matches, or nil if `steps` runs out. The steps taken are subtracted from `steps`.
    func matches(_ text: ByteBuffer, within steps: inout Int) -> Bool? {
        var left = steps
        defer { steps = left }
        return text.withUnsafeReadableBytes { text in
            // The elements after the last star can match only at the end of the text.
            let end = text.count - (self.elements.count - self.tail)
            guard end == 0 || end > 0 && self.tail > 0 else { return false }
            var (place, index) = (0, 0)
            // The backtracking point: the element after the latest star, and the end of the text that the star has
            // consumed.
            var star: (place: Int, index: Int)?
            while place < self.elements.count {
                guard left > 0 else { return nil }
                left -= 1
                let element = self.elements[place]
                if element == Self.many {
                    place += 1
                    if place == self.tail { (star, index) = (nil, end) } else { star = (place, index) }
                } else if place >= self.tail || index < end, self.matches(text[index], element) {
                    place += 1
                    index += 1
                } else if let last = star, index < end {
                    star = (last.place, last.index + 1)
                    (place, index) = (last.place, last.index + 1)
                } else {
                    return false
                }
            }
            return true
        }
    }

    private func matches(_ byte: UInt8, _ element: UInt16) -> Bool {
        element < Self.firstSet
            ? element == byte || element == Self.any : self.sets[Int(element - Self.firstSet)].contains(byte)
    }
}
