import Glibc
import NIOCore
import Synchronization

/// Connects the node's loop with one socket loop. The first uses only the `NodeSide`, and the second only the
/// `SocketSide`. They identify connections by number, so that no object of a request is accessed from two CPUs.
struct SocketDesk: Sendable {
    let sockets: SocketSide
    let node: NodeSide

    init(_ loop: any EventLoop, _ inbox: LoopInbox, _ memory: MemoryBudget) {
        let (sockets, node) = (SocketSide(loop, memory), NodeSide(inbox.loop, memory))
        // Capture weakly to avoid a retain cycle between the sides.
        sockets.news = LoopMail(
            from: loop, to: inbox.submit, take: { node.take($0, $1) }, didPost: { [weak sockets] in sockets?.rest() })
        node.orders = LoopMail(from: inbox.loop, to: loop.execute) { [weak sockets] in sockets?.carryOut($0, $1) }
        (self.sockets, self.node) = (sockets, node)
    }
}

/// The sockets of one loop. `@unchecked Sendable`: once its desk is created, the mutable state is accessed only on that
/// loop.
final class SocketSide: @unchecked Sendable {
    let loop: any EventLoop
    /// The budget to which bytes in transit to the node's loop are charged.
    let memory: MemoryBudget
    fileprivate(set) var news: LoopMail<SocketNews>?
    var pace = ReadingPace()
    private var ends: [SocketEnd?] = []
    private var free: [Int] = []

    fileprivate init(_ loop: any EventLoop, _ memory: MemoryBudget) { (self.loop, self.memory) = (loop, memory) }

    /// Registers a socket and returns its number.
    func add(_ end: SocketEnd) -> Int {
        let number = self.free.popLast() ?? self.ends.count
        if number == self.ends.count { self.ends.append(end) } else { self.ends[number] = end }
        return number
    }

    /// Removes a closed socket. Orders for it may still be in transit, so its number is not reused until the node's
    /// loop sends `forget`.
    func remove(_ number: Int) { self.ends[number] = nil }

    /// Sleeps briefly if `ReadingPace` finds that worthwhile.
    fileprivate func rest() {
        let microseconds = self.pace.handOver(at: Int(NIODeadline.now().uptimeNanoseconds / 1_000))
        if microseconds > 0 { usleep(UInt32(microseconds)) }
    }

    /// Executes the orders from one turn of the node's loop.
    fileprivate func carryOut(_ orders: [SocketOrder], _ enclosed: UnsafeRawBufferPointer) {
        var dirty: [SocketEnd] = []
        for order in orders {
            if let end = self.ends[order.number] {
                if end.carryOut(order.what, enclosed) { dirty.append(end) }
            } else if case .write(_, let promise, _) = order.what {
                promise?.fail(ChannelError.ioOnClosedChannel)
            } else if case .forget = order.what {
                self.free.append(order.number)
            }
        }
        for end in dirty { end.flush() }
    }
}

/// The channels on the node's loop for the sockets of one `SocketSide`. `@unchecked Sendable`: once its desk is
/// created, the mutable state is accessed only on the node's loop.
final class NodeSide: @unchecked Sendable {
    let loop: any EventLoop
    fileprivate(set) var orders: LoopMail<SocketOrder>?
    private let memory: MemoryBudget
    private var channels: [BridgedChannel?] = []
    /// The buffer for the latest short payloads. It is reallocated only if a handler still retains a slice of it.
    private var short = ByteBuffer()
    private static let sharedBytes = 2 << 10

    fileprivate init(_ loop: any EventLoop, _ memory: MemoryBudget) { (self.loop, self.memory) = (loop, memory) }

    /// Handles the events from one turn of the socket loop.
    fileprivate func take(_ batch: [SocketNews], _ enclosed: UnsafeRawBufferPointer) {
        var shell: NodeShell?
        var copied = 0..<0
        for news in batch {
            if news.number == self.channels.count { self.channels.append(nil) }
            let handler = self.channels[news.number]?.handler
            if shell == nil { shell = handler?.shell }
            switch news.what {
            case .receivedShort(let range):
                if range.upperBound > copied.upperBound {
                    // Copy the next few payloads too, to save allocations. Keep the buffer small, because a request
                    // that holds a slice retains all of it.
                    copied = (range.lowerBound..<enclosed.count).prefix(max(range.count, Self.sharedBytes))
                    if self.short.capacity > 4 * copied.count { self.short = ByteBuffer() }
                    self.short.clear(minimumCapacity: copied.count)
                    self.short.writeBytes(UnsafeRawBufferPointer(rebasing: enclosed[copied]))
                }
                if let bytes = self.short.getSlice(at: range.lowerBound - copied.lowerBound, length: range.count) {
                    handler?.receive(bytes)
                }
            case .received(let bytes):
                self.memory.give(bytes.readableBytes)
                handler?.receive(bytes)
            case .opened(let opening): self.channels[news.number] = BridgedChannel(news.number, of: self, opening)
            case .closed:
                self.channels[news.number].take()?.take(.closed)
                self.orders?.send(SocketOrder(number: news.number, what: .forget))
            case .waiting, .event, .failed, .writable: self.channels[news.number]?.take(news.what)
            }
        }
        // Flush now. Otherwise the replies would wait for all later batches, and the clients would sit idle meanwhile.
        shell?.flush()
        self.orders?.post()
    }
}

/// The state of one connection that both loops share.
final class SocketBridge: Sendable {
    /// Bytes that may wait to be sent before the connection counts as not writable.
    let roomBytes: Int
    /// Creates the handler on the node's loop. Returns nil if the node has stopped.
    let make: @Sendable () -> (any AnsweringConnection)?
    let local: SocketAddress?
    let remote: SocketAddress?
    /// The bytes that have been sent, as last observed by the socket's loop.
    let sentBytes = Atomic<Int>(0)
    /// Whether `sentBytes` is never an overestimate. With TLS, short replies are assumed to have been sent.
    let isExact: Bool

    init(
        _ channel: any Channel, roomBytes: Int, isExact: Bool,
        _ make: @escaping @Sendable () -> (any AnsweringConnection)?
    ) {
        (self.roomBytes, self.isExact, self.make) = (roomBytes, isExact, make)
        (self.local, self.remote) = (channel.localAddress, channel.remoteAddress)
    }
}

/// An event from a socket, for the node's loop.
struct SocketNews: Sendable {
    enum What: Sendable {
        case opened(SocketBridge)
        /// Bytes were received, and are at this range of the batch's shared buffer.
        case receivedShort(Range<Int>)
        /// A longer payload was received. It is charged to the memory budget until it is delivered.
        case received(ByteBuffer)
        /// The socket has stopped reading until it receives `SocketOrder.What.goOn`.
        case waiting
        /// A user event.
        indirect case event(any Sendable)
        case failed(any Error)
        /// There is room to write again.
        case writable
        /// The socket has closed. This is its last event.
        case closed
    }

    let number: Int
    let what: What
}

/// An instruction for a socket, from the node's loop.
struct SocketOrder: Sendable {
    enum What: Sendable {
        /// Send the bytes at this range of the batch's shared buffer.
        case writeShort(Range<Int>)
        /// Send the bytes. With `wantsRoom`, report `writable` when there is room again.
        indirect case write(ByteBuffer, EventLoopPromise<Void>?, wantsRoom: Bool)
        /// Resume reading after `SocketNews.What.waiting`.
        case goOn
        /// Enable or disable reading.
        case read(Bool)
        case close
        /// Acknowledges `SocketNews.What.closed`. This is the last order for a socket.
        case forget
    }

    let number: Int
    let what: What
}
