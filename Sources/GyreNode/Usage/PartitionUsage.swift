public import GyreBase
import GyreCausality
import GyreMessages
public import GyreStorage
import NIOCore

/// The totals of a group of records.
public struct Usage: Hashable, Sendable {
    /// The number of keys that a read would find, and the number of those that have a TTL.
    public var (keys, expiring) = (0, 0)
    /// The size of the names and records. Expired records count until they are collected.
    public var bytes = 0
    /// The sum of the tokens of the counted keys, which serves as a checksum of the set of keys.
    public var mark: UInt64 = 0

    public init() {}

    public mutating func add(_ other: Usage) {
        (self.keys, self.expiring) = (self.keys + other.keys, self.expiring + other.expiring)
        (self.bytes, self.mark) = (self.bytes + other.bytes, self.mark &+ other.mark)
    }

    /// Adds a key to the totals, or subtracts it if `sign` is -1.
    mutating func count(_ token: Token, expires: Bool, sign: Int) {
        self.keys += sign
        if expires { self.expiring += sign }
        self.mark = sign > 0 ? self.mark &+ token.rawValue : self.mark &- token.rawValue
    }
}

/// One of the largest keys.
public struct LargeKey: Sendable {
    /// The key's name, copied so that it does not retain a larger buffer.
    public let name: ObjectName
    /// Its size and type.
    public let footprint: Footprint
}

/// The totals of one partition for each bucket, and the partition's largest keys.
struct PartitionUsage: Sendable {
    /// The limits per partition, which keep the total memory within tens of MiB for any number of partitions.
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

    /// The totals of one bucket. The row with the empty name is shared by all buckets that exceed the limit on rows.
    struct Row: Sendable {
        let bucket: ByteBuffer
        var usage = Usage()
    }

    /// A record that has siblings, at least one of which expires (`Footprint.hasMixedEnds`). Its size is included in
    /// its bucket's `Row`, but whether it counts as a key is decided at query time.
    struct Mixed: Sendable {
        let bucket: ByteBuffer
        let token: Token
        let end: UInt64
        let endByRules: UInt64
    }

    /// The rows, sorted by bucket. A row is removed when it has no bytes.
    var rows: [Row] = []
    /// The number of pages of `RestoreNote`s. The rows count them as keys, because a listing finds them.
    var restoreNotes = 0
    /// The `Mixed` records, by digest.
    var mixed: [UInt64: Mixed] = [:]
    /// The largest keys, in descending order of size.
    var largest: [LargeKey] = []
    /// The size of the largest record that did not fit in `largest`. Records below `Footprint.largeBytes` are ignored.
    var floor: UInt32 = 0
    /// Whether a record did not fit in `mixed`, and whether a record could not be read. Either makes the counts wrong.
    var (hasOverflowed, hasUnreadable) = (false, false)

    var isExact: Bool { !self.hasOverflowed && !self.hasUnreadable }

    // MARK: - Changes

    /// Counts a record. `isOver` means that its only version has expired.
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

    /// Reverses `add`, except that `largest` is not updated.
    mutating func remove(_ name: ObjectName, _ footprint: Footprint, _ digest: UInt64, isOver: Bool) {
        guard let row = self.row(of: name.bucket) else { return }
        self.count(name, footprint, isOver: isOver, in: row, sign: -1)
        if footprint.hasMixedEnds { self.mixed[digest] = nil }
        if self.rows[row].usage.bytes <= 0 { self.rows.remove(at: row) }
    }

    /// Stops counting the record with `digest` as a key, because the scan of the expiry index has reached it.
    mutating func expire(_ name: ObjectName, _ digest: UInt64) {
        guard self.mixed[digest] == nil, let row = self.row(of: name.bucket) else { return }
        self.rows[row].usage.count(name.token, expires: true, sign: -1)
        self.unrank(name)
    }

    private static let notesBucket = ByteBuffer(string: RestoreNoteKeys.bucket)

    var hasNotesBucket: Bool { self.search(Self.notesBucket).isFound || self.restoreNotes > 0 }

    private mutating func count(_ name: ObjectName, _ footprint: Footprint, isOver: Bool, in row: Int, sign: Int) {
        if name.bucket == Self.notesBucket, RestoreNote.isPage(name) { self.restoreNotes += sign }
        self.rows[row].usage.bytes += sign * (Int(footprint.bytes) + name.bucket.readableBytes + name.key.readableBytes)
        guard !isOver, !footprint.hasMixedEnds else { return }
        self.rows[row].usage.count(name.token, expires: footprint.end != .max, sign: sign)
    }

    // MARK: - Rows

    /// The index of the row that would contain the records of `bucket`, or nil if there is none.
    func row(of bucket: ByteBuffer) -> Int? {
        let (index, isFound) = self.search(bucket)
        if isFound { return index }
        return self.isCrowded && !Self.isDatabase(bucket) ? 0 : nil
    }

    private var isCrowded: Bool { self.rows.first?.bucket.readableBytes == 0 }

    /// Whether `bucket` is a Redis database, which always gets its own row.
    private static func isDatabase(_ bucket: ByteBuffer) -> Bool { SiblingRule.standard(of: bucket) == .lastWriteWins }

    private mutating func rowToGrow(_ bucket: ByteBuffer, _ limits: Limits) -> Int {
        // If a shared row exists, it may already contain records of this bucket, so it is used.
        if let row = self.row(of: bucket) { return row }
        // The name is copied, because a slice would retain the whole message that contained it.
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

    // MARK: - The largest keys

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
    /// A copy that has its own memory, and therefore does not retain a larger buffer.
    var copied: ObjectName {
        let (bucket, key) = (self.bucket.readableBytesView, self.key.readableBytesView)
        return (try? ObjectName(bucket: ByteBuffer(bytes: bucket), key: ByteBuffer(bytes: key))) ?? self
    }
}
