import GyreBase
import GyreCausality
import GyreMessages
import GyreNode
import GyreRing
import GyreStorage
import NIOCore
import Testing

/// Writes that an owner has missed while there was no room for hints.
@Suite struct MissedWritesTests {
    private static let keys = (0..<60).map { "key-\($0)" }
    private static let node = NodeID(rawValue: 0x1122_3344_5566_7788)

    /// A cluster whose last node was unreachable while all keys were written.
    private func clusterAfterOutage(nodes count: Int) throws -> TestCluster {
        let cluster = try TestCluster(count: count)
        for node in cluster.nodes { node.disk = TestDisk(hintBytesMax: 0) }
        cluster.advance(.seconds(1))
        cluster.silent = [cluster.ids[count - 1]]
        for other in 0..<count - 1 { cluster.deliver(other, .peerDown(cluster.ids[count - 1])) }
        for (number, key) in Self.keys.enumerated() {
            let answer = cluster.ask(number % (count - 1), try cluster.put("v", key, seen: .blind))
            if case .stored = answer {} else { Issue.record("\(key): \(String(describing: answer))") }
        }
        return cluster
    }

    /// The keys that the last node owns and lacks.
    private func missingKeys(_ cluster: TestCluster) throws -> [String] {
        let last = cluster.nodes.count - 1
        let ring = cluster.nodes[0].node.ring
        return try Self.keys.filter { key in
            let name = try cluster.name(key)
            return ring.owners(of: ring.partition(of: name.token)).contains(cluster.ids[last])
                && cluster.nodes[last].disk.siblings(name) == nil
        }
    }

    /// How many comparisons with the last node the other nodes report as outstanding.
    private func comparisonsLeft(_ cluster: TestCluster) -> UInt64 {
        let last = cluster.nodes.count - 1
        return (0..<last).reduce(0) { sum, node in
            guard case .status(let report) = cluster.ask(node, .admin(.status)) else { return sum }
            return sum + (report.peers.missedPartitions[cluster.ids[last]] ?? 0)
        }
    }

    @Test(arguments: [3, 5], [false, true])
    func aReturningOwnerIsComparedAndReportedUntilItHasEverything(nodes: Int, othersRestart: Bool) throws {
        let cluster = try self.clusterAfterOutage(nodes: nodes)
        if othersRestart {
            for node in 0..<nodes - 1 { try cluster.restart(node, connects: false) }
        }
        #expect(try self.missingKeys(cluster).count > 20)
        #expect(self.comparisonsLeft(cluster) > 0)
        cluster.silent = []
        cluster.connect()
        for _ in 0..<500 where self.comparisonsLeft(cluster) > 0 { cluster.advance(.milliseconds(10)) }
        #expect(self.comparisonsLeft(cluster) == 0)
        #expect(try self.missingKeys(cluster) == [])
        cluster.advance(.milliseconds(10))
        #expect(cluster.nodes.allSatisfy { $0.disk.engine.recovered.missedWrites?.readableBytes ?? 0 == 0 })
    }

    @Test func anOwnerWithAStuckDiskStaysBehind() throws {
        let cluster = try self.clusterAfterOutage(nodes: 3)
        cluster.nodes[2].diskStuck = true
        cluster.silent = []
        cluster.connect()
        cluster.advance(.seconds(8))
        #expect(self.comparisonsLeft(cluster) > 0)
        cluster.nodes[2].diskStuck = false
        cluster.advance(.seconds(8))
        #expect(self.comparisonsLeft(cluster) == 0)
        #expect(try self.missingKeys(cluster) == [])
    }

    @Test func aWriteThatIsMissedDuringAComparisonNeedsAnother() {
        var missed = MissedWrites()
        missed.note(7, for: Self.node)
        #expect(missed.begin(for: Self.node, at: .start) == 7)
        missed.note(7, for: Self.node)
        missed.finish(for: Self.node)
        #expect(missed.begin(for: Self.node, at: .start) == 7)
        missed.finish(for: Self.node)
        #expect(missed.nodes == [])
    }

    @Test func aFailedComparisonIsRepeatedLaterAndDoesNotBlockTheOthers() {
        var missed = MissedWrites()
        for partition in [1, 2] { missed.note(partition, for: Self.node) }
        #expect(missed.begin(for: Self.node, at: .start) == 1)
        missed.retry(1, for: Self.node, at: .start)
        #expect(missed.begin(for: Self.node, at: .start) == nil)
        let later = Instant.start.advanced(by: MissedWrites.retryDelay)
        #expect((0..<3).map { _ in missed.begin(for: Self.node, at: later) } == [2, 1, nil])
        #expect(missed.remaining(for: Self.node) == 2)
    }

    @Test func theDocumentHasItsGoldenBytes() {
        let nodes = [NodeID(rawValue: 1), Self.node]
        let golden = ByteBuffer(bytes: [0, 0, 0, 0, 0, 0, 0, 1, 0x11, 0x22, 0x33, 0x44, 0x55, 0x66, 0x77, 0x88])
        #expect(MissedWrites.document(nodes) == golden)
        #expect(MissedWrites.nodes(in: golden) == nodes)
    }
}
