import GyreBase
import GyreCausality
import GyreMessages
import GyreSimulator
import GyreStorage
import NIOCore
import TestSize
import Testing

@Suite("Linked regions")
struct RegionTests {
    @Test(arguments: [false, true])
    func theLinkIsRefusedOnlyWhereAllDisksWerePutBack(putBack: Bool) throws {
        let regions = try LinkedRegions.linked([1, 3])
        regions.clusters[1].copyDisks()
        try regions.ask(["SET a 1"], in: 1)
        try regions.wait(.seconds(3))
        // The second start has a higher floor of dots, which must not hide the first.
        for isFirst in [true, false] {
            try regions.clusters[1].restart(putBack: putBack && isFirst)
            try regions.wait(.seconds(6))
            #expect(try regions.ask(["SET b 2"], in: 1) == "+OK")
            try regions.wait(.seconds(2))
            let link = try #require(regions.links(of: 0).first)
            #expect(link.connected == (putBack ? 0 : 3))
            #expect(link.fault.contains("restored from an older copy") == putBack, "\(link.fault)")
            #expect(try regions.ask(["GET a", "GET b"], in: 0) == (putBack ? "$1 1 $-1" : "$1 1 $1 2"))
            try regions.clusters[0].restart()
        }
    }

    @Test func theCurrentFormatIsNotAdoptedUntilAllRegionsReadIt() throws {
        let regions = try LinkedRegions(nodes: [1, 1, 1], format: .previous)
        for region in 1...2 { try #require(try regions.add(region, home: .activeActive).refusal == nil) }
        try regions.settle()
        for (region, cluster) in regions.clusters.enumerated() {
            #expect(!regions.clusters.contains { $0.hasAdoptedCurrent })
            try cluster.restart(format: .current)
            try regions.wait(.seconds(4))
            try regions.ask(["INCR n"], in: region)
            try regions.settle()
            try regions.expect(["GET n"], "$1 \(region + 1)")
        }
        #expect(regions.clusters.allSatisfy { $0.hasAdoptedCurrent })
    }

    @Test func aLogThatRunsOverLosesNoWriteAndTellsItsReader() throws {
        let regions = try LinkedRegions.linked([1, 1], logBytes: 512)
        try regions.ask(["SET gone 1"], in: 0)
        try regions.settle()
        let first = try regions.feed()
        try regions.sever(1)
        #expect(try regions.ask(["DEL gone"], in: 0) == ":1")
        for number in 0..<100 { #expect(try regions.ask(["SET k\(number) v"], in: 0) == "+OK") }
        try regions.wait(.seconds(3))
        #expect(regions.clusters[0].logs.allSatisfy { $0.end - $0.start <= 512 })
        // The sender forgets the names that it has read already.
        try regions.clusters[0].restart()
        try regions.settle()
        try regions.expect(["EXISTS gone", "EXISTS " + (0..<100).map { "k\($0)" }.joined(separator: " ")], ":0 :100")
        try regions.expectEqual()
        let anew = try regions.feed(after: first)
        #expect(anew.hasGap)
        try regions.ask(["SET far 1"], in: 1)
        try regions.settle()
        let next = try regions.feed(after: anew)
        #expect(!next.hasGap)
        #expect(try next.names.map(\.name) == [name("far")])
    }

    @Test func withoutLinksTheLogRunsOnlyForReaders() throws {
        let regions = try LinkedRegions(nodes: [3])
        let cluster = regions.clusters[0]
        cluster.keepLogs(for: .seconds(12))
        try cluster.restart()
        try regions.wait(.seconds(5))
        try regions.expect(["SET before 1"], "+OK")
        #expect(Set(cluster.logs) == [LogExtent()])
        var page = try regions.feed()
        for key in ["a", "b"] {
            try regions.expect(["SET \(key) 1"], "+OK")
            try regions.wait(.seconds(10))
            page = try regions.feed(after: page)
            #expect(!page.hasGap)
            #expect(try page.names.map(\.name) == [name(key)])
        }
        try regions.wait(.seconds(16))
        let logs = cluster.logs
        #expect(logs.allSatisfy { $0.epoch == 0 && $0.start == $0.end }, "\(logs)")
        try regions.expect(["SET after 1"], "+OK")
        #expect(cluster.logs == logs)
        #expect(try regions.feed(after: page).hasGap)
    }

    @Test func aLongListCrossesWholeAndItsSegmentsGoWithIt() throws {
        let (regions, elements) = (try LinkedRegions.linked([1, 1]), (10..<50).map { "e\($0)" })
        for cluster in regions.clusters { cluster.sealLists(from: 300, every: 100) }
        try regions.ask(["RPUSH l " + elements.joined(separator: " ")], in: 0)
        // At once, and after the sweeps of both regions.
        for span in [TimeSpan.seconds(1), .seconds(45)] {
            try regions.wait(span)
            try regions.expect(["LRANGE l 0 -1"], "*40 $3 " + elements.joined(separator: " $3 "))
        }
        #expect(regions.clusters[1].storedNames.count { $0.bucket == SegmentID.bucket } > 2)
        try regions.expectEqual()
        try regions.ask(["DEL l"], in: 1)
        try regions.expectNoName { _ in true }
    }

    @Test func aDifferenceOfClocksIsReportedAtBothEnds() throws {
        let regions = try LinkedRegions.linked([1, 1])
        func ahead(_ region: Int) -> Int64 { regions.links(of: region).first?.clockAheadMilliseconds ?? .max }
        #expect([ahead(0), ahead(1)] == [0, 0])
        regions.clusters[1].moveClocks(by: .seconds(5))
        try regions.wait(.seconds(3))
        #expect((4_850...5_050).contains(ahead(0)))
        #expect((4_850...5_050).contains(-ahead(1)))
    }

    @Test func aKeyThatChangedOftenDuringACutTravelsOnce() throws {
        let (regions, padding) = (try LinkedRegions.linked([1, 1]), String(repeating: "v", count: 996))
        try regions.sever(1)
        let before = regions.recordBytes
        for number in 1_000..<2_000 { try regions.ask(["SET k \(number)\(padding)"], in: 0) }
        let link = try #require(regions.links(of: 0).first)
        #expect(link.state == "down")
        #expect(link.lagMilliseconds > 4_000)
        #expect(link.waitingBytes > 10_000)
        try regions.settle()
        try regions.expect(["GETRANGE k 0 3"], "$4 1999")
        #expect((regions.recordBytes - before) / 1_000 == 1)
    }

    /// The write of the other region is the earlier one, so the latest version stays the same.
    @Test(arguments: [("INCR k", "INCR k", true), ("SADD k a", "SADD k b", true), ("INCR other", "INCR k", false)])
    func watchNoticesAWriteOfAnotherRegion(far: String, near: String, isNoticed: Bool) throws {
        let regions = try LinkedRegions.linked([3, 1])
        let client = regions.clusters[0].connect()
        func ask(_ commands: String...) throws -> String {
            client.send(commands)
            try regions.wait(.seconds(10)) { client.isAnswered }
            return client.take()
        }
        regions.cut(1)
        try regions.ask([far], in: 1)
        try regions.wait(.seconds(2))
        #expect(try ask(near, "WATCH k") == ":1 +OK")
        regions.cut(nil)
        // Before a round joins the two with a write of its own.
        try regions.wait(.milliseconds(50))
        #expect(try regions.clusters[0].records(of: name("k"))[0].versions.count == (isNoticed ? 2 : 1))
        #expect(try ask("MULTI", "SET done 1", "EXEC") == (isNoticed ? "+OK +QUEUED *-1" : "+OK +QUEUED *1 +OK"))
    }

    @Test(arguments: TestSize.choose(short: [[3, 1]], long: [[3, 1], [1, 1, 1]]))
    func nothingComesBackAfterACutOfADay(nodes: [Int]) throws {
        let regions = try LinkedRegions.linked(nodes)
        for side in 0...1 {
            try regions.ask(
                [
                    "SET deleted\(side) v", "RPUSH emptied\(side) a b", "SADD expired\(side) a",
                    "SET kept\(side) v EX 600",
                ], in: 1 - side)
        }
        try regions.ask(["RPUSH jobs a b", "SET n 10"], in: 0)
        try regions.settle()
        regions.cut(1)
        for side in 0...1 {
            let commands = [
                "DEL deleted\(side)", "LPOP emptied\(side) 2", "EXPIRE expired\(side) 5", "EXPIRE kept\(side) 200000",
                "INCR n",
            ]
            #expect(try regions.ask(commands, in: side) == ":1 *2 $1 a $1 b :1 :1 :11")
            try regions.ask([side == 0 ? "LPOP jobs 2" : "RPUSH jobs c"], in: side)
        }
        try regions.wait(.seconds(10))
        for cluster in regions.clusters { cluster.moveClocks(by: .seconds(86_400)) }
        try regions.wait(.seconds(30))
        try regions.settle()
        let alive = try ["kept0", "kept1", "jobs", "n"].map(name)
        // Before and after the space has come back.
        for _ in 0..<2 {
            try regions.expect(["EXISTS deleted0 deleted1 emptied0 emptied1 expired0 expired1"], ":0")
            try regions.expect(["EXISTS kept0 kept1", "LRANGE jobs 0 -1", "GET n"], ":2 *1 $1 c $2 12")
            try regions.expectNoName { !alive.contains($0) }
        }
        try regions.expectEqual()
    }
}
