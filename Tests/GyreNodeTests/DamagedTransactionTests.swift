import GyreBase
import GyreCausality
import GyreMessages
import GyreNode
import GyreRing
import GyreStorage
import NIOCore
import Testing

/// Damage on a node that takes part in a transaction. The test sends the messages of the coordinator, the last node.
@Suite struct DamagedTransactionTests {
    private func send(_ message: TransactionMessage, to index: Int, in cluster: TestCluster) {
        let coordinator = cluster.ids[cluster.ids.count - 1]
        cluster.deliver(index, .peer(coordinator, .transaction(.init(coordinator: coordinator, number: 1), message)))
    }

    private func messages(from index: Int, in cluster: TestCluster) -> [TransactionMessage] {
        cluster.sent.filter { $0.from == cluster.ids[index] }.compactMap {
            if case .transaction(_, let message) = $0.message { message } else { nil }
        }
    }

    /// Commits "new" over "old" on the first node only, whose stored record becomes corrupt in between.
    private func commitOverCorruptRecord(_ key: String, in cluster: TestCluster) throws {
        let name = try cluster.name(key)
        cluster.ask(0, try cluster.put("old", key, seen: .overwrite))
        let source = try TestCluster(count: cluster.ids.count, replicas: 1, reads: 1, writes: 1)
        let old = try #require(cluster.nodes[0].disk.siblings(name))
        source.ask(0, try source.put("new", key, seen: .given(old.context)))
        source.ask(0, try source.put("new", key, seen: .overwrite))
        guard case .found(let record) = source.ask(0, .get(GetRequest(name: name))) else { throw DecodeError.truncated }

        cluster.loses = { if case .transaction = $0 { true } else { false } }
        self.send(.lock(round: 1, keep: 0, names: [name], waits: false), to: 0, in: cluster)
        guard case .locked(_, _, let grant, _, _) = self.messages(from: 0, in: cluster).last else {
            throw DecodeError.truncated
        }
        let parties = Parties(holders: [cluster.ids[0]], deciders: [cluster.ids[0]])
        self.send(.prepare(grant: grant, parties, [NamedRecord(name: name, record: record)]), to: 0, in: cluster)
        cluster.nodes[0].disk.corrupt(name)
        self.send(.outcome(.commit), to: 0, in: cluster)
        cluster.advance(.seconds(10))
    }

    @Test func theOnlyOwnerReplacesACorruptRecordByTheCommittedOne() throws {
        let cluster = try TestCluster(count: 2, replicas: 1, reads: 1, writes: 1)
        cluster.advance(.seconds(3))
        let ring = cluster.nodes[0].node.ring
        let key = try #require(
            try (0..<50).map { "k\($0)" }.first {
                ring.owners(of: ring.partition(of: try cluster.name($0).token)).contains(cluster.ids[0])
            })
        try self.commitOverCorruptRecord(key, in: cluster)
        #expect(values(cluster.ask(0, .get(GetRequest(name: try cluster.name(key))))) == ["new"])
    }

    @Test func theCopyFromBeforeACommitDoesNotHealACorruptRecord() throws {
        let cluster = try TestCluster(count: 3)
        cluster.advance(.seconds(3))
        cluster.silent = [cluster.ids[1]]
        for index in [0, 2] { cluster.deliver(index, .peerDown(cluster.ids[1])) }
        try self.commitOverCorruptRecord("k", in: cluster)
        #expect(!values(cluster.ask(0, .get(GetRequest(name: try cluster.name("k"))))).contains("old"))
    }

    @Test(arguments: [false, true])
    func aDeciderDoesNotVoteUntilItHasRecoveredItsLastWrite(hasLostWrite: Bool) throws {
        let cluster = try TestCluster(count: 3)
        cluster.advance(.seconds(3))
        var gaps = GapDocument()
        gaps.ranges = [Token(rawValue: 0)...Token(rawValue: .max)]
        gaps.hasLostLastWrite = hasLostWrite
        _ = cluster.nodes[0].disk.answer(.keep(StorageTag(rawValue: 0), document: .gaps, gaps.body))
        try cluster.restart(0)
        cluster.loses = { if case .transaction = $0 { true } else { false } }

        func isPromised(round: UInt32) -> Bool {
            let ballot = Ballot(round: round, nonce: 0)
            self.send(.recover(Parties(holders: cluster.ids, deciders: cluster.ids), ballot), to: 0, in: cluster)
            cluster.advance(.milliseconds(10))
            return self.messages(from: 0, in: cluster).contains(.promised(ballot, accepted: nil))
        }
        #expect(isPromised(round: 1) == !hasLostWrite)
        cluster.advance(.seconds(30))
        #expect(isPromised(round: 1_000))
    }
}
