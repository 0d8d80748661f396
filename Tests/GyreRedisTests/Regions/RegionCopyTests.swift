import GyreBase
import GyreMessages
import GyreSimulator
import NIOCore
import Testing

@Suite("Copies of regions")
struct RegionCopyTests {
    @Test(arguments: [1, 3])
    func aCopyUnlinksItselfAndChangesNothing(nodes: Int) throws {
        let regions = try LinkedRegions.linked([1, nodes])
        try regions.ask(["SET a 1"], in: 1)
        try regions.settle()
        regions.clusters[1].copyDisks()
        let copy = try regions.startCopy(of: 1)
        try regions.wait(.milliseconds(500))
        #expect(try regions.ask(["DEL a"], in: copy) == ":1")
        try regions.wait(.seconds(5))
        #expect(regions.removals(in: copy) == Array(repeating: .copy, count: nodes))
        #expect(regions.links(of: 0).map(\.connected) == [nodes])

        // The mark survives a restart and reaches a new node, so the copy does not link even while the original is down.
        try regions.stop(1)
        try regions.stop(copy)
        try regions.start(copy)
        try regions.join(copy)
        try regions.wait(.seconds(6))
        #expect(regions.removals(in: copy) == Array(repeating: .copy, count: nodes + 1))
        #expect(regions.links(of: 0).map(\.connected) == [0])
        #expect(try regions.ask(["GET a"], in: 0) == "$1 1")
    }

    @Test func aNodeThatRestartsBehindItsOpenConnectionIsNotTakenForACopy() throws {
        let regions = try LinkedRegions.linked([1, 1])
        regions.cut(1)
        try regions.clusters[1].restart()
        regions.stallConnections(for: .seconds(60))
        regions.cut(nil)
        try regions.wait(.seconds(3))
        #expect(regions.links(of: 1).first?.fault.contains("another process that has this node's identity") == true)
        try regions.settle()
        #expect(regions.removals(in: 1) == [nil])
    }

    @Test func aRegionThatWasPutBackStaysUnlinkedWhenANodeJoins() throws {
        let regions = try LinkedRegions.linked([1, 1])
        try regions.ask(["SET a 1"], in: 1)
        try regions.settle()
        regions.clusters[1].copyDisks()
        try regions.ask(["DEL a"], in: 0)
        try regions.expectNoName { _ in true }
        try regions.wait(.seconds(2))
        try regions.putBack(1)
        try regions.wait(.seconds(2))
        try regions.join(1)
        try regions.wait(.seconds(10))
        #expect(regions.removals(in: 1) == [.putBack, .putBack])
        #expect(regions.clusters[0].storedNames == [])
    }

    /// Two of the five nodes do not own the key, so their disks are not outdated.
    @Test func nodesWithUnchangedDisksAreUnlinkedWithTheirRegion() throws {
        let regions = try LinkedRegions.linked([1, 5])
        try regions.ask(["SET a 1"], in: 1)
        try regions.settle()
        try regions.wait(.seconds(3))
        regions.clusters[1].copyDisks()
        try regions.ask(["DEL a"], in: 0)
        try regions.expectNoName { _ in true }
        try regions.wait(.seconds(2))
        try regions.putBack(1)
        try regions.wait(.seconds(10))
        #expect(regions.removals(in: 1) == Array(repeating: .putBack, count: 5))
        #expect(regions.links(of: 0).map(\.connected) == [0])
        #expect(try regions.ask(["GET a"], in: 1) == "$1 1")
        #expect(regions.clusters[0].storedNames == [])
    }

    /// The first start leases new dots, after which only its recorded life shows that the disk was behind.
    @Test(arguments: 1...4)
    func aRegionThatIsPutBackAndLosesPowerAtOnceUnlinksItself(steps: Int) throws {
        let regions = try LinkedRegions.linked([1, 1])
        regions.clusters[1].copyDisks()
        try regions.ask(["SET a 1"], in: 1)
        try regions.wait(.seconds(3))
        try regions.putBack(1)
        try #require(try regions.clusters[1].cutPower(of: 0, afterSteps: steps, within: .seconds(1)))
        try regions.clusters[1].start(0)
        try regions.wait(.seconds(10))
        #expect(regions.removals(in: 1) == [.putBack])
    }

    @Test func aRestartedNodeLinksOnlyAfterItHasMetAMember() throws {
        let regions = try LinkedRegions.linked([1, 3])
        regions.clusters[1].copyDisks()
        try regions.ask(["SET a 1"], in: 1)
        try regions.wait(.seconds(3))
        try regions.stop(1)
        try regions.putBack(1, nodes: [0])
        regions.clusters[1].isolate([0])
        try regions.wait(.seconds(6))
        #expect(regions.removals(in: 1) == [nil, nil, nil])
        #expect(regions.links(of: 1).first?.fault.contains("has not reached any other node") == true)
        #expect(regions.links(of: 0).map(\.connected) == [2])
    }

    /// The copy of one node gets in while the original of that node is down, and reports a later state of its disk.
    @Test func aCopyThatStoodInForOneNodeDoesNotUnlinkTheOriginal() throws {
        let regions = try LinkedRegions.linked([1, 3])
        regions.clusters[1].copyDisks()
        try regions.clusters[1].kill(0)
        try regions.wait(.seconds(7))
        let copy = try regions.startCopy(of: 1)
        try regions.wait(.seconds(5))
        #expect(regions.removals(in: copy) == [.copy, .copy, .copy])
        try regions.start(1)
        try regions.wait(.seconds(5))
        #expect(regions.removals(in: 1) == [nil, nil, nil])
        #expect(regions.links(of: 0).first?.fault.contains("move that node's store directory away") == true)
    }

    @Test func aCopyWithLinksOffNeverLinksEvenWhileItsOriginalIsDown() throws {
        let regions = try LinkedRegions.linked([1, 3])
        try regions.stop(1)
        regions.clusters[1].copyDisks()
        let copy = try regions.startCopy(of: 1, hasLinksOff: true)
        try regions.wait(.seconds(3))
        #expect(try regions.ask(["SET a 1"], in: copy) == "+OK")
        for node in 0..<3 { try regions.restart(node, of: copy, hasLinksOff: false) }
        try regions.wait(.seconds(4))
        #expect(regions.removals(in: copy) == [.linksOff, .linksOff, .linksOff])
        #expect(regions.clusters[0].storedNames == [])
    }

    @Test func oneNodeWithLinksOffOnlySuspendsTheLinks() throws {
        let regions = try LinkedRegions.linked([1, 3])
        try regions.restart(1, of: 1, hasLinksOff: true)
        try regions.wait(.seconds(4))
        #expect(regions.links(of: 0).map(\.connected) == [0])
        #expect(regions.links(of: 1).first?.fault.contains("n2 runs with --region-links off") == true)
        try regions.restart(1, of: 1, hasLinksOff: false)
        try regions.settle()
    }
}
