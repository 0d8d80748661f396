import Dispatch
import NIOCore
import NIOHTTP1
import Testing

@testable import GyreS3

/// Requests, connections and retries.
@Suite struct TransferTests {
    private static let hello = Answer.reply(200, body: "hello")

    private func read(_ answers: [Answer], range: Range<UInt64>? = nil) throws -> String {
        try String(buffer: MockStore(answers).use { try $0.get("key", range: range) })
    }

    @Test func requestsShareOneConnection() throws {
        let store = try MockStore([.stored, Self.hello, .error(404, "NoSuchKey"), .reply(204), .stored])
        let client = try store.client()
        let body = ByteBuffer(bytes: (0..<200_000).map { UInt8($0 % 251) })
        #expect(try client.put("a b", body) == "1")
        #expect(try client.get("a b") == ByteBuffer(string: "hello"))
        #expect(try client.size(of: "missing") == nil)
        try client.delete("a b")
        try client.put("empty", ByteBuffer())
        let requests = store.requests
        let isIntact = requests[0].body == body
        let isChunked = requests.contains { $0.head.headers.contains(name: "transfer-encoding") }
        #expect(requests.map(\.head.method.rawValue) == ["PUT", "GET", "GET", "DELETE", "PUT"])
        #expect(requests[0].head.uri == "/backups/a%20b")
        #expect(requests[4].head.headers["content-length"] == ["0"])
        #expect(isIntact)
        #expect(!isChunked)
        #expect(store.connectionCount == 1)
    }

    @Test func severalThreadsShareAClient() throws {
        let store = try MockStore([.stored])
        let client = try store.client(attempts: 1)
        DispatchQueue.concurrentPerform(iterations: 100) { number in
            #expect(failure { try client.put("\(number)", ByteBuffer(string: "/backups/\(number)")) } == nil)
        }
        let matching = store.requests.filter { String(buffer: $0.body) == $0.head.uri }
        #expect(Set(matching.map(\.head.uri)).count == 100)
    }

    @Test func temporaryFailuresAreRetriedWithTheSameBody() throws {
        let failures: [Answer] = [
            .error(500, "InternalError"), .error(503, "SlowDown"), .error(400, "RequestTimeout"),
            .error(400, "BadDigest"), .reply(429), .reply(502, body: "<html>Bad Gateway</html>"), .hangUp,
        ]
        for first in failures {
            let store = try MockStore([first, .stored])
            _ = try store.use { try $0.put("key", ByteBuffer(string: "data")) }
            #expect(store.requests.map { String(buffer: $0.body) } == ["data", "data"])
        }
    }

    @Test func retriesEndAfterTheConfiguredAttempts() throws {
        let store = try MockStore([.error(503, "SlowDown")])
        let error = try #require(failure { try store.use(attempts: 4) { try $0.delete("key") } })
        #expect(error.kind == .unreachable)
        #expect(error.description.hasPrefix("cannot delete s3://backups/key at \(store.endpoint) after 4 attempts: "))
        #expect(store.requests.count == 4)
    }

    @Test func aClosedKeepAliveConnectionCostsNoAttempt() throws {
        let store = try MockStore([Self.hello, .hangUp, Self.hello])
        let client = try store.client(attempts: 1)
        _ = try client.get("key")
        #expect(try client.get("key") == ByteBuffer(string: "hello"))
        #expect(store.requests.count == 3)
    }

    @Test func aTruncatedBodyIsNeverReturned() throws {
        let replies = [
            Answer.head(200, headers: ["Content-Length: 5"]) + "hel",
            Answer.head(200, headers: ["Transfer-Encoding: chunked"]) + "3\r\nhel\r\n",
            "HTTP/1.1 200 OK\r\nContent-Le",
        ]
        for reply in replies {
            let truncated = Answer(pieces: [reply], closes: true)
            #expect(try self.read([truncated, Self.hello]) == "hello")
            #expect(failure { try self.read([truncated]) }?.kind == .unreachable)
        }
    }

    @Test func aRangeEndsWhereTheObjectDoes() throws {
        #expect(try self.read([.reply(206, headers: ["Content-Range: bytes 1-2/5"], body: "el")], range: 1..<3) == "el")
        #expect(try self.read([.reply(206, headers: ["Content-Range: bytes 3-4/5"], body: "lo")], range: 3..<9) == "lo")
        #expect(try self.read([.error(416, "InvalidRange")], range: 5..<9) == "")
        #expect(try self.read([.hangUp], range: 5..<5) == "")
    }

    @Test func aWrongRangeIsRefused() {
        for range in ["bytes 0-1/5", "bytes 1-1/5", "bytes 1-2/0", "bytes 2-1/5", "nonsense"] {
            let answer = Answer.reply(206, headers: ["Content-Range: \(range)"], body: "el")
            #expect(failure { try self.read([answer], range: 1..<3) }?.kind == .other)
        }
        let short = Answer.reply(206, headers: ["Content-Range: bytes 1-2/5"], body: "e")
        #expect(failure { try self.read([short], range: 1..<3) }?.kind == .unreachable)
    }

    @Test func aServerMayIgnoreTheRange() throws {
        #expect(try self.read([Self.hello], range: 1..<3) == "el")
        #expect(try self.read([Self.hello], range: 3..<9) == "lo")
        // The rest of this object never arrives, and is not needed.
        let huge = Answer(pieces: [Answer.head(200, headers: ["Content-Length: 9000000000"]), "he", "llo"])
        #expect(try self.read([huge], range: 3..<4) == "l")
        #expect(try MockStore([huge]).use { try $0.size(of: "key") } == 9_000_000_000)
    }

    @Test func sizeTellsAMissingObjectFromAMissingBucket() throws {
        func size(_ answer: Answer) throws -> UInt64? { try MockStore([answer]).use { try $0.size(of: "key") } }
        #expect(try size(.reply(206, headers: ["Content-Range: bytes 0-0/5"], body: "h")) == 5)
        #expect(try size(.error(416, "InvalidRange")) == 0)
        #expect(try size(.error(404, "NoSuchKey")) == nil)
        #expect(failure { try size(.error(404, "NoSuchBucket")) }?.kind == .settings)
        #expect(failure { try size(.reply(404, body: "Not Found")) }?.kind == .other)
    }

    @Test func aRefusalIsReadBeforeTheBodyHasBeenSent() throws {
        let body = ByteBuffer(repeating: 7, count: 8 << 20)
        for closes in [false, true] {
            var refusal = Answer.error(403, "AccessDenied")
            refusal.isEarly = true
            refusal.closes = closes
            let store = try MockStore([refusal, .stored], readPause: .milliseconds(20))
            let client = try store.client(attempts: 1)
            #expect(failure { try client.put("key", body) }?.kind == .denied)
            try client.put("key", ByteBuffer(string: "data"))
            #expect(store.connectionCount == 2)
        }
    }

    @Test func anUploadNeedsTheConfirmationOfAStore() throws {
        var early = Answer.stored
        early.isEarly = true
        let hasty = try MockStore([early], readPause: .milliseconds(20))
        #expect(
            failure { try hasty.use { try $0.put("key", ByteBuffer(repeating: 7, count: 8 << 20)) } }?.kind == .other)
        let webServer = try MockStore([Self.hello])
        #expect(failure { try webServer.use { try $0.put("key", ByteBuffer(string: "data")) } }?.kind == .other)
    }

    @Test func aStalledStoreFails() throws {
        let halfReply = Answer(pieces: [Answer.head(200, headers: ["Content-Length: 5"]) + "hel"])
        for answer in [Answer.silence, halfReply] {
            let store = try MockStore([answer])
            let client = try store.client(attempts: 2, stallTimeout: .milliseconds(100))
            let error = try #require(failure { try client.get("key") })
            #expect(error.description.contains("\(store.endpoint) after 2 attempts: the store made no progress"))
        }
    }

    /// Both transfers last longer than the timeout.
    @Test func aSlowStoreDoesNotFail() throws {
        let pieces = [Answer.head(200, headers: ["Content-Length: 50"])] + Array(repeating: "x", count: 50)
        let source = try MockStore([Answer(pieces: pieces, pauseBetweenPieces: .milliseconds(50))])
        let sink = try MockStore([.stored], readPause: .milliseconds(10))
        let reader = try source.client(attempts: 1, stallTimeout: .seconds(2))
        let writer = try sink.client(attempts: 1, stallTimeout: .seconds(2))
        #expect(try reader.get("key").readableBytes == 50)
        try writer.put("key", ByteBuffer(repeating: 7, count: 16 << 20))
        #expect(source.requests.count == 1)
        #expect(sink.requests.map(\.body.readableBytes) == [16 << 20])
    }

    @Test func oversizedRepliesAreRefused() throws {
        let announced = Answer(pieces: [Answer.head(200, headers: ["Content-Length: 9000000000"])])
        let object = try #require(failure { try self.read([announced]) })
        #expect(object.description.contains("larger than the limit of 1024 MiB"))
        let megabyte = String(repeating: "x", count: 1 << 20)
        let endless = Answer(pieces: [Answer.head(200, headers: [])] + Array(repeating: megabyte, count: 9))
        let page = try #require(failure { try MockStore([endless]).use { try $0.list(prefix: "") } })
        #expect(page.description.contains("larger than the limit of 8 MiB"))
    }

    @Test func anEmptyKeyNeverAddressesTheBucket() throws {
        let store = try MockStore([.reply(204)])
        #expect(failure { try store.use { try $0.delete("") } }?.kind == .settings)
        #expect(store.requests.isEmpty)
    }
}
