public import NIOCore

/// A range of positions in one sorted index of a bucket, and the direction in which it is read.
///
/// Positions sort bytewise. In the index `keyIndex`, the position of an object is its key. `IndexName` describes the
/// positions in a secondary index.
public struct IndexRange: Hashable, Sendable {
    /// The name of the index that has the keys of an ordered bucket.
    public static var keyIndex: ByteBuffer { ByteBuffer(staticString: "$key") }
    public static let positionBytesMax = IndexName.termBytesMax + 1 + ObjectName.keyBytesMax

    public var bucket: ByteBuffer
    /// The secondary index; nil for the keys of an ordered bucket.
    public var termIndex: IndexName?
    /// The first position in the range.
    public var lower: ByteBuffer
    /// The first position after the range; nil if the range has no end.
    public var upper: ByteBuffer?
    public var isReversed: Bool

    public init(bucket: ByteBuffer, termIndex: IndexName?, lower: ByteBuffer, upper: ByteBuffer?, isReversed: Bool) {
        self.bucket = bucket
        self.termIndex = termIndex
        self.lower = lower
        self.upper = upper
        self.isReversed = isReversed
    }

    /// The keys that begin with `prefix` and lie between `from` and `to`, inclusive.
    public init(keysOf bucket: ByteBuffer, prefix: ByteBuffer, from: ByteBuffer, to: ByteBuffer?, isReversed: Bool) {
        self.init(
            bucket: bucket, termIndex: nil, lower: prefix, upper: prefix.afterPrefix, isReversed: isReversed)
        self.raiseLower(to: from)
        if let to { self.lowerUpper(to: to.successor) }
    }

    /// The name under which the index is stored.
    public var index: ByteBuffer { self.termIndex?.bytes ?? Self.keyIndex }

    /// Narrows a range of a secondary index to the terms between `from` and `to`, inclusive.
    public mutating func narrow(fromTerm from: ByteBuffer?, to: ByteBuffer?) throws(IndexError) {
        guard let index = self.termIndex else { return }
        if let from { self.raiseLower(to: try index.sortable(from)) }
        // The zero byte that ends a term sorts before this one, and every longer term sorts after it.
        if let to { self.lowerUpper(to: ByteBuffer(bytes: Array(buffer: try index.sortable(to)) + [1])) }
    }

    /// The term and the key of a position; nil if it is malformed. In a range of keys, the term is empty.
    public func parts(of position: ByteBuffer) -> (term: ByteBuffer, key: ByteBuffer)? {
        guard let index = self.termIndex else { return (ByteBuffer(), position) }
        return index.parts(of: position)
    }

    /// The inverse of `parts(of:)`.
    public func position(of key: ByteBuffer, term: ByteBuffer) -> ByteBuffer {
        self.termIndex?.position(of: term, key: key) ?? key
    }

    public var isEmpty: Bool { self.upper.map { !self.lower.precedes($0) } ?? false }

    public func contains(_ position: ByteBuffer) -> Bool {
        !position.precedes(self.lower) && self.upper.map(position.precedes) ?? true
    }

    /// Whether a scan of the range reaches `position` before `other`.
    public func reaches(_ position: ByteBuffer, before other: ByteBuffer) -> Bool {
        self.isReversed ? other.precedes(position) : position.precedes(other)
    }

    /// The part of the range that a scan reaches after `position`.
    public func after(_ position: ByteBuffer) -> IndexRange {
        var rest = self
        if self.isReversed { rest.lowerUpper(to: position) } else { rest.raiseLower(to: position.successor) }
        return rest
    }

    /// The tokens of the group that contains the whole range; nil if the range may span several groups.
    public var groupTokens: ClosedRange<Token>? {
        guard self.termIndex == nil, let upper = self.upper else { return nil }
        let bytes = self.lower.readableBytesView
        let groupEnd = bytes.firstIndex(of: OrderedBucket.separator).flatMap { ByteBuffer(bytes[...$0]).afterPrefix }
        guard !(groupEnd ?? self.lower.successor).precedes(upper) else { return nil }
        return OrderedBucket.tokens(ofGroupOf: self.lower, in: self.bucket)
    }

    private mutating func raiseLower(to position: ByteBuffer) {
        if self.lower.precedes(position) { self.lower = position }
    }

    private mutating func lowerUpper(to position: ByteBuffer) {
        if self.upper.map(position.precedes) ?? true { self.upper = position }
    }
}

/// An entry of a sorted index. It makes its object a candidate for a query.
public struct IndexEntry: Hashable, Sendable {
    /// The size classes of records: 1 KiB to 4 GiB.
    public static let sizeClasses: ClosedRange<UInt8> = 10...32
    /// The entry for the key of a record up to this size contains a copy of the record.
    public static let recordBytesMax = 1 << 10

    public let position: ByteBuffer
    /// The record has at most 2 to the power of this many bytes. A query thereby knows the memory that a read needs.
    public let sizeClass: UInt8
    /// The hash of the copy of the record; 0 if the entry has none.
    public let digest: UInt64
    /// The copy of the record; nil if the entry has none, or if an owner has sent only its digest.
    public let record: ByteBuffer?

    /// An entry without a copy. An invalid `sizeClass` is replaced by the nearest valid one.
    public init(position: ByteBuffer, sizeClass: UInt8, digest: UInt64 = 0) {
        self.position = position
        self.sizeClass = min(max(sizeClass, Self.sizeClasses.lowerBound), Self.sizeClasses.upperBound)
        self.digest = digest
        self.record = nil
    }

    /// An entry with a copy of a record that has at most `recordBytesMax` bytes.
    public init(position: consuming ByteBuffer, record: consuming ByteBuffer) {
        self.position = position
        self.sizeClass = Self.sizeClasses.lowerBound
        self.digest = StableHash.xxh3(record)
        self.record = record
    }
}

/// The first entries of an `IndexRange`, in the direction of the range.
public struct IndexPage: Hashable, Sendable {
    /// The maximum number of entries that may be requested.
    public static let entriesMax = 1_000

    public var entries: [IndexEntry]
    /// Whether the range has more entries.
    public var isCutOff: Bool

    public init(entries: [IndexEntry], isCutOff: Bool) {
        self.entries = entries
        self.isCutOff = isCutOff
    }

    /// Removes the copies of records, and their digests unless `keepsDigests` is true.
    public mutating func dropRecords(keepsDigests: Bool) {
        self.entries = self.entries.map {
            IndexEntry(position: $0.position, sizeClass: $0.sizeClass, digest: keepsDigests ? $0.digest : 0)
        }
    }
}

extension ByteBuffer {
    /// Whether the readable bytes sort before those of `other`.
    public func precedes(_ other: ByteBuffer) -> Bool {
        self.withUnsafeReadableBytes { bytes in other.withUnsafeReadableBytes { bytes.lexicographicallyPrecedes($0) } }
    }

    /// The first byte string after all that begin with this one; nil if there is none.
    public var afterPrefix: ByteBuffer? {
        var bytes = Array(buffer: self)
        while bytes.last == .max { bytes.removeLast() }
        return bytes.popLast().map { ByteBuffer(bytes: bytes + [$0 + 1]) }
    }

    /// The first byte string after this one.
    fileprivate var successor: ByteBuffer { ByteBuffer(bytes: Array(buffer: self) + [0]) }
}
