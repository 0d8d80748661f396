import GyreBase
import GyreCausality
import GyreMessages
import NIOCore

/// Identifies a journal and an owner that has missed some of its entries.
struct JournalLag: Hashable {
    let node: NodeID
    let name: ObjectName
}

/// The queues of catch-ups. A catch-up sends an owner the journal entries that it has missed.
///
/// A hint would store the whole journal with every write, so only the key is remembered, in memory. If the queues
/// overflow or the node restarts, `MissedWrites` repairs the owner instead.
struct CatchUps {
    private struct Queue {
        let node: NodeID
        /// The keys in the order in which they were missed, each with the time of its catch-up.
        var entries = CircularBuffer<(name: ObjectName, due: Instant)>()
    }

    /// The maximum number of queued catch-ups.
    static let queuedMax = 65_536
    /// No catch-up begins while this many journals are being sent.
    static let transfersMax = 4
    /// The delay after a missed write, so that one catch-up covers many writes.
    static let delay = TimeSpan.seconds(1)

    private var queues: [Queue] = []
    private var queued: Set<JournalLag> = []
    /// The journals that are being sent, each with the tag of its put.
    private var transfers: [(lag: JournalLag, put: UInt64)] = []
    /// The catch-ups whose write is in flight.
    private var begun: [(lag: JournalLag, id: RequestID)] = []
    private var sequence: UInt64 = 0
    /// The client ID that catch-up writes use in their request IDs.
    let client: UInt64

    init(client: UInt64) { self.client = client }

    /// Whether an owner that has missed this record gets a catch-up instead of a hint.
    static func replacesHint(for record: ByteBuffer) -> Bool {
        Siblings.isTail(record) || Siblings.largeJournal(in: record) != nil
    }

    /// The owners for which catch-ups are queued.
    var nodes: [NodeID] { self.queues.map(\.node) }
    var hasQueued: Bool { !self.queued.isEmpty }
    var hasBegun: Bool { !self.begun.isEmpty }

    /// Queues a catch-up unless it is queued already. Returns false if there is no room.
    mutating func enqueue(_ lag: JournalLag, at now: Instant) -> Bool {
        guard !self.queued.contains(lag) else { return true }
        guard self.queued.count < Self.queuedMax else { return false }
        self.queued.insert(lag)
        let index = self.queues.firstIndex { $0.node == lag.node } ?? self.queues.count
        if index == self.queues.count { self.queues.append(Queue(node: lag.node)) }
        self.queues[index].entries.append((lag.name, now.advanced(by: Self.delay)))
        return true
    }

    /// Takes the oldest catch-up of `node` if it may begin now, and returns the key and the ID for its write.
    mutating func begin(for node: NodeID, at now: Instant) -> (name: ObjectName, id: RequestID)? {
        guard self.transfers.count < Self.transfersMax, let index = self.queues.firstIndex(where: { $0.node == node }),
            let (name, due) = self.queues[index].entries.first, due <= now
        else { return nil }
        let lag = JournalLag(node: node, name: name)
        self.queues[index].entries.removeFirst()
        self.queued.remove(lag)
        self.sequence += 1
        let id = RequestID(client: self.client, sequence: self.sequence)
        self.begun.append((lag, id))
        return (name, id)
    }

    /// Records that a put sends a journal. If another put is already sending it, returns that put's tag instead.
    mutating func beginTransfer(_ lag: JournalLag, put: UInt64) -> UInt64? {
        if let earlier = self.transfers.first(where: { $0.lag == lag }) { return earlier.put }
        self.transfers.append((lag, put))
        return nil
    }

    /// Forgets the transfers whose put has ended.
    mutating func retainTransfers(where isInFlight: (UInt64) -> Bool) {
        self.transfers.removeAll { !isInFlight($0.put) }
    }

    /// Forgets the catch-ups whose write does not have one of these sequence numbers.
    mutating func retainBegun(_ sequences: Set<UInt64>) { self.begun.removeAll { !sequences.contains($0.id.sequence) } }

    mutating func removeEmptyQueues() { self.queues.removeAll { $0.entries.isEmpty } }

    /// Returns how many journals each owner is behind on, and for how long. An owner can appear several times.
    func backlogs(at now: Instant) -> [(node: NodeID, count: Int, age: TimeSpan)] {
        var backlogs: [(node: NodeID, count: Int, age: TimeSpan)] = []
        for queue in self.queues {
            guard let first = queue.entries.first else { continue }
            backlogs.append((queue.node, queue.entries.count, now.since(first.due.advanced(by: -Self.delay))))
        }
        var counted: Set<JournalLag> = []
        for lag in self.begun.map(\.lag) + self.transfers.map(\.lag)
        where !self.queued.contains(lag) && counted.insert(lag).inserted {
            backlogs.append((lag.node, 1, .zero))
        }
        return backlogs
    }

    func checkInvariants() throws(InvariantViolation) {
        let count = self.queues.reduce(0) { $0 + $1.entries.count }
        try requireTotal("queued catch-ups", self.queued.count, recounted: count)
    }
}
