import GyreBase
import GyreCausality
import GyreMessages
import GyreNode
import NIOCore
import Testing

/// Gets of cached keys share one request to a peer.
struct ReadRoundTests {
    private let cluster: TestCluster
    private let keys = (0..<20).map { "k\($0)" }

    init() throws {
        self.cluster = try TestCluster(count: 3)
        self.cluster.advance(.seconds(6))
        for key in self.keys { self.cluster.ask(0, try self.cluster.put("old", key, seen: .overwrite)) }
        self.cluster.cacheAllRecords()
    }

    /// Sends a get of every key to node 0 in one turn.
    private func getAll() throws {
        self.cluster.sent = []
        self.cluster.nodes[0].answers = []
        let inputs = try self.keys.enumerated().map { number, key in
            NodeInput.client(
                ReplyAddress(connection: 2, request: UInt64(number)),
                .get(GetRequest(name: try self.cluster.name(key))), timeout: .seconds(1))
        }
        self.cluster.deliver(0, inputs)
    }

    private var answers: [[String]] {
        self.cluster.nodes[0].answers.sorted { $0.0.request < $1.0.request }.map { values($0.1) }
    }

    @Test func theGetsOfATurnNeedOneRequest() throws {
        try self.getAll()
        #expect(self.answers == self.keys.map { _ in ["old"] })
        #expect(self.cluster.sent.count == 2)
    }

    @Test func aStaleRecordIsNotReturnedButRepaired() throws {
        self.cluster.loses = { if case .replicate = $0 { true } else { false } }
        for index in [1, 2] {
            self.cluster.ask(index, try self.cluster.put("new", "k0", seen: .overwrite, writes: .one))
        }
        self.cluster.loses = { _ in false }
        try self.getAll()
        #expect(self.answers == [["new"]] + self.keys.dropFirst().map { _ in ["old"] })
        try self.getAll()
        #expect(self.answers.first?.contains("old") == false)
    }

    @Test func aRecordThatThePartnerHasNotCachedIsReadFromItsDisk() throws {
        for index in [1, 2] { self.cluster.nodes[index].node.readCache = { _, _ in nil } }
        try self.getAll()
        #expect(self.answers == self.keys.map { _ in ["old"] })
    }

    @Test(arguments: [1, 2]) func aSilentPartnerDelaysTheGetsOnlyBriefly(silent: Int) throws {
        self.cluster.silent = [self.cluster.ids[silent]]
        try self.getAll()
        self.cluster.advance(.milliseconds(20))
        #expect(self.answers == self.keys.map { _ in ["old"] })
    }
}
