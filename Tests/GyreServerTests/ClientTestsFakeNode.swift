import GyreAdmin
import GyreBase
import GyreCausality
import GyreMembership
import GyreMessages
import GyreRedis
import GyreWire
import NIOConcurrencyHelpers
import NIOCore
import NIOPosix

@testable import GyreServer

/// A node that says what a test tells it to, on a free port of the loopback.
final class FakeNode: Sendable {
    /// What a node does with a request.
    enum Answer: Sendable {
        case response(ClientResponse)
        /// Never answers.
        case silence
        /// Ends the connection. A request for the status is never answered: the client sends it when it likes, and the end of
        /// the connection would take away what was on its way.
        case hangUp
    }

    typealias Script = @Sendable (ClientRequest) -> Answer

    let node: NodeID
    let address: PeerAddress
    private let listener: any Channel
    private let state: NIOLockedValueBox<State>

    struct State: Sendable {
        var script: Script
        var requests: [ClientRequest] = []
        var readCount = 0
        var connectionCount = 0
        var openCount = 0
        var refusal: String?
        let version: UInt16
        var node: NodeID
        var clusterID: ClusterID?
        var frameCount = 0
        var channels: [any Channel] = []
    }

    /// Requests seen, status requests left out.
    var requests: [ClientRequest] { self.state.withLockedValue { $0.requests } }
    /// Requests of any kind, logins and status requests included.
    var frameCount: Int { self.state.withLockedValue { $0.frameCount } }
    /// Connections accepted.
    var connectionCount: Int { self.state.withLockedValue { $0.connectionCount } }
    /// Connections that have not ended.
    var openCount: Int { self.state.withLockedValue { $0.openCount } }
    /// Buffers read, the handshake included.
    var readCount: Int { self.state.withLockedValue { $0.readCount } }

    init(
        node: UInt64, port: Int = 0, refusal: String? = nil, version: UInt16 = WireLimits.protocolVersion,
        script: @escaping Script
    )
        async throws
    {
        let id = NodeID(rawValue: node)
        let state = NIOLockedValueBox(State(script: script, refusal: refusal, version: version, node: id))
        let listener = try await ServerBootstrap(group: MultiThreadedEventLoopGroup.singleton)
            .serverChannelOption(.socketOption(.so_reuseaddr), value: 1)
            .childChannelInitializer { channel in
                state.withLockedValue {
                    $0.connectionCount += 1
                    $0.openCount += 1
                    $0.channels.append(channel)
                }
                channel.closeFuture.whenComplete { _ in state.withLockedValue { $0.openCount -= 1 } }
                return channel.eventLoop.makeCompletedFuture {
                    try channel.pipeline.syncOperations.addHandler(FakeConnection(state: state))
                }
            }
            .bind(host: "127.0.0.1", port: port).get()
        self.node = id
        self.state = state
        self.listener = listener
        self.address = PeerAddress(host: "127.0.0.1", port: UInt16(listener.localAddress?.port ?? 0))
    }

    /// Replaces the script.
    func follow(_ script: @escaping Script) { self.state.withLockedValue { $0.script = script } }

    /// Ends all connections, and answers later handshakes as another process at the same address.
    func restart(as node: UInt64, clusterID: ClusterID?) async {
        let channels = self.state.withLockedValue { state in
            state.node = NodeID(rawValue: node)
            state.clusterID = clusterID
            defer { state.channels = [] }
            return state.channels
        }
        // A connection that the client has closed already cannot be closed again.
        for channel in channels { try? await channel.close() }
        self.state.withLockedValue { state in
            state.requests = []
            state.frameCount = 0
        }
    }

    /// Stops listening; connections stay.
    func stopListening() async throws { try await self.listener.close() }
}

private final class FakeConnection: ChannelInboundHandler {
    typealias InboundIn = ByteBuffer
    private let state: NIOLockedValueBox<FakeNode.State>
    private var decoder = FrameDecoder()

    init(state: NIOLockedValueBox<FakeNode.State>) {
        self.state = state
    }

    func channelRead(context: ChannelHandlerContext, data: NIOAny) {
        self.state.withLockedValue { $0.readCount += 1 }
        self.decoder.append(self.unwrapInboundIn(data))
        do {
            while let frame = try self.decoder.next() { try self.answer(frame, context: context) }
        } catch {
            context.close(promise: nil)
        }
    }

    private func answer(_ frame: Frame, context: ChannelHandlerContext) throws {
        var out = ByteBuffer()
        switch frame {
        case .hello:
            if let reason = self.state.withLockedValue({ $0.refusal }) {
                try FrameEncoder.encode(HelloReply.refused(reason: reason), into: &out)
                context.writeAndFlush(NIOAny(out), promise: nil)
                return context.close(promise: nil)
            }
            self.decoder.completeHandshake()
            let welcome = self.state.withLockedValue {
                Welcome(protocolVersion: $0.version, cluster: "test", node: $0.node, clusterID: $0.clusterID)
            }
            try FrameEncoder.encode(HelloReply(welcome), into: &out)
        case .request(let tag, _, let received):
            // Scripts see a question as the request that a real server would pass to its node.
            var question: (any NodeQuestion)?
            if case .admin(.inquire(let inquiry)) = received {
                question = QuestionTable.question(in: inquiry) as? any NodeQuestion
            }
            let request = question.map { .admin($0.nodeRequest) } ?? received
            let script = self.state.withLockedValue { state in
                state.frameCount += 1
                if request != .admin(.status) { state.requests.append(request) }
                return state.script
            }
            switch script(request) {
            case .response(let response):
                try FrameEncoder.encode(question?.encoded(response) ?? response, tag: tag, into: &out)
            case .silence: return
            case .hangUp where request == .admin(.status): return
            case .hangUp: return context.close(promise: nil)
            }
        case .helloReply, .response, .peer, .batch: return context.close(promise: nil)
        }
        context.writeAndFlush(NIOAny(out), promise: nil)
    }
}

extension NodeQuestion {
    /// What a server sends for a response of its node.
    fileprivate func encoded(_ response: ClientResponse) -> ClientResponse {
        Self.answer(fromNode: response).map { Self.response(.success($0)) } ?? response
    }
}

/// A record with one version for each value.
func record(_ values: [String], contentType: String = "") throws -> ClientResponse {
    var siblings = Siblings()
    for (index, value) in values.enumerated() {
        let metadata = try VersionMetadata(contentType: ByteBuffer(string: contentType), fields: [])
        let version = Version(
            dot: Dot(node: NodeID(rawValue: 1), counter: UInt64(index + 1)),
            time: HybridTime(wall: WallTime(milliseconds: 1_000), logical: 0),
            expiry: WallTime(milliseconds: 5_000), metadata: metadata, value: ByteBuffer(string: value)
        )
        siblings.put(version, seen: .blind)
    }
    let bytes = siblings.encoded
    return .found(record: bytes)
}

/// A report of a cluster whose members listen at the given addresses.
func report(of members: [(node: NodeID, address: PeerAddress)], replicas: UInt8 = 1) -> ClientResponse {
    let views = members.map { member in
        MemberView(
            record: MemberRecord(
                node: member.node, name: "n\(member.node.rawValue)", address: member.address, state: .normal
            ),
            ownedSlots: 8
        )
    }
    return .status(
        NodeStatus(
            me: members.first?.node ?? NodeID(rawValue: 1), cluster: "test", members: views, partitionCount: 8,
            replicas: replicas, ringEpoch: 1, ringHash: 1, keys: 0, diskBytes: 0
        )
    )
}

/// The answer to a put or a delete.
let stored = ClientResponse.stored(
    context: VersionVector([Dot(node: NodeID(rawValue: 1), counter: 9)]), acks: 2, needed: 2
)
