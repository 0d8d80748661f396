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
        // A browser that connects again asks for the same address, and names the last event.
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
                do {
                    if let first { try await Self.write(first, to: &out, channel) }
                    while let event = try await follower.next() { try await Self.write(event, to: &out, channel) }
                } catch let error as GyreError {
                    try await out.write(ByteBuffer(string: "event: failed\ndata: \(error.json.line)\n\n"))
                }
                try await out.finish(nil)
            }
        } catch { throw Refusal(error) }
        return answer
    }

    /// Writes the same document as `FeedEvent.json`, whose fields other readers may share.
    private static func write(
        _ event: Follower.Event, to out: inout any ResponseBodyWriter, _ channel: any Channel
    ) async throws {
        // The event holds the memory that is counted for its fields.
        defer { withExtendedLifetime(event) {} }
        let word: String
        var fields = EncodedJSON()
        switch event.kind {
        case .changed(let change):
            word = change.word
            fields = await change.fields()
        case .listAnew: word = FeedEvent.Kind.listAnew.word
        case .position(let nodes):
            word = FeedEvent.Kind.position(waitsFor: nodes).word
            fields.append(fields: FeedEvent.Kind.position(waitsFor: nodes).fields)
        }
        var buffer = ByteBuffer(string: "event: \(word)\nid: \(event.token)\ndata: {\"event\":\"\(word)\"")
        if fields.storedBytes > 0 { buffer.writeString(",") }
        for index in 0..<fields.chunkCount {
            if buffer.readableBytes >= MemoryBudget.shortAnswerBytes {
                try await out.write(buffer)
                buffer = ByteBuffer()
                // The next write waits for a slow client only if the channel has seen this one. Waiting for the
                // channel's loop also lets other requests use this thread.
                try await channel.eventLoop.submit {}.get()
            }
            buffer.writeBytes(fields.chunk(at: index))
        }
        buffer.writeString(",\"token\":\"\(event.token)\"}\n\n")
        try await out.write(buffer)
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
