public import GyreBase
public import GyreCausality
public import NIOCore

/// What a client selects in a query. All bounds are inclusive, and a row must satisfy each.
public struct QueryBounds: Hashable, Sendable {
    /// The secondary index to whose terms the bounds apply. Without one, they apply to the keys.
    public var index: ByteBuffer?
    public var term: ByteBuffer?
    public var prefix: ByteBuffer?
    public var from: ByteBuffer?
    public var to: ByteBuffer?

    public init(
        index: ByteBuffer? = nil, term: ByteBuffer? = nil, prefix: ByteBuffer? = nil, from: ByteBuffer? = nil,
        to: ByteBuffer? = nil
    ) {
        self.index = index
        self.term = term
        self.prefix = prefix
        self.from = from
        self.to = to
    }

    fileprivate func range(in bucket: ByteBuffer, isReversed: Bool) throws(IndexError) -> IndexRange {
        guard self.to?.readableBytes != 0 else { throw IndexError("the bound 'to' is empty, so nothing would match") }
        guard let name = self.index else { return try self.keyRange(in: bucket, isReversed: isReversed) }
        let index = try IndexName(name.readableBytesView)
        guard !index.isInteger || self.prefix == nil else {
            throw IndexError("the terms of the index \(index) are integers, so it cannot be queried by prefix")
        }
        let prefix = try self.prefix.map(index.sortable) ?? ByteBuffer()
        var range = IndexRange(
            bucket: bucket, termIndex: index, lower: prefix, upper: prefix.afterPrefix, isReversed: isReversed)
        let term = try self.term.map(index.term)
        try range.narrow(fromTerm: term, to: term)
        try range.narrow(fromTerm: self.from, to: self.to)
        return range
    }

    private func keyRange(in bucket: ByteBuffer, isReversed: Bool) throws(IndexError) -> IndexRange {
        guard self.term == nil else { throw IndexError("a query for a term needs the name of its index") }
        for (name, bound) in [("prefix", self.prefix), ("from", self.from), ("to", self.to)] {
            guard bound?.readableBytes ?? 0 <= ObjectName.keyBytesMax else {
                throw IndexError("the bound '\(name)' must be at most \(ObjectName.keyBytesMax) bytes long")
            }
        }
        return IndexRange(
            keysOf: bucket, prefix: self.prefix ?? ByteBuffer(), from: self.from ?? ByteBuffer(), to: self.to,
            isReversed: isReversed)
    }
}

/// A request for one page of a range in an ordered bucket or a secondary index (docs/internals/queries.md).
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

    /// The first page of the rows within `bounds`.
    public init(bucket: ByteBuffer, _ bounds: QueryBounds, isReversed: Bool) throws(Failure) {
        let range: IndexRange
        do { range = try bounds.range(in: bucket, isReversed: isReversed) } catch {
            throw .badRequest(error.description)
        }
        self.init(range)
        if let objection = self.objection { throw objection }
    }

    /// Why no node can serve the request; nil if it is valid.
    public var objection: Failure? {
        guard (1...ObjectName.bucketBytesMax).contains(self.range.bucket.readableBytes) else {
            return .badRequest("a bucket name must be 1 to \(ObjectName.bucketBytesMax) bytes long")
        }
        guard self.range.termIndex != nil || OrderedBucket.isName(self.range.bucket) else {
            return .badRequest(
                "a query of keys needs an ordered bucket, whose name ends in '\(OrderedBucket.suffix)'; "
                    + "in other buckets, only a secondary index can be queried")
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
    public func cursor(after answer: QueryAnswer) -> String? { answer.last.map(self.cursor(at:)) }

    /// The cursor for the rows after a position.
    public func cursor(at position: ByteBuffer) -> String {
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
            bytes.readInteger() == self.checksum(of: position), position.readableBytes <= IndexRange.positionBytesMax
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

extension Failure {
    /// Redis commands would drop the terms of the values that they change.
    public static var termsInDatabase: Failure {
        .badRequest("a Redis database cannot have secondary indexes; use another bucket")
    }
}

/// One page of a query.
public struct QueryAnswer: Hashable, Sendable {
    public struct Row: Hashable, Sendable {
        public let key: ByteBuffer
        /// The canonical text of the term; empty in a range of keys.
        public let term: ByteBuffer
        /// The encoded `Siblings` that a get returns, without the values of collections. Empty with `keysOnly`.
        public let record: ByteBuffer

        public init(key: ByteBuffer, term: ByteBuffer = ByteBuffer(), record: ByteBuffer) {
            self.key = key
            self.term = term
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
