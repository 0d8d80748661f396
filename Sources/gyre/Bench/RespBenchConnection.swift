import GyreBase
import GyreClient
import GyreMembership
import NIOCore
import NIOPosix

/// The outcome of a command sent to a Redis-protocol server.
enum RespBenchAnswer {
    /// A value or `OK`.
    case done
    /// A null reply.
    case nothing
    /// `MOVED`, with the server that has the key.
    case moved(PeerAddress)
    /// Any other error reply, or no reply. The string is the code under which the error is counted.
    case failed(String)

    /// The code under which the answer is counted as an error; nil for a success.
    var errorCode: String? {
        switch self {
        case .done, .nothing: nil
        case .moved: "moved"
        case .failed(let code): code
        }
    }
}

/// A pipelined benchmark connection to a Redis-protocol server. Confined to its event loop.
///
/// Commands issued in the same turn of the event loop are sent in one write. If the connection closes or its oldest
/// command times out, all commands in flight fail. The next command then reconnects.
final class RespBenchConnection {
    /// Receives the outcome of one command, on the loop.
    typealias Completion = (RespBenchAnswer) -> Void

    private let loop: any EventLoop
    private let address: PeerAddress
    private let timeoutNanoseconds: UInt64
    private let encryption: ConnectionEncryption?
    private let login: ClientLogin?
    private var channel: (any Channel)?
    private var isConnecting = false
    private var out = ByteBuffer()
    private var flushIsScheduled = false
    private var input = ByteBuffer()
    private var waiting = CircularBuffer<(since: UInt64, completion: Completion)>()
    private var sweep: RepeatedTask?
    /// Identifies the current channel, so that events from an abandoned channel are ignored.
    private var generation = 0

    init(to address: PeerAddress, timeout: TimeSpan, options: ClientOptions, loop: any EventLoop) {
        self.loop = loop
        self.address = address
        self.encryption = options.makeEncryption()
        self.login = options.login
        self.timeoutNanoseconds = UInt64(max(1, timeout.nanoseconds))
        let bound = NIOLoopBound(self, eventLoop: loop)
        self.sweep = loop.scheduleRepeatedTask(initialDelay: .milliseconds(100), delay: .milliseconds(100)) { _ in
            bound.value.failLate()
        }
    }

    /// `GET key`.
    func get(_ key: ByteBuffer, _ completion: @escaping Completion) {
        self.out.writeStaticString("*2\r\n$3\r\nGET\r\n")
        self.writeBulk(key)
        self.sent(completion)
    }

    /// `SET key value`.
    func set(_ key: ByteBuffer, _ value: ByteBuffer, _ completion: @escaping Completion) {
        self.out.writeStaticString("*3\r\n$3\r\nSET\r\n")
        self.writeBulk(key)
        self.writeBulk(value)
        self.sent(completion)
    }

    /// `SET key value NX`; the answer is `nothing` if the key exists.
    func setIfAbsent(_ key: ByteBuffer, _ value: ByteBuffer, _ completion: @escaping Completion) {
        self.out.writeStaticString("*4\r\n$3\r\nSET\r\n")
        self.writeBulk(key)
        self.writeBulk(value)
        self.out.writeStaticString("$2\r\nNX\r\n")
        self.sent(completion)
    }

    /// `DEL key`.
    func delete(_ key: ByteBuffer, _ completion: @escaping Completion) {
        self.out.writeStaticString("*2\r\n$3\r\nDEL\r\n")
        self.writeBulk(key)
        self.sent(completion)
    }

    /// Sends `PING` to check that the server responds.
    func ping(_ completion: @escaping Completion) {
        self.out.writeStaticString("*1\r\n$4\r\nPING\r\n")
        self.sent(completion)
    }

    func close() {
        self.sweep?.cancel()
        self.end("closed")
    }

    private func writeBulk(_ bytes: ByteBuffer) {
        self.out.writeString("$\(bytes.readableBytes)\r\n")
        self.out.writeImmutableBuffer(bytes)
        self.out.writeStaticString("\r\n")
    }

    private func sent(_ completion: @escaping Completion) {
        self.waiting.append((monotonicNanoseconds(), completion))
        if self.channel == nil { return self.connect() }
        guard !self.flushIsScheduled else { return }
        self.flushIsScheduled = true
        self.loop.assumeIsolated().execute { self.flush() }
    }

    private func flush() {
        self.flushIsScheduled = false
        guard let channel = self.channel, self.out.readableBytes > 0 else { return }
        channel.writeAndFlush(self.out, promise: nil)
        self.out.clear()
    }

    private func connect() {
        guard !self.isConnecting else { return }
        self.isConnecting = true
        self.generation += 1
        let generation = self.generation
        let bound = NIOLoopBound(self, eventLoop: self.loop)
        let (encryption, host) = (self.encryption, self.address.host)
        ClientBootstrap(group: self.loop)
            .channelOption(.tcpOption(.tcp_nodelay), value: 1)
            .connectTimeout(.seconds(1))
            .channelInitializer { channel in
                channel.eventLoop.makeCompletedFuture {
                    let handlers = try encryption?.handlers(host) ?? []
                    try channel.pipeline.syncOperations.addHandlers(
                        handlers + [RespBenchReceiver(bound.value, generation)])
                }
            }
            .connect(host: self.address.host, port: Int(self.address.port))
            .assumeIsolated()
            .whenComplete { result in
                self.isConnecting = false
                switch result {
                case .success(let channel):
                    guard generation == self.generation else { return channel.close(promise: nil) }
                    self.channel = channel
                    self.logIn(channel)
                    self.flush()
                case .failure: self.end("no_connection")
                }
            }
    }

    /// Sends `AUTH` ahead of the buffered commands, so its reply is the first to arrive.
    private func logIn(_ channel: any Channel) {
        guard let login = self.login else { return }
        var command = ByteBuffer(string: "*3\r\n$4\r\nAUTH\r\n")
        for word in [login.user, login.secret] { command.writeString("$\(word.utf8.count)\r\n\(word)\r\n") }
        channel.write(command, promise: nil)
        self.waiting.prepend((monotonicNanoseconds(), { _ in }))
    }

    /// Parses received bytes and completes the commands that they answer.
    fileprivate func receive(_ bytes: ByteBuffer, _ generation: Int) {
        guard generation == self.generation else { return }
        if self.input.readableBytes == 0 {
            self.input = bytes
        } else {
            self.input.writeImmutableBuffer(bytes)
        }
        while let answer = self.nextAnswer() {
            guard let entry = self.waiting.popFirst() else { return self.end("answer_without_command") }
            entry.completion(answer)
        }
    }

    /// Handles the loss of the connection.
    fileprivate func lost(_ generation: Int) {
        if generation == self.generation { self.end("connection_lost") }
    }

    private func end(_ reason: String) {
        self.generation += 1
        self.channel?.close(promise: nil)
        self.channel = nil
        self.isConnecting = false
        self.out.clear()
        self.input = ByteBuffer()
        let failed = self.waiting
        self.waiting.removeAll()
        // Complete asynchronously, so that a callback that sends another command does not re-enter this method.
        self.loop.assumeIsolated().execute { for entry in failed { entry.completion(.failed(reason)) } }
    }

    private func failLate() {
        guard let oldest = self.waiting.first, monotonicNanoseconds() - oldest.since > self.timeoutNanoseconds else {
            return
        }
        self.end("timeout")
    }

    /// Removes one complete reply from the input. Returns nil if there is none yet.
    private func nextAnswer() -> RespBenchAnswer? {
        let view = self.input.readableBytesView
        guard let kind = view.first, let end = view.firstIndex(of: 10), end > view.startIndex + 1 else { return nil }
        let line = view[view.startIndex + 1..<end - 1]
        let headBytes = end - view.startIndex + 1
        switch kind {
        case UInt8(ascii: "$"):
            guard let count = Int(String(decoding: line, as: UTF8.self)) else { return .failed("unreadable") }
            if count < 0 {
                self.input.moveReaderIndex(forwardBy: headBytes)
                return .nothing
            }
            guard self.input.readableBytes >= headBytes + count + 2 else { return nil }
            self.input.moveReaderIndex(forwardBy: headBytes + count + 2)
            return .done
        case UInt8(ascii: "-"):
            let words = String(decoding: line, as: UTF8.self).split(separator: " ")
            self.input.moveReaderIndex(forwardBy: headBytes)
            // An IPv6 address has no brackets here.
            guard words.count == 3, words[0] == "MOVED", let colon = words[2].lastIndex(of: ":"),
                let port = UInt16(words[2][colon...].dropFirst())
            else { return .failed(words.first?.lowercased() ?? "error") }
            return .moved(self.address.peer(host: String(words[2][..<colon]), port: port))
        default:
            self.input.moveReaderIndex(forwardBy: headBytes)
            return kind == UInt8(ascii: "_") ? .nothing : .done
        }
    }
}

/// Forwards the events of a channel to its `RespBenchConnection`.
private final class RespBenchReceiver: ChannelInboundHandler {
    typealias InboundIn = ByteBuffer
    private let connection: RespBenchConnection
    private let generation: Int

    init(_ connection: RespBenchConnection, _ generation: Int) {
        self.connection = connection
        self.generation = generation
    }

    func channelRead(context: ChannelHandlerContext, data: NIOAny) {
        self.connection.receive(self.unwrapInboundIn(data), self.generation)
    }

    func channelInactive(context: ChannelHandlerContext) { self.connection.lost(self.generation) }

    func errorCaught(context: ChannelHandlerContext, error: any Error) { context.close(promise: nil) }
}
