import GyreBase
import GyreMessages
import GyreRedis
import GyreWire
import NIOCore
import TestSocket

/// A client or peer that speaks Gyre's own protocol frame by frame, with a limit of a minute on every wait.
final class RawSocket {
    private let socket: TestSocket
    private var decoder = FrameDecoder()
    /// The number of messages in each batch that has arrived.
    private(set) var batchSizes: [Int] = []
    private var batched: ArraySlice<PeerMessage> = []

    init(_ socket: TestSocket) { self.socket = socket }

    /// Connects to a port of 127.0.0.1.
    convenience init(port: UInt16) throws { self.init(try TestSocket(port: port, waitSeconds: 60)) }

    /// Sends all bytes.
    func send(_ bytes: some Sequence<UInt8>) throws { try self.socket.send(bytes) }

    /// Sends a frame.
    func send(_ frame: Frame) throws {
        var buffer = ByteBuffer()
        try FrameEncoder.encode(frame, into: &buffer)
        try self.send(buffer.readableBytesView)
    }

    /// Says nothing more; reading goes on.
    func finishSending() { self.socket.finishSending() }

    /// The next frame, with each message of a batch as its own frame; nil when the other side has closed or reset the
    /// connection.
    func receive() throws -> Frame? {
        while true {
            if let message = self.batched.popFirst() { return .peer(message) }
            if let frame = try self.decoder.next() {
                guard case .batch(let messages) = frame else { return frame }
                self.batched = messages[...]
                self.batchSizes.append(messages.count)
                continue
            }
            let chunk = try self.socket.receive()
            if chunk.isEmpty { return nil }
            self.decoder.append(ByteBuffer(bytes: chunk))
        }
    }

    /// Introduces itself as a client and returns the answer.
    func introduce(cluster: String = "") throws -> HelloReply? {
        try self.send(
            .hello(Hello(protocolVersion: WireLimits.protocolVersion, cluster: cluster, role: .client(name: "test"))))
        guard case .helloReply(let reply) = try self.receive() else { return nil }
        self.decoder.completeHandshake()
        return reply
    }

    /// Reads the hello of a node that dialled here, and welcomes it in the name of `node`.
    func welcome(as node: NodeID, cluster: String, clusterID: ClusterID?) throws -> Hello? {
        guard case .hello(let hello) = try self.receive() else { return nil }
        let welcome = Welcome(
            protocolVersion: WireLimits.protocolVersion, cluster: cluster, node: node, clusterID: clusterID)
        try self.send(.helloReply(HelloReply(welcome)))
        self.decoder.completeHandshake()
        return hello
    }

    /// Asks and waits for the answer.
    func ask(_ request: ClientRequest, tag: UInt64 = 1) throws -> ClientResponse? {
        try self.send(.request(tag: tag, timeoutMilliseconds: 30_000, request))
        guard case .response(tag, let response) = try self.receive() else { return nil }
        return response
    }
}

/// Makes the bytes of a frame whose payload no encoder would write.
func forgedFrame(kind: UInt8, payload: [UInt8]) -> [UInt8] {
    let word = UInt64(payload.count) << 32 | 1 << 24 | UInt64(kind) << 16
    var buffer = ByteBuffer(integer: word)
    buffer.writeInteger(StableHash.xxh3(ByteBuffer(bytes: payload), seed: word))
    buffer.writeBytes(payload)
    return Array(buffer.readableBytesView)
}

/// The header of a frame that announces `length` bytes of payload, and no payload.
func forgedHeader(kind: UInt8, length: UInt32) -> [UInt8] {
    var buffer = ByteBuffer(integer: UInt64(length) << 32 | 1 << 24 | UInt64(kind) << 16)
    buffer.writeInteger(UInt64(0))
    return Array(buffer.readableBytesView)
}

extension TestListener {
    /// The next connection.
    func acceptFrames() throws -> RawSocket { RawSocket(try self.accept()) }
}
