import NIOCore

extension Collection {
    /// The write that brought a member.
    struct Origin: Comparable, Sendable {
        let time: HybridTime
        let dot: Dot

        static func < (a: Origin, b: Origin) -> Bool { (a.time, a.dot) < (b.time, b.dot) }
    }

    enum Content: Equatable, Sendable {
        case bytes(ByteBuffer)
        /// A number, with what the write that is being made adds to it.
        indirect case count(Counter, adding: Int64)
    }

    struct Member: Keyed {
        let outline: UInt128
        let key: ByteBuffer
        var content: Content
        /// When it ends, in milliseconds since 1970.
        var end: UInt64?
        /// Nil for the write that is being made.
        var origin: Origin?
        /// What other sides have made of the same key at the same time, and earlier by date; in their order.
        var rivals: [Member]?

        init(key: ByteBuffer, content: Content, end: UInt64? = nil, origin: Origin? = nil) {
            (self.outline, self.key, self.content, self.end, self.origin) = (key.outline, key, content, end, origin)
        }

        func precedes(_ other: Member) -> Bool {
            guard self.outline == other.outline else { return self.outline < other.outline }
            let order = Collection.order(self.key, other.key)
            guard order == 0 else { return order < 0 }
            guard let origin = self.origin else { return false }
            return other.origin.map { origin < $0 } ?? true
        }

        /// The later of several values; increments that came about on several sides add up.
        var value: ByteBuffer {
            if case .bytes(let value) = self.content { return value }
            let (counter, added) = self.sum
            return ByteBuffer(string: String((counter.value ?? 0) &+ added))
        }

        /// Whether it or a rival is a number.
        var hasNumber: Bool {
            if case .count = self.content { true } else { self.rivals?.contains(where: \.hasNumber) ?? false }
        }

        func isLive(at now: UInt64) -> Bool { self.end.map { $0 > now } ?? true }

        /// What the numbers among it and its rivals come to.
        var sum: (counter: Counter, adding: Int64) {
            var (counter, added) = (Counter(), Int64(0))
            if case .count(let existing, let adding) = self.content { (counter, added) = (existing, adding) }
            for case .count(let known, _) in (self.rivals ?? []).lazy.map(\.content) { counter.join(known) }
            return (counter, added)
        }

        /// About how many bytes it is stored in.
        @inline(__always)
        var bytes: Int {
            let content = if case .bytes(let value) = self.content { value.readableBytes } else { 48 }
            return 16 + self.key.readableBytes + content + (self.rivals.map(Self.bytes(of:)) ?? 0)
        }

        @inline(never)
        private static func bytes(of rivals: [Member]) -> Int { rivals.reduce(0) { $0 + $1.bytes } }
    }
}

extension [Collection.Member] {
    /// Appends one that comes next in order; the last becomes its rival if that has the same key.
    mutating func gather(_ member: consuming Collection.Member) {
        if !self.isEmpty, self[self.count - 1].outline == member.outline, self[self.count - 1].key == member.key {
            var last = self.removeLast()
            var rivals = last.rivals.take() ?? []
            rivals.append(last)
            member.rivals = rivals
        }
        self.append(member)
    }
}

extension ByteBuffer {
    /// The first sixteen bytes as a number, with zeros behind fewer.
    var outline: UInt128 {
        var bits: UInt128 = 0
        self.withUnsafeReadableBytes { bytes in
            Swift.withUnsafeMutableBytes(of: &bits) {
                $0.copyMemory(from: UnsafeRawBufferPointer(rebasing: bytes.prefix(16)))
            }
        }
        return UInt128(bigEndian: bits)
    }
}
