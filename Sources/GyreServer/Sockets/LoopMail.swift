import NIOCore

/// Sends messages from one loop to another in one batch per turn, so that the receiver is woken once per batch.
///
/// Short payloads are copied into one shared buffer, because a separate buffer would be reference-counted and freed
/// across two CPUs. Confined to the sending loop.
final class LoopMail<Message: Sendable> {
    typealias Take = @Sendable ([Message], _ enclosed: UnsafeRawBufferPointer) -> Void

    /// Runs a closure on the receiving loop.
    typealias Receiver = (@escaping @Sendable () -> Void) -> Void

    /// A payload of at least this size is sent in its own buffer.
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

    /// Queues `message` until the sender's turn ends.
    func send(_ message: consuming Message) {
        guard !self.isClosed else { return }
        // A task runs after all sockets that were ready in this turn, so `post` sends the whole turn's messages.
        if self.waiting.isEmpty { self.sender.assumeIsolated().execute { self.post() } }
        self.waiting.append(message)
    }

    /// Copies the payload of the next message into the shared buffer, and returns its range there.
    func enclose(_ bytes: UnsafeRawBufferPointer) -> Range<Int> {
        let start = self.enclosed.count
        if !self.isClosed { self.enclosed.append(contentsOf: bytes.assumingMemoryBound(to: UInt8.self)) }
        return start..<self.enclosed.count
    }

    /// Posts the queued messages and accepts no more.
    func close() {
        self.post()
        self.isClosed = true
    }

    /// Posts the queued messages now.
    func post() {
        guard !self.waiting.isEmpty else { return }
        let (batch, enclosed) = (self.waiting, self.enclosed)
        (self.waiting, self.enclosed) = ([], [])
        self.waiting.reserveCapacity(batch.count)
        // Batch sizes vary, so keep spare capacity to avoid reallocation.
        self.enclosed.reserveCapacity(max(enclosed.count, min(enclosed.capacity, 28 << 10)))
        self.receiver { [take] in enclosed.withUnsafeBytes { take(batch, $0) } }
        self.didPost()
    }
}
