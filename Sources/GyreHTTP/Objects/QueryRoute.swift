import GyreBase
import GyreClient
import GyreMessages
import GyreReports
import GyreServer
import HTTPTypes
import NIOCore

/// `GET /buckets/B/query`.
extension ObjectRoutes {
    func rows(of bucket: BucketName, _ query: Query) async throws(Refusal) -> Answer {
        var request = try Self.queryRequest(
            bucket, query, cursor: try query.text("cursor"), isReversed: try query.flag("reverse"))
        request.limit = try query.integer("limit", in: 1...QueryRequest.limitMax) ?? QueryRequest.defaultLimit
        request.keysOnly = try query.flag("keys_only")
        request.reads = try query.size("r")
        let page = try await self.page(request, try query.timeout(self.limits) ?? self.limits.requestTimeout)

        var document = ValuesDocument(at: self.local.clusterTime)
        document.append(raw: "{\"rows\":[")
        do { try document.append(rows: page.rows, of: request) } catch { throw Refusal(error) }
        document.append(raw: "],")
        document.append(fields: [("cursor", request.cursor(after: page).map(JSONText.text) ?? .null)])
        document.append(raw: "}\n")
        return Answer(confidential: document)
    }

    /// The request for the bounds in the parameters.
    static func queryRequest(
        _ bucket: BucketName, _ query: Query, cursor: String?, isReversed: Bool
    ) throws(Refusal) -> QueryRequest {
        do {
            let bounds = QueryBounds(
                index: query.bytes("index"), term: query.bytes("term"), prefix: query.bytes("prefix"),
                from: query.bytes("from"), to: query.bytes("to"))
            var request = try QueryRequest(bucket: bucket.bytes, bounds, isReversed: isReversed)
            if let cursor, !cursor.isEmpty { try request.resume(at: cursor) }
            return request
        } catch { throw Refusal(error) }
    }

    func page(_ request: QueryRequest, _ timeout: TimeSpan) async throws(Refusal) -> QueryAnswer {
        guard case .queried(let page) = try await self.ask(.query(request), timeout) else {
            throw Self.unexpectedResponse
        }
        return page
    }
}
