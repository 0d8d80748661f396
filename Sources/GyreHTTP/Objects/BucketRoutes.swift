import GyreBase
import GyreClient
import GyreMessages
import GyreReports
import GyreServer
import HTTPTypes
import HummingbirdCore
import NIOCore

/// The endpoints for bucket properties, key listings and bucket listings. Sendable.
struct BucketRoutes: Sendable {
    /// Returns the keys that the client is allowed to see.
    typealias Filter = @Sendable (_ keys: [ByteBuffer], _ bucket: ByteBuffer) -> [ByteBuffer]

    let objects: ObjectRoutes

    /// `GET /buckets/B/props`.
    func properties(of bucket: BucketName, _ query: Query) async throws(Refusal) -> Answer {
        let limits = self.objects.limits
        let (record, report) = try await self.show(bucket, try query.timeout(limits) ?? limits.requestTimeout)
        return Answer(json: BucketDocument.text(record, report))
    }

    /// `PUT /buckets/B/props`.
    func setProperties(of bucket: BucketName, _ body: ByteBuffer) async throws(Refusal) -> Answer {
        let document = try JSONBody.small(body)
        let (record, report) = try await self.show(bucket, self.changeTimeout)
        return try await self.apply(try BucketDocument.update(in: document, record, report), to: bucket)
    }

    /// `DELETE /buckets/B/props`.
    func resetProperties(of bucket: BucketName) async throws(Refusal) -> Answer {
        try await self.apply(BucketUpdate(BucketDocument.reset), to: bucket)
    }

    /// The timeout for each step of a change. The request as a whole has a deadline that is usually shorter.
    private var changeTimeout: TimeSpan { self.objects.limits.requestTimeoutMax }

    private func apply(_ update: BucketUpdate, to bucket: BucketName) async throws(Refusal) -> Answer {
        let changes: [BucketChange]
        do throws(GyreError) {
            changes = try await update.checkedChanges(of: bucket) { request throws(GyreError) in
                let sent = self.objects.local.submit(request, timeout: self.changeTimeout, trace: RequestTrace.current)
                let response = (try? await sent.get()) ?? .failed(.unexpectedResponse)
                if case .failed(let failure) = response { throw GyreError(failure, isRead: true) }
                return response
            }
        } catch {
            // HTTP has no way to force the change, so the advice is that of the command line.
            throw error.code == .badRequest ? .badRequest(error.message, try: error.commandHint) : Refusal(error)
        }
        if !changes.isEmpty { _ = try await self.objects.ask(.admin(.bucketSet(bucket, changes)), self.changeTimeout) }
        return Answer(.noContent)
    }

    /// `GET /buckets/B/keys`. With `withProperties`, the bucket's properties precede the keys.
    func keys(
        of bucket: BucketName, _ query: Query, _ visible: @escaping Filter, withProperties: Bool = false
    ) async throws(Refusal) -> Answer {
        let isStream: Bool
        switch try query.text("keys") {
        case "true": isStream = false
        case "stream": isStream = true
        default:
            throw .badRequest(
                "listing keys can be slow, so it must be requested explicitly",
                try: "add keys=true to the query, or keys=stream to get one JSON document per page")
        }
        let prefix = try Self.prefix(query)
        let properties = withProperties ? try await self.properties(of: bucket, query).body : ByteBuffer()
        return try await self.listing(
            ListRequest(bucket: bucket.bytes, prefix: prefix), "keys", isStream: isStream, query, behind: properties
        ) { visible($0, bucket.bytes) }
    }

    /// `GET /buckets`.
    func names(_ query: Query) async throws(Refusal) -> Answer {
        switch try query.text("buckets") {
        case "true": try await self.listing(ListRequest(bucket: nil), "buckets", isStream: false, query)
        case "stream": try await self.listing(ListRequest(bucket: nil), "buckets", isStream: true, query)
        default:
            throw .badRequest(
                "listing buckets reads every key, so it must be requested explicitly",
                try: "add buckets=true or buckets=stream to the query")
        }
    }

    /// Streams a listing page by page, so that it needs memory for only one page.
    ///
    /// The first page is fetched before the response starts, so that a failure can still set the HTTP status. If a
    /// later page fails, the response is cut short.
    private func listing(
        _ first: ListRequest, _ word: String, isStream: Bool, _ query: Query,
        behind document: ByteBuffer = ByteBuffer(),
        visible: @escaping @Sendable ([ByteBuffer]) -> [ByteBuffer] = { $0 }
    ) async throws(Refusal) -> Answer {
        let writer = ListingWriter(word: word, isStream: isStream, escapes: try Self.escapes(query), behind: document)
        let timeout = try query.timeout(self.objects.limits)
        let page = try await self.page(first, timeout: timeout)
        var answer = Answer(.ok)
        answer.fields[.contentType] = "application/json"
        answer.stream = { out in
            var writer = writer
            var page = page
            try await out.write(writer.begin())
            while true {
                if let part = writer.part(visible(page.names)) { try await out.write(part) }
                guard let next = page.next else { break }
                var request = first
                request.from = next
                page = try await self.page(request, timeout: timeout)
            }
            try await out.write(writer.end())
            try await out.finish(nil)
        }
        return answer
    }

    /// The `prefix` parameter, which restricts a listing to the keys that begin with it.
    static func prefix(_ query: Query) throws(Refusal) -> ByteBuffer {
        let prefix = query.bytes("prefix") ?? ByteBuffer()
        guard prefix.readableBytes <= ObjectName.keyBytesMax else {
            throw .badRequest("the prefix must be at most \(ObjectName.keyBytesMax) bytes long")
        }
        return prefix
    }

    func page(_ request: ListRequest, timeout: TimeSpan? = nil) async throws(Refusal) -> ListedNames {
        guard case .listed(let names) = try await self.objects.ask(.list(request), timeout ?? self.listTimeout) else {
            throw Refusal(.internalServerError, "failed", "the node sent an unexpected response")
        }
        return names
    }

    /// The default timeout for one page of a listing. It is long because the node may have to scan many keys of other buckets.
    private var listTimeout: TimeSpan { .seconds(10) }

    private static func escapes(_ query: Query) throws(Refusal) -> Bool {
        switch try query.text("encoding") {
        case nil: false
        case "percent": true
        case let text?:
            throw .badRequest("invalid encoding=\(text.prefix(40)): use encoding=percent, or omit the parameter")
        }
    }

    private func show(_ bucket: BucketName, _ timeout: TimeSpan) async throws(Refusal) -> (BucketRecord, BucketReport) {
        guard case .buckets(let report) = try await self.objects.ask(.admin(.bucketShow(bucket)), timeout),
            let record = report.buckets.first
        else { throw ObjectRoutes.unexpectedResponse }
        return (record, report)
    }
}
