import GyreBase
import GyreMessages
import GyreNode
import NIOCore
import Testing

@Suite struct InboxTests {
    private var inbox = Inbox()

    private func name(_ key: String) throws -> ObjectName {
        try ObjectName(bucket: ByteBuffer(string: "b"), key: ByteBuffer(string: key))
    }

    private mutating func receive(_ tag: UInt64, count: Int, bytesEach: Int = 1) throws -> Arrival {
        let record = ByteBuffer(repeating: 0, count: bytesEach)
        let records = try (0..<count).map { NamedRecord(name: try self.name("k\($0)"), record: record) }
        let arrival = Arrival(tag, records, remoteTag: tag, connection: 1)
        self.inbox.add(arrival)
        return arrival
    }

    private mutating func beginMerges() -> [Inbox.Item] {
        var items: [Inbox.Item] = []
        while let item = self.inbox.takeQueued() {
            self.inbox.beginMerge()
            items.append(item)
        }
        return items
    }

    private mutating func holdHead(for segment: ObjectName) throws {
        _ = try self.receive(1, count: 1)
        let item = self.inbox.takeQueued()
        self.inbox.delay(try #require(item), for: [segment], until: self.time(5_000))
    }

    /// The segments that each released head still lacks.
    private mutating func release(at milliseconds: Int64) -> [[ObjectName]]? {
        self.inbox.takeHeads(at: self.time(milliseconds))?.map(\.missing)
    }

    private func expectViolation(mergesInFlight: Int) {
        #expect(throws: InvariantViolation.self) { try self.inbox.checkInvariants(mergesInFlight: mergesInFlight) }
    }

    private func time(_ milliseconds: Int64) -> Instant { Instant.start.advanced(by: .milliseconds(milliseconds)) }

    @Test mutating func batchIsCompleteAfterItsLastMergeAndListsItsFailures() throws {
        let arrival = try self.receive(1, count: 2)
        let failure = Unmerged(place: 1, behind: nil)
        #expect(self.beginMerges().map(\.place) == [0, 1])
        var isComplete = self.inbox.endMerge(of: arrival, failure: failure)
        #expect(!isComplete)
        #expect(self.inbox.tags == [1])
        try self.inbox.checkInvariants(mergesInFlight: 1)
        isComplete = self.inbox.endMerge(of: arrival, failure: nil)
        #expect(isComplete)
        #expect(arrival.unmerged == [failure])
        #expect(self.inbox.isEmpty)
        try self.inbox.checkInvariants(mergesInFlight: 0)
    }

    @Test mutating func mergesAreLimitedAndBeginInTheOrderOfArrival() throws {
        let first = try self.receive(9, count: Inbox.mergesMax)
        _ = try self.receive(2, count: 2)
        #expect(self.beginMerges().map(\.arrival.tag) == Array(repeating: 9, count: Inbox.mergesMax))
        _ = self.inbox.endMerge(of: first, failure: nil)
        #expect(self.beginMerges().map(\.arrival.tag) == [2])
        try self.inbox.checkInvariants(mergesInFlight: Inbox.mergesMax)
    }

    @Test mutating func fullInboxHasRoomAgainWhenABatchIsAnswered() throws {
        let arrival = try self.receive(1, count: 64, bytesEach: Inbox.bytesMax / 64)
        #expect(!self.inbox.hasRoom)
        for _ in self.beginMerges() { _ = self.inbox.endMerge(of: arrival, failure: nil) }
        #expect(self.inbox.hasRoom)
    }

    @Test mutating func headIsReleasedWhenItsSegmentIsFound() throws {
        let segment = try self.name("segment")
        try self.holdHead(for: segment)
        #expect(self.release(at: 0) == [])
        #expect(self.inbox.missingSegments == [segment])
        self.inbox.beginProbe(5, for: segment)
        #expect(self.release(at: 100) == nil)
        self.inbox.endProbe(5, isFound: true)
        try self.inbox.checkInvariants(mergesInFlight: 0)
        #expect(self.release(at: 100) == [[]])
        #expect(self.inbox.hasSegments([segment]))
    }

    @Test mutating func headIsReleasedWithoutItsSegmentAtItsDeadline() throws {
        let segment = try self.name("segment")
        try self.holdHead(for: segment)
        self.inbox.beginProbe(5, for: segment)
        self.inbox.endProbe(5, isFound: false)
        #expect(self.release(at: 4_900) == [])
        #expect(self.release(at: 5_000) == [[segment]])
    }

    @Test mutating func recountFindsALostRecordOrMerge() throws {
        _ = try self.receive(1, count: 1)
        _ = self.inbox.takeQueued()
        self.expectViolation(mergesInFlight: 0)
        self.inbox.beginMerge()
        try self.inbox.checkInvariants(mergesInFlight: 1)
        self.expectViolation(mergesInFlight: 0)
    }
}
