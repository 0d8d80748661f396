import GyreBase
import GyreMessages
import NIOCore

/// Long values in replies to forwarded reads, which wait here while the link to the peer is busy.
///
/// A node reads values far faster than the network sends them. In the link's own queue, they would delay all other
/// messages and soon fill it. Other messages may overtake them, because they only answer a client and change no
/// replica.
struct WaitingValues {
    /// Values of fewer bytes than this are sent without waiting here.
    static let bytesLeast = 2 << 10
    /// New values are refused once the oldest has waited this long.
    private static let waitMost = TimeSpan.seconds(2)

    private var values = CircularBuffer<(tag: UInt64, record: ByteBuffer, since: Instant)>(initialCapacity: 1)
    private var bytes = 0
    private let memory: MemoryBudget
    private let bytesGranted: Int

    /// The values are charged to `memory`. More than `bytesGranted` may wait only while half of that budget is free.
    init(_ memory: MemoryBudget, bytesGranted: Int) { (self.memory, self.bytesGranted) = (memory, bytesGranted) }

    var isEmpty: Bool { self.values.isEmpty }

    /// Queues the value for the reply to `tag`. Returns false if there is no room for it.
    mutating func append(_ record: ByteBuffer, tag: UInt64, at now: Instant) -> Bool {
        guard self.bytes < self.bytesGranted || self.memory.left > self.memory.most / 2,
            now.since(self.values.first?.since ?? now) < Self.waitMost
        else { return false }
        self.values.append((tag, record, now))
        self.bytes += record.readableBytes
        self.memory.count(record.readableBytes)
        return true
    }

    /// Removes the oldest value and returns it as a reply.
    mutating func next() -> PeerMessage? {
        guard let (tag, record, _) = self.values.popFirst() else { return nil }
        self.bytes -= record.readableBytes
        self.memory.give(record.readableBytes)
        return .forwarded(tag: tag, .found(record: record))
    }
}
