import GyreAdmin
import GyreBase
import GyreMembership
import GyreMessages
import GyreTLS
import GyreWire
import NIOCore
import NIOPosix

/// Queries the status of other nodes as an ordinary client, before this node has started to serve.
struct StatusSurvey {
    /// The timeout for connecting, and again for the response.
    private static let shortTimeout = TimeAmount.milliseconds(500)
    /// The timeout for retrying slow nodes if no node responded. A busy cluster must not be mistaken for one that is
    /// down.
    private static let longTimeout = TimeAmount.seconds(3)

    /// The node accepted the connection but did not respond in time.
    private struct Slow: Error {}
    /// The node is a `WaitingNode`.
    fileprivate struct Waiting: Error {}

    /// The node runs a version that this one cannot talk to.
    fileprivate struct Outdated: Error {}

    /// What the nodes have answered.
    struct Answers {
        /// The reports of the nodes that responded, in the order in which they were asked.
        var reports: [(PeerAddress, NodeStatus)] = []
        /// The nodes that run a version before the previous release.
        var outdated: [PeerAddress] = []
        /// The nodes that accepted the connection but did not respond in time.
        fileprivate var slow: [PeerAddress] = []
    }

    /// The name of this node's cluster.
    let cluster: String
    /// This node's cluster ID. If it is set, nodes with a different ID or none are not queried.
    let clusterID: ClusterID?
    /// This node's certificate, or nil if TLS is off.
    let tls: ServerTLS?

    /// Asks all nodes concurrently. If none responds, slow nodes are asked again with a longer timeout.
    func ask(_ addresses: [PeerAddress], on loop: any EventLoop) async -> Answers {
        let answers = await self.ask(addresses, timeout: Self.shortTimeout, on: loop)
        guard answers.reports.isEmpty, answers.outdated.isEmpty, !answers.slow.isEmpty else { return answers }
        return await self.ask(answers.slow, timeout: Self.longTimeout, on: loop)
    }

    /// Returns the reports of the nodes that respond, and the addresses of those that cannot use their stores.
    func survey(_ addresses: [PeerAddress], on loop: any EventLoop) async -> (
        reports: [NodeStatus], refusing: [PeerAddress]
    ) {
        var reports: [NodeStatus] = []
        var refusing: [PeerAddress] = []
        for (address, answer) in addresses.map({ ($0, self.report(of: $0, timeout: Self.longTimeout, on: loop)) }) {
            do { reports.append(try await answer.get()) } catch {
                if error is Waiting { refusing.append(address) }
            }
        }
        return (reports, refusing)
    }

    /// Like `ask`, but does not retry slow nodes.
    func askBriefly(_ addresses: [PeerAddress], on loop: any EventLoop) async -> [NodeStatus] {
        await self.ask(addresses, timeout: Self.shortTimeout, on: loop).reports.map(\.1)
    }

    private func ask(
        _ addresses: [PeerAddress], timeout: TimeAmount, on loop: any EventLoop
    ) async -> Answers {
        let pending = addresses.map { address in
            (address, self.report(of: address, timeout: timeout, on: loop))
        }
        var answers = Answers()
        for (address, answer) in pending {
            do { answers.reports.append((address, try await answer.get())) } catch {
                if error is Slow { answers.slow.append(address) }
                if error is Outdated { answers.outdated.append(address) }
            }
        }
        return answers
    }

    /// Queries one node, using TLS if it is configured. In `prefer` mode, a node without TLS is queried again in
    /// plaintext.
    private func report(
        of address: PeerAddress, timeout: TimeAmount, on loop: any EventLoop
    ) -> EventLoopFuture<NodeStatus> {
        guard let tls = self.tls else { return self.report(of: address, nil, timeout: timeout, on: loop) }
        let answer = self.report(of: address, tls.contexts, timeout: timeout, on: loop)
        guard tls.mode == .prefer else { return answer }
        return answer.flatMapError { error in
            guard TLSFailure(error)?.mayBePlain ?? false else { return loop.makeFailedFuture(error) }
            return self.report(of: address, nil, timeout: timeout, on: loop)
        }
    }

    private func report(
        of address: PeerAddress, _ contexts: TLSContexts?, timeout: TimeAmount, on loop: any EventLoop
    ) -> EventLoopFuture<NodeStatus> {
        let promise = loop.makePromise(of: NodeStatus.self)
        let connecting = ClientBootstrap(group: loop)
            .connectTimeout(Self.shortTimeout)
            .channelInitializer { channel in
                promise.futureResult.whenComplete { _ in channel.close(promise: nil) }
                return channel.eventLoop.makeCompletedFuture {
                    let handlers = try contexts?.peerHandlers() ?? []
                    try channel.pipeline.syncOperations.addHandlers(
                        handlers + [StatusAsker(cluster: self.cluster, clusterID: self.clusterID, promise: promise)])
                }
            }
            .connect(host: address.host, port: Int(address.port))
        connecting.whenFailure { promise.fail($0) }
        connecting.whenSuccess { _ in
            let timer = loop.scheduleTask(in: timeout) { promise.fail(Slow()) }
            promise.futureResult.whenComplete { _ in timer.cancel() }
        }
        return promise.futureResult
    }
}

/// Performs a client handshake, requests the status, and closes the connection after the response.
private final class StatusAsker: ChannelInboundHandler {
    typealias InboundIn = ByteBuffer
    typealias OutboundOut = ByteBuffer

    private let cluster: String
    private let clusterID: ClusterID?
    private let promise: EventLoopPromise<NodeStatus>
    private var decoder = FrameDecoder()
    private var isPreviousRelease = false

    init(cluster: String, clusterID: ClusterID?, promise: EventLoopPromise<NodeStatus>) {
        self.clusterID = clusterID
        self.cluster = cluster
        self.promise = promise
    }

    func channelActive(context: ChannelHandlerContext) {
        let hello = Hello(
            protocolVersion: WireLimits.protocolVersion, cluster: self.cluster, role: .client(name: "identity-check"))
        self.send(.hello(hello), context)
    }

    func channelRead(context: ChannelHandlerContext, data: NIOAny) {
        self.decoder.append(self.unwrapInboundIn(data))
        do {
            while let frame = try self.decoder.next() {
                switch frame {
                case .helloReply(.refused(_, .unusableStore)):
                    self.promise.fail(StatusSurvey.Waiting())
                case .helloReply(let reply):
                    guard let welcome = reply.accepted, self.clusterID == nil || welcome.clusterID == self.clusterID
                    else {
                        return context.close(promise: nil)
                    }
                    guard welcome.versionObjection == nil else { return self.promise.fail(StatusSurvey.Outdated()) }
                    self.decoder.completeHandshake()
                    self.isPreviousRelease = welcome.isOfPreviousRelease
                    self.send(.request(tag: 1, timeoutMilliseconds: 3_000, StatusQuestion.clientRequest), context)
                case .response(_, let response): self.promise.succeed(try StatusQuestion.answer(in: response))
                case .hello, .request, .peer, .batch: context.close(promise: nil)
                }
            }
        } catch { context.close(promise: nil) }
    }

    func channelInactive(context: ChannelHandlerContext) { self.promise.fail(ChannelError.eof) }

    func errorCaught(context: ChannelHandlerContext, error: any Error) {
        self.promise.fail(error)
        context.close(promise: nil)
    }

    private func send(_ frame: Frame, _ context: ChannelHandlerContext) {
        var buffer = ByteBuffer()
        do { try FrameEncoder.encode(frame, forPreviousRelease: self.isPreviousRelease, into: &buffer) } catch {
            return context.close(promise: nil)
        }
        context.writeAndFlush(self.wrapOutboundOut(buffer), promise: nil)
    }
}
