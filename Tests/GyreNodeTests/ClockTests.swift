import GyreBase
import GyreCausality
import GyreMessages
import GyreNode
import NIOCore
import Testing

/// Writes through a node whose clock is behind, where the last write wins.
@Suite struct ClockTests {
    private func put(_ text: String, _ sequence: UInt64, lives milliseconds: UInt64? = nil) throws -> ClientRequest {
        .put(
            PutRequest(
                id: RequestID(client: 9, sequence: sequence), name: try self.name(), seen: .overwrite,
                value: ByteBuffer(string: text), timeToLiveMilliseconds: milliseconds))
    }

    private func name() throws -> ObjectName {
        try ObjectName(bucket: ByteBuffer(string: "redis"), key: ByteBuffer(string: "k"))
    }

    private func read(_ cluster: TestCluster, at node: Int) throws -> [String] {
        values(cluster.ask(node, .get(GetRequest(name: try self.name(), reads: .all))))
    }

    /// The node has neither the older record nor any news of it: only what its peers said of their clocks.
    @Test(arguments: [0, 1_000, 30_000, 86_400_000] as [UInt64])
    func aLaterWriteThroughItIsShown(behind: UInt64) throws {
        let cluster = try TestCluster(count: 3)
        cluster.clocksBehind[1] = behind
        cluster.advance(.seconds(6))
        cluster.silent = [cluster.ids[1]]
        cluster.ask(0, try self.put("old", 1))
        cluster.silent = []
        cluster.advance(.milliseconds(10))
        cluster.ask(1, try self.put("new", 2))
        for node in 0..<3 { #expect(try self.read(cluster, at: node) == ["new"]) }
    }

    @Test func aValueLivesAsLongAsItWasToldOnEveryNode() throws {
        let cluster = try TestCluster(count: 3)
        cluster.clocksBehind[1] = 30_000
        cluster.advance(.seconds(6))
        cluster.ask(1, try self.put("session", 1, lives: 20_000))
        for (span, shown) in [(Int64(19), ["session"]), (2, [])] {
            cluster.advance(.seconds(span))
            for node in 0..<3 { #expect(try self.read(cluster, at: node) == shown, "after \(span) s at \(node)") }
        }
    }

    /// A read of one replica needs no peer, so nothing else keeps the node from judging the TTL by its own clock.
    @Test(arguments: [true, false])
    func aStartingNodeWaitsBrieflyForTheClocksOfItsPeers(doPeersAnswer: Bool) throws {
        let cluster = try TestCluster(count: 3)
        cluster.clocksBehind = [0: 7_200_000, 1: 7_200_000, 2: 7_200_000]
        cluster.advance(.seconds(6))
        cluster.ask(0, try self.put("session", 1, lives: 600_000))
        cluster.clocksBehind[2] = 0
        cluster.silent = [cluster.ids[0], cluster.ids[1]]
        try cluster.restart(2, connects: false)
        #expect(cluster.ask(2, .get(GetRequest(name: try self.name(), reads: .one)), timeout: .seconds(3)) == nil)
        if doPeersAnswer {
            cluster.silent = []
            cluster.connect()
        }
        cluster.advance(doPeersAnswer ? .milliseconds(20) : .milliseconds(1_020))
        #expect(cluster.latestAnswer(2) != nil)
        #expect(values(cluster.latestAnswer(2)) == (doPeersAnswer ? ["session"] : []))
    }

    @Test func itsOperatorIsToldOnceByEveryNode() throws {
        let cluster = try TestCluster(count: 3)
        cluster.clocksBehind[1] = 30_000
        cluster.advance(.seconds(30))
        for node in cluster.nodes {
            let told = node.events.filter { if case .clock = $0 { true } else { false } }
            #expect(told == [.clock(cluster.ids[1], name: "n2", aheadMilliseconds: -30_000)])
        }
    }
}
