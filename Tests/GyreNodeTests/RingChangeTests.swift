import GyreBase
import GyreCausality
import GyreMessages
import GyreNode
import GyreRing
import Testing

/// Two nodes with one copy of each key, of which the second leaves.
@Suite("Requests while the ring changes")
struct RingChangeTests {
    private let cluster: TestCluster
    /// One that the second node owns.
    private let key: String

    init() throws {
        let cluster = try TestCluster(count: 2, replicas: 1, reads: 1, writes: 1)
        cluster.advance(.seconds(4))
        let key = try (0..<100).map { "k\($0)" }.first { key in
            guard case .location(let report) = cluster.ask(0, .admin(.locate(try cluster.name(key)))) else {
                return false
            }
            return report.owners == [cluster.ids[1]]
        }
        (self.cluster, self.key) = (cluster, try #require(key))
        cluster.nodes[1].node.waitForClients(true)
        cluster.ask(1, .admin(.ring(.leave(cluster.ids[1], isForced: false))))
    }

    private func advance(until isDone: () -> Bool) throws {
        for _ in 0..<3_000 where !isDone() { self.cluster.advance(.milliseconds(10)) }
        try #require(isDone())
    }

    private func stage(of node: Int) -> RingStage? {
        self.cluster.nodes[node].node.ringState.stage(of: self.cluster.ids[node])
    }

    /// The second node has moved its reads to the first, whose disk has not kept that yet: each takes the other for the owner.
    private func disagree() throws {
        try self.advance { self.stage(of: 1) == .knows }
        self.cluster.nodes[1].diskStuck = true
        try self.advance { self.stage(of: 0) == .synced }
        (self.cluster.nodes[0].diskStuck, self.cluster.nodes[1].diskStuck) = (true, false)
        try self.advance { self.stage(of: 1) == .moved }
    }

    @Test(arguments: [0, 1], [true, false])
    func waitUntilTwoNodesAgreeOnTheOwner(asked: Int, isWrite: Bool) throws {
        try self.disagree()
        let get = ClientRequest.get(GetRequest(name: try self.cluster.name(self.key)))
        #expect(self.cluster.ask(asked, isWrite ? try self.cluster.put("v", self.key, seen: .blind) : get) == nil)
        self.cluster.advance(.milliseconds(300))
        self.cluster.nodes[0].diskStuck = false
        self.cluster.advance(.milliseconds(50))
        let answer = try #require(self.cluster.latestAnswer(asked))
        if case .failed(let failure) = answer { Issue.record("\(failure)") }
        #expect(values(self.cluster.ask(0, get)) == (isWrite ? ["v"] : []))
    }

    @Test(arguments: [0, 1])
    func areRefusedWithoutEffectWhenThatTakesTooLong(asked: Int) throws {
        try self.disagree()
        self.cluster.ask(asked, try self.cluster.put("v", self.key, seen: .blind))
        self.cluster.advance(.seconds(1))
        #expect(self.cluster.latestAnswer(asked) == .failed(.unavailable(needed: 1, got: 0)))
        self.cluster.nodes[0].diskStuck = false
        self.cluster.advance(.seconds(1))
        #expect(self.cluster.nodes.allSatisfy { (try? $0.disk.siblings(self.cluster.name(self.key))) == nil })
    }

    /// A small cluster could change its ring within one lease, and the owners of afterwards would know of no lock.
    @Test func findALockThatWasTakenBefore() throws {
        func lock(at node: Int, _ sequence: UInt64) throws -> ClientResponse? {
            var get = GetRequest(name: try self.cluster.name(self.key))
            (get.lock, get.waitsForLock) = (RequestID(client: 7, sequence: sequence), false)
            return self.cluster.ask(node, .get(get))
        }
        try #require(self.cluster.nodes[1].node.ringState.next == nil)
        try #require(try lock(at: 1, 1) == .notFound(context: VersionVector()))
        self.cluster.advance(.milliseconds(1_400))
        try #require(
            self.cluster.nodes[0].node.ringState.next != nil || self.cluster.nodes[0].node.ringOwners.count == 1)
        #expect(try lock(at: 0, 2) == .failed(.lockBusy))
        // Its lease ends, and the change goes on.
        try self.advance { self.cluster.nodes[0].node.ringOwners.count == 1 }
    }
}
