import Glibc
import NIOCore
import Synchronization

/// What goes between the node's loop and one that has sockets. Each has a side of its own, and both know a connection by a number, so that
/// a request touches no object on two processors.
struct SocketDesk: Sendable {
    let sockets: SocketSide
    let node: NodeSide

    init(_ loop: any EventLoop, _ inbox: LoopInbox, _ memory: MemoryBudget) {
        let (sockets, node) = (SocketSide(loop, memory), NodeSide(inbox.loop, memory))
        // Weak, or the sides would keep themselves and each other for ever.
        sockets.news = LoopMail(
            from: loop, to: inbox.submit, take: { node.take($0, $1) }, didPost: { [weak sockets] in sockets?.rest() })
        node.orders = LoopMail(from: inbox.loop, to: loop.execute) { [weak sockets] in sockets?.carryOut($0, $1) }
        (self.sockets, self.node) = (sockets, node)
    }
}

/// The sockets of one loop. `@unchecked Sendable`: once its desk is made, what changes is touched on that loop only.
final class SocketSide: @unchecked Sendable {
    let loop: any EventLoop
    /// Where bytes on their way to the node are counted.
    let memory: MemoryBudget
    fileprivate(set) var news: LoopMail<SocketNews>?
    var pace = ReadingPace()
    private var ends: [SocketEnd?] = []
    private var free: [Int] = []

    fileprivate init(_ loop: any EventLoop, _ memory: MemoryBudget) { (self.loop, self.memory) = (loop, memory) }

    /// Gives a socket its number.
    func add(_ end: SocketEnd) -> Int {
        let number = self.free.popLast() ?? self.ends.count
        if number == self.ends.count { self.ends.append(end) } else { self.ends[number] = end }
        return number
    }

    /// A socket is closed. Orders for it may be on their way, so nobody gets its number before the node has said that there are no more.
    func remove(_ number: Int) { self.ends[number] = nil }

    /// Blocks the loop for a moment where that pays.
    fileprivate func rest() {
        let microseconds = self.pace.handOver(at: Int(NIODeadline.now().uptimeNanoseconds / 1_000))
        if microseconds > 0 { usleep(UInt32(microseconds)) }
    }

    /// Does what the node's loop has said in one of its turns.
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

/// Their connections on the node's loop. `@unchecked Sendable`: once its desk is made, what changes is touched on that loop only.
final class NodeSide: @unchecked Sendable {
    let loop: any EventLoop
    fileprivate(set) var orders: LoopMail<SocketOrder>?
    private let memory: MemoryBudget
    private var channels: [BridgedChannel?] = []
    /// The short bytes that came last; new memory is needed only while a handler still has some of them.
    private var short = ByteBuffer()
    private static let sharedBytes = 2 << 10

    fileprivate init(_ loop: any EventLoop, _ memory: MemoryBudget) { (self.loop, self.memory) = (loop, memory) }

    /// Takes in what has happened in one turn of the sockets' loop.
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
                    // Those of the next few along: one buffer for all, and so small that it hurts nobody when a request keeps it.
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
        // Left to the loop's end of the turn, answers would wait behind all batches that have come since, and then nobody would be asking.
        shell?.flush()
        self.orders?.post()
    }
}

/// What both loops know of one connection.
final class SocketBridge: Sendable {
    /// Bytes that may wait to be sent before the connection counts as not writable.
    let roomBytes: Int
    /// Makes the handler on the node's loop; nil when nobody is served any more.
    let make: @Sendable () -> (any AnsweringConnection)?
    let local: SocketAddress?
    let remote: SocketAddress?
    /// Bytes that have left the process, as the socket's side saw it last.
    let sentBytes = Atomic<Int>(0)
    /// Whether those are never too many. Behind encryption short answers are taken to have left.
    let isExact: Bool

    init(
        _ channel: any Channel, roomBytes: Int, isExact: Bool,
        _ make: @escaping @Sendable () -> (any AnsweringConnection)?
    ) {
        (self.roomBytes, self.isExact, self.make) = (roomBytes, isExact, make)
        (self.local, self.remote) = (channel.localAddress, channel.remoteAddress)
    }
}

/// What happens at a socket.
struct SocketNews: Sendable {
    enum What: Sendable {
        case opened(SocketBridge)
        /// Bytes have come, and lie there in the mail.
        case receivedShort(Range<Int>)
        /// More have, which are counted until they arrive.
        case received(ByteBuffer)
        /// The socket reads no more before a `SocketOrder.What.goOn`.
        case waiting
        /// A user event.
        indirect case event(any Sendable)
        case failed(any Error)
        /// There is room to write again.
        case writable
        /// The last.
        case closed
    }

    let number: Int
    let what: What
}

/// What a socket is to do.
struct SocketOrder: Sendable {
    enum What: Sendable {
        /// Send the bytes that lie there in the mail.
        case writeShort(Range<Int>)
        /// Send bytes, and say when there is room again if that is wanted.
        indirect case write(ByteBuffer, EventLoopPromise<Void>?, wantsRoom: Bool)
        /// Read on after waiting.
        case goOn
        /// Read, or leave what comes in the socket.
        case read(Bool)
        case close
        /// The last, and the answer to `SocketNews.What.closed`.
        case forget
    }

    let number: Int
    let what: What
}
