import Glibc
import GyreRedis
import NIOCore
import NIOPosix
import Synchronization
import TestRedis
import Testing

@testable import GyreServer

@Suite("Work for the node's loop", .timeLimit(.minutes(2)))
struct LoopInboxTests {
    /// Two pieces are always there, each of which leads to the next, until a client was accepted or three seconds of them are done.
    private final class Chain: Sendable {
        let inbox: LoopInbox
        let wasHeard = Atomic<Bool>(false)
        let done = Mutex<[Int]>([])
        let ended: EventLoopPromise<Void>

        init(_ loop: any EventLoop) { (self.inbox, self.ended) = (LoopInbox(loop), loop.makePromise()) }

        func submit(_ number: Int) {
            self.inbox.submit {
                usleep(1_000)
                self.done.withLock { $0.append(number) }
                let isOver = number >= 3_000 || number >= 100 && self.wasHeard.load(ordering: .relaxed)
                if isOver { self.ended.succeed() } else { self.submit(number + 2) }
            }
        }
    }

    @Test func keepsItsOrderAndLetsSocketsBeHeard() async throws {
        let group = MultiThreadedEventLoopGroup(numberOfThreads: 1)
        let chain = Chain(group.next())
        let listener = try await ServerBootstrap(group: group).childChannelInitializer { channel in
            chain.wasHeard.store(true, ordering: .relaxed)
            return channel.close()
        }.bind(host: "127.0.0.1", port: 0).get()
        try await group.next().submit { for number in 0..<2 { chain.submit(number) } }.get()
        let socket = try RedisSocket(port: UInt16(try #require(listener.localAddress?.port)))
        try await chain.ended.futureResult.get()
        try await group.shutdownGracefully()
        let done = chain.done.withLock { $0 }
        #expect(done.count < 3_000)
        #expect(done == Array(0..<done.count))
        #expect(try socket.isClosed())
    }
}
