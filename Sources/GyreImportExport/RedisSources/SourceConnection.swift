import Glibc
import GyreClient
import GyreMembership
package import GyreRedis
package import NIOCore
import NIOPosix

/// One connection to a Redis server. It reads only on demand, so unconsumed data stays buffered in the server. Not
/// thread-safe.
package final class SourceConnection {
    package let channel: any Channel
    private let receiver: NIOLoopBound<Receiver>
    private let source: SourceAddress
    private var parser = ReplyParser()

    /// Connects and logs in.
    package init(_ source: SourceAddress) async throws {
        self.source = source
        do {
            self.channel = try await ClientBootstrap(group: MultiThreadedEventLoopGroup.singleton)
                .channelOption(.autoRead, value: false)
                .channelInitializer { channel in
                    channel.eventLoop.makeCompletedFuture {
                        let handlers = try source.encryption?.handlers(source.address.host) ?? []
                        try channel.pipeline.syncOperations.addHandlers(handlers + [Receiver()])
                    }
                }
                .connect(host: source.address.host, port: Int(source.address.port)).get()
            self.receiver = try await self.channel.eventLoop.submit { [channel = self.channel] in
                NIOLoopBound(
                    try channel.pipeline.syncOperations.handler(type: Receiver.self), eventLoop: channel.eventLoop)
            }.get()
        } catch {
            let cause = (error as? NIOConnectionError).map {
                $0.connectionErrors.first.map { failure in
                    (failure.error as? IOError).map { String(cString: strerror($0.errnoCode)) } ?? "\(failure.error)"
                } ?? "no such host"
            }
            throw SourceUnavailable(.connectionLost, "cannot connect to \(source): \(cause ?? "\(error)")")
        }
        let greeting = source.login.isEmpty ? Self.words("PING") : Self.words("AUTH") + source.login
        let reply = try await self.exchange([greeting])[0]
        try SourceUnavailable.check(reply, from: source)
        if case .error(let text) = reply, !text.hasPrefix("NOPERM") {
            // Cut off the arguments that an "unknown command" error repeats, because they include the password.
            let shown = text.split(separator: ", with args", maxSplits: 1).first ?? ""
            throw InputError("authentication with \(source) failed: \(shown)")
        }
    }

    deinit { self.channel.close(promise: nil) }

    /// Splits a command line at spaces. The arguments must not contain spaces.
    package static func words(_ line: String) -> [ByteBuffer] {
        line.split(separator: " ").map { ByteBuffer(substring: $0) }
    }

    package static func encoded(_ commands: [[ByteBuffer]]) -> ByteBuffer {
        var bytes = ByteBuffer()
        for command in commands {
            bytes.writeString("*\(command.count)\r\n")
            for word in command {
                bytes.writeString("$\(word.readableBytes)\r\n")
                bytes.writeImmutableBuffer(word)
                bytes.writeStaticString("\r\n")
            }
        }
        return bytes
    }

    /// Sends a pipeline and returns its replies, including error replies.
    package func exchange(_ commands: [[ByteBuffer]]) async throws -> [Reply] {
        self.channel.writeAndFlush(Self.encoded(commands), promise: nil)
        var replies: [Reply] = []
        for _ in commands { replies.append(try await self.parse { try $0.next() }) }
        return replies
    }

    /// Sends one command, and throws if the reply is a temporary error.
    package func ask(_ line: String) async throws -> Reply {
        let reply = try await self.exchange([Self.words(line)])[0]
        try SourceUnavailable.check(reply, from: self.source)
        return reply
    }

    /// Returns the server's status from `INFO`.
    package func status() async throws -> SourceStatus {
        SourceStatus(info: try self.text(of: try await self.ask("INFO"), to: "INFO"))
    }

    /// Returns the text of a reply that must be a bulk string.
    package func text(of reply: Reply, to command: String) throws -> String {
        try SourceUnavailable.check(reply, from: self.source)
        guard case .bulk(let text) = reply else { throw Self.refusal(of: command, reply, by: self.source) }
        return String(buffer: text)
    }

    package static func refusal(of command: String, _ reply: Reply, by source: SourceAddress) -> InputError {
        guard case .error(let text) = reply else {
            return InputError("\(source) sent an unexpected reply to \(command)")
        }
        return InputError("\(source) rejected \(command): \(text.prefix(200))")
    }

    package func line() async throws -> String { String(buffer: try await self.parse { try $0.line() }) }

    /// Reads at least one raw byte, and at most `count`.
    package func bytes(atMost count: Int = .max) async throws -> ByteBuffer {
        try await self.parse { $0.rest.readSlice(length: min(count, max(1, $0.rest.readableBytes))) }
    }

    private func parse<Part>(_ read: (inout ReplyParser) throws -> Part?) async throws -> Part {
        while true {
            do { if let part = try read(&self.parser) { return part } } catch {
                throw InputError("\(self.source): \(error)")
            }
            let (channel, receiver) = (self.channel, self.receiver)
            do {
                self.parser.append(try await channel.eventLoop.flatSubmit { receiver.value.next(channel) }.get())
            } catch {
                throw SourceUnavailable(.connectionLost, "lost the connection to \(self.source): \(error)")
            }
        }
    }
}

/// Passes the bytes that a channel receives to the waiting reader.
private final class Receiver: ChannelInboundHandler {
    typealias InboundIn = ByteBuffer

    /// The read timeout, equal to Redis's `repl-timeout`. A server pings its replicas every ten seconds, and every
    /// second while it makes a snapshot.
    private static let silenceSeconds: Int64 = 60

    private var received = ByteBuffer()
    private var failure: (any Error)?
    private var waiter: EventLoopPromise<ByteBuffer>?

    func next(_ channel: any Channel) -> EventLoopFuture<ByteBuffer> {
        let promise = channel.eventLoop.makePromise(of: ByteBuffer.self)
        let timer = channel.eventLoop.scheduleTask(in: .seconds(Self.silenceSeconds)) {
            channel.pipeline.fireErrorCaught(InputError("no data received for \(Self.silenceSeconds) s"))
        }
        self.waiter = promise
        self.serve(channel)
        return promise.futureResult.always { _ in timer.cancel() }
    }

    private func serve(_ channel: any Channel) {
        guard self.waiter != nil else { return }
        if self.received.readableBytes > 0 {
            let bytes = self.received
            self.received = ByteBuffer()
            self.waiter.take()?.succeed(bytes)
        } else if let failure = self.failure {
            self.waiter.take()?.fail(failure)
        } else {
            channel.read()
        }
    }

    func channelRead(context: ChannelHandlerContext, data: NIOAny) {
        self.received.writeImmutableBuffer(self.unwrapInboundIn(data))
    }

    func channelReadComplete(context: ChannelHandlerContext) { self.serve(context.channel) }

    func channelInactive(context: ChannelHandlerContext) {
        self.errorCaught(context: context, error: InputError("the server closed it"))
    }

    func errorCaught(context: ChannelHandlerContext, error: any Error) {
        self.failure = self.failure ?? error
        self.serve(context.channel)
    }
}
