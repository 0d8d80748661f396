import GyreBase
import GyreClient
import GyreMessages
import GyreReports
import HTTPTypes
import HummingbirdCore
import NIOCore

/// The path of a request to Riak's `/buckets/B/index/NAME/TERM` or `/buckets/B/index/NAME/FROM/TO`.
struct RiakIndexPath: Equatable {
    let bucket: BucketName
    let index: ByteBuffer
    let from: ByteBuffer
    /// Nil for a single term.
    let to: ByteBuffer?
}

/// Answers Riak's index queries. Unlike a page of a query, a response has all results, or exactly `max_results`.
struct RiakIndexRoute: Sendable {
    private let objects: ObjectRoutes
    private let first: QueryRequest
    private let resultsMax: Int
    private let timeout: TimeSpan
    private let writer: RiakIndexWriter

    init(_ path: RiakIndexPath, _ query: Query, objects: ObjectRoutes) throws(Refusal) {
        self.objects = objects
        self.first = try Self.request(for: path, continuation: try query.text("continuation"))
        self.resultsMax = try query.integer("max_results", in: 1...Int.max) ?? .max
        // The results are always sorted.
        _ = try query.flag("pagination_sort")
        // In Riak, 0 turns the timeout off. Here, it applies to each page of the query.
        let limits = objects.limits
        self.timeout =
            try query.text("timeout") == "0" ? limits.requestTimeoutMax : try query.timeout(limits) ?? .seconds(10)
        // Riak returns terms only for a range of terms.
        let showsTerms = try query.flag("return_terms") && path.to != nil && self.first.range.termIndex != nil
        self.writer = RiakIndexWriter(showsTerms: showsTerms, isStream: try query.flag("stream"))
    }

    /// The first page is read before the response starts, so that a failure can still set the status. If a later page
    /// fails, the response is cut short.
    func answer() async throws(Refusal) -> Answer {
        let firstPage = try await self.page(after: self.first.after, count: 0)
        var answer = Answer(.ok)
        answer.fields[.contentType] = self.writer.contentType
        answer.stream = { out in
            var page = firstPage
            var count = 0
            var text = self.writer.beginning
            while true {
                text += self.writer.part(page.rows, isFirst: count == 0)
                count += page.rows.count
                guard count < self.resultsMax, let last = page.last else { break }
                if !text.isEmpty { try await out.write(ByteBuffer(string: text)) }
                text = ""
                page = try await self.page(after: last, count: count)
            }
            // As in Riak, a full response has a continuation even if no result follows.
            let last = count == self.resultsMax ? page.rows.last : nil
            let continuation = last.map { self.first.cursor(at: self.first.range.position(of: $0.key, term: $0.term)) }
            try await out.write(ByteBuffer(string: text + self.writer.end(continuation, isEmpty: count == 0)))
            try await out.finish(nil)
        }
        return answer
    }

    private func page(after position: ByteBuffer?, count: Int) async throws(Refusal) -> QueryAnswer {
        var request = self.first
        request.after = position
        request.limit = min(self.resultsMax - count, QueryRequest.limitMax)
        return try await self.objects.page(request, self.timeout)
    }

    private static func request(for path: RiakIndexPath, continuation: String?) throws(Refusal) -> QueryRequest {
        var bounds = QueryBounds()
        if path.index != ByteBuffer(string: "$bucket") {
            bounds.index = path.index == IndexRange.keyIndex ? nil : path.index
            bounds.from = path.from
            bounds.to = path.to ?? path.from
        }
        do {
            var request = try QueryRequest(bucket: path.bucket.bytes, bounds, isReversed: false)
            request.keysOnly = true
            if let continuation, !continuation.isEmpty { try request.resume(at: continuation) }
            return request
        } catch { throw Refusal(error) }
    }
}

/// Encodes the results as one JSON document, or as a multipart stream with a document for each page.
private struct RiakIndexWriter: Sendable {
    /// A JSON document has no line breaks, so it cannot contain the boundary.
    private static let boundary = "gyre-index-results"

    let showsTerms: Bool
    let isStream: Bool

    var contentType: String { self.isStream ? "multipart/mixed; boundary=\(Self.boundary)" : "application/json" }
    var beginning: String { self.isStream ? "" : self.opening }
    private var opening: String { self.showsTerms ? "{\"results\":[" : "{\"keys\":[" }

    func part(_ rows: [QueryAnswer.Row], isFirst: Bool) -> String {
        guard !rows.isEmpty else { return "" }
        let items = rows.map { row in
            let key = JSONText.text(String(buffer: row.key))
            return (self.showsTerms ? .object([(String(buffer: row.term), key)]) : key).line
        }.joined(separator: ",")
        return self.isStream ? Self.framed(self.opening + items + "]}") : (isFirst ? "" : ",") + items
    }

    func end(_ continuation: String?, isEmpty: Bool) -> String {
        let field = continuation.map { "\"continuation\":\"\($0)\"" }
        guard self.isStream else { return "]" + (field.map { "," + $0 } ?? "") + "}\n" }
        let last = field.map { Self.framed("{\($0)}") } ?? (isEmpty ? Self.framed(self.opening + "]}") : "")
        return last + "\r\n--\(Self.boundary)--\r\n"
    }

    private static func framed(_ document: String) -> String {
        "\r\n--\(Self.boundary)\r\nContent-Type: application/json\r\n\r\n\(document)"
    }
}
