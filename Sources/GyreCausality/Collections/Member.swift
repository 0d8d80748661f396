import NIOCore

extension Collection {
    /// The write that added a member.
    struct Origin: Comparable, Sendable {
        let time: HybridTime
        let dot: Dot

        static func < (a: Origin, b: Origin) -> Bool { (a.time, a.dot) < (b.time, b.dot) }
    }

    enum Content: Equatable, Sendable {
        case bytes(ByteBuffer)
        /// A counter, and the increment that the write in progress adds to it.
        indirect case count(Counter, adding: Int64)
    }

    struct Member: Keyed {
        let outline: UInt128
        let key: ByteBuffer
        var content: Content
        /// The member's expiry, in milliseconds since 1970.
        var end: UInt64?
        /// Nil for a member of the write in progress.
        var origin: Origin?
        /// Concurrent values of the same key that have earlier timestamps, sorted by origin.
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

        /// The visible value. The latest concurrent value wins, and concurrent increments are summed.
        var value: ByteBuffer {
            if case .bytes(let value) = self.content { return value }
            let (counter, added) = self.sum
            return ByteBuffer(string: String((counter.value ?? 0) &+ added))
        }

        /// Whether this member or one of its concurrent values is a counter.
        var hasNumber: Bool {
            if case .count = self.content { true } else { self.rivals?.contains(where: \.hasNumber) ?? false }
        }

        func isLive(at now: UInt64) -> Bool { self.end.map { $0 > now } ?? true }

        /// The joined counters of this member and its concurrent values, and the pending increment.
        var sum: (counter: Counter, adding: Int64) {
            var (counter, added) = (Counter(), Int64(0))
            if case .count(let existing, let adding) = self.content { (counter, added) = (existing, adding) }
            for case .count(let known, _) in (self.rivals ?? []).lazy.map(\.content) { counter.join(known) }
            return (counter, added)
        }

        /// The approximate encoded size.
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
    /// Appends the next member in sort order. If the last member has the same key, it moves into `member.rivals`.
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
    /// The first 16 bytes as a big-endian integer, padded with trailing zeros.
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
