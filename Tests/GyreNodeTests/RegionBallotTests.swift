import GyreBase
import GyreCausality
import GyreMessages
import GyreNode
import NIOCore
import Testing

/// A record with ballots or a string journal raises the format of the data directory, so a region refuses it while any node cannot
/// read it.
@Suite struct RegionBallotTests {
    /// The region `us` of `RegionDocumentTests.golden`, and its node, which is recorded there with an older format.
    private static let remoteRegion: UInt64 = 2
    private static let remoteNode = NodeID(rawValue: 9)
    private static let connection: UInt64 = 1

    @Test func ballotsAreRefusedUntilTheOtherRegionIsKnownToReadThem() throws {
        let cluster = try TestCluster(count: 1, replicas: 1, reads: 1, writes: 1)
        try self.link(cluster)
        let plain = try self.record("plain", hasBallot: false, in: cluster)
        let strict = try self.record("strict", hasBallot: true, in: cluster)
        #expect(try self.refusedPlaces(of: [plain, strict], in: cluster) == [1])
        #expect(cluster.nodes[0].disk.siblings(plain.name) != nil)
        #expect(cluster.nodes[0].disk.siblings(strict.name) == nil)
        #expect(cluster.nodes[0].node.diskFormat < .ballots)

        try self.reportUpgrade(to: cluster)
        #expect(try self.refusedPlaces(of: [strict], in: cluster) == [])
        #expect(cluster.nodes[0].disk.siblings(strict.name)?.ballots.isEmpty == false)
        #expect(cluster.nodes[0].node.diskFormat >= .ballots)
    }

    @Test func ballotsAreRefusedWhileAMemberCannotReadThem() throws {
        let cluster = try TestCluster(count: 3, format: .clusterIdentity)
        try self.link(cluster)
        try self.reportUpgrade(to: cluster)
        let plain = try self.record("plain", hasBallot: false, in: cluster)
        let strict = try self.record("strict", hasBallot: true, in: cluster)
        #expect(try self.refusedPlaces(of: [plain, strict], in: cluster) == [1])
        for test in cluster.nodes {
            #expect(test.disk.siblings(plain.name) != nil)
            #expect(test.disk.siblings(strict.name) == nil)
            #expect(test.node.diskFormat < .ballots)
        }
    }

    @Test func aStringJournalRaisesTheFormatOnceAllNodesReadIt() throws {
        let cluster = try TestCluster(count: 1, replicas: 1, reads: 1, writes: 1)
        try self.link(cluster)
        let journal = try self.record("bitmap", hasBallot: false, isJournal: true, in: cluster)
        #expect(try self.refusedPlaces(of: [journal], in: cluster) == [0])
        #expect(cluster.nodes[0].node.diskFormat < .largeValues)

        try self.reportUpgrade(to: cluster)
        #expect(try self.refusedPlaces(of: [journal], in: cluster) == [])
        #expect(cluster.nodes[0].node.diskFormat == .largeValues)
    }

    @Test func aStringJournalIsRefusedWhileAMemberCannotReadIt() throws {
        let cluster = try TestCluster(count: 3, format: .directMessages)
        try self.link(cluster)
        try self.reportUpgrade(to: cluster)
        let strict = try self.record("strict", hasBallot: true, in: cluster)
        let journal = try self.record("bitmap", hasBallot: false, isJournal: true, in: cluster)
        #expect(try self.refusedPlaces(of: [strict, journal], in: cluster) == [1])
        for test in cluster.nodes {
            #expect(test.disk.siblings(journal.name) == nil)
            #expect(test.node.diskFormat == .ballots)
        }
    }

    /// Restarts the first node with a link to the other region, whose node then connects with the newest program.
    private func link(_ cluster: TestCluster) throws {
        try RegionDocumentTests.store(RegionDocumentTests.golden, in: cluster)
        try cluster.restart(0)
        cluster.advance(.seconds(3))
        let hello = LinkHello(
            node: Self.remoteNode, region: Self.remoteRegion, table: [], invites: "", partitions: 16,
            format: UInt64(FormatVersion.newest.rawValue), diskFormat: UInt64(FormatVersion.regions.rawValue),
            access: "", incarnations: [], tieBreaker: 1)
        cluster.deliver(0, .link(.opened(Self.connection, dialled: nil)))
        self.receive(.hello(hello), in: cluster)
    }

    /// A node records the format of a remote node with the first ping after its hello.
    private func reportUpgrade(to cluster: TestCluster) throws {
        self.receive(.ping(sent: 0, date: 0, ceiling: 0, table: 0), in: cluster)
        let isUpgraded = cluster.nodes[0].node.regionsRead(.ballots)
        try #require(isUpgraded, "\(cluster.nodes[0].sentToRegions)")
    }

    private func receive(_ message: RegionMessage, in cluster: TestCluster) {
        cluster.deliver(0, .link(.received(Self.connection, .region(message))))
    }

    /// Sends the records from the other region, and returns the places of those that were not merged.
    private func refusedPlaces(of records: [NamedRecord], in cluster: TestCluster) throws -> [UInt64] {
        self.receive(.records(tag: 1, records), in: cluster)
        let sent = cluster.nodes[0].sentToRegions
        cluster.nodes[0].sentToRegions = []
        let answers: [[Unmerged]] = sent.compactMap {
            if case .region(.merged(_, let unmerged)) = $0 { unmerged } else { nil }
        }
        return try #require(answers.first, "\(sent)").map(\.place)
    }

    /// A write of the other region to a Redis database.
    private func record(_ key: String, hasBallot: Bool, isJournal: Bool = false, in cluster: TestCluster) throws
        -> NamedRecord
    {
        let name = try ObjectName(bucket: ByteBuffer(string: "redis"), key: ByteBuffer(string: key))
        let dot = Dot(node: Self.remoteNode, counter: hasBallot ? 2 : 1)
        let time = HybridTime(wall: cluster.now.wall, logical: 0)
        var siblings = Siblings()
        let put = Version(dot: dot, time: time, expiry: nil, metadata: .none, value: ByteBuffer(string: "v"))
        let journal = try #require(put.entry(after: .start))
        siblings.put(isJournal ? journal : put, seen: .overwrite)
        if hasBallot {
            let remoteCluster = try #require(ClusterID(rawValue: 8))
            siblings.propose(WriteBallot(number: 1_000, proposer: 2), of: remoteCluster, adding: dot)
        }
        return NamedRecord(name: name, record: siblings.encoded)
    }
}
