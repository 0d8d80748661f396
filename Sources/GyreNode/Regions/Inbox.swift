public import GyreBase
public import GyreMessages
import NIOCore

/// A batch of records from another region, until it is answered.
public final class Arrival {
    public let tag: UInt64
    /// The sender's tag for the batch, and the number of the connection that carried it.
    let remoteTag: UInt64
    let connection: UInt64
    let records: [NamedRecord]
    /// For each index in the batch, the change to report to clients when its merge ends.
    var changes: [Int: Change] = [:]
    /// The indexes of the records that must be merged as they are, without a replay (`Replaying.swift`).
    var exactPlaces: Set<UInt64> = []
    /// The indexes of the records whose merge may have left siblings that a replay could combine into one journal.
    var placesToJoin: Set<Int> = []
    /// The journal tails in `unmerged` that depend on writes which this region does not have.
    var gaps: [JournalGap] = []
    /// The records that the sender has to send again.
    public fileprivate(set) var unmerged: [Unmerged] = []
    /// The memory that the batch occupies, with an estimate of the overhead of each record.
    fileprivate let bytes: Int
    fileprivate var nextPlace = 0
    fileprivate var unfinishedRecords: Int

    /// A batch that has just arrived. It must not be empty.
    public init(_ tag: UInt64, _ records: [NamedRecord], remoteTag: UInt64, connection: UInt64) {
        precondition(!records.isEmpty, "an empty batch would never be answered")
        self.tag = tag
        self.remoteTag = remoteTag
        self.connection = connection
        self.records = records
        self.bytes = records.reduce(0) { $0 + $1.bytes + 128 }
        self.unfinishedRecords = records.count
    }
}

/// The records that other regions have sent to this node and that are not merged yet (docs/internals/regions.md).
///
/// Until `endMerge`, a record is in exactly one of three states: queued, waiting for its segments, or being merged.
public struct Inbox {
    /// One record of a batch.
    public struct Item {
        public let arrival: Arrival
        public let place: Int

        public var record: NamedRecord { self.arrival.records[self.place] }
    }

    /// The head of a long list. It is merged only after this region has the segments that it names.
    public struct Head {
        public let item: Item
        /// The segments that have not arrived. In a head returned by `takeHeads`, this is empty unless the wait timed
        /// out.
        public fileprivate(set) var missing: [ObjectName]
        fileprivate let deadline: Instant
    }

    /// The maximum number of concurrent merges.
    public static let mergesMax = 128
    /// Further batches are refused while the unanswered ones occupy this much memory.
    public static let bytesMax = 64 << 20
    private static let knownSegmentsMax = 16_384

    private var arrivals: [UInt64: Arrival] = [:]
    /// The batches that still have queued records, oldest first.
    private var queue = CircularBuffer<Arrival>()
    private var bytes = 0
    private var merges = 0
    private var heads: [Head] = []
    /// Segments that this region is known to have received.
    private var knownSegments: Set<ObjectName> = []
    /// By tag, the segments that are being looked up.
    private var probes: [UInt64: ObjectName] = [:]
    private var nextProbeAt = Instant.start

    public init() {}

    /// Whether every batch has been answered.
    public var isEmpty: Bool { self.arrivals.isEmpty }

    /// Whether another batch is accepted.
    public var hasRoom: Bool { self.bytes < Self.bytesMax }

    /// The tags of the unanswered batches, sorted.
    public var tags: [UInt64] { self.arrivals.keys.sorted() }

    /// The unanswered batch that has `tag`.
    public func arrival(_ tag: UInt64) -> Arrival? { self.arrivals[tag] }

    // MARK: - Merging

    /// Queues the records of a batch.
    public mutating func add(_ arrival: Arrival) {
        self.arrivals[arrival.tag] = arrival
        self.queue.append(arrival)
        self.bytes += arrival.bytes
    }

    /// Removes and returns the next queued record, if another merge may begin. The caller must call `beginMerge` or
    /// `delay`.
    public mutating func takeQueued() -> Item? {
        guard self.merges < Self.mergesMax, let arrival = self.queue.first else { return nil }
        let item = Item(arrival: arrival, place: arrival.nextPlace)
        arrival.nextPlace += 1
        if arrival.nextPlace == arrival.records.count { self.queue.removeFirst() }
        return item
    }

    /// A record is being merged. The caller must call `endMerge`, even if the merge is refused.
    public mutating func beginMerge() { self.merges += 1 }

    /// Ends a merge; `failure` is nil if it succeeded. Returns true if the batch is complete and must be answered.
    public mutating func endMerge(of arrival: Arrival, failure: Unmerged?) -> Bool {
        precondition(self.merges > 0 && arrival.unfinishedRecords > 0, "the record was not being merged")
        self.merges -= 1
        if let failure { arrival.unmerged.append(failure) }
        arrival.unfinishedRecords -= 1
        guard arrival.unfinishedRecords == 0 else { return false }
        self.arrivals[arrival.tag] = nil
        self.bytes -= arrival.bytes
        return true
    }

    // MARK: - Heads of long lists

    /// Whether this region is known to have all these segments.
    public func hasSegments(_ names: [ObjectName]) -> Bool { names.allSatisfy(self.knownSegments.contains) }

    /// Makes a record wait for its segments, at most until `deadline`.
    public mutating func delay(_ item: Item, for segments: [ObjectName], until deadline: Instant) {
        self.heads.append(Head(item: item, missing: segments, deadline: deadline))
    }

    /// Removes and returns the heads whose segments have arrived or whose wait has timed out. Returns nil if no head
    /// waits, or if the next round of lookups is not due.
    ///
    /// The caller must call `beginMerge` for each head, and then look up `missingSegments`.
    public mutating func takeHeads(at now: Instant) -> [Head]? {
        guard !self.heads.isEmpty, self.probes.isEmpty, now >= self.nextProbeAt else { return nil }
        self.nextProbeAt = now.advanced(by: .milliseconds(30))
        var released: [Head] = []
        var waiting: [Head] = []
        for var head in self.heads {
            head.missing.removeAll(where: self.knownSegments.contains)
            if head.missing.isEmpty || now >= head.deadline { released.append(head) } else { waiting.append(head) }
        }
        self.heads = waiting
        if self.knownSegments.count > Self.knownSegmentsMax { self.knownSegments = [] }
        return released
    }

    /// The segments to look up next, sorted.
    public var missingSegments: [ObjectName] { Set(self.heads.flatMap { $0.missing.prefix(64) }).sorted() }

    /// A segment is being looked up under `tag`.
    public mutating func beginProbe(_ tag: UInt64, for segment: ObjectName) { self.probes[tag] = segment }

    /// The lookup under `tag` has ended.
    public mutating func endProbe(_ tag: UInt64, isFound: Bool) {
        guard let segment = self.probes.removeValue(forKey: tag), isFound else { return }
        self.knownSegments.insert(segment)
    }

    // MARK: - Invariants

    /// Recounts the totals. `mergesInFlight` is the number of disk requests and puts that the node has for received
    /// records.
    public func checkInvariants(mergesInFlight: Int) throws(InvariantViolation) {
        var bytes = 0
        var unfinishedRecords = 0
        for arrival in self.arrivals.values {
            bytes += arrival.bytes
            unfinishedRecords += arrival.unfinishedRecords
        }
        var queuedRecords = 0
        for arrival in self.queue {
            try require(self.arrivals[arrival.tag] === arrival, "a batch was answered while it has queued records")
            queuedRecords += arrival.records.count - arrival.nextPlace
        }
        try requireTotal("bytes from other regions", self.bytes, recounted: bytes)
        try requireTotal("merges for other regions", self.merges, recounted: mergesInFlight)
        try requireTotal(
            "unfinished records from other regions", unfinishedRecords,
            recounted: queuedRecords + self.heads.count + self.merges)
    }
}
