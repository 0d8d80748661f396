import GyreClient
import GyreReports
import HummingbirdCore
import NIOCore

/// Writes server-sent events to one connection, no faster than its client reads them.
struct FeedEventWriter {
    private var writer: PacedWriter

    init(_ channel: any Channel) { self.writer = PacedWriter(channel) }

    /// Writes one event. The output equals `FeedEvent.json`, but reuses the encoded fields that readers share.
    mutating func write(_ event: FeedFollower<EncodedChange>.Event, to out: inout any ResponseBodyWriter) async throws {
        // Keep the event alive, because its fields count in the memory budget only while it exists.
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
            if buffer.readableBytes >= PacedWriter.chunkBytes {
                try await self.writer.send(buffer, to: &out)
                buffer = ByteBuffer()
            }
            buffer.writeBytes(fields.chunk(at: index))
        }
        buffer.writeString(",\"token\":\"\(event.token)\"}\n\n")
        try await self.writer.send(buffer, to: &out)
    }
}
