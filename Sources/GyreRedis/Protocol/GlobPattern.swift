package import NIOCore

/// Patterns as Redis has them: `*` for any bytes, `?` for one, `[a-c]` and `[^a-c]` for one of a set, `\` before a byte that
/// means itself. Pure value.
///
/// Matching goes back to the last star only, so it takes at most pattern times text steps, and so many only for what stands between two
/// stars; all are taken on the event loop, so there is a bound to them as well.
package struct GlobPattern: Sendable {
    /// The longest pattern; no key is longer either.
    package static let bytesMax = 4_096
    /// Steps that matching one page of names, or one message, may take; a few hundredths of a second.
    static let stepsMax = 32 << 20
    /// The refusal where they are not enough.
    static let tooCostly = ReplyError(limit: "ERR the pattern takes too long to match; use a shorter pattern")

    /// The elements that are no bytes; those of sets follow.
    private static let many: UInt16 = 256
    private static let any: UInt16 = 257
    private static let firstSet: UInt16 = 258

    /// Which of the 256 bytes are in a set.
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
    /// The place behind the last star; 0 without one.
    private var tail = 0
    /// What every text that matches begins with.
    package let prefix: ByteBuffer

    /// Refuses one of more than `bytesMax` bytes; anything else is a pattern.
    static func check(_ pattern: ByteBuffer) throws(ReplyError) {
        guard pattern.readableBytes > Self.bytesMax else { return }
        throw ReplyError(
            limit: "ERR a pattern must be at most \(Self.bytesMax) bytes long, not \(pattern.readableBytes)")
    }

    /// Reads a pattern.
    package init(_ pattern: ByteBuffer) throws(ReplyError) {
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

    /// The most memory that a pattern takes once it is read.
    static func keptBytes(of pattern: ByteBuffer) -> Int {
        pattern.withUnsafeReadableBytes { bytes in
            3 * bytes.count + 2 * MemoryLayout<ByteSet>.size * bytes.count { $0 == UInt8(ascii: "[") }
        }
    }

    /// Reads a set, whose bracket was read. One that is not closed ends with the pattern.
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
    package var matchesAll: Bool { self.elements == [Self.many] }

    /// Whether all of `text` matches, which is no longer than a key.
    package func matches(_ text: ByteBuffer) -> Bool {
        var steps = Int.max
        return self.matches(text, within: &steps) == true
    }

    /// Those of `names` that match; nil when it would take too long to tell.
    package func filter(_ names: [ByteBuffer]) -> [ByteBuffer]? {
        if self.matchesAll { return names }
        var found: [ByteBuffer] = []
        var steps = Self.stepsMax
        for name in names {
            guard let isMatch = self.matches(name, within: &steps) else { return nil }
            if isMatch { found.append(name) }
        }
        return found
    }

    /// Whether all of `text` matches; nil when so many steps are not enough. Leaves those that it has not taken.
    func matches(_ text: ByteBuffer, within steps: inout Int) -> Bool? {
        var left = steps
        defer { steps = left }
        return text.withUnsafeReadableBytes { text in
            // What follows the last star has one place only.
            let end = text.count - (self.elements.count - self.tail)
            guard end == 0 || end > 0 && self.tail > 0 else { return false }
            var (place, index) = (0, 0)
            // Where the last star was, and how much it has taken so far.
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
