import GyreBase
import GyreMembership
import GyreMessages
import GyreNode
import Testing

@Suite struct RemovedRegionTests {
    @Test func connectionThatIsRefusedBeforeItsHelloGetsTheRemedy() throws {
        let cluster = try TestCluster(count: 1, replicas: 1, reads: 1, writes: 1)
        try RegionDocumentTests.store(RegionDocumentTests.golden, in: cluster)
        try cluster.restart(0)
        cluster.advance(.seconds(3))
        // Region 2 of the document says that it has removed this one.
        cluster.deliver(0, .link(.opened(1, dialled: PeerAddress(host: "us1", port: 7_400))))
        cluster.deliver(0, .link(.received(1, .region(.refused(reason: "removed", by: 2)))))
        let removal = cluster.nodes[0].node.regionRemoval
        try #require(removal == .removed)

        cluster.nodes[0].sentToRegions = []
        cluster.deliver(0, .link(.opened(2, dialled: nil)))
        cluster.advance(.seconds(2))
        let reasons: [String] = cluster.nodes[0].sentToRegions.compactMap {
            if case .region(.refused(let reason, _)) = $0 { reason } else { nil }
        }
        let reason = try #require(reasons.first)
        #expect(reason.hasSuffix("first restart all its nodes with empty data directories"))
    }
}
