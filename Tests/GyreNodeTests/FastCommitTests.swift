import GyreBase
import GyreCausality
import GyreMessages
import GyreNode
import GyreStorage
import NIOCore
import Testing

/// A transaction on strict keys that reads one replica of each, driven step by step as the executor would.
private final class DeferredTransaction {
    private let keys: [StrictKey]
    private let index: Int
    private let id: RequestID
    private var contexts: [VersionVector] = []
    private let address: ReplyAddress
    /// The values that were read, by key.
    private(set) var read: [[String]] = []

    init(on keys: [StrictKey], at index: Int) {
        self.keys = keys
        self.index = index
        self.id = keys[0].nextID()
        self.address = ReplyAddress(connection: 3, request: self.id.sequence)
        let cluster = keys[0].cluster
        let begin = TransactionRequest.begin(self.id, keys.map(\.name).sorted(), defersValidation: true)
        cluster.deliver(index, .transaction(ReplyAddress(connection: 2, request: 1), begin))
        for key in keys {
            let response = cluster.ask(index, .get(GetRequest(name: key.name, lock: self.id)))
            self.read.append(values(response))
            self.contexts.append(context(response))
        }
    }

    /// The reply to `commit` or `validate`, once it has come.
    var reply: ClientResponse? { self.keys[0].cluster.nodes[self.index].answers.first { $0.0 == self.address }?.1 }

    @discardableResult
    func commit(_ text: String) -> ClientResponse? {
        let writes = zip(self.keys, self.contexts).map { key, seen in
            WriteRequest.put(
                PutRequest(id: key.nextID(), name: key.name, seen: .given(seen), value: ByteBuffer(string: text)))
        }
        self.keys[0].cluster.deliver(self.index, .transaction(self.address, .commit(self.id, writes)))
        return self.reply
    }

    func validate() -> ClientResponse? {
        self.keys[0].cluster.deliver(self.index, .transaction(self.address, .validate(self.id)))
        return self.reply
    }
}

extension TestCluster {
    fileprivate func countSent(_ matches: (TransactionMessage) -> Bool) -> Int {
        self.sent.count { if case .transaction(_, let message) = $0.message { matches(message) } else { false } }
    }

    fileprivate var sentPromises: Int {
        self.sent.count { if case .lock(.promise) = $0.message { true } else { false } }
    }
}

@Suite("Fast commits")
struct FastCommitTests {
    /// Two keys with the value "old" on all their owners.
    private func makeKeys(nodes: Int = 3) throws -> [StrictKey] {
        let first = try StrictKey(count: nodes)
        let keys = [first, try StrictKey("other", in: first.cluster)]
        for key in keys { #expect(key.put("old", at: key.owners[0]).isStored) }
        first.cluster.advance(.milliseconds(10))
        first.cluster.sent = []
        return keys
    }

    /// Stores "newer" on two of three nodes. No hint is delivered before time passes.
    private func write(_ key: StrictKey, without stale: Int) throws {
        let writer = (stale + 1) % 3
        let record = key.record("newer", under: key.ballot(11), over: try #require(key.record(at: writer)))
        key.cluster.advance(.milliseconds(10))
        for index in 0..<3 where index != stale { key.copy(record, to: index) }
        #expect(key.stored(at: writer) == ["newer"])
        #expect(key.stored(at: stale) == ["old"])
    }

    @Test func threeOwnersNeedNoReadAndNoProposalOfTheirOwn() throws {
        let keys = try self.makeKeys()
        let cluster = keys[0].cluster
        let transaction = DeferredTransaction(on: keys, at: 0)
        #expect(transaction.read == [["old"], ["old"]])
        #expect(transaction.commit("new").isStored)
        for key in keys { #expect(key.storedEverywhere == [["new"], ["new"], ["new"]]) }
        #expect(cluster.sentPromises == 0)
        #expect(cluster.countSent { if case .accept = $0 { true } else { false } } == 0)
        cluster.advance(.seconds(1))
        #expect(cluster.nodes.allSatisfy { $0.disk.engine.recovered.transactions.isEmpty })
    }

    @Test(arguments: [true, false])
    func aStaleReadIsRejectedAndTheNextAttemptRepairsIt(writes: Bool) throws {
        let keys = try self.makeKeys()
        try self.write(keys[0], without: 0)
        let stale = DeferredTransaction(on: keys, at: 0)
        #expect(stale.read == [["old"], ["old"]])
        #expect((writes ? stale.commit("lost") : stale.validate()) == .failed(.conflict))
        #expect(keys[1].storedEverywhere == [["old"], ["old"], ["old"]])

        let repeated = DeferredTransaction(on: keys, at: 0)
        #expect(repeated.read == [["newer"], ["old"]])
        #expect(repeated.commit("new").isStored)
        for key in keys { #expect(key.storedEverywhere == [["new"], ["new"], ["new"]]) }
    }

    @Test func oneStaleHolderDoesNotFailTheCommit() throws {
        let keys = try self.makeKeys()
        try self.write(keys[0], without: 2)
        #expect(DeferredTransaction(on: keys, at: 0).commit("new").isStored)
        keys[0].cluster.advance(.seconds(3))
        for key in keys { #expect(key.storedEverywhere == [["new"], ["new"], ["new"]]) }
    }

    @Test func theCoordinatorAcceptsInPlaceOfALateHolder() throws {
        let keys = try self.makeKeys()
        let cluster = keys[0].cluster
        let transaction = DeferredTransaction(on: keys, at: 0)
        cluster.nodes[2].diskStuck = true
        #expect(transaction.commit("new") == nil)
        cluster.advance(.milliseconds(10))
        #expect(transaction.reply.isStored)
        // The outcome has overtaken its comparison, and it still needs no hint.
        cluster.resumeDisks([2])
        for key in keys { #expect(key.storedEverywhere == [["new"], ["new"], ["new"]]) }
    }

    @Test func nobodyIsAskedBeforeTheCoordinatorHasItsEntryOnDisk() throws {
        let keys = try self.makeKeys()
        let cluster = keys[0].cluster
        let transaction = DeferredTransaction(on: keys, at: 0)
        cluster.nodes[0].diskStuck = true
        transaction.commit("new")
        #expect(cluster.countSent { if case .vote = $0 { true } else { false } } == 0)
        cluster.resumeDisks([0])
        #expect(transaction.reply.isStored)
    }

    @Test func holdersThatAreOnlyBusyCauseNoRecovery() throws {
        let keys = try self.makeKeys()
        let cluster = keys[0].cluster
        let transaction = DeferredTransaction(on: keys, at: 0)
        for index in [1, 2] { cluster.nodes[index].diskStuck = true }
        #expect(transaction.commit("new") == nil)
        for _ in 0..<9 {
            cluster.advance(.milliseconds(100))
            // The holders are still answering earlier requests.
            for holder in cluster.ids[1...] { cluster.deliver(0, .peer(holder, .fetched(tag: 0, .absent))) }
        }
        #expect(cluster.countSent { if case .recover = $0 { true } else { false } } == 0)
        cluster.resumeDisks([1, 2])
        #expect(transaction.reply.isStored)
    }

    @Test func aHolderKnowsThatTheAbortOfARecoveryChangedNothing() throws {
        let keys = try self.makeKeys()
        let cluster = keys[0].cluster
        let transaction = DeferredTransaction(on: keys, at: 0)
        cluster.loses = { if case .transaction(_, .vote) = $0 { true } else { false } }
        #expect(transaction.commit("lost") == nil)
        cluster.advance(.milliseconds(2_500))
        #expect(transaction.reply == .failed(.conflict))
        for key in keys { #expect(key.storedEverywhere == [["old"], ["old"], ["old"]]) }
    }

    @Test func holdersThatHaveAcceptedDoNotDeclineAfterARestart() throws {
        let keys = try self.makeKeys()
        let cluster = keys[0].cluster
        let transaction = DeferredTransaction(on: keys, at: 0)
        cluster.loses = { if case .transaction(_, .accepted) = $0 { true } else { false } }
        #expect(transaction.commit("new") == nil)
        let votes = cluster.sent.filter { if case .transaction(_, .vote) = $0.message { true } else { false } }
        #expect(votes.count == 2)
        for index in [1, 2] { try cluster.restart(index) }
        for vote in votes {
            cluster.deliver(try #require(cluster.ids.firstIndex(of: vote.to)), .peer(vote.from, vote.message))
        }
        #expect(cluster.countSent { if case .declined = $0 { true } else { false } } == 0)
        cluster.heal()
        cluster.advance(.seconds(5))
        #expect(transaction.reply != .failed(.conflict))
        for key in keys { #expect(key.storedEverywhere == [["new"], ["new"], ["new"]]) }
    }

    @Test func aReadOnlyTransactionChecksTheLocksAgainUnlessOneOtherHolderSuffices() throws {
        for nodes in [3, 5] {
            let keys = try self.makeKeys(nodes: nodes)
            let coordinator = (0..<nodes).first { !keys[0].owners.contains($0) } ?? 0
            #expect(DeferredTransaction(on: keys, at: coordinator).validate().isStored)
            let checks = keys[0].cluster.countSent { if case .check = $0 { true } else { false } }
            #expect((checks > 0) == (nodes == 5))
        }
    }

    @Test func aCoordinatorThatOwnsNoKeyReadsOneHolder() throws {
        let keys = try self.makeKeys(nodes: 5)
        let coordinator = try #require((0..<5).first { !keys[0].owners.contains($0) })
        let transaction = DeferredTransaction(on: [keys[0]], at: coordinator)
        #expect(keys[0].cluster.sentPromises == 1)
        #expect(transaction.commit("new").isStored)
        // This cluster delivers each message at once, so the outcome reaches the last holder before its vote request.
        keys[0].cluster.advance(.seconds(3))
        for owner in keys[0].owners { #expect(keys[0].stored(at: owner) == ["new"]) }
    }
}
