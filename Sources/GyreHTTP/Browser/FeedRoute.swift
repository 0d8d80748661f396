import GyreBase
package import GyreClient
import GyreMessages
package import GyreReports
import GyreServer
import HTTPTypes
import HummingbirdCore
import NIOCore

/// `GET /v1/changes`: the change feed as server-sent events. Sendable.
struct FeedRoute: Sendable {
    let objects: ObjectRoutes
    let access: HTTPAccess

    func answer(
        _ bucket: BucketName?, _ query: Query, _ request: Request, for requester: Requester, _ channel: any Channel
    ) async throws(Refusal) -> Answer {
        // A browser that connects again asks for the same address, and names the last event.
        let given = try query.text("from")
        let token = HTTPField.Name("Last-Event-ID").flatMap { request.headers[$0] } ?? given
        let prefix = try BucketRoutes.prefix(query)
        var answer = Answer(.ok)
        (answer.fields[.contentType], answer.fields[.cacheControl]) = ("text/event-stream", "no-store")
        do throws(GyreError) {
            var events = try ChangeFeed(bucket: bucket, prefix: prefix, from: token) { request throws(GyreError) in
                try await self.ask(request, for: requester, channel)
            } clock: { _ in
                self.objects.local.clusterTime
            }.makeAsyncIterator()
            let first = try await events.next()
            answer.stream = { [events] out in
                var (events, next) = (events, first)
                do {
                    while let event = next {
                        try await out.write(
                            ByteBuffer(string: "event: \(event.word)\nid: \(event.token)\ndata: \(event.json.line)\n\n")
                        )
                        next = try await events.next()
                    }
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

extension FeedEvent {
    /// What has happened, for people and programs.
    package var word: String {
        switch self.kind {
        case .changed(let change): change.isDeleted ? "deleted" : "changed"
        case .listAnew: "list_anew"
        case .position: "position"
        }
    }

    /// For programs; a key is shown as by `/v1/key`, but whole.
    package var json: JSONText {
        var fields: [(String, JSONText)] = []
        switch self.kind {
        case .listAnew: break
        case .position(let nodes): fields = [("waits_for", .list(nodes.map(JSONText.text)))]
        case .changed(let change):
            let document = KeyDocument(
                name: change.name, siblings: change.shown, from: 0, now: change.readAt, isWhole: true)
            if !change.isLongList, case .object(let all)? = try? document.json {
                fields = all
            } else {
                let reason = change.isLongList ? "long_list" : "unreadable"
                fields = [
                    JSONText.field("bucket", change.name.bucket), JSONText.field("key", change.key),
                    ("left_out", .text(reason)),
                ]
            }
        }
        return .object([("event", .text(self.word))] + fields + [("token", .text(self.token))])
    }
}
