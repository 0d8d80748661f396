import GyreBase
import GyreMessages
import GyreSimulator
import NIOCore
import Testing

@Suite("Regions at other addresses")
struct MovedRegionTests {
    /// Linked regions with the key `a`, after us has stopped and a copy of it has started at other addresses.
    private func withCopy(nodes: Int, isOutdated: Bool = false) throws -> (regions: LinkedRegions, copy: Int) {
        let regions = try LinkedRegions.linked([1, nodes])
        if isOutdated { regions.clusters[1].copyDisks() }
        try regions.ask(["SET a 1"], in: 1)
        try regions.settle()
        try regions.stop(1)
        if !isOutdated { regions.clusters[1].copyDisks() }
        try regions.wait(.seconds(7))
        let copy = try regions.startCopy(of: 1, isMoved: true)
        try regions.wait(.seconds(5))
        return (regions, copy)
    }

    @Test(arguments: [1, 3])
    func aCopyOfAStoppedRegionIsNotAdmitted(nodes: Int) throws {
        let (regions, copy) = try self.withCopy(nodes: nodes)
        #expect(try regions.ask(["FLUSHALL", "GET a"], in: copy) == "+OK $-1")
        try regions.add(0, to: copy)
        try regions.wait(.seconds(5))
        #expect(try regions.ask(["GET a"], in: 0) == "$1 1")
        #expect(regions.links(of: 0).map(\.connected) == [0])
        #expect(regions.removals(in: copy).allSatisfy { $0 == nil })

        try regions.start(1)
        try regions.wait(.seconds(10))
        #expect(regions.links(of: 0).map(\.connected) == [nodes])
        #expect(regions.removals(in: copy) == Array(repeating: .copy, count: nodes))
        #expect(try regions.ask(["GET a"], in: 1) == "$1 1")
    }

    @Test func aMovedRegionIsAdmittedOnceItsAddressIsGiven() throws {
        let (regions, moved) = try self.withCopy(nodes: 3)
        #expect(try regions.ask(["SET a 2"], in: moved) == "+OK")
        #expect(try regions.add(moved).refusal == nil)
        #expect(try regions.ask(.admin(.regionBarrier), in: 0).refusal == nil)
        #expect(try regions.ask(["GET a"], in: 0) == "$1 2")
    }

    @Test func theAddressOfOlderDisksIsRefused() throws {
        let (regions, copy) = try self.withCopy(nodes: 1, isOutdated: true)
        #expect(try regions.add(copy).refusal?.contains("restored from an older copy") == true)
        try regions.start(1)
        #expect(try regions.ask(.admin(.regionBarrier), in: 0).refusal == nil)
    }

    /// In the previous format, the seeds are the only addresses that a new node learns from its members.
    @Test func aNewNodeLinksAlthoughTheGivenAddressIsDead() throws {
        let regions = try LinkedRegions(nodes: [1, 3], format: .previous)
        try #require(try regions.add(1, home: .region("eu")).refusal == nil)
        try regions.settle()
        try regions.clusters[1].kill(0)
        try regions.wait(.seconds(8))
        try #require(try regions.join(0))
        try regions.wait(.seconds(10))
        try regions.clusters[0].kill(0)
        #expect(regions.links(of: 0).map(\.connected) == [2])
    }
}
