import GyreBase
import GyreSockets
import NIOCore
import NIOPosix
import Synchronization
import TestSocket
import Testing

@Suite("Direct writes")
struct DirectWritesTests {
    /// Counts the writes that reach the channel.
    private final class Queued: ChannelOutboundHandler, Sendable {
        typealias OutboundIn = ByteBuffer
        let count = Mutex(0)

        func write(context: ChannelHandlerContext, data: NIOAny, promise: EventLoopPromise<Void>?) {
            self.count.withLock { $0 += 1 }
            context.write(data, promise: promise)
        }
    }

    private let queued = Queued()

    private func connect() async throws -> (any Channel, TestSocket) {
        let listener = try TestListener(waitSeconds: 20)
        let channel = try await ClientBootstrap(group: MultiThreadedEventLoopGroup.singleton)
            .channelOption(.socketOption(.so_sndbuf), value: 64 << 10)
            .channelOption(.tcpOption(.tcp_nodelay), value: 1)
            .channelInitializer { channel in
                channel.eventLoop.makeCompletedFuture {
                    try channel.pipeline.syncOperations.addHandlers(self.queued, DirectWrites())
                }
            }.connect(host: "127.0.0.1", port: Int(listener.port)).get()
        return (channel, try listener.accept())
    }

    @Test func shortWritesGoPastTheQueueAlsoAfterOneWentThroughIt() async throws {
        let (channel, reader) = try await self.connect()
        defer { channel.close(promise: nil) }
        for byte in 0..<UInt8(5) {
            channel.writeAndFlush(ByteBuffer(bytes: [byte]), promise: byte == 2 ? channel.eventLoop.makePromise() : nil)
            #expect(try reader.receive() == [byte])
        }
        #expect(self.queued.count.withLock { $0 } == 1)
    }

    /// With `isMixed`, some writes are long and some wait for the next flush. Every third tries the outlet first.
    @Test(arguments: [false, true])
    func aReaderThatFallsBehindGetsEveryByteInOrder(isMixed: Bool) async throws {
        let (channel, reader) = try await self.connect()
        defer { channel.close(promise: nil) }
        var random = SeededRandom(seed: 1)
        var (sent, received) = (ByteBuffer(), ByteBuffer())
        for round in 1...12 {
            for number in 0..<UInt8(100) {
                let bytes = ByteBuffer(repeating: number, count: Int(random.below(isMixed ? 40_000 : 30_000)))
                sent.writeImmutableBuffer(bytes)
                channel.eventLoop.execute {
                    var rest = bytes
                    let outlet =
                        number % 3 == 0 ? try? channel.pipeline.syncOperations.handler(type: DirectWrites.self) : nil
                    if !rest.leave(through: outlet) { channel.write(rest, promise: nil) }
                }
                if !isMixed || random.chance(2, in: 3) { channel.flush() }
            }
            try await channel.eventLoop.submit { channel.flush() }.get()
            while received.readableBytes < sent.readableBytes - round % 3 * 500_000 {
                let count = received.writeBytes(try reader.receive())
                try #require(count > 0)
            }
        }
        #expect(received == sent)
        #expect((1..<1_200).contains(self.queued.count.withLock { $0 }), "both ways were taken")
    }
}
