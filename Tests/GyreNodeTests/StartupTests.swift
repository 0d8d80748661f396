import GyreBase
import GyreCausality
import GyreMembership
import GyreMessages
import GyreNode
import NIOCore
import Testing

/// Requests that reach a restarted node before it is connected to its peers.
struct StartupTests {
    private let cluster: TestCluster
    private let get: ClientRequest

    init() throws {
        self.cluster = try TestCluster(count: 3)
        self.get = .get(GetRequest(name: try self.cluster.name("k")))
        self.cluster.ask(0, try self.cluster.put("v", "k", seen: .overwrite))
        self.cluster.silent = [self.cluster.ids[1], self.cluster.ids[2]]
        try self.cluster.restart(0, connects: false)
    }

    private func connect(to peer: Int) throws {
        self.cluster.silent.remove(self.cluster.ids[peer])
        self.cluster.deliver(0, .peerUp(self.cluster.ids[peer], try TestCluster.record(peer).address))
        self.cluster.deliver(peer, .peerUp(self.cluster.ids[0], try TestCluster.record(0).address))
    }

    @Test func aReadWaitsForAQuorumAndNotForAllOwners() throws {
        #expect(self.cluster.ask(0, self.get) == nil)
        try self.connect(to: 1)
        self.cluster.advance(.milliseconds(10))
        #expect(values(self.cluster.latestAnswer(0)) == ["v"])
    }

    @Test func aWriteDoesNotOvertakeOneThatWaits() throws {
        #expect(self.cluster.ask(0, try self.cluster.put("first", "k", seen: .overwrite)) == nil)
        try self.connect(to: 1)
        self.cluster.ask(0, try self.cluster.put("second", "k", seen: .overwrite))
        self.cluster.advance(.milliseconds(10))
        #expect(values(self.cluster.ask(0, self.get)) == ["second"])
    }

    @Test func aRequestFailsWithinItsTimeout() {
        #expect(self.cluster.ask(0, self.get, timeout: .milliseconds(200)) == nil)
        self.cluster.advance(.milliseconds(190))
        #expect(self.cluster.latestAnswer(0) == .failed(.unavailable(needed: 2, got: 1)))
    }

    @Test func nothingWaitsLongAfterTheStart() {
        self.cluster.advance(.seconds(5))
        #expect(self.cluster.ask(0, self.get) == .failed(.unavailable(needed: 2, got: 1)))
    }

    @Test func aStopEndsTheWait() {
        self.cluster.ask(0, self.get)
        self.cluster.deliver(0, .drain)
        #expect(!self.cluster.nodes[0].events.contains(.drained))
        self.cluster.advance(.milliseconds(10))
        #expect(self.cluster.latestAnswer(0) == .failed(.notMember))
        #expect(self.cluster.nodes[0].events.contains(.drained))
    }
}
