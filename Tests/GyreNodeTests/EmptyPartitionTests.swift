import GyreBase
import GyreCausality
import GyreMessages
import GyreNode
import GyreRing
import NIOCore
import Testing

extension PeerMessage {
    fileprivate var asksForKeyCounts: Bool {
        if case .forward(_, _, .admin(.relay(_, .keyCounts))) = self { true } else { false }
    }

    fileprivate var keyCounts: KeyCounts? {
        guard case .forwarded(_, .inquired(let body)) = self else { return nil }
        return try? KeyCounts(encoded: body)
    }
}

@Suite("Listings and clears skip empty partitions")
struct EmptyPartitionTests {
    private static let bucket = ByteBuffer(string: "default")
    private static let all = ClientRequest.list(ListRequest(bucket: Self.bucket))

    private func cluster(nodes: Int = 6) throws -> TestCluster {
        try TestCluster(count: nodes) { $0.partitionCount = 256 }
    }

    private func owners(of key: String, in cluster: TestCluster) throws -> [Int] {
        let token = try cluster.name(key).token
        let owners = cluster.nodes[0].node.ring.owners(of: cluster.nodes[0].node.ring.partition(of: token))
        return owners.compactMap { cluster.ids.firstIndex(of: $0) }
    }

    /// A key in the second half of the ring that the first node does not own.
    private func remoteKey(in cluster: TestCluster) throws -> String {
        let key = try (0..<1_000).map { "k\($0)" }.first { key in
            try cluster.name(key).token.rawValue >= 1 << 63 && !self.owners(of: key, in: cluster).contains(0)
        }
        return try #require(key)
    }

    private func write(_ key: String, in cluster: TestCluster, via node: Int = 0) throws {
        let response = cluster.ask(node, try cluster.put("v", key, seen: .overwrite))
        guard case .stored = response else {
            Issue.record("\(key) was not stored")
            return
        }
    }

    private func onlyPage(with key: String) -> ClientResponse {
        .listed(ListedNames(names: [ByteBuffer(string: key)], next: nil))
    }

    @Test(arguments: [(6, 25), (24, 60)])
    func oneKeyIsListedWithinTheBudget(nodes: Int, budget: Int) throws {
        let cluster = try self.cluster(nodes: nodes)
        try self.write("k", in: cluster)
        for node in 0..<nodes {
            cluster.sent = []
            #expect(cluster.ask(node, Self.all) == self.onlyPage(with: "k"))
            #expect(cluster.sent.count <= budget)
        }
    }

    @Test func aScanOfFewKeysIsCheap() throws {
        let cluster = try self.cluster()
        let keys = (0..<12).map { "k\($0)" }
        for key in keys { try self.write(key, in: cluster) }
        cluster.sent = []
        #expect(try cluster.list(limit: 5)?.sorted() == keys.sorted())
        #expect(cluster.sent.count <= 120)
    }

    @Test func aDenseBucketRequestsNoCounts() throws {
        let cluster = try TestCluster(count: 6)
        for index in 0..<150 { try self.write("k\(index)", in: cluster) }
        cluster.sent = []
        #expect(try cluster.list(limit: 10)?.count == 150)
        #expect(try cluster.list(prefix: "none") == [])
        #expect(!cluster.sent.contains { $0.message.asksForKeyCounts })
    }

    @Test func aClearOfOneKeyIsCheap() throws {
        let cluster = try self.cluster()
        try self.write(try self.remoteKey(in: cluster), in: cluster)
        let moment = try #require(cluster.moment())
        cluster.sent = []
        #expect(cluster.clear(moment) == 1)
        #expect(cluster.sent.count <= 120)
        #expect(try cluster.list() == [])
    }

    /// The owner that missed the write reports an empty partition, and the counts of the other two are lost.
    @Test func fewerThanROwnersProveNothing() throws {
        let cluster = try self.cluster()
        let key = try self.remoteKey(in: cluster)
        let owners = try self.owners(of: key, in: cluster)
        cluster.silent = [cluster.ids[owners[2]]]
        try self.write(key, in: cluster, via: owners[0])
        cluster.silent = []
        cluster.loses = { message in message.keyCounts?.counts.contains { $0?.keys == 1 } ?? false }
        #expect(cluster.ask(0, Self.all, timeout: .milliseconds(200)) == nil)
        cluster.advance(.milliseconds(60))
        guard case .listed(let page) = cluster.latestAnswer(0) else {
            Issue.record("the listing did not continue without the counts")
            return
        }
        let position = ListPosition(of: try cluster.name(key).token)
        #expect(page.names == [ByteBuffer(string: key)] || page.next.map { $0 <= position } == true)
    }

    @Test func ownersThatAreStillCountingAreListed() throws {
        let cluster = try self.cluster()
        let key = try self.remoteKey(in: cluster)
        try self.write(key, in: cluster)
        for owner in try self.owners(of: key, in: cluster) { try cluster.restart(owner) }
        cluster.sent = []
        #expect(try cluster.list() == [key])
        #expect(cluster.sent.contains { $0.message.asksForKeyCounts })
    }

    @Test func countsOfAnotherRingAreIgnored() throws {
        let cluster = try self.cluster()
        cluster.loses = { $0.keyCounts != nil }
        cluster.sent = []
        #expect(cluster.ask(0, Self.all) == nil)
        for (sender, _, message) in cluster.sent {
            guard case .forwarded(let tag, _) = message, let counts = message.keyCounts else { continue }
            let other = KeyCounts(ring: counts.ring ^ 1, needed: counts.needed, owners: [], counts: counts.counts)
            cluster.deliver(0, .peer(sender, .forwarded(tag: tag, .inquired(other.encoded))))
        }
        guard case .listed(let page) = cluster.latestAnswer(0) else {
            Issue.record("the listing did not continue")
            return
        }
        #expect(page.next != nil, "every partition is listed, which takes more than one page")
    }

    @Test func oneMissingAnswerIsNotWaitedFor() throws {
        let cluster = try self.cluster()
        let key = try self.remoteKey(in: cluster)
        try self.write(key, in: cluster)
        var answers = 0
        cluster.loses = { message in
            guard message.keyCounts != nil else { return false }
            answers += 1
            return answers == 1
        }
        #expect(cluster.ask(0, Self.all) == self.onlyPage(with: key))
    }

    @Test func anEmptyPartitionStillNeedsROwners() throws {
        let cluster = try self.cluster()
        let owners = try self.owners(of: try self.remoteKey(in: cluster), in: cluster)
        for owner in owners.prefix(2) { cluster.deliver(0, .peerDown(cluster.ids[owner])) }
        var response = cluster.ask(0, Self.all)
        if case .listed(let page) = response, let next = page.next {
            response = cluster.ask(0, .list(ListRequest(bucket: Self.bucket, from: next)))
        }
        #expect(response == .failed(.unavailable(needed: 2, got: 1)))
    }
}
