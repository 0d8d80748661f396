import GyreBase
import GyreCausality
package import GyreMessages
public import NIOCore

/// A range of keys in an ordered bucket, whose name ends in `@ordered`, or a range of terms in a secondary index.
///
/// A range of keys within one group, such as `prefix: "s7/"`, involves only the owners of that group. Any other range
/// involves every node.
public struct Query: Hashable, Sendable {
    /// The bucket to read.
    public var bucket: String
    /// The secondary index to read. The bounds then apply to its terms, and the rows sort by term and key.
    public var index: String?
    /// The only term to return.
    public var term: IndexTerm?
    /// Only keys or terms that begin with these bytes are returned.
    public var prefix: ByteBuffer?
    /// The lowest key or term to return. An integer is written in decimal.
    public var from: ByteBuffer?
    /// The highest key or term to return.
    public var to: ByteBuffer?
    /// Whether the rows come in descending order.
    public var reverse: Bool
    /// For `page(of:cursor:)`, the most rows in the page: 1 to 1,000, or 100 if nil. For `rows(of:)`, the most rows in
    /// all, or no limit if nil.
    public var limit: Int?
    /// Whether the rows omit their contexts and siblings.
    public var keysOnly: Bool
    /// R: the number of owners that must respond for each row.
    public var reads: ReplicaCount
    /// The time limit of each page; nil for the client's default.
    public var timeout: Duration?

    /// Creates a query with bounds that are text. To use binary bounds, set the properties.
    public init(
        bucket: String, index: String? = nil, term: IndexTerm? = nil, prefix: String? = nil, from: String? = nil,
        to: String? = nil, reverse: Bool = false,
        limit: Int? = nil, keysOnly: Bool = false, reads: ReplicaCount = .standard, timeout: Duration? = nil
    ) {
        self.bucket = bucket
        self.index = index
        self.term = term
        self.prefix = prefix.map { ByteBuffer(string: $0) }
        self.from = from.map { ByteBuffer(string: $0) }
        self.to = to.map { ByteBuffer(string: $0) }
        self.reverse = reverse
        self.limit = limit
        self.keysOnly = keysOnly
        self.reads = reads
        self.timeout = timeout
    }

    /// The request for a page of at most `limit` rows.
    package func request(limit: Int, cursor: String?) throws(GyreError) -> QueryRequest {
        do throws(Failure) {
            let bounds = QueryBounds(
                index: self.index.map { ByteBuffer(string: $0) }, term: self.term?.bytes, prefix: self.prefix,
                from: self.from, to: self.to)
            var request = try QueryRequest(bucket: ByteBuffer(string: self.bucket), bounds, isReversed: self.reverse)
            request.limit = limit
            request.keysOnly = self.keysOnly
            request.reads = self.reads.size
            if let cursor { try request.resume(at: cursor) }
            if let objection = request.objection { throw objection }
            return request
        } catch { throw GyreError(error) }
    }
}

/// One key that a query has found.
public struct QueryRow: Hashable, Sendable {
    /// The key as it is stored.
    public let keyBytes: ByteBuffer
    /// The term by which the key was found; nil in a range of keys. A key has one row for each matching term.
    public let term: IndexTerm?
    /// The same result as a get of the key, except that the value of a collection is empty. Nil with `keysOnly`.
    public let result: GetResult?

    /// The key as text. Bytes that are not UTF-8 are replaced.
    public var key: String { String(buffer: self.keyBytes) }
    /// The causal context for a put or delete that replaces the siblings. Nil with `keysOnly`.
    public var context: CausalContext? { self.result?.context }
    /// The values of the key. Empty with `keysOnly`.
    public var siblings: [Sibling] { self.result?.siblings ?? [] }
}

/// One page of a query.
public struct QueryPage: Hashable, Sendable {
    /// The rows in the order of the query. There may be fewer than the limit, or none, even if more pages follow.
    public let rows: [QueryRow]
    /// The cursor for the next page; nil after the last page. It works on any node, and does not expire.
    public let cursor: String?
}

/// The rows of a query. It fetches the next page when the current one is exhausted.
public struct QueryRows: AsyncSequence, Sendable {
    /// The type of error that a query throws.
    public typealias Failure = GyreError

    let client: GyreClient
    let query: Query

    /// Creates an iterator that starts at the first row.
    public func makeAsyncIterator() -> Iterator { Iterator(self) }

    /// Iterates over the rows of a query.
    public struct Iterator: AsyncIteratorProtocol {
        /// See `QueryRows.Failure`.
        public typealias Failure = GyreError

        private let source: QueryRows
        private var rows: ArraySlice<QueryRow> = []
        private var cursor: String?
        private var rowsLeft: Int
        private var isLast = false

        init(_ source: QueryRows) {
            self.source = source
            self.rowsLeft = source.query.limit ?? .max
        }

        /// Returns the next row, or nil after the last one. After an error, the next call repeats the failed page.
        public mutating func next() async throws(GyreError) -> QueryRow? {
            while self.rows.isEmpty, !self.isLast {
                var query = self.source.query
                query.limit = Swift.min(self.rowsLeft, QueryRequest.limitMax)
                let page = try await self.source.client.page(of: query, cursor: self.cursor)
                self.rows = page.rows[...]
                self.cursor = page.cursor
                self.rowsLeft -= page.rows.count
                self.isLast = page.cursor == nil || self.rowsLeft == 0
            }
            return self.rows.popFirst()
        }
    }
}

extension GyreClient {
    /// Returns one page of a query. Continue with its cursor until that is nil.
    ///
    /// Each row is a quorum read. With the default quorums, the pages have every key that exists throughout the query,
    /// once and in order. They are not a snapshot.
    ///
    /// - Throws: `GyreError`. Its code is `unavailable` if fewer than R owners of the range are reachable, and
    ///   `badRequest` if the bounds are invalid or the cursor belongs to another query.
    public func page(of query: Query, cursor: String? = nil) async throws(GyreError) -> QueryPage {
        let request = try query.request(limit: query.limit ?? QueryRequest.defaultLimit, cursor: cursor)
        let answer = try await self.answer(to: request, timeout: query.timeout)
        var rows: [QueryRow] = []
        for row in answer.rows {
            var result: GetResult?
            if !query.keysOnly {
                guard let (name, siblings) = try? row.decoded(in: request.range.bucket) else {
                    throw Self.unexpectedResponse
                }
                result = GetResult(shown: siblings, of: name, decoder: self.decoder)
            }
            let term = request.range.termIndex.map { IndexTerm(row.term, of: $0) }
            rows.append(QueryRow(keyBytes: row.key, term: term, result: result))
        }
        return QueryPage(rows: rows, cursor: request.cursor(after: answer))
    }

    /// Returns all rows of a query, up to its limit. They are fetched one page at a time, as by `page(of:cursor:)`.
    public func rows(of query: Query) -> QueryRows { QueryRows(client: self, query: query) }

    package func answer(to request: QueryRequest, timeout: Duration? = nil) async throws(GyreError) -> QueryAnswer {
        guard case .queried(let answer) = try await self.call(.query(request), timeout: timeout) else {
            throw Self.unexpectedResponse
        }
        return answer
    }
}
