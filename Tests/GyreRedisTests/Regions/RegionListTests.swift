import GyreBase
import GyreCausality
import GyreMessages
import GyreSimulator
import NIOCore
import TestSize
import Testing

/// Pushes numbered jobs onto the list `l`, and remembers which of them must be in it.
private final class Queue {
    let regions: LinkedRegions
    private var acknowledged: [String] = []
    private var number = 1_000

    /// Lists are long from 53 jobs on, and are then sealed every three jobs.
    init(_ regions: LinkedRegions) {
        self.regions = regions
        for cluster in regions.clusters { cluster.sealLists(from: 2_000, every: 100) }
    }

    /// Sends so many commands with two jobs each to each of the regions in turn, and returns the regions that refused one.
    @discardableResult
    func push(_ count: Int, in regions: [Int], pause: TimeSpan = .zero) throws -> Set<Int> {
        var refusing: Set<Int> = []
        for _ in 0..<count {
            for region in regions {
                let name = LinkedRegions.names[region]
                let jobs = ["\(name)\(self.number)", "\(name)\(self.number + 1)"]
                self.number += 2
                let reply = try self.regions.ask(["RPUSH l " + jobs.joined(separator: " ")], in: region)
                if reply.hasPrefix(":") {
                    self.acknowledged += jobs
                } else {
                    #expect(reply.hasPrefix("-TOOLARGE"), "\(reply)")
                    #expect(reply.hasSuffix("gyre bucket set redis home=\(name)"), "\(reply)")
                    refusing.insert(region)
                }
            }
            try self.regions.wait(pause)
        }
        return refusing
    }

    func pop(in region: Int) throws {
        let job = try self.regions.ask(["LPOP l"], in: region).split(separator: " ").last.map(String.init)
        self.acknowledged.removeAll { $0 == job }
    }

    func jobs(in region: Int) throws -> [String] {
        let words = try self.regions.ask(["LRANGE l 0 -1"], in: region).split(separator: " ")
        return words.dropFirst().filter { !$0.hasPrefix("$") }.map(String.init)
    }

    func isLong(in region: Int) throws -> Bool {
        try self.regions.clusters[region].records(of: name("l")).contains { !$0.versions.segments.isEmpty }
    }

    /// Every region has each acknowledged job once, in the order in which its region has pushed it.
    func check(at place: SourceLocation = #_sourceLocation) throws {
        try self.regions.settle(at: place)
        for region in self.regions.clusters.indices {
            let jobs = try self.jobs(in: region)
            for prefix in LinkedRegions.names {
                let wanted = self.acknowledged.filter { $0.hasPrefix(prefix) }
                #expect(jobs.filter { $0.hasPrefix(prefix) } == wanted, sourceLocation: place)
            }
        }
    }
}

@Suite("Long lists in linked regions")
struct RegionListTests {
    private static let layouts = TestSize.choose(
        short: [[1, 1], [1, 1, 1]], long: [[1, 1], [3, 3], [1, 1, 1], [3, 1, 4]])

    private func setHome(_ region: Int, in regions: LinkedRegions) throws {
        let bucket = try BucketName(ByteBuffer(string: "redis"))
        let change = BucketChange.home(BucketHome(LinkedRegions.names[region]))
        #expect(try regions.ask(.admin(.bucketSet(bucket, [change])), in: region).refusal == nil)
    }

    @Test(arguments: Self.layouts)
    func pushesFromAllRegionsAreStoredOnce(nodes: [Int]) throws {
        let queue = Queue(try LinkedRegions.linked(nodes))
        try queue.push(28, in: [1])
        try queue.check()
        #expect(try queue.isLong(in: 0))
        try queue.push(10, in: Array(nodes.indices), pause: .milliseconds(30))
        try queue.check()
    }

    @Test(arguments: Self.layouts, [20, 30])
    func onlyOneRegionSealsDuringACut(nodes: [Int], earlierPushes: Int) throws {
        let queue = Queue(try LinkedRegions.linked(nodes))
        try queue.push(earlierPushes, in: [1])
        try queue.check()
        #expect(try queue.isLong(in: 0) == (earlierPushes == 30))
        try queue.regions.sever(1)
        #expect(try queue.push(28, in: Array(nodes.indices)) == Set(nodes.indices).subtracting([1]))
        try queue.check()
        #expect(try queue.push(3, in: [1]) == [])
        try queue.check()
    }

    @Test func aListThatBothRegionsFillKeepsGrowingInOne() throws {
        let queue = Queue(try LinkedRegions.linked([1, 1]))
        try queue.push(12, in: [0, 1], pause: .milliseconds(60))
        try queue.check()
        try queue.regions.sever(1)
        #expect(try queue.push(20, in: [0, 1]).count == 1)
        try queue.check()
    }

    @Test func aListThatIsCreatedOnBothSidesOfACutIsStoredOnce() throws {
        let queue = Queue(try LinkedRegions.linked([1, 1]))
        try queue.regions.sever(1)
        #expect(try queue.push(30, in: [0, 1]) == [])
        // One region sees the elements of the other, which still believes that it is the only writer.
        try queue.regions.settle()
        queue.regions.cut(0, isOneWay: true)
        try queue.push(10, in: [0, 1], pause: .milliseconds(60))
        try queue.check()
    }

    @Test(arguments: [0, 1, 2])
    func theOnlyWriterCanBeAnyRegion(region: Int) throws {
        let regions = try LinkedRegions(nodes: [1, 1, 1])
        let queue = Queue(regions)
        try queue.push(20, in: [region])
        for other in [1, 2] { try #require(try regions.add(other, home: .activeActive).refusal == nil) }
        try regions.settle()
        try regions.sever(region)
        #expect(try queue.push(40, in: [region]) == [])
        #expect(try queue.isLong(in: region))
        try queue.check()
    }

    /// A whole list that a client stores has no tags, like one that was imported or written by an older version.
    @Test(arguments: [0, 1], [true, false])
    func storedElementsBelongToTheirWriter(region: Int, isTagged: Bool) throws {
        let queue = Queue(try LinkedRegions.linked([1, 1]))
        let members = (10..<50).map { "m\($0)" }
        if isTagged {
            try queue.regions.ask(["SADD s " + members.joined(separator: " "), "SORT s ALPHA STORE l"], in: region)
        } else {
            var list = Collection(.list)
            list.push(members.map { ByteBuffer(string: $0) }, isFront: false) { 0 }
            var put = PutRequest(
                id: RequestID(client: 1, sequence: 1), name: try name("l"), seen: .overwrite, value: list.encoded)
            put.metadata = list.kind.metadata
            #expect(try queue.regions.ask(.put(put), in: region).refusal == nil)
        }
        try queue.regions.settle()
        try queue.regions.sever(1)
        #expect(try queue.push(15, in: [0, 1]) == [1 - region])
        try queue.check()
        #expect(try queue.jobs(in: 0).count { $0.hasPrefix("m") } == 40)
    }

    @Test func theHomeSealsTheElementsOfAllRegions() throws {
        let queue = Queue(try LinkedRegions.linked([1, 1]))
        try queue.push(20, in: [0])
        try queue.check()
        #expect(try queue.push(10, in: [1]) == [1])
        try self.setHome(1, in: queue.regions)
        try queue.regions.settle()
        #expect(try queue.push(30, in: [1]) == [])
        #expect(try queue.isLong(in: 1))
        try queue.check()
    }

    @Test func aHomeThatIsSetDuringACutDuplicatesNothingOfALongList() throws {
        let queue = Queue(try LinkedRegions.linked([1, 1]))
        try queue.push(30, in: [0])
        try queue.check()
        try queue.regions.sever(1)
        try self.setHome(1, in: queue.regions)
        #expect(try queue.push(30, in: [0, 1]) == [])
        try queue.check()
    }

    /// The full head consists of elements that the other region may seal until it has heard of the home.
    @Test func aHomeThatIsSetForAFullListWaitsForTheOtherRegion() throws {
        let queue = Queue(try LinkedRegions.linked([1, 1]))
        try queue.push(30, in: [0])
        try queue.check()
        try queue.regions.sever(1)
        #expect(try queue.push(30, in: [1]) == [1])
        try self.setHome(1, in: queue.regions)
        let reply = try queue.regions.ask(["RPUSH l us0000 us0001"], in: 1)
        #expect(reply.hasPrefix("-TOOLARGE") && reply.hasSuffix("gyre region remove REGION"), "\(reply)")
        try queue.push(6, in: [0])
        try queue.check()
        try queue.regions.wait(.seconds(3))
        #expect(try queue.push(30, in: [1]) == [])
        try queue.check()
    }

    @Test func aJobThatAnotherRegionPopsDuringTheFirstSealStaysGone() throws {
        let queue = Queue(try LinkedRegions.linked([1, 1]))
        try queue.push(26, in: [0])
        try queue.check()
        #expect(try !queue.isLong(in: 0))
        try queue.pop(in: 1)
        try queue.push(1, in: [0])
        #expect(try queue.isLong(in: 0))
        try queue.check()
    }

    @Test func aRefusedMoveLeavesItsSourceAlone() throws {
        let queue = Queue(try LinkedRegions.linked([1, 1]))
        try queue.push(26, in: [0])
        try queue.check()
        let replies = try queue.regions.ask(["RPUSH m job123", "LMOVE m l LEFT RIGHT", "LLEN m"], in: 1)
        #expect(replies.hasPrefix(":1 -TOOLARGE") && replies.hasSuffix(" :1"), "\(replies)")
    }

    @Test(arguments: ["LINSERT l AFTER eu1004 new", "LSET l 4 new"])
    func onlyOneRegionSplitsASegment(command: String) throws {
        let queue = Queue(try LinkedRegions.linked([1, 1]))
        try queue.push(30, in: [0])
        try queue.check()
        #expect(try !queue.regions.ask([command], in: 0).hasPrefix("-"))
        #expect(try queue.regions.ask([command], in: 1).hasSuffix("home=us"))
        try queue.regions.settle()
        try queue.regions.expect(["LLEN l"], command.hasPrefix("LSET") ? ":60" : ":61")
    }

    /// Twenty insertions use up the positions between two elements.
    @Test func onlyOneRegionRenumbersAList() throws {
        let regions = try LinkedRegions.linked([1, 1])
        try regions.ask(["RPUSH l a b"], in: 0)
        try regions.settle()
        try regions.sever(1)
        for region in 0...1 {
            let replies = try regions.ask((0..<25).map { "LINSERT l BEFORE b n\(region)-\($0)" }, in: region)
            #expect(replies == (3...27).map { ":\($0)" }.joined(separator: " "))
        }
        let refusals = try regions.ask((0..<40).map { "LINSERT l BEFORE b x\($0)" }, in: 1)
        #expect(refusals.hasSuffix("home=us"))
        try regions.settle()
        #expect(try regions.ask(["LREM l 0 a", "LREM l 0 b"], in: 0) == ":1 :1")
    }

    /// The registration of the new name reaches the other region well before the renamed head does.
    @Test func aListThatIsRenamedDuringASweepKeepsItsSegments() throws {
        let regions = try LinkedRegions.linked([3, 1])
        let count = TestSize.choose(short: 4, long: 16)
        for cluster in regions.clusters { cluster.sealLists(from: 300, every: 100) }
        let elements = (10..<22).map { "e\($0)" }
        for number in 0..<count { try regions.ask(["RPUSH l\(number) " + elements.joined(separator: " ")], in: 0) }
        try regions.settle()
        regions.clusters[0].setLatency(.milliseconds(40))
        _ = regions.clusters[1].takeRequests()
        try regions.wait(.seconds(20)) {
            regions.clusters[1].takeRequests().contains { $0.request == .admin(.regionBarrier) }
        }
        for number in 0..<count {
            regions.clusters[0].connect().send(["RENAME l\(number) m\(number)"])
            try regions.wait(.milliseconds(Int64(800 / count)))
        }
        try regions.wait(.seconds(TestSize.choose(short: 45, long: 120)))
        for number in 0..<count {
            try regions.expect(["LRANGE m\(number) 0 -1"], "*12 $3 " + elements.joined(separator: " $3 "))
        }
    }
}
