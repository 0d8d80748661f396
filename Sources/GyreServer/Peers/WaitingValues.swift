import GyreBase
import GyreMessages
import NIOCore

/// Long values that a peer has asked for on behalf of its clients, while the link to it is busy.
///
/// A node reads them far faster than a network takes them. In the link's own queue they would hold up all else and soon fill it. Other messages
/// may overtake them, since they answer a client and change no replica. A value inside the link.
struct WaitingValues {
    /// Shorter ones never wait.
    static let bytesLeast = 2 << 10
    /// Nothing more is let in behind one that has waited so long.
    private static let waitMost = TimeSpan.seconds(2)

    private var values = CircularBuffer<(tag: UInt64, record: ByteBuffer, since: Instant)>(initialCapacity: 1)
    private var bytes = 0
    private let memory: MemoryBudget
    private let bytesGranted: Int

    /// They count in `memory`. More than `bytesGranted` wait only while half of that is left.
    init(_ memory: MemoryBudget, bytesGranted: Int) { (self.memory, self.bytesGranted) = (memory, bytesGranted) }

    var isEmpty: Bool { self.values.isEmpty }

    /// False when there is no room for it.
    mutating func append(_ record: ByteBuffer, tag: UInt64, at now: Instant) -> Bool {
        guard self.bytes < self.bytesGranted || self.memory.left > self.memory.most / 2,
            now.since(self.values.first?.since ?? now) < Self.waitMost
        else { return false }
        self.values.append((tag, record, now))
        self.bytes += record.readableBytes
        self.memory.count(record.readableBytes)
        return true
    }

    /// Takes out the one that has waited longest.
    mutating func next() -> PeerMessage? {
        guard let (tag, record, _) = self.values.popFirst() else { return nil }
        self.bytes -= record.readableBytes
        self.memory.give(record.readableBytes)
        return .forwarded(tag: tag, .found(record: record))
    }
}
