package import GyreBase
import GyreCausality
import GyreMessages
package import GyreStorage
import NIOCore

/// What some records come to. Pure value.
package struct Usage: Hashable, Sendable {
    /// The keys that a read would find, and those of them that have a TTL.
    package var (keys, expiring) = (0, 0)
    /// The bytes of names and records; what has expired counts until it is collected.
    package var bytes = 0
    /// The sum of the tokens of `keys`.
    package var mark: UInt64 = 0

    /// That of nothing.
    package init() {}

    /// Adds up.
    package mutating func add(_ other: Usage) {
        (self.keys, self.expiring) = (self.keys + other.keys, self.expiring + other.expiring)
        (self.bytes, self.mark) = (self.bytes + other.bytes, self.mark &+ other.mark)
    }

    /// One key more, or with a `sign` of -1 one less.
    mutating func count(_ token: Token, expires: Bool, sign: Int) {
        self.keys += sign
        if expires { self.expiring += sign }
        self.mark = sign > 0 ? self.mark &+ token.rawValue : self.mark &- token.rawValue
    }
}

/// A key among the largest.
package struct LargeKey: Sendable {
    /// Its name, in memory of its own.
    package let name: ObjectName
    /// Its size and type.
    package let footprint: Footprint
}

/// What the records of one partition come to, by bucket, and the largest of them. Pure value.
struct PartitionUsage: Sendable {
    /// How much one partition may keep, so that all together stay within some tens of MiB whatever Q is.
    struct Limits: Sendable {
        let buckets: Int
        let mixed: Int
        let largest: Int

        init(partitionCount: Int) {
            self.buckets = min(1_024, max(4, 262_144 / partitionCount))
            self.mixed = max(4, 262_144 / partitionCount)
            self.largest = min(128, max(1, 4_096 / partitionCount))
        }
    }

    /// The records of one bucket; the empty name stands for all that had no room for their own.
    struct Row: Sendable {
        let bucket: ByteBuffer
        var usage = Usage()
    }

    /// A record with `hasMixedEnds`. Its row has its bytes; whether it is a key is decided when somebody asks.
    struct Mixed: Sendable {
        let bucket: ByteBuffer
        let token: Token
        let end: UInt64
        let endByRules: UInt64
    }

    /// Sorted by bucket; none without bytes.
    var rows: [Row] = []
    /// By digest.
    var mixed: [UInt64: Mixed] = [:]
    /// The largest first.
    var largest: [LargeKey] = []
    /// No record that is missing from `largest` has more bytes than this, or than `Footprint.largeBytes`.
    var floor: UInt32 = 0
    /// Whether a record had no room in `mixed`, and whether one could not be read. Either makes the counts wrong.
    var (hasOverflowed, hasUnreadable) = (false, false)

    var isExact: Bool { !self.hasOverflowed && !self.hasUnreadable }

    // MARK: - Changes

    /// Counts a record. With `isOver` its only version has expired.
    mutating func add(_ name: ObjectName, _ footprint: Footprint, _ digest: UInt64, isOver: Bool, _ limits: Limits) {
        let row = self.rowToGrow(name.bucket, limits)
        self.count(name, footprint, isOver: isOver, in: row, sign: 1)
        if footprint.hasMixedEnds {
            if self.mixed.count < limits.mixed {
                self.mixed[digest] = Mixed(
                    bucket: self.rows[row].bucket, token: name.token, end: footprint.end,
                    endByRules: footprint.endByRules)
            } else {
                self.hasOverflowed = true
            }
        }
        if footprint.bytes >= Footprint.largeBytes, !isOver, name.bucket != SegmentID.bucket {
            self.rank(name, footprint, limits)
        }
    }

    /// Takes back what `add` did, but for `largest`.
    mutating func remove(_ name: ObjectName, _ footprint: Footprint, _ digest: UInt64, isOver: Bool) {
        guard let row = self.row(of: name.bucket) else { return }
        self.count(name, footprint, isOver: isOver, in: row, sign: -1)
        if footprint.hasMixedEnds { self.mixed[digest] = nil }
        if self.rows[row].usage.bytes <= 0 { self.rows.remove(at: row) }
    }

    /// The index of endings has come to the record with `digest`.
    mutating func expire(_ name: ObjectName, _ digest: UInt64) {
        guard self.mixed[digest] == nil, let row = self.row(of: name.bucket) else { return }
        self.rows[row].usage.count(name.token, expires: true, sign: -1)
        self.unrank(name)
    }

    private mutating func count(_ name: ObjectName, _ footprint: Footprint, isOver: Bool, in row: Int, sign: Int) {
        self.rows[row].usage.bytes += sign * (Int(footprint.bytes) + name.bucket.readableBytes + name.key.readableBytes)
        guard !isOver, !footprint.hasMixedEnds else { return }
        self.rows[row].usage.count(name.token, expires: footprint.end != .max, sign: sign)
    }

    // MARK: - Rows

    /// The row that has the records of `bucket`, if any may.
    func row(of bucket: ByteBuffer) -> Int? {
        let (index, isFound) = self.search(bucket)
        if isFound { return index }
        return self.isCrowded && !Self.isDatabase(bucket) ? 0 : nil
    }

    private var isCrowded: Bool { self.rows.first?.bucket.readableBytes == 0 }

    /// A Redis database always has a row of its own.
    private static func isDatabase(_ bucket: ByteBuffer) -> Bool { SiblingRule.standard(of: bucket) == .lastWriteWins }

    private mutating func rowToGrow(_ bucket: ByteBuffer, _ limits: Limits) -> Int {
        // As long as there is a shared row, it may have records of this bucket.
        if let row = self.row(of: bucket) { return row }
        // A slice would keep the whole message alive that brought it.
        let hasRoom = self.rows.count < limits.buckets || Self.isDatabase(bucket)
        let name = hasRoom ? ByteBuffer(bytes: bucket.readableBytesView) : ByteBuffer()
        let index = self.search(name).index
        self.rows.insert(Row(bucket: name), at: index)
        return index
    }

    private func search(_ bucket: ByteBuffer) -> (index: Int, isFound: Bool) {
        var (low, high) = (0, self.rows.count)
        while low < high {
            let middle = (low + high) / 2
            if self.rows[middle].bucket == bucket { return (middle, true) }
            if Self.precedes(self.rows[middle].bucket, bucket) { low = middle + 1 } else { high = middle }
        }
        return (low, false)
    }

    static func precedes(_ a: ByteBuffer, _ b: ByteBuffer) -> Bool {
        a.withUnsafeReadableBytes { a in b.withUnsafeReadableBytes { a.lexicographicallyPrecedes($0) } }
    }

    // MARK: - The largest

    var hasLargeCollection: Bool { self.largest.contains { $0.footprint.isLargeCollection } }

    func isLargeCollection(_ name: ObjectName) -> Bool {
        self.largest.contains { $0.footprint.isLargeCollection && $0.name == name }
    }

    mutating func unrank(_ name: ObjectName) {
        guard let index = self.largest.firstIndex(where: { $0.name == name }) else { return }
        self.largest.remove(at: index)
    }

    private mutating func rank(_ name: ObjectName, _ footprint: Footprint, _ limits: Limits) {
        if self.largest.count >= limits.largest, let least = self.largest.last?.footprint.bytes {
            self.floor = max(self.floor, min(least, footprint.bytes))
            guard footprint.bytes > least else { return }
            self.largest.removeLast()
        }
        let index = self.largest.firstIndex { $0.footprint.bytes < footprint.bytes } ?? self.largest.count
        self.largest.insert(LargeKey(name: name.copied, footprint: footprint), at: index)
    }
}

extension ObjectName {
    /// The same in memory of its own.
    var copied: ObjectName {
        let (bucket, key) = (self.bucket.readableBytesView, self.key.readableBytesView)
        return (try? ObjectName(bucket: ByteBuffer(bytes: bucket), key: ByteBuffer(bytes: key))) ?? self
    }
}
