import NIOCore
import NIOHTTP1
import NIOPosix
import Synchronization

@testable import GyreS3

/// Made-up credentials.
enum Example {
    static let accessKey = "GYREEXAMPLEKEYID0001"
    static let secret = "q7Zr/0vXw+Lk2mN9pT4sYb8cHd1fJg6aEu3iOy5R"
    static let token = "Tk9/aW+session0token=="

    static func settings(_ variables: [String: String] = [:]) throws -> S3Settings {
        let base = ["AWS_ACCESS_KEY_ID": self.accessKey, "AWS_SECRET_ACCESS_KEY": self.secret]
        return try S3Settings(environment: base.merging(variables) { _, new in new })
    }
}

/// The error that `body` throws, or nil.
func failure<Value>(of body: () throws -> Value) -> S3Error? {
    do {
        _ = try body()
        return nil
    } catch {
        return error as? S3Error
    }
}

/// What the mock does with one request.
struct Answer: Sendable {
    /// Raw bytes, so that an answer can violate HTTP.
    var pieces: [String]
    var pauseBetweenPieces = TimeAmount.zero
    var closes = false
    /// Answers as soon as the headers have arrived.
    var isEarly = false

    static let silence = Answer(pieces: [])
    static let hangUp = Answer(pieces: [], closes: true)
    static let stored = Answer.reply(200, headers: ["ETag: \"1\""])

    static func head(_ status: Int, headers: [String]) -> String {
        "HTTP/1.1 \(status) Status\r\n" + headers.map { $0 + "\r\n" }.joined() + "\r\n"
    }

    static func reply(_ status: Int, headers: [String] = [], body: String = "") -> Answer {
        Answer(pieces: [self.head(status, headers: headers + ["Content-Length: \(body.utf8.count)"]) + body])
    }

    static func error(_ status: Int, _ code: String, message: String = "", headers: [String] = []) -> Answer {
        let body = "<?xml version=\"1.0\"?>\n<Error><Code>\(code)</Code><Message>\(message)</Message></Error>"
        return self.reply(status, headers: headers, body: body)
    }
}

/// A server on loopback that gives scripted answers in order, and repeats the last one.
final class MockStore: Sendable {
    struct Request: Sendable {
        let head: HTTPRequestHead
        let clientPort: Int?
        var body = ByteBuffer()
    }

    fileprivate final class Script: Sendable {
        let answers: [Answer]
        let requests = Mutex<[Request]>([])

        init(_ answers: [Answer]) { self.answers = answers }
    }

    private let script: Script
    private let listener: any Channel

    /// The server reads at most 64 KiB for each `readPause`.
    init(_ answers: [Answer], readPause: TimeAmount = .zero) throws {
        let script = Script(answers)
        self.script = script
        self.listener = try ServerBootstrap(group: MultiThreadedEventLoopGroup.singleton)
            .serverChannelOption(ChannelOptions.socketOption(.so_rcvbuf), value: 64 << 10)
            .childChannelOption(ChannelOptions.maxMessagesPerRead, value: 1)
            .childChannelInitializer { channel in
                channel.eventLoop.makeCompletedFuture {
                    let pipeline = channel.pipeline.syncOperations
                    try pipeline.addHandler(ByteToMessageHandler(HTTPRequestDecoder()))
                    try pipeline.addHandler(ScriptHandler(script, readPause: readPause))
                }
            }
            .bind(host: "127.0.0.1", port: 0).wait()
    }

    deinit { self.listener.close(promise: nil) }

    var endpoint: String { "http://127.0.0.1:\(self.listener.localAddress?.port ?? 0)" }
    var requests: [Request] { self.script.requests.withLock { $0 } }
    var connectionCount: Int { Set(self.requests.map(\.clientPort)).count }

    func stop() throws { try self.listener.close().wait() }

    /// A client of the bucket `backups` that hardly waits between attempts.
    func client(attempts: Int = 3, stallTimeout: TimeAmount = .seconds(60)) throws -> S3Client {
        var settings = try Example.settings([
            "AWS_ENDPOINT_URL": self.endpoint, "AWS_MAX_ATTEMPTS": String(attempts), "AWS_SESSION_TOKEN": Example.token,
        ])
        settings.backoff = Backoff(first: .milliseconds(1), cap: .milliseconds(2))
        settings.stallTimeout = stallTimeout
        settings.listingEntriesMax = 20
        settings.listingPagesMax = 10
        return try S3Client(bucket: "backups", settings: settings)
    }

    /// Runs `body` with a new client, and keeps the server alive meanwhile.
    func use<Value>(attempts: Int = 3, _ body: (S3Client) throws -> Value) throws -> Value {
        defer { withExtendedLifetime(self) {} }
        return try body(self.client(attempts: attempts))
    }
}

private final class ScriptHandler: ChannelDuplexHandler {
    typealias InboundIn = HTTPServerRequestPart
    typealias OutboundIn = ByteBuffer
    typealias OutboundOut = ByteBuffer

    private let script: MockStore.Script
    private let readPause: TimeAmount
    private var index = 0

    init(_ script: MockStore.Script, readPause: TimeAmount) {
        self.script = script
        self.readPause = readPause
    }

    private var answer: Answer { self.script.answers[min(self.index, self.script.answers.count - 1)] }

    func read(context: ChannelHandlerContext) {
        _ = context.eventLoop.assumeIsolated().scheduleTask(in: self.readPause) { context.read() }
    }

    func channelRead(context: ChannelHandlerContext, data: NIOAny) {
        switch self.unwrapInboundIn(data) {
        case .head(let head):
            let request = MockStore.Request(head: head, clientPort: context.remoteAddress?.port)
            self.index = self.script.requests.withLock { requests in
                requests.append(request)
                return requests.count - 1
            }
            if self.answer.isEarly { self.send(self.answer, context: context) }
        case .body(let chunk):
            let index = self.index
            _ = self.script.requests.withLock { $0[index].body.writeImmutableBuffer(chunk) }
        case .end:
            if !self.answer.isEarly { self.send(self.answer, context: context) }
        }
    }

    private func send(_ answer: Answer, context: ChannelHandlerContext) {
        guard let piece = answer.pieces.first else {
            if answer.closes { context.close(promise: nil) }
            return
        }
        let written = context.writeAndFlush(self.wrapOutboundOut(ByteBuffer(string: piece)))
        written.assumeIsolated().whenSuccess {
            var rest = answer
            rest.pieces.removeFirst()
            _ = context.eventLoop.assumeIsolated().scheduleTask(in: answer.pauseBetweenPieces) { [rest] in
                self.send(rest, context: context)
            }
        }
    }
}
