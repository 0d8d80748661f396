import GyreBase
import GyreMessages
import GyreNode
import GyreStorage
import NIOCore
import Testing

/// An outbox and the change log that it follows.
private struct Link {
    var outbox = Outbox(position: 0)
    private var log = ChangeLog(LogExtent())
    private var entries: [UInt64: ByteBuffer] = [:]

    init() {
        _ = self.log.write(.turn(epoch: 1)) { $0.lowerBound }
        self.outbox.tick(at: .start)
    }

    var end: UInt64 { self.log.extent.end }

    static func name(_ key: String) throws -> ObjectName {
        try ObjectName(bucket: ByteBuffer(string: "b"), key: ByteBuffer(string: key))
    }

    /// Adds one entry to the log.
    mutating func write(_ keys: String..., origin: LoggedName.Origin = .own, at time: UInt64 = 0) throws {
        let names = try keys.map { LoggedName(try Self.name($0), origin) }
        _ = self.log.write(.note(names, at: WallTime(milliseconds: time))) { $0.lowerBound }
        for entry in self.log.takeEntries() { self.entries[entry.position] = entry.value }
    }

    mutating func readPage(bytes: Int = 1 << 20) throws {
        let start = self.outbox.beginPage(logUpdates: 0)
        let position = try #require(start)
        let page = LogPage(self.log.extent, from: position, bytes: bytes) { [entries = self.entries] in entries[$0] }
        self.outbox.endPage()
        self.outbox.add(page, next: try #require(page.next))
    }

    mutating func takeAll() -> [Shipment] {
        var shipments: [Shipment] = []
        while let shipment = self.outbox.takeReady() { shipments.append(shipment) }
        return shipments
    }

    mutating func takeOne() throws -> Shipment {
        let shipment = self.outbox.takeReady()
        return try #require(shipment)
    }

    mutating func send(_ shipment: Shipment, bytes: Int) -> Batch {
        var batch = Batch()
        let record = NamedRecord(name: shipment.name, record: ByteBuffer(repeating: 0, count: bytes))
        self.outbox.send(record, for: shipment, in: &batch)
        return batch
    }
}

@Suite struct OutboxTests {
    private func keys(_ shipments: [Shipment]) -> [String] { shipments.map { String(buffer: $0.name.key) } }

    @Test func acknowledgedPositionWaitsForTheOldestPage() throws {
        var link = Link()
        try link.write("a", at: 10)
        try link.readPage()
        try link.write("b", at: 20)
        try link.readPage()
        let shipments = link.takeAll()
        try #require(self.keys(shipments) == ["a", "b"])
        link.outbox.finish(shipments[1])
        #expect(link.outbox.acknowledged == 0)
        #expect(link.outbox.oldestOpenTime == WallTime(milliseconds: 10))
        link.outbox.finish(shipments[0])
        #expect(link.outbox.acknowledged == link.end)
        #expect(link.outbox.oldestOpenTime == nil)
        try link.outbox.checkInvariants(readsInFlight: 0, batches: [])
    }

    @Test func keyThatChangedManyTimesIsSentOnce() throws {
        var link = Link()
        for _ in 0..<3 { try link.write("a", at: 5) }
        try link.readPage(bytes: 1)
        #expect(link.outbox.backlogTime == WallTime(milliseconds: 5))
        #expect(self.keys(link.takeAll()) == ["a"])
        try link.readPage()
        #expect(link.outbox.backlogTime == nil)
        #expect(link.takeAll().isEmpty)
    }

    @Test func changeAfterTheReadIsSentAgain() throws {
        var link = Link()
        for _ in 0..<2 {
            try link.write("a")
            try link.readPage()
            #expect(self.keys(link.takeAll()) == ["a"])
        }
    }

    @Test func receivedChangesAreNotSentOnAndFallbackWritesNameTheirOwner() throws {
        var link = Link()
        try link.write("a", origin: .received)
        try link.write("b", origin: .fallback(NodeID(rawValue: 7)))
        try link.readPage()
        let shipments = link.takeAll()
        #expect(self.keys(shipments) == ["b"])
        #expect(shipments.first?.holder == NodeID(rawValue: 7))
    }

    @Test func postponedShipmentCoversLaterChangesAndHoldsThePosition() throws {
        var link = Link()
        let due = Instant.start.advanced(by: .seconds(1))
        try link.write("a")
        try link.readPage()
        let shipment = try link.takeOne()
        link.outbox.postpone(shipment, until: due, isPaced: true)
        try link.write("a")
        try link.readPage()
        link.outbox.tick(at: Instant.start.advanced(by: .milliseconds(500)))
        #expect(link.takeAll().isEmpty)
        #expect(link.outbox.acknowledged == 0)
        #expect(link.outbox.pacedKeyCount == 1)
        try link.outbox.checkInvariants(readsInFlight: 0, batches: [])
        link.outbox.tick(at: due)
        #expect(try link.takeOne() === shipment)
        link.outbox.finish(shipment)
        #expect(link.outbox.acknowledged == link.end)
    }

    @Test func bytesInFlightLimitReads() throws {
        var link = Link()
        try link.write("a", "b")
        try link.readPage()
        let batch = link.send(try link.takeOne(), bytes: 8 << 20)
        #expect(link.takeAll().isEmpty)
        try link.outbox.checkInvariants(readsInFlight: 0, batches: [batch])
        link.outbox.complete(batch)
        #expect(self.keys(link.takeAll()) == ["b"])
    }

    @Test func pendingReadsAreBudgetedByRecentRecordSizes() throws {
        var link = Link()
        try link.write("a", "b")
        try link.readPage()
        link.outbox.noteRecord(bytes: 8 << 20)
        _ = try link.takeOne()
        link.outbox.beginRead()
        #expect(link.takeAll().isEmpty)
        link.outbox.endRead()
        #expect(self.keys(link.takeAll()) == ["b"])
    }

    @Test func fullQueueStopsTheLogAndOneTickBeginsALimitedNumber() throws {
        var link = Link()
        let ticket = Ticket()
        link.outbox.add(differing: try (0..<1_100).map { try Link.name("k\($0)") }, ticket)
        let position = link.outbox.beginPage(logUpdates: 0)
        #expect(position == nil)
        for shipment in link.takeAll() { link.outbox.finish(shipment) }
        #expect(ticket.openShipments == 76)
        #expect(link.outbox.hasRoom)
        link.outbox.tick(at: .start)
        #expect(link.takeAll().count == 76)
    }

    @Test func recountFindsALostShipmentReadOrBatch() throws {
        var link = Link()
        try link.write("a")
        try link.readPage()
        let shipment = try link.takeOne()
        #expect(throws: InvariantViolation.self) { try link.outbox.checkInvariants(readsInFlight: 0, batches: []) }
        link.outbox.beginRead()
        try link.outbox.checkInvariants(readsInFlight: 1, batches: [])
        #expect(throws: InvariantViolation.self) { try link.outbox.checkInvariants(readsInFlight: 0, batches: []) }
        link.outbox.endRead()
        let batch = link.send(shipment, bytes: 10)
        try link.outbox.checkInvariants(readsInFlight: 0, batches: [batch])
        #expect(throws: InvariantViolation.self) { try link.outbox.checkInvariants(readsInFlight: 0, batches: []) }
    }
}
