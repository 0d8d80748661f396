public import GyreBase
import GyreCausality
public import GyreMessages
public import GyreStorage
import NIOCore

/// Counts the unfinished shipments of one page of the change log, or of one comparison.
public final class Ticket {
    /// The first log entry of a page that needed a shipment.
    struct PageStart {
        let position: UInt64
        let time: WallTime
    }

    /// Nil for a comparison.
    let page: PageStart?
    public fileprivate(set) var openShipments = 0

    /// A ticket for a comparison.
    public init() { self.page = nil }

    fileprivate init(page: PageStart) { self.page = page }
}

/// The records that one node has yet to send to one region, each represented by a `Shipment`
/// (docs/internals/regions.md).
///
/// Until `finish`, a shipment is in exactly one of four states: ready, postponed, being read, or in flight in a
/// `Batch`.
public struct Outbox {
    private struct Postponed {
        let shipment: Shipment
        let due: Instant
        /// Whether the shipment waits because its key is a large collection that was recently sent whole.
        let isPaced: Bool
    }

    /// The limits on unacknowledged records. With a round trip of 100 ms they allow 160,000 records or 80 MiB a second.
    private static let inFlightRecordsMax = 16_384
    private static let inFlightBytesMax = 8 << 20
    private static let pendingReadsMax = 16
    /// The log is not read further while this many shipments wait.
    private static let readyMax = 1_024
    private static let coveredMax = 750_000
    private static let journalMarksMax = 65_536

    /// The log is not read further while this many shipments are postponed.
    private let postponedMax: Int

    /// The log position at which the next page begins.
    public private(set) var nextPosition: UInt64
    /// The time of the last log entry that was read; nil if that entry was the last in the log.
    public private(set) var backlogTime: WallTime?
    /// `ChangeLogState.updates` when the last page was requested.
    private var updatesAtLastPage: UInt64 = 0
    private var isReadingPage = false
    private var nextPageAt = Instant.start
    /// The pages that may have unfinished shipments, in log order.
    private var pages: [Ticket] = []
    private var openComparisonShipments = 0
    /// For each token, the log position before which its entries need no shipment, because an existing shipment will
    /// read a record that includes them. A key that changed many times is thus sent once.
    private var covered: [Token: UInt64] = [:]

    private var ready = CircularBuffer<Shipment>()
    /// The keys of the ready shipments that came from the log. Their reads will also see later changes.
    private var readyNames: Set<ObjectName> = []
    /// How many shipments may still begin in this tick. Without a limit, reads that hit the cache would monopolize the
    /// node's thread.
    private var allowance = 0
    private var postponed: [Postponed] = []
    /// For each key with a postponed shipment, the position of the earliest log page that waits for it.
    private var postponedFrom: [ObjectName: UInt64] = [:]
    private var nextResumeAt = Instant.start

    private var pendingReads = 0
    /// A decaying maximum of recent record sizes, used to budget pending reads.
    private var expectedRecordBytes = 1 << 20
    private var inFlightRecords = 0
    private var inFlightBytes = 0
    /// By token, how much of a journal was sent.
    private var journalMarks: [Token: JournalMark] = [:]
    var wholeTransfers = WholeTransferPace()

    /// An empty outbox for a region that has acknowledged the log up to `position`.
    public init(position: UInt64, options: RegionOptions = RegionOptions()) {
        self.nextPosition = position
        self.postponedMax = options.postponedMax
    }

    /// Whether more shipments may be added.
    public var hasRoom: Bool { self.ready.count < Self.readyMax && self.postponed.count < self.postponedMax }

    /// Whether so many shipments are postponed that further ones would soon stop the reading of the log.
    public var isCrowded: Bool { self.postponed.count >= self.postponedMax / 2 }

    /// The other region has every change before this log position, except those that were left to a comparison.
    public var acknowledged: UInt64 { self.firstOpenPage?.position ?? self.nextPosition }

    /// The time of the oldest change that was read from the log and is not acknowledged.
    public var oldestOpenTime: WallTime? { self.firstOpenPage?.time }

    /// The number of keys that wait because they are large collections.
    public var pacedKeyCount: Int { Set(self.postponed.filter(\.isPaced).map(\.shipment.name)).count }

    var hasPendingReads: Bool { self.pendingReads > 0 }

    private var firstOpenPage: Ticket.PageStart? { self.pages.first { $0.openShipments > 0 }?.page }

    /// Resets `allowance`, and moves the postponed shipments that are due back to `ready`.
    public mutating func tick(at now: Instant) {
        self.allowance = Self.readyMax
        self.pages.removeAll { $0.openShipments == 0 }
        guard now >= self.nextResumeAt else { return }
        self.nextResumeAt = now.advanced(by: .milliseconds(50))
        for entry in self.postponed where now >= entry.due {
            self.postponedFrom[entry.shipment.name] = nil
            self.ready.append(entry.shipment)
        }
        self.postponed.removeAll { now >= $0.due }
        self.wholeTransfers.forgetOldTransfers(at: now)
    }

    // MARK: - Following the log

    /// Whether to read the log now. It is read at most every 25 ms, because batching disturbs client requests less.
    mutating func pollsLog(_ log: ChangeLogState, at now: Instant) -> Bool {
        let hasNews = self.updatesAtLastPage != log.updates || self.nextPosition < log.extent.end
        guard hasNews, now >= self.nextPageAt else { return false }
        self.nextPageAt = now.advanced(by: .milliseconds(25))
        return true
    }

    /// Returns the position from which to read a page, if one may be read. The caller must then call `endPage`.
    public mutating func beginPage(logUpdates: UInt64) -> UInt64? {
        guard !self.isReadingPage, self.hasRoom else { return nil }
        self.isReadingPage = true
        self.updatesAtLastPage = logUpdates
        return self.nextPosition
    }

    /// The disk has answered the request for a page.
    public mutating func endPage() {
        precondition(self.isReadingPage, "no page of the change log was requested")
        self.isReadingPage = false
    }

    /// Adds a shipment for each name in `page` that needs one. The next page begins at `next`.
    public mutating func add(_ page: LogPage, next: UInt64) {
        var pageTicket: Ticket?
        for entry in page.entries {
            for logged in entry.names where logged.origin != .received {
                let holder: NodeID? = if case .fallback(let owner) = logged.origin { owner } else { nil }
                if holder == nil {
                    if self.covered[logged.name.token] ?? 0 > entry.position { continue }
                    if self.covered.count < Self.coveredMax { self.covered[logged.name.token] = page.extent.end }
                    guard self.readyNames.insert(logged.name).inserted else { continue }
                }
                let ticket = pageTicket ?? Ticket(page: Ticket.PageStart(position: entry.position, time: entry.time))
                pageTicket = ticket
                self.add(Shipment(logged.name, ticket, holder: holder))
            }
        }
        if let pageTicket { self.pages.append(pageTicket) }
        self.nextPosition = next
        self.backlogTime = next < page.extent.end ? page.entries.last?.time : nil
        if next == page.extent.end { self.covered.removeAll(keepingCapacity: self.covered.capacity < 4_096) }
    }

    /// Continues at `position` without reading the entries before it. A comparison has to find their changes.
    public mutating func skip(to position: UInt64) {
        self.nextPosition = position
        self.backlogTime = nil
        self.covered = [:]
    }

    /// Adds a shipment for each key that a comparison found to differ.
    public mutating func add(differing names: [ObjectName], _ ticket: Ticket) {
        // Keep the NIOCore import. Without it, `ready.append` compiles to a generic version that copies the whole
        // buffer.
        for name in names { self.add(Shipment(name, ticket)) }
    }

    private mutating func add(_ shipment: Shipment) {
        shipment.ticket.openShipments += 1
        if shipment.ticket.page == nil { self.openComparisonShipments += 1 }
        self.ready.append(shipment)
    }

    // MARK: - The states of a shipment

    /// Removes and returns the next ready shipment, if the limits allow another read. The caller must move it to
    /// another state.
    public mutating func takeReady() -> Shipment? {
        while self.mayRead, let shipment = self.ready.popFirst() {
            self.readyNames.remove(shipment.name)
            self.allowance -= 1
            guard self.isRedundant(shipment) else { return shipment }
            self.finish(shipment)
        }
        return nil
    }

    private var mayRead: Bool {
        self.allowance > 0 && self.pendingReads < Self.pendingReadsMax && self.inFlightRecords < Self.inFlightRecordsMax
            && self.inFlightBytes + self.pendingReads * self.expectedRecordBytes < Self.inFlightBytesMax
    }

    /// Whether this shipment can be dropped, because a postponed shipment of the same key will send its change. That
    /// shipment must be from the same or an earlier page, so that `acknowledged` cannot pass the change meanwhile.
    private func isRedundant(_ shipment: Shipment) -> Bool {
        guard !self.postponedFrom.isEmpty, shipment.holder == nil, let page = shipment.ticket.page else { return false }
        return self.postponedFrom[shipment.name].map { $0 <= page.position } ?? false
    }

    /// The record of a shipment is being read, from the local disk or from its holder.
    public mutating func beginRead() { self.pendingReads += 1 }

    /// A read has ended. The caller must move its shipment to another state.
    public mutating func endRead() {
        precondition(self.pendingReads > 0, "no record was being read")
        self.pendingReads -= 1
    }

    /// Adds the record of a shipment to a batch. It is in flight until `complete`.
    public mutating func send(_ record: NamedRecord, for shipment: Shipment, in batch: inout Batch) {
        batch.append(record, for: shipment)
        self.inFlightRecords += 1
        self.inFlightBytes += record.bytes
    }

    /// A batch was answered or lost. The caller must move each of its shipments to another state.
    public mutating func complete(_ batch: Batch) {
        precondition(self.inFlightRecords >= batch.shipments.count, "the batch was not in flight")
        self.inFlightRecords -= batch.shipments.count
        self.inFlightBytes -= batch.bytes
    }

    /// Makes a shipment ready again, to send the journal entries after the mark that the other region has reported.
    mutating func resend(_ shipment: Shipment, after mark: JournalMark) {
        shipment.after = mark
        shipment.isMarkReported = true
        self.ready.append(shipment)
    }

    /// Makes a shipment ready again, to send the journal entries that a replica with this context lacks.
    mutating func resend(_ shipment: Shipment, missingIn context: VersionVector) {
        shipment.after = nil
        shipment.remoteContext = context
        shipment.isMarkReported = true
        self.expectRecord(bytes: self.journalMark(of: shipment.name.token).length)
        self.ready.append(shipment)
    }

    /// Makes a shipment wait until `due`, unless another postponed shipment covers it.
    public mutating func postpone(_ shipment: Shipment, until due: Instant, isPaced: Bool = false) {
        if self.isRedundant(shipment) { return self.finish(shipment) }
        shipment.isMarkReported = false
        shipment.remoteContext = nil
        self.postponed.append(Postponed(shipment: shipment, due: due, isPaced: isPaced))
        if shipment.holder == nil, let page = shipment.ticket.page { self.postponedFrom[shipment.name] = page.position }
    }

    /// The shipment was acknowledged, is no longer needed, or was left to a comparison.
    public mutating func finish(_ shipment: Shipment) {
        precondition(shipment.ticket.openShipments > 0, "a shipment was finished twice")
        shipment.ticket.openShipments -= 1
        if shipment.ticket.page == nil { self.openComparisonShipments -= 1 }
    }

    // MARK: - Record sizes and journals

    /// Updates the expected record size after a record was read.
    public mutating func noteRecord(bytes: Int) {
        self.expectedRecordBytes = max(bytes, self.expectedRecordBytes - self.expectedRecordBytes / 16)
    }

    /// Raises the expected record size before a record of this size is read.
    mutating func expectRecord(bytes: Int) { self.expectedRecordBytes = max(bytes, self.expectedRecordBytes) }

    /// How much of a journal was sent, as far as the outbox remembers.
    func journalMark(of token: Token) -> JournalMark { self.journalMarks[token] ?? .start }

    mutating func noteSent(_ mark: JournalMark, of token: Token) {
        if self.journalMarks.count >= Self.journalMarksMax { self.journalMarks = [:] }
        self.journalMarks[token] = mark
    }

    // MARK: - Invariants

    /// Recounts the totals from the reads and the unanswered batches, which the node tracks.
    public func checkInvariants(readsInFlight: Int, batches: [Batch]) throws(InvariantViolation) {
        try requireTotal("reads for a region", self.pendingReads, recounted: readsInFlight)
        try requireTotal(
            "records in flight to a region", self.inFlightRecords,
            recounted: batches.reduce(0) { $0 + $1.shipments.count })
        try requireTotal(
            "bytes in flight to a region", self.inFlightBytes, recounted: batches.reduce(0) { $0 + $1.bytes })
        // A shipment that is in no state would stop the link. One that is finished too early would lose a change.
        try requireTotal(
            "unfinished shipments", self.pages.reduce(self.openComparisonShipments) { $0 + $1.openShipments },
            recounted: self.ready.count + self.postponed.count + self.pendingReads + self.inFlightRecords)
        try require(self.readyNames.count <= self.ready.count, "changes are skipped for a shipment that is not ready")
        try require(
            self.postponedFrom.count <= self.postponed.count, "changes are skipped for a shipment that is not postponed"
        )
        try require(self.acknowledged <= self.nextPosition, "a region has acknowledged changes that were not read")
    }
}
