import GyreBase
import GyreClient
import GyreMessages
import GyreReports
import GyreServer
import HTTPTypes
import HummingbirdCore
import NIOCore

/// `GET /v1/changes`: the change feed as server-sent events. Sendable.
struct FeedRoute: Sendable {
    private typealias Follower = FeedFollower<EncodedChange>

    let objects: ObjectRoutes
    let access: HTTPAccess
    let encoder: FeedEncoder

    func answer(
        _ bucket: BucketName?, _ query: Query, _ request: Request, for requester: Requester, _ channel: any Channel
    ) async throws(Refusal) -> Answer {
        // A reconnecting browser requests the original URL again, so `Last-Event-ID` has precedence over `from`.
        let given = try query.text("from")
        let token = HTTPField.Name("Last-Event-ID").flatMap { request.headers[$0] } ?? given
        let prefix = try BucketRoutes.prefix(query)
        let isKeyOnly = try query.flag("keys_only")
        let ask: FeedAsk = { request throws(GyreError) in try await self.ask(request, for: requester, channel) }
        let read: Follower.Read = { key, isAhead throws(GyreError) in
            try await self.encoder.read(isAhead: isAhead) { () async throws(GyreError) -> KeyChange in
                try await KeyChange(reading: key, isKeyOnly: isKeyOnly, ask: ask) { _ in
                    self.objects.local.clusterTime
                }
            }
        }
        var answer = Answer(.ok)
        answer.fields[.contentType] = "text/event-stream"
        answer.fields[.cacheControl] = "no-store"
        do throws(GyreError) {
            var follower = try Follower(bucket: bucket, prefix: prefix, from: token, ask: ask, read: read)
            let first = try await follower.next()
            answer.stream = { [follower] out in
                var follower = follower
                var writer = FeedEventWriter(channel)
                do {
                    if let first { try await writer.write(first, to: &out) }
                    while let event = try await follower.next() { try await writer.write(event, to: &out) }
                } catch let error as GyreError {
                    try await out.write(ByteBuffer(string: "event: failed\ndata: \(error.json.line)\n\n"))
                }
                try await out.finish(nil)
            }
        } catch { throw Refusal(error) }
        return answer
    }

    private func ask(
        _ request: ClientRequest, for requester: Requester, _ channel: any Channel
    ) async throws(GyreError) -> ClientResponse {
        if let reason = self.access.refusal(ofFeed: request, by: requester, channel) {
            throw GyreError(Failure.denied(reason))
        }
        guard !self.access.server.isStopping,
            let response = try? await self.objects.local.submit(request, timeout: .seconds(5), trace: nil).get()
        else {
            throw GyreError(.closed, "the node is shutting down", try: "resume from the last feed token on any node")
        }
        if case .failed(let failure) = response { throw GyreError(failure, isRead: true) }
        return self.access.delivered(feed: response, to: requester, channel)
    }
}
