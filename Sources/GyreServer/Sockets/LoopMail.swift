import NIOCore

/// What one loop has to say to another, handed over once a turn, so that a thread is woken for a whole batch.
///
/// Short bytes go along as copies in one buffer: one of their own would be counted and freed by two processors. Confined to the sending loop.
final class LoopMail<Message: Sendable> {
    typealias Take = @Sendable ([Message], _ enclosed: UnsafeRawBufferPointer) -> Void

    /// Has work done on the receiving loop.
    typealias Receiver = (@escaping @Sendable () -> Void) -> Void

    /// From so many bytes on a piece goes in a buffer of its own.
    static var longBytes: Int { 4 << 10 }

    private let sender: any EventLoop
    private let receiver: Receiver
    private let take: Take
    private let didPost: () -> Void
    private var waiting: [Message] = []
    private var enclosed: [UInt8] = []
    private var isClosed = false

    /// `take` is called for each batch on the receiving loop, and `didPost` on the sending one.
    init(
        from sender: any EventLoop, to receiver: @escaping Receiver, take: @escaping Take,
        didPost: @escaping () -> Void = {}
    ) {
        self.sender = sender
        self.receiver = receiver
        self.take = take
        self.didPost = didPost
    }

    /// Keeps `message` until the sender's turn ends.
    func send(_ message: consuming Message) {
        guard !self.isClosed else { return }
        // Tasks run after all sockets that were ready in this turn.
        if self.waiting.isEmpty { self.sender.assumeIsolated().execute { self.post() } }
        self.waiting.append(message)
    }

    /// Copies bytes for the message that is sent next, and says where the receiver finds them.
    func enclose(_ bytes: UnsafeRawBufferPointer) -> Range<Int> {
        let start = self.enclosed.count
        if !self.isClosed { self.enclosed.append(contentsOf: bytes.assumingMemoryBound(to: UInt8.self)) }
        return start..<self.enclosed.count
    }

    /// Takes nothing more; what waits still leaves.
    func close() {
        self.post()
        self.isClosed = true
    }

    /// Hands over now what waits.
    func post() {
        guard !self.waiting.isEmpty else { return }
        let (batch, enclosed) = (self.waiting, self.enclosed)
        (self.waiting, self.enclosed) = ([], [])
        self.waiting.reserveCapacity(batch.count)
        // Batches differ in size, and one that outgrows its room is copied.
        self.enclosed.reserveCapacity(max(enclosed.count, min(enclosed.capacity, 28 << 10)))
        self.receiver { [take] in enclosed.withUnsafeBytes { take(batch, $0) } }
        self.didPost()
    }
}
