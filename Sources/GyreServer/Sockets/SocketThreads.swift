import NIOCore
import NIOPosix
import Synchronization

/// The threads that do I/O and encryption for Redis clients (`--io-threads`), which leaves the node's loop to the node.
///
/// The handler of each connection stays on the node's loop, on a `BridgedChannel`, and its socket has a `SocketEnd`.
/// Connections of peers and of a shared `GyreClient` do not use these threads. They are few and always busy, so the
/// handoff between threads would cost more than it saves.
///
/// Sendable: each part is accessed only on its own loop.
final class SocketThreads: Sendable {
    /// With at least this many CPUs, the node's loop is the bottleneck, so socket threads are worthwhile.
    private static let processorsMin = 8
    /// With fewer than `processorsMin` CPUs, the node's loop serves this many TLS connections itself, which is faster
    /// than a handoff between threads. One socket thread serves the rest, so that thousands of clients that connect or
    /// disconnect at once do not delay the others.
    private static let fewConnections = 128

    /// The event loops that own the sockets.
    let group: MultiThreadedEventLoopGroup
    private let desks: [SocketDesk]
    private let nodeLoop: any EventLoop
    /// The number of connections that are served on the node's loop before these threads are used.
    private let nearMax: Int
    private let nearCount = Atomic<Int>(0)
    /// Two listeners for the same socket, on the node's loop (`near`) and on these threads (`far`). Only one accepts at
    /// a time.
    private let listeners = Mutex<(near: any Channel, far: any Channel)?>(nil)

    /// Starts `count` threads for the node of `inbox`, or a number that suits the machine if `count` is nil. Returns
    /// nil if that number is zero.
    convenience init?(
        count: Int?, processors: Int, isEncrypted: Bool, for inbox: LoopInbox, _ memory: MemoryBudget
    ) {
        let hasMany = processors >= Self.processorsMin
        let suited = hasMany ? min(processors / 4, 4) : isEncrypted ? 1 : 0
        guard count ?? suited > 0 else { return nil }
        self.init(
            count: count ?? suited, nearMax: count == nil && !hasMany ? Self.fewConnections : 0, inbox, memory)
    }

    private init(count: Int, nearMax: Int, _ inbox: LoopInbox, _ memory: MemoryBudget) {
        self.group = MultiThreadedEventLoopGroup(numberOfThreads: count)
        self.desks = self.group.makeIterator().map { SocketDesk($0, inbox, memory) }
        for (index, desk) in self.desks.enumerated() { ThreadName.set("gyre-io-\(index + 1)", of: desk.sockets.loop) }
        self.nodeLoop = inbox.loop
        self.nearMax = nearMax
    }

    /// The number of threads.
    var count: Int { self.desks.count }

    /// Whether these threads serve all Redis connections.
    var haveAll: Bool { self.nearMax == 0 }

    /// Registers the listeners, so that `far` accepts while the node's loop has `nearMax` connections.
    func share(near: any Channel, far: any Channel) { self.listeners.withLock { $0 = (near, far) } }

    private func countNear(_ change: Int) {
        let count = self.nearCount.wrappingAdd(change, ordering: .relaxed).newValue
        // Switch listeners only when the count crosses the limit, in either direction.
        guard count == (change > 0 ? self.nearMax : self.nearMax - 1), let (near, far) = self.listeners.withLock({ $0 })
        else { return }
        _ = near.setOption(.autoRead, value: change < 0)
        _ = far.setOption(.autoRead, value: change > 0)
    }

    /// Returns the `SocketSide` of the thread that owns the new socket `channel`. For a socket on the node's loop, it
    /// counts the connection and returns nil.
    func admit(_ channel: any Channel) -> SocketSide? {
        if let desk = self.desks.first(where: { $0.sockets.loop === channel.eventLoop }) { return desk.sockets }
        self.countNear(1)
        channel.closeFuture.whenComplete { _ in self.countNear(-1) }
        return nil
    }

    /// Stops the threads and closes their connections. Orders that the node's loop has already queued are still
    /// delivered.
    func close() async {
        _ = try? await self.nodeLoop.submit { for desk in self.desks { desk.node.orders?.close() } }.get()
        try? await self.group.shutdownGracefully()
    }
}
