import GyreBase
import GyreCausality
import GyreMessages
import GyreSimulator
import GyreStorage
import NIOCore
import Testing

@Suite("Records that another region cannot store")
struct FailingRecordTests {
    /// Three times as many as an outbox of these tests may postpone.
    private let keys = (0..<48).map { "k\($0)" }
    private let passed = ClientResponse.done

    private func link(_ nodes: [Int]) throws -> LinkedRegions {
        let regions = try LinkedRegions(nodes: nodes, postponedMax: 16)
        try #require(try regions.add(1) == self.passed)
        try regions.settle()
        return regions
    }

    private func write(_ keys: [String], database: Int = 0, in regions: LinkedRegions) throws {
        for key in keys { try regions.ask(["SELECT \(database)", "SET \(key) v"], in: 0) }
    }

    /// Ends a node of the receiving region, and waits until the sender has closed its connection.
    private func kill(_ node: Int, in regions: LinkedRegions) throws {
        try regions.clusters[1].kill(node)
        try regions.wait(.seconds(7))
    }

    @Test(arguments: [BucketChange.writes(.all), BucketChange.primaryWrites(.all)])
    func aBucketThatNeedsAllOwnersDoesNotHoldUpTheLink(change: BucketChange) throws {
        let regions = try self.link([1, 3])
        let bucket = ByteBuffer(string: "redis:1")
        _ = try regions.ask(.admin(.bucketSet(BucketName(bucket), [change])), in: 0)
        try regions.settle()
        try self.kill(2, in: regions)
        try self.write(self.keys, database: 1, in: regions)
        try self.write(["other"], in: regions)
        try regions.wait(.seconds(2))
        #expect(try regions.ask(["GET other"], in: 1) == "$1 v")
        #expect(regions.links(of: 0).first?.lagMilliseconds == 0)

        // After a barrier, a read of any one owner sees the writes, as it does where they were made.
        try regions.clusters[1].start(2)
        #expect(try regions.ask(.admin(.regionBarrier), in: 0) == self.passed)
        for key in self.keys {
            let records = regions.clusters[1].records(of: try ObjectName(bucket: bucket, key: ByteBuffer(string: key)))
            #expect(records.map(\.versions.count) == [1, 1, 1], "\(key)")
        }
    }

    /// Each key has one owner in the receiving region.
    @Test func keysWhoseOwnerIsDownDoNotHoldUpOtherKeys() throws {
        let regions = try self.link([1, 2])
        try self.kill(1, in: regions)
        try self.write(self.keys, in: regions)
        let later = (0..<16).map { "later\($0)" }
        try self.write(later, in: regions)
        try regions.wait(.seconds(2))
        let stored = regions.clusters[1].storedNames
        let arrived = try later.map(name).filter { stored.contains($0) }
        #expect(!arrived.isEmpty)
        let link = try #require(regions.links(of: 0).first)
        #expect(link.uncompared > 0)

        try regions.clusters[1].start(1)
        #expect(try regions.ask(.admin(.regionBarrier), in: 0) == self.passed)
        try regions.expect(["EXISTS " + (self.keys + later).joined(separator: " ")], ":64")
    }

    @Test func comparisonsAreRepeatedWhileSomeOwnersAreDown() throws {
        let regions = try self.link([1, 2])
        try self.kill(1, in: regions)
        try regions.clusters[1].setDiskRoom(DiskRoom(freeBytes: 0, sizeBytes: 1 << 30), of: 0)
        try self.write(self.keys, in: regions)
        // The first comparison gives up the records of the running node too.
        try regions.wait(.seconds(10))
        #expect(regions.clusters[1].storedNames == [])
        try regions.clusters[1].setDiskRoom(DiskRoom(freeBytes: 1 << 29, sizeBytes: 1 << 30), of: 0)
        try regions.wait(.seconds(30))
        let arrived = Set(regions.clusters[1].storedNames)

        try regions.clusters[1].start(1)
        #expect(try regions.ask(.admin(.regionBarrier), in: 0) == self.passed)
        try self.kill(1, in: regions)
        var readable: Set<ObjectName> = []
        for key in self.keys where try regions.ask(["GET \(key)"], in: 1) == "$1 v" { readable.insert(try name(key)) }
        #expect(!readable.isEmpty)
        #expect(arrived == readable)
    }

    @Test(arguments: [false, true])
    func aRecordThatWasGivenUpKeepsTheLinkBehind(restartsSender: Bool) throws {
        let regions = try self.link([1, 1])
        let bucket = try BucketName(ByteBuffer(string: "redis"))
        _ = try regions.ask(.admin(.bucketSet(bucket, [.home(BucketHome("eu"))])), in: 0)
        try regions.settle()
        try regions.clusters[1].setDiskRoom(DiskRoom(freeBytes: 0, sizeBytes: 1 << 30), of: 0)
        try self.write(["job"], in: regions)
        try regions.wait(.seconds(24))
        if restartsSender { try regions.clusters[0].restart() }
        try regions.wait(.seconds(3))
        let link = try #require(regions.links(of: 0).first)
        #expect(link.waitingBytes == 0)
        #expect(link.state == "comparing")
        #expect(link.lagMilliseconds > 26_000)
        #expect(regions.links(of: 1).first?.incomingLagMilliseconds ?? 0 > 24_000)

        let removal = try regions.ask(
            .admin(.changeRegions(RegionChange(region: "eu", seeds: []))), in: 1, timeout: .seconds(10))
        #expect(removal.refusal?.contains("writes that are not yet replicated") == true)
        _ = try regions.ask(.admin(.bucketSet(bucket, [.home(BucketHome("us", isMoving: true))])), in: 0)
        // A whole comparison fails in this time.
        #expect(try regions.ask(.admin(.regionBarrier), in: 0, timeout: .seconds(30)) == .failed(.timeout))
        #expect(try regions.ask(["SET other v"], in: 1).hasPrefix("-READONLY"))

        try regions.clusters[1].setDiskRoom(DiskRoom(freeBytes: 1 << 29, sizeBytes: 1 << 30), of: 0)
        #expect(try regions.ask(.admin(.regionBarrier), in: 0) == self.passed)
        try regions.settle()
        #expect(try regions.ask(["GET job", "SET other v"], in: 1) == "$1 v +OK")
    }
}
