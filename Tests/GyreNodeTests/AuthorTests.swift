import GyreBase
import GyreCausality
import GyreMembership
import GyreMessages
import GyreNode
import GyreStorage
import NIOCore
import Testing

extension TestCluster {
    /// The author ID under which a node writes a new key.
    fileprivate func author(of index: Int) throws -> NodeID {
        let key = "probe \(index) \(self.nodes[index].answers.count)"
        let response = self.ask(index, try self.put("v", key, seen: .blind))
        return try #require(context(response).entries.first).node
    }

    fileprivate func restartAll() throws {
        for index in self.nodes.indices { try self.restart(index, connects: false) }
        self.connect()
    }

    fileprivate func longContext(of index: Int) -> NodeStatus.LongContext? {
        guard case .status(let report) = self.ask(index, .admin(.status)) else { return nil }
        return report.longContext
    }
}

@Suite("Author IDs")
struct AuthorTests {
    private func makeCluster() throws -> TestCluster {
        let cluster = try TestCluster(count: 3)
        cluster.advance(.seconds(1))
        return cluster
    }

    // MARK: - Startup

    @Test func aConfirmedDiskKeepsItsAuthor() throws {
        let cluster = try self.makeCluster()
        for _ in 0..<2 {
            try cluster.restart(0)
            #expect(try cluster.author(of: 0) == cluster.ids[0])
        }
    }

    @Test func aSingleNodeKeepsItsAuthor() throws {
        let cluster = try TestCluster(count: 1, replicas: 1, reads: 1, writes: 1)
        for _ in 0..<2 {
            try cluster.restart(0)
            #expect(try cluster.author(of: 0) == cluster.ids[0])
        }
    }

    @Test func membersThatRememberNoNumberDoNotConfirm() throws {
        let cluster = try self.makeCluster()
        try cluster.restartAll()
        let author = try cluster.author(of: 0)
        #expect(author != cluster.ids[0])
        #expect(cluster.nodes[0].disk.engine.recovered.author == author)
        cluster.advance(.seconds(1))
        try cluster.restart(0)
        #expect(try cluster.author(of: 0) == author)
    }

    @Test(arguments: [false, true])
    func aNodeDoesNotWaitForASilentMember(writesAtOnce: Bool) throws {
        let cluster = try self.makeCluster()
        cluster.silent = [cluster.ids[2]]
        try cluster.restart(0)
        let withheld = cluster.nodes[0].node.membership.me.leased
        #expect(withheld == nil)
        if writesAtOnce { #expect(try cluster.author(of: 0) != cluster.ids[0]) }
        cluster.advance(.milliseconds(writesAtOnce ? 10 : 1_100))
        let published = cluster.nodes[0].node.membership.me
        #expect(published.leased != nil)
        #expect(published.author != cluster.ids[0])
    }

    @Test func isolatedStartsDoNotHideARestoredDisk() throws {
        let cluster = try self.makeCluster()
        let copy = cluster.nodes[0].disk
        cluster.ask(0, try cluster.put("old", "k", seen: .blind))
        cluster.advance(.seconds(1))
        cluster.nodes[0].disk = copy
        try cluster.restart(0, connects: false)
        #expect(!cluster.nodes[0].events.contains(.diskIsBehind))
        try cluster.restart(0)
        #expect(cluster.nodes[0].events.contains(.diskIsBehind))
    }

    @Test func theCutoffOfAClearCoversTheEarlierAuthor() throws {
        let cluster = try self.makeCluster()
        try cluster.restartAll()
        cluster.advance(.seconds(1))
        guard case .moment(let moment) = cluster.ask(0, .admin(.moment(after: nil))) else {
            Issue.record("no cutoff was returned")
            return
        }
        #expect(moment.unissued.counter(of: cluster.ids[0]) == .max)
        #expect(moment.unissued.counter(of: try cluster.author(of: 0)) > 0)
    }

    // MARK: - Heals

    @Test func healsRenewTheAuthorOnlyForKeysThatItHasWritten() throws {
        let cluster = try self.makeCluster()
        func authorAfterHealing(_ key: String) throws -> NodeID {
            let name = try cluster.name(key)
            cluster.nodes[0].disk.corrupt(name)
            cluster.ask(0, .get(GetRequest(name: name)))
            #expect(cluster.nodes[0].disk.siblings(name) != nil)
            return try cluster.author(of: 0)
        }
        let keys = (0..<20).map { "k\($0)" }
        for key in keys { cluster.ask(0, try cluster.put("v", key, seen: .blind)) }
        let authors = Set(try keys.map(authorAfterHealing))
        #expect(authors.count == 1)
        #expect(!authors.contains(cluster.ids[0]))
        cluster.ask(0, try cluster.put("w", "k0", seen: .blind))
        #expect(!authors.contains(try authorAfterHealing("k0")))
    }

    // MARK: - Long contexts

    /// A key whose context has `entries` entries, including the authors of all nodes except the first.
    private func makeKey(in bucket: String, entries: Int) throws -> StrictKey {
        let key = try StrictKey(bucket: bucket, in: try self.makeCluster())
        key.cluster.advance(.seconds(1))
        #expect(key.put("a", at: 1).isStored)
        #expect(key.put("b", at: 2).isStored)
        var record = try #require(key.record(at: 0))
        let retired = (2..<entries).map { Dot(node: NodeID(rawValue: UInt64(100 + $0)), counter: 1) }
        record.delete(seen: .given(VersionVector(retired)))
        for index in 0..<3 { key.copy(record.encoded, to: index) }
        key.cluster.advance(.milliseconds(10))
        try #require(key.record(at: 0)?.context.entries.count == entries)
        return key
    }

    @Test(arguments: ["default", "redis"], [63, 64])
    func aContextStopsGrowingAt64Entries(bucket: String, entries: Int) throws {
        let key = try self.makeKey(in: bucket, entries: entries)
        #expect(key.put("c", at: 0, seen: .given(context(key.get(at: 0)))).isStored)
        #expect(key.put("d", at: 0).isStored)
        #expect(key.replace(by: "e", at: 0).isStored)
        #expect(key.storedEverywhere == [["e"], ["e"], ["e"]])
        #expect(key.record(at: 0)?.context.entries.count == 64)
    }

    @Test func aTransactionDoesNotExtendALongContext() throws {
        let key = try self.makeKey(in: "redis", entries: 64)
        let id = key.nextID()
        let address = ReplyAddress(connection: 2, request: 1)
        key.cluster.deliver(0, .transaction(address, .begin(id, [key.name], defersValidation: true)))
        let seen = context(key.cluster.ask(0, .get(GetRequest(name: key.name, lock: id))))
        let put = PutRequest(id: key.nextID(), name: key.name, seen: .given(seen), value: ByteBuffer(string: "c"))
        key.cluster.deliver(0, .transaction(address, .commit(id, [.put(put)])))
        #expect(values(key.get(at: 0)) == ["c"])
        #expect(key.record(at: 0)?.context.entries.count == 64)
    }

    @Test(arguments: ["default", "redis"])
    func aRestartOfAllNodesAddsOneEntryToALongContext(bucket: String) throws {
        let key = try self.makeKey(in: bucket, entries: 64)
        try key.cluster.restartAll()
        key.cluster.advance(.seconds(5))
        for index in key.owners { #expect(key.put("c", at: index, seen: .blind).isStored) }
        #expect(key.record(at: 0)?.context.entries.count == 65)
    }

    @Test func aRefusedDelegationIsCoordinatedLocally() throws {
        let key = try self.makeKey(in: "default", entries: 64)
        key.cluster.loses = { if case .forward = $0 { true } else { false } }
        key.cluster.sent = []
        #expect(key.put("c", at: 0, seen: .blind) == nil)
        for case (_, let owner, .forward(let tag, _, _)) in key.cluster.sent {
            key.cluster.deliver(0, .peer(owner, .forwarded(tag: tag, .failed(.diskFull))))
        }
        #expect(key.cluster.latestAnswer(0).isStored)
        #expect(key.record(at: 0)?.context.entries.count == 65)
    }

    @Test(arguments: [false, true])
    func aRepeatedWriteIsNotDelegatedAgain(losesAnswer: Bool) throws {
        let key = try self.makeKey(in: "default", entries: 64)
        let put = PutRequest(id: key.nextID(), name: key.name, seen: .blind, value: ByteBuffer(string: "c"))
        key.cluster.loses = { if case .forwarded = $0 { losesAnswer } else { false } }
        let first = key.cluster.ask(0, .put(put))
        #expect(first.isStored == !losesAnswer)
        key.cluster.sent = []
        #expect(key.cluster.ask(0, .put(put)) == (losesAnswer ? .failed(.unknown(needed: 2, got: 0)) : first))
        #expect(key.cluster.sent.isEmpty)
    }

    @Test(arguments: ["default", "redis"])
    func aKeyWithAFullContextCanBeDeletedAndWrittenAgain(bucket: String) throws {
        let key = try self.makeKey(in: bucket, entries: VersionVector.actorsMax)
        try key.cluster.restartAll()
        key.cluster.advance(.seconds(5))
        guard case .failed(.badRequest(let text)) = key.put("c", at: 1) else {
            Issue.record("the write was not refused: \(String(describing: key.cluster.latestAnswer(1)))")
            return
        }
        #expect(text.contains("vector clock"))
        #expect(key.delete(at: 1).isStored)
        key.cluster.advance(.seconds(30))
        #expect(key.put("d", at: 1).isStored)
        #expect(key.record(at: 0)?.context.entries.count == 1)
    }

    @Test(arguments: [511, 512])
    func statusReportsAContextOf512Entries(entries: Int) throws {
        let key = try self.makeKey(in: "default", entries: entries)
        #expect(key.put("c", at: 1).isStored)
        let expected = NodeStatus.LongContext(entries: 512, token: key.name.token)
        #expect(key.cluster.longContext(of: 1) == (entries == 512 ? expected : nil))
        let named = key.cluster.nodes[1].node.longContextKey
        #expect(named == (entries == 512 ? key.name : nil))
    }
}
