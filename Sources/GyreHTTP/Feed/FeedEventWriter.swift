import GyreClient
import GyreReports
import HummingbirdCore
import NIOCore

/// Writes server-sent events to one connection, no faster than its client reads them.
struct FeedEventWriter {
    private static let chunkBytes = 64 << 10

    private let channel: any Channel
    /// The bytes written since the channel's loop last caught up.
    private var unseenBytes = 0

    init(_ channel: any Channel) { self.channel = channel }

    /// Writes the same document as `FeedEvent.json`, whose fields other readers may share.
    mutating func write(_ event: FeedFollower<EncodedChange>.Event, to out: inout any ResponseBodyWriter) async throws {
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
            if buffer.readableBytes >= Self.chunkBytes {
                try await self.send(buffer, to: &out)
                buffer = ByteBuffer()
            }
            buffer.writeBytes(fields.chunk(at: index))
        }
        buffer.writeString(",\"token\":\"\(event.token)\"}\n\n")
        try await self.send(buffer, to: &out)
    }

    private mutating func send(_ buffer: ByteBuffer, to out: inout any ResponseBodyWriter) async throws {
        try await out.write(buffer)
        self.unseenBytes += buffer.readableBytes
        guard self.unseenBytes >= Self.chunkBytes else { return }
        // A write waits for a slow client only if the channel has seen the earlier writes. Waiting for the channel's
        // loop also lets other requests use this thread.
        try await self.channel.eventLoop.submit {}.get()
        self.unseenBytes = 0
    }
}
