import GyreBase
import GyreCausality
import GyreMembership
import GyreMessages
import GyreNode
import GyreRing
import NIOCore
import Testing

/// How nodes find a slow or stalled node, and what they do about it.
@Suite struct SlowNodeTests {
    private func formed(_ count: Int) throws -> TestCluster {
        let cluster = try TestCluster(count: count)
        cluster.advance(.seconds(2))
        return cluster
    }

    /// Writes through each of `nodes` every 20 ms, and returns how many writes were not acknowledged at once.
    @discardableResult
    private func write(_ cluster: TestCluster, through nodes: [Int], milliseconds: Int) throws -> Int {
        var failures = 0
        for _ in 0..<milliseconds / 20 {
            for node in nodes {
                let key = "k\(cluster.now.instant.nanoseconds)-\(node)"
                let response = cluster.ask(node, try cluster.put("v", key, seen: .overwrite))
                if case .stored = response {} else { failures += 1 }
            }
            cluster.advance(.milliseconds(20))
        }
        return failures
    }

    /// A key whose first owner is the node `first`, and which the node `outsider` does not own.
    private func key(in cluster: TestCluster, first: Int, outsider: Int) throws -> String? {
        let ring = cluster.nodes[outsider].node.ring
        return try (0..<1_000).map { "key\($0)" }.first {
            let owners = ring.owners(of: ring.partition(of: try cluster.name($0).token))
            return owners.first == cluster.ids[first] && !owners.contains(cluster.ids[outsider])
        }
    }

    /// Such a key, with the two nodes.
    private func forwardedKey(in cluster: TestCluster) throws -> (key: String, first: Int, outsider: Int) {
        let keys = try (1..<5).compactMap { first in
            try self.key(in: cluster, first: first, outsider: 0).map { (key: $0, first: first, outsider: 0) }
        }
        return try #require(keys.first)
    }

    @Test func aStalledDiskIsAvoidedThenReportedAndRecovers() throws {
        let cluster = try self.formed(5)
        cluster.nodes[4].diskStuck = true
        try self.write(cluster, through: [0, 1, 2, 3], milliseconds: 1_000)
        for index in 0..<4 { #expect(cluster.nodes[index].node.slowPeers == [cluster.ids[4]]) }
        #expect(cluster.nodes[4].node.health.fault == nil)

        #expect(try self.write(cluster, through: [0, 1, 2, 3], milliseconds: 6_000) == 0)
        #expect(cluster.nodes[4].node.health == NodeHealth(fault: .stalledDisk, shedsClients: true))
        #expect(cluster.nodes[0].node.membership.record(of: cluster.ids[4])?.healthFault == .stalledDisk)
        // Its own clients are served by the other owners.
        #expect(try self.write(cluster, through: [4], milliseconds: 200) == 0)

        cluster.nodes[4].diskStuck = false
        cluster.flush(4)
        cluster.advance(.seconds(5))
        #expect(cluster.nodes[4].node.health == NodeHealth(fault: .recovering, shedsClients: true))
        cluster.advance(.seconds(8))
        #expect(cluster.nodes[4].node.health == NodeHealth(fault: nil, shedsClients: false))
        for index in 0..<4 { #expect(cluster.nodes[index].node.slowPeers.isEmpty) }
    }

    @Test func noNodeShedsClientsIfAllDisksStall() throws {
        let cluster = try self.formed(3)
        for node in cluster.nodes { node.diskStuck = true }
        try self.write(cluster, through: [0, 1, 2], milliseconds: 100)
        cluster.advance(.seconds(8))
        for node in cluster.nodes {
            #expect(node.node.health == NodeHealth(fault: .stalledDisk, shedsClients: false))
            node.diskStuck = false
        }
        for index in 0..<3 { cluster.flush(index) }
        cluster.advance(.seconds(12))
        for node in cluster.nodes {
            #expect(!node.events.contains { if case .health(let health) = $0 { health.shedsClients } else { false } })
            #expect(node.node.health.fault == nil)
        }
    }

    @Test func aStalledNodeKeepsServingIfTheClusterHasLostAnother() throws {
        let cluster = try self.formed(3)
        cluster.silent = [cluster.ids[2]]
        cluster.advance(.seconds(10))
        cluster.nodes[1].diskStuck = true
        try self.write(cluster, through: [0], milliseconds: 100)
        cluster.advance(.seconds(8))
        #expect(cluster.nodes[1].node.health == NodeHealth(fault: .stalledDisk, shedsClients: false))
    }

    @Test func aNodeThatHearsTooFewOthersIsIsolatedUntilItHearsThem() throws {
        let cluster = try self.formed(3)
        cluster.silent = [cluster.ids[1], cluster.ids[2]]
        cluster.advance(.seconds(4))
        #expect(cluster.nodes[0].node.health.fault == nil)
        cluster.advance(.milliseconds(1_500))
        #expect(cluster.nodes[0].node.health == NodeHealth(fault: .isolated, shedsClients: true))
        cluster.silent = []
        cluster.advance(.seconds(2))
        // The other two did not run in the meantime, which is no isolation.
        for node in cluster.nodes { #expect(node.node.health == NodeHealth(fault: nil, shedsClients: false)) }
        #expect(!cluster.nodes[1].events.contains { if case .health = $0 { true } else { false } })
    }

    @Test func aLostWriteDoesNotMakeAPeerSlow() throws {
        let cluster = try self.formed(3)
        cluster.loses = { if case .replicate = $0 { true } else { false } }
        try self.write(cluster, through: [0], milliseconds: 20)
        cluster.loses = { _ in false }
        try self.write(cluster, through: [0], milliseconds: 1_000)
        #expect(cluster.nodes[0].node.counters.slowPeersFound == 0)
    }

    @Test func aLateForwardedReadAlsoGoesToASecondOwnerWithinABudget() throws {
        let cluster = try self.formed(5)
        let (key, first, outsider) = try self.forwardedKey(in: cluster)
        cluster.ask(outsider, try cluster.put("v", key, seen: .overwrite))
        cluster.silent = [cluster.ids[first]]
        let answered = cluster.nodes[outsider].answers.count
        for _ in 0..<100 { cluster.ask(outsider, .get(GetRequest(name: try cluster.name(key)))) }
        cluster.advance(.milliseconds(100))
        let answers = cluster.nodes[outsider].answers.dropFirst(answered).map { values($0.1) }
        #expect(answers == Array(repeating: ["v"], count: 10))
        #expect(cluster.nodes[outsider].node.counters.forwardHedges == 10)
    }

    @Test func aWriteDoesNotOvertakeAnEarlierOneAtASlowCoordinator() throws {
        let cluster = try self.formed(5)
        let (key, first, outsider) = try self.forwardedKey(in: cluster)
        cluster.nodes[first].diskStuck = true
        cluster.ask(outsider, try cluster.put("first", key, seen: .overwrite), timeout: .seconds(5))
        cluster.advance(.milliseconds(400))
        #expect(cluster.nodes[outsider].node.slowPeers == [cluster.ids[first]])
        #expect(cluster.ask(outsider, try cluster.put("second", key, seen: .overwrite), timeout: .seconds(5)) == nil)

        cluster.nodes[first].diskStuck = false
        cluster.flush(first)
        cluster.advance(.milliseconds(50))
        #expect(values(cluster.ask(outsider, .get(GetRequest(name: try cluster.name(key))))) == ["second"])
    }

    /// A long write travels over another connection, so it could arrive first.
    @Test func aLongWriteIsForwardedOnlyAfterEarlierWritesOfItsKeyHaveEnded() throws {
        let cluster = try self.formed(5)
        let (key, first, outsider) = try self.forwardedKey(in: cluster)
        let long = String(repeating: "x", count: PeerMessage.longBytes)
        cluster.nodes[first].diskStuck = true
        cluster.ask(outsider, try cluster.put("short", key, seen: .overwrite), timeout: .seconds(5))
        cluster.ask(outsider, try cluster.put(long, key, seen: .overwrite), timeout: .seconds(5))
        #expect(cluster.nodes[outsider].node.counters.forwards == 1)

        cluster.nodes[first].diskStuck = false
        cluster.flush(first)
        cluster.advance(.milliseconds(50))
        let stored = values(cluster.ask(outsider, .get(GetRequest(name: try cluster.name(key)))))
        #expect(stored.map(\.utf8.count) == [PeerMessage.longBytes])
    }
}
