import Glibc
import NIOCore
import Synchronization

/// What one loop has to say to another, handed over once a turn, so that a thread is woken for a whole batch.
///
/// Short bytes go along as copies in one buffer: one of their own would be counted and freed by two processors. Confined to the sending loop.
final class LoopMail<Message: Sendable> {
    typealias Take = @Sendable ([Message], _ enclosed: UnsafeRawBufferPointer) -> Void

    /// From so many bytes on a piece goes in a buffer of its own.
    static var longBytes: Int { 4 << 10 }

    private final class Receipt: Sendable {
        /// Batches that the receiver is done with.
        let count = Atomic<Int>(0)
    }

    private let sender: any EventLoop
    private let receiver: any EventLoop
    private let take: Take
    private let rests: Bool
    private var waiting: [Message] = []
    private var enclosed: [UInt8] = []
    private var isClosed = false
    private let receipt = Receipt()
    private var posted = 0
    /// When each batch left that the receiver is not done with.
    private var times = CircularBuffer<NIODeadline>()

    /// `take` is called on the receiving loop. A sender that `rests` does so for a moment whenever the receiver is behind.
    init(from sender: any EventLoop, to receiver: any EventLoop, rests: Bool, take: @escaping Take) {
        self.sender = sender
        self.receiver = receiver
        self.rests = rests
        self.take = take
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
        self.receiver.execute { [take, receipt] in
            enclosed.withUnsafeBytes { take(batch, $0) }
            receipt.count.wrappingAdd(1, ordering: .relaxed)
        }
        if self.rests { self.rest() }
    }

    /// Blocks the loop for half the time that the receiver is behind, a quarter of a millisecond at most. What comes meanwhile would wait there
    /// anyway, and being woken for each socket costs as much as serving it.
    private func rest() {
        let now = NIODeadline.now()
        self.posted += 1
        self.times.append(now)
        self.times.removeFirst(self.times.count - (self.posted - self.receipt.count.load(ordering: .relaxed)))
        let microseconds = (now - (self.times.first ?? now)).nanoseconds / 1_000
        if microseconds > 100 { usleep(UInt32(min(microseconds / 2, 250))) }
    }
}
