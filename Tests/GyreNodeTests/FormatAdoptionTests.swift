import GyreBase
import GyreCausality
import GyreMessages
import GyreNode
import NIOCore
import Testing

@Suite struct FormatAdoptionTests {
    private func release(_ index: Int, in cluster: TestCluster) {
        let tuning = Tuning(slowThreshold: nil, pace: 100, antiEntropyInterval: nil, scrubPeriod: .seconds(86_400))
        cluster.deliver(index, .tune(tuning))
        cluster.advance(.seconds(2))
    }

    @Test(arguments: [false, true])
    func foundersAdoptTheCurrentFormatWithTheClusterID(holdsFormat: Bool) throws {
        let cluster = try TestCluster(count: 3, founder: 0) { $0.holdsFormat = holdsFormat }
        cluster.connect()
        for _ in 0..<1_000 where !cluster.nodes.allSatisfy({ $0.node.isFormed }) {
            cluster.advance(.milliseconds(10))
            for test in cluster.nodes where test.node.clusterID != nil { #expect(test.diskFormat == .current) }
        }
        #expect(cluster.nodes.allSatisfy { $0.node.isFormed })
    }

    @Test func foundersAdoptOnlyAFormatThatAllOfThemRead() throws {
        let cluster = try TestCluster(count: 3, founder: 0, old: 2)
        cluster.connect()
        cluster.advance(.seconds(10))
        #expect(cluster.nodes.allSatisfy { $0.node.isFormed && $0.diskFormat == .previous })
    }

    @Test func aNodeThatFailsBeforeTheFoundingDoesNotDelayStrictMode() throws {
        let cluster = try TestCluster(count: 3, founder: 0)
        cluster.connect()
        cluster.advance(.milliseconds(300))
        cluster.disconnect([2])
        cluster.advance(.seconds(30))
        #expect(cluster.nodes.map(\.diskFormat) == [.current, .current, .previous])
        let database = try #require(BucketName.redisDatabases.first)
        let strictness = cluster.nodes[0].node.strictness(of: database)
        #expect(strictness.guarantee == .inForce)
    }

    @Test(arguments: [false, true])
    func aRegionWaitsForLinkedRegionsToBeUpgraded(isLinked: Bool) throws {
        let cluster = try TestCluster(count: 1, replicas: 1, reads: 1, writes: 1)
        if isLinked { try RegionDocumentTests.store(RegionDocumentTests.golden, in: cluster) }
        try cluster.restart(0)
        cluster.advance(.seconds(3))
        #expect(cluster.nodes[0].diskFormat == (isLinked ? .previous : .current))
    }

    @Test func theFormatIsHeldUntilTheLastNodeReleasesIt() throws {
        let cluster = try TestCluster(count: 3) { $0.holdsFormat = true }
        cluster.advance(.seconds(2))
        #expect(cluster.ask(0, try cluster.put("v", "k", seen: .overwrite)).isStored)
        for index in [0, 1] { self.release(index, in: cluster) }
        #expect(cluster.nodes.allSatisfy { $0.diskFormat == .previous })
        self.release(2, in: cluster)
        #expect(cluster.nodes.allSatisfy { $0.diskFormat == .current })
    }
}
