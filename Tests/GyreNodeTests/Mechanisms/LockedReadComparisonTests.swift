import GyreBase
import GyreMessages
import GyreStorage
import NIOCore
import Testing

@testable import GyreNode

@Suite struct LockedReadComparisonTests {
    private let nodes = [1, 2, 3].map { NodeID(rawValue: $0) }
    private let record = FakeHost.record("v")

    @Test func onlyADifferentDigestIsFollowedByAFetch() throws {
        let name = try FakeHost.name("k")
        var read = LockedRead()
        read.choose(self.nodes)
        read.begin()
        read.setAnswer(.digest(RecordDigest(of: self.record, name: name).rawValue), of: self.nodes[1])
        read.setAnswer(.digest(1), of: self.nodes[2])
        #expect(read.next(for: name) == .wait)
        read.setAnswer(.record(self.record), of: self.nodes[0])
        #expect(read.next(for: name) == .fetchRecords([self.nodes[2]]))
        #expect(read.next(for: name) == .wait)
        read.setAnswer(.absent, of: self.nodes[2])
        #expect(read.next(for: name) == .complete)
        #expect(read.result?.record == self.record)
        #expect(read.result?.stale.map(\.node) == [self.nodes[2]])
    }

    @Test func aFallbackCountsTowardRButIsNeitherPrimaryNorStale() {
        var read = LockedRead()
        read.choose([self.nodes[0]])
        read.addFallback(self.nodes[2], for: self.nodes[1])
        read.begin()
        read.setAnswer(.record(self.record), of: self.nodes[0])
        #expect(read.shortage(of: (all: 2, primaries: 1)) == .unavailable(needed: 2, got: 1))
        read.setAnswer(.absent, of: self.nodes[2])
        #expect(read.shortage(of: (all: 2, primaries: 1)) == nil)
        #expect(read.shortage(of: (all: 2, primaries: 2)) == .unavailable(needed: 2, got: 1))
        #expect(read.result?.stale.isEmpty == true)
    }
}
