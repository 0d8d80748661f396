import GyreBase
import GyreCausality
import GyreMessages
import GyreSimulator
import NIOCore
import Testing

@Suite("Feed tokens and reads without values")
struct FeedTokenTests {
    /// All keys have the same length, so the entries of two histories begin at the same positions.
    private func write(_ prefix: String, _ count: Int, to regions: LinkedRegions) throws {
        for number in 10..<10 + count { #expect(try regions.ask(["SET \(prefix)\(number) v"], in: 0) == "+OK") }
    }

    private func restart(_ regions: LinkedRegions, putBack: Bool = false) throws {
        try regions.clusters[0].restart(putBack: putBack)
        try regions.wait(.seconds(5))
    }

    @Test(arguments: [1, 3], [false, true])
    func onlyTokensOfAnAbandonedHistoryHaveAGap(nodes: Int, restartsAfterCopy: Bool) throws {
        let regions = try LinkedRegions(nodes: [nodes])
        try self.write("a", 1, to: regions)
        let first = try regions.feed()
        try self.write("a", 6, to: regions)
        try regions.wait(.seconds(2))
        let shared = try regions.feed(after: first)
        regions.clusters[0].copyDisks()
        if restartsAfterCopy { try self.restart(regions) }
        try self.write("b", 9, to: regions)
        let abandoned = try regions.feed(after: shared)
        #expect(!abandoned.hasGap && abandoned.names.count == 9)
        var partial = abandoned
        partial.cursor = shared.cursor.withinPage(endingAt: abandoned.cursor)
        #expect(try regions.feed(after: partial).names.count == 9)

        try self.restart(regions, putBack: true)
        try self.write("c", 40, to: regions)
        // A further restart must neither hide the restore nor invalidate a token.
        for _ in 0..<2 {
            let resumed = try regions.feed(after: shared)
            #expect(!resumed.hasGap && resumed.names.count == 40)
            #expect(try regions.feed(after: partial).hasGap)
            let anew = try regions.feed(after: abandoned)
            #expect(anew.hasGap)
            try self.restart(regions)
            #expect(try !regions.feed(after: anew).hasGap)
        }
    }

    @Test func aLinkSendsTheNewHistoryAfterARestoreThatItsPeerCannotDetect() throws {
        let regions = try LinkedRegions.linked([1, 1])
        try self.write("a", 5, to: regions)
        try regions.settle()
        try regions.sever(1)
        regions.clusters[0].copyDisks()
        try self.write("b", 5, to: regions)
        try self.restart(regions, putBack: true)
        try self.write("c", 8, to: regions)
        try regions.settle()
        try regions.expect(["EXISTS " + (10..<18).map { "c\($0)" }.joined(separator: " "), "EXISTS b10"], ":8 :0")
    }

    @Test func theMarkOfAHeadHasItsGoldenBytes() {
        let bytes = [UInt8](repeating: 0, count: 15) + [2, 0, 0, 0, 0]
        #expect(JournalMark.head.fieldBytes == ByteBuffer(bytes: bytes))
    }

    @Test func aCheckForExistenceRepairsAStaleOwnerWithTheValue() throws {
        let regions = try LinkedRegions(nodes: [3])
        let cluster = regions.clusters[0]
        let key = try name("k")
        var get = GetRequest(name: key, reads: .all, headOnly: true)
        get.journal = .head
        try regions.expect(["SET k old"], "+OK")
        for node in 0..<3 {
            // The check comes before the hint can be delivered.
            cluster.isolate([2])
            try regions.expect(["SET k value\(node)"], "+OK")
            cluster.isolate([])
            let response = try cluster.ask(.get(get), at: node)
            if case .found = response {} else { Issue.record("the response is \(response)") }
            try regions.wait(.seconds(1))
            let values = cluster.records(of: key).flatMap(\.versions).map { String(buffer: $0.value) }
            #expect(values == [String](repeating: "value\(node)", count: 3))
        }
    }
}
