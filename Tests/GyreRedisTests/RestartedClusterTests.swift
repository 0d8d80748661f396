import GyreBase
import GyreCausality
import GyreMessages
import GyreSimulator
import NIOCore
import TestSize
import Testing

/// Clean restarts of all nodes, after which each node returns to its earlier author ID.
@Suite("Restarted clusters")
struct RestartedClusterTests {
    private let name: ObjectName
    private var sequence: UInt64 = 0

    init() throws { self.name = try ObjectName(bucket: ByteBuffer(string: "other"), key: ByteBuffer(string: "k")) }

    private mutating func put(_ value: String, seen: Seen = .blind) -> ClientRequest {
        self.sequence += 1
        let id = RequestID(client: 77, sequence: self.sequence)
        return .put(PutRequest(id: id, name: self.name, seen: seen, value: ByteBuffer(string: value)))
    }

    /// Writes a value, and returns the context that the client receives.
    @discardableResult
    private mutating func write(_ value: String, seen: Seen = .blind, at node: Int, in cluster: RedisCluster) throws
        -> VersionVector
    {
        let response = try cluster.ask(self.put(value, seen: seen), at: node)
        guard case .stored(let context, _, _) = response else {
            Issue.record("\(value) was not stored: \(response)")
            return VersionVector()
        }
        return context
    }

    private func values(in cluster: RedisCluster) -> [Set<String>] {
        cluster.records(of: self.name).map { Set($0.versions.map { String(buffer: $0.value) }) }
    }

    /// Stops the nodes in a random order. Some stop together, and some long after the others.
    private static func shutDown(_ count: Int, of cluster: RedisCluster, _ random: inout SeededRandom) throws {
        for node in (0..<count).shuffled(using: &random) {
            try cluster.shutDown(node)
            try cluster.pass(.milliseconds(random.chance(1, in: 2) ? 0 : random.within(0...1_500)))
        }
        try cluster.pass(RedisCluster.shutdownSpan)
    }

    private static func start(_ count: Int, of cluster: RedisCluster, _ random: inout SeededRandom) throws {
        for node in (0..<count).shuffled(using: &random) {
            try cluster.start(node)
            try cluster.pass(.milliseconds(random.chance(1, in: 2) ? 0 : random.within(0...2_500)))
        }
    }

    @Test(arguments: [3, 5], UInt64(1)...TestSize.choose(short: 2, long: 20))
    mutating func restartsDoNotLengthenAVectorClock(count: Int, seed: UInt64) throws {
        var random = SeededRandom(seed: seed)
        let cluster = try RedisCluster(nodes: count, seed: seed)
        for cycle in 0..<8 {
            for node in 0..<count { try self.write("\(cycle)", seen: .overwrite, at: node, in: cluster) }
            try Self.shutDown(count, of: cluster, &random)
            try Self.start(count, of: cluster, &random)
            try cluster.pass(.seconds(1))
        }
        #expect(cluster.records(of: self.name).map(\.context.entries.count) == [3, 3, 3])
    }

    /// The restored disks were stopped cleanly too, so they confirm each other. Nothing that was written after the
    /// restore may be covered by a context that a client received before it.
    @Test(arguments: [0, 1, 2, 3], UInt64(1)...TestSize.choose(short: 3, long: 50))
    mutating func restoredDisksLoseNoLaterWrite(restored: Int, seed: UInt64) throws {
        var random = SeededRandom(seed: seed)
        let cluster = try RedisCluster(nodes: 3, seed: seed)
        for node in 0..<3 { try self.write("before the copy \(node)", at: node, in: cluster) }
        try Self.shutDown(3, of: cluster, &random)
        cluster.copyDisks()
        cluster.moveClocks(by: .seconds(random.chance(1, in: 2) ? 0 : 30 * 86_400))
        try Self.start(3, of: cluster, &random)
        try cluster.pass(.seconds(3))
        var context = VersionVector()
        for node in 0..<3 { context = try self.write("after the copy \(node)", at: node, in: cluster) }
        try cluster.pass(.seconds(2))
        try Self.shutDown(3, of: cluster, &random)
        for node in (0..<3).shuffled(using: &random).prefix(restored) { cluster.putBackDisk(of: node) }
        try Self.start(3, of: cluster, &random)
        try cluster.pass(.seconds(20))

        for node in 0..<3 { try self.write("after the restore \(node)", at: node, in: cluster) }
        try cluster.pass(.seconds(20))
        let later = Set((0..<3).map { "after the restore \($0)" })
        let count = restored == 3 ? 6 : 9
        #expect(self.values(in: cluster).map(\.count) == [count, count, count])
        try self.write("merged", seen: .given(context), at: 0, in: cluster)
        try cluster.pass(.seconds(1))
        #expect(self.values(in: cluster).allSatisfy { $0.isSuperset(of: later) })
    }

    /// Node 1 never meets node 0 after the copy, but receives its write from node 2.
    @Test(arguments: [false, true])
    mutating func aMemberThatHasADotFromAThirdNodeDoesNotConfirm(restartsAgain: Bool) throws {
        var random = SeededRandom(seed: 1)
        let cluster = try RedisCluster(nodes: 3)
        try self.write("before the copy", at: 0, in: cluster)
        try Self.shutDown(3, of: cluster, &random)
        try Self.start(3, of: cluster, &random)
        try cluster.pass(.seconds(3))
        try cluster.shutDown(1)
        try cluster.pass(.seconds(2))
        for node in [0, 2] { try cluster.shutDown(node) }
        try cluster.pass(.seconds(1))
        cluster.copyDisks()
        for node in [0, 2] { try cluster.start(node) }
        try cluster.pass(.seconds(3))
        try self.write("after the copy", at: 0, in: cluster)
        try cluster.pass(.seconds(3))
        for node in [0, 2] { try cluster.shutDown(node) }
        try cluster.pass(.seconds(1))
        for node in [1, 2] { try cluster.start(node) }
        try cluster.pass(.seconds(30))
        try #require(cluster.records(of: self.name).count { $0.versions.count == 2 } == 3)
        for node in restartsAgain ? [1, 2] : [2] { try cluster.shutDown(node) }
        try cluster.pass(.seconds(1))
        for node in [0, 2] { cluster.putBackDisk(of: node) }
        for node in restartsAgain ? [0, 1, 2] : [0, 2] { try cluster.start(node) }
        try cluster.pass(.seconds(1))
        _ = try cluster.ask(self.put("after the restore"), at: 0)
        try cluster.pass(.seconds(60))
        #expect(self.values(in: cluster).allSatisfy { $0.contains("after the copy") })
    }

    @Test(arguments: UInt64(1)...TestSize.choose(short: 2, long: 20))
    mutating func restartsOfALinkedRegionDoNotLengthenAVectorClock(seed: UInt64) throws {
        let regions = try LinkedRegions.linked([1, 3], seed: seed)
        for cycle in 0..<4 {
            let response = try regions.ask(self.put("\(cycle)", seen: .overwrite), in: 1)
            #expect(regions.clusters[1].records(of: self.name).map(\.context.entries.count).max() == 1, "\(response)")
            try Self.shutDown(1, of: regions)
            try regions.start(1)
            try regions.settle()
        }
    }

    /// Only the other region knows that all disks are outdated, and it cannot be reached at first.
    @Test(arguments: [false, true], UInt64(1)...TestSize.choose(short: 2, long: 20))
    mutating func aRestoredRegionDoesNotReturnToItsAuthorID(isCutOff: Bool, seed: UInt64) throws {
        let regions = try LinkedRegions.linked([1, 3], seed: seed)
        _ = try regions.ask(self.put("before the copy"), in: 1)
        try regions.settle()
        try Self.shutDown(1, of: regions)
        regions.clusters[1].copyDisks()
        try regions.start(1)
        try regions.settle()
        _ = try regions.ask(self.put("after the copy"), in: 1)
        try regions.settle()
        try Self.shutDown(1, of: regions)
        regions.cut(isCutOff ? 1 : nil)
        try regions.putBack(1)
        try regions.wait(.seconds(10))
        _ = try regions.ask(self.put("after the restore"), in: 1)

        var merged = try #require(regions.clusters[0].records(of: self.name).first)
        for record in regions.clusters[1].records(of: self.name) { merged.merge(record) }
        #expect(merged.versions.count == 3)
    }

    private static func shutDown(_ region: Int, of regions: LinkedRegions) throws {
        for node in 0..<3 { try regions.clusters[region].shutDown(node) }
        try regions.wait(RedisCluster.shutdownSpan * 2)
    }
}
