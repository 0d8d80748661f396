public import GyreBase
public import GyreCausality
public import NIOCore

/// A request for one page of the keys in a range of an ordered bucket (docs/internals/queries.md).
public struct QueryRequest: Hashable, Sendable {
    public static let limitMax = 1_000
    public static let defaultLimit = 100
    private static let checksumBytes = 8

    /// The range of the whole query, which is the same for all its pages.
    public let range: IndexRange
    /// The last position that the previous page has examined; nil for the first page.
    public var after: ByteBuffer?
    /// The maximum number of rows in the page.
    public var limit = Self.defaultLimit
    /// Whether the rows omit their records.
    public var keysOnly = false
    /// R.
    public var reads = QuorumSize.standard

    public init(_ range: IndexRange) { self.range = range }

    /// The first page of the keys that begin with `prefix` and lie between `from` and `to`, inclusive.
    public init(
        bucket: ByteBuffer, prefix: ByteBuffer?, from: ByteBuffer?, to: ByteBuffer?, isReversed: Bool
    ) throws(Failure) {
        for (name, bound) in [("prefix", prefix), ("from", from), ("to", to)] {
            guard bound?.readableBytes ?? 0 <= ObjectName.keyBytesMax else {
                throw .badRequest("the bound '\(name)' must be at most \(ObjectName.keyBytesMax) bytes long")
            }
        }
        guard to?.readableBytes != 0 else { throw .badRequest("the bound 'to' is empty, so no key would match") }
        self.init(
            IndexRange(
                keysOf: bucket, prefix: prefix ?? ByteBuffer(), from: from ?? ByteBuffer(), to: to,
                isReversed: isReversed))
        if let objection = self.objection { throw objection }
    }

    /// Why no node can serve the request; nil if it is valid.
    public var objection: Failure? {
        guard OrderedBucket.isName(self.range.bucket), self.range.bucket.readableBytes <= ObjectName.bucketBytesMax,
            self.range.index == IndexRange.keyIndex
        else {
            return .badRequest(
                "a query needs an ordered bucket, whose name ends in '\(OrderedBucket.suffix)' and is at most "
                    + "\(ObjectName.bucketBytesMax) bytes long")
        }
        guard (1...Self.limitMax).contains(self.limit) else {
            return .badRequest("the limit of a page must be 1 to \(Self.limitMax) rows, not \(self.limit)")
        }
        return nil
    }

    /// The part of the range that earlier pages have not examined.
    public var rest: IndexRange { self.after.map(self.range.after) ?? self.range }

    /// A name that has the same owners as the range, or nil if the range may span several groups.
    public var routingName: ObjectName? {
        self.range.groupTokens.flatMap { _ in try? ObjectName(bucket: self.range.bucket, key: self.range.lower) }
    }

    // MARK: - Cursors

    /// The cursor for the page after `answer`, or nil if that was the last. It is safe in URLs and command lines.
    public func cursor(after answer: QueryAnswer) -> String? {
        guard let position = answer.last else { return nil }
        var bytes = position
        bytes.writeInteger(self.checksum(of: position))
        // The letter keeps a cursor from beginning with a dash, which a command line would take for an option.
        return "q" + Base64.encode(bytes, Base64.safeAlphabet)
    }

    /// Continues after the page that returned `cursor`.
    public mutating func resume(at cursor: String) throws(Failure) {
        guard cursor.first == "q", cursor.utf8.count <= 2 * IndexRange.positionBytesMax,
            var bytes = Base64.decode(String(cursor.dropFirst())).map({ ByteBuffer(bytes: $0) }),
            bytes.readableBytes > Self.checksumBytes,
            let position = bytes.readSlice(length: bytes.readableBytes - Self.checksumBytes),
            bytes.readInteger() == self.checksum(of: position), position.readableBytes <= ObjectName.keyBytesMax
        else {
            throw .badRequest(
                "the cursor is invalid or belongs to another query; "
                    + "use it with the bucket, bounds and direction of the page that returned it")
        }
        self.after = position
    }

    private func checksum(of position: ByteBuffer) -> UInt64 {
        let range = self.range
        return [range.bucket, range.index, range.lower, range.upper ?? ByteBuffer(), position]
            .reduce(range.isReversed ? 1 : 0) { StableHash.xxh3($1, seed: $0) }
    }
}

/// One page of a query.
public struct QueryAnswer: Hashable, Sendable {
    public struct Row: Hashable, Sendable {
        public let key: ByteBuffer
        /// The encoded `Siblings` that a get returns, without the values of collections. Empty with `keysOnly`.
        public let record: ByteBuffer

        public init(key: ByteBuffer, record: ByteBuffer) {
            self.key = key
            self.record = record
        }

        public func decoded(in bucket: ByteBuffer) throws(Failure) -> (name: ObjectName, siblings: Siblings) {
            guard let name = try? ObjectName(bucket: bucket, key: self.key),
                let siblings = try? Siblings(encoded: self.record)
            else { throw .unexpectedResponse }
            return (name, siblings)
        }
    }

    public var rows: [Row]
    /// The last position that the page has examined; nil if the range has no more.
    public var last: ByteBuffer?

    public init(rows: [Row], last: ByteBuffer?) {
        self.rows = rows
        self.last = last
    }

    /// The size of the keys and records.
    public var bytes: Int { self.rows.reduce(0) { $0 + $1.key.readableBytes + $1.record.readableBytes } }
}
