import GyreBase
import GyreMembership
import GyreMessages
import GyreTLS
import GyreWire
import NIOCore
import NIOPosix

/// How a node that does not serve yet asks others for their status, as any client would.
struct StatusQuestion {
    /// How long each may take to connect, and then to answer.
    private static let shortTimeout = TimeAmount.milliseconds(500)
    /// How long those may take that connected and did not answer, when nobody else did: a busy cluster is one all the same.
    private static let longTimeout = TimeAmount.seconds(3)

    /// Somebody took the connection and did not answer in time.
    private struct Slow: Error {}

    /// The cluster it belongs to.
    let cluster: String
    /// Its cluster ID. If it has one, nodes with another ID or none are not asked.
    let clusterID: ClusterID?
    /// The certificate of this node; nil where nothing is encrypted.
    let tls: ServerTLS?

    /// What those say who answer, in the order asked.
    func ask(_ addresses: [PeerAddress], on loop: any EventLoop) async -> [(PeerAddress, StatusReport)] {
        let (reports, slow) = await self.ask(addresses, timeout: Self.shortTimeout, on: loop)
        guard reports.isEmpty, !slow.isEmpty else { return reports }
        return await self.ask(slow, timeout: Self.longTimeout, on: loop).reports
    }

    /// The same without waiting for those who are slow.
    func askBriefly(_ addresses: [PeerAddress], on loop: any EventLoop) async -> [StatusReport] {
        await self.ask(addresses, timeout: Self.shortTimeout, on: loop).reports.map(\.1)
    }

    private func ask(
        _ addresses: [PeerAddress], timeout: TimeAmount, on loop: any EventLoop
    ) async -> (reports: [(PeerAddress, StatusReport)], slow: [PeerAddress]) {
        let answers = addresses.map { address in
            (address, self.report(of: address, timeout: timeout, on: loop))
        }
        var reports: [(PeerAddress, StatusReport)] = []
        var slow: [PeerAddress] = []
        for (address, answer) in answers {
            do { reports.append((address, try await answer.get())) } catch {
                if error is Slow { slow.append(address) }
            }
        }
        return (reports, slow)
    }

    /// Asks with encryption if there is some; where it is only preferred, those that speak none are asked without.
    private func report(
        of address: PeerAddress, timeout: TimeAmount, on loop: any EventLoop
    ) -> EventLoopFuture<StatusReport> {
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
    ) -> EventLoopFuture<StatusReport> {
        let promise = loop.makePromise(of: StatusReport.self)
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

/// Says hello as a client, asks for the status, and closes once it is there.
private final class StatusAsker: ChannelInboundHandler {
    typealias InboundIn = ByteBuffer
    typealias OutboundOut = ByteBuffer

    private let cluster: String
    private let clusterID: ClusterID?
    private let promise: EventLoopPromise<StatusReport>
    private var decoder = FrameDecoder()

    init(cluster: String, clusterID: ClusterID?, promise: EventLoopPromise<StatusReport>) {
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
                case .helloReply(let reply):
                    guard let welcome = reply.accepted, self.clusterID == nil || welcome.clusterID == self.clusterID
                    else {
                        return context.close(promise: nil)
                    }
                    self.decoder.completeHandshake()
                    self.send(.request(tag: 1, timeoutMilliseconds: 3_000, .admin(.status)), context)
                case .response(_, .status(let report)):
                    self.promise.succeed(report)
                case .hello, .request, .response, .peer: context.close(promise: nil)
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
        do { try FrameEncoder.encode(frame, into: &buffer) } catch { return context.close(promise: nil) }
        context.writeAndFlush(self.wrapOutboundOut(buffer), promise: nil)
    }
}
