import GyreBase
import GyreMessages
import GyreNode
import Testing

/// A key on five nodes without sloppy quorums, and a node that forwards its requests.
private struct ForwardedKey {
    let cluster: TestCluster
    let key: StrictKey
    let owners: [Int]
    let outsider: Int
    /// The owner that receives the forwarded requests.
    var first: Int { self.owners[0] }

    /// The bucket `redis` is strict, and the bucket `default` is not.
    init(bucket: String = "default") throws {
        let cluster = try TestCluster(count: 5)
        try cluster.set(0, .sloppy(false), bucket: bucket)
        cluster.advance(.seconds(2))
        self.cluster = cluster
        self.key = try StrictKey(bucket: bucket, in: cluster)
        let owners = self.key.owners
        self.owners = owners
        self.outsider = try #require(cluster.nodes.indices.first { !owners.contains($0) })
        #expect(self.key.put("initial", at: self.outsider).isStored)
        cluster.nodes[self.outsider].answers = []
        cluster.sent = []
    }

    var forwards: [PeerMessage] {
        self.cluster.sent.map(\.message).filter { if case .forward = $0 { true } else { false } }
    }

    /// The answers to the clients of the outsider, in the order of their requests.
    var answers: [ClientResponse?] {
        self.cluster.nodes[self.outsider].answers.sorted { $0.0.request < $1.0.request }.map(\.1)
    }

    var storedValues: [String] { values(self.key.get(at: self.owners[1])) }

    var isRingChanging: Bool { self.cluster.nodes[self.outsider].node.isRingChanging }

    /// Makes an owner refuse writes.
    func begin(_ cause: RefusedForwardTests.Cause, at owner: Int) {
        switch cause {
        case .noConnections:
            for other in self.owners where other != owner {
                self.cluster.deliver(owner, .peerDown(self.cluster.ids[other]))
                self.cluster.deliver(other, .peerDown(self.cluster.ids[owner]))
            }
        case .fullDisk:
            self.cluster.deliver(owner, .room(DiskRoom(freeBytes: 300 << 20, sizeBytes: 100 << 30)))
        case .shutdown:
            // The other nodes have not heard of it yet.
            self.cluster.loses = { _ in true }
            self.cluster.deliver(owner, .drain)
            self.cluster.loses = { _ in false }
        }
    }

    func endRefusals() {
        self.cluster.connect()
        self.cluster.deliver(self.first, .room(DiskRoom(freeBytes: 50 << 30, sizeBytes: 100 << 30)))
    }

    /// Makes the fifth node leave, and returns as soon as the outsider knows that the ring is changing.
    func beginRingChange() throws {
        let leaver = try #require(self.cluster.nodes.indices.last { !self.owners.contains($0) })
        self.cluster.ask(leaver, .admin(.ring(.leave(self.cluster.ids[leaver], isForced: false))))
        for _ in 0..<3_000 where !self.isRingChanging {
            self.cluster.advance(.milliseconds(10))
        }
        try #require(self.isRingChanging)
        self.cluster.sent = []
    }

    /// Runs `send`, and returns the messages that it causes without delivering them.
    func delayForwards(_ send: () -> Void) -> [PeerMessage] {
        self.cluster.loses = { _ in true }
        send()
        self.cluster.loses = { _ in false }
        return self.forwards
    }

    /// Lets the first owner handle a delayed request, and returns its reply without delivering it.
    func reply(to forward: PeerMessage) throws -> NodeInput {
        self.cluster.loses = { if case .forwarded = $0 { true } else { false } }
        self.cluster.deliver(self.first, .peer(self.cluster.ids[self.outsider], forward))
        let reply = self.cluster.sent.map(\.message).last(where: self.cluster.loses)
        self.cluster.loses = { _ in false }
        return .peer(self.cluster.ids[self.first], try #require(reply))
    }
}

/// A write that one owner refuses without any effect is sent to another owner, unless that would reorder a pipeline.
@Suite struct RefusedForwardTests {
    enum Cause: CaseIterable {
        case noConnections
        case fullDisk
        case shutdown

        static let temporary: [Cause] = [.noConnections, .fullDisk]
    }

    @Test(arguments: ["default", "redis"])
    func writesSucceedWhileAnOwnerIsNotConnectedToTheOthers(bucket: String) throws {
        let test = try ForwardedKey(bucket: bucket)
        test.begin(.noConnections, at: test.first)
        #expect(test.key.put("put", at: test.outsider).isStored)
        #expect(test.storedValues == ["put"])
        #expect(test.key.replace(by: "locked", at: test.outsider).isStored)
        #expect(test.storedValues == ["locked"])
        #expect(test.key.delete(at: test.outsider).isStored)
        #expect(test.key.get(at: test.outsider).isNotFound)
    }

    @Test func aWriteThatTwoOwnersRefuseFailsAndIsNotStored() throws {
        let test = try ForwardedKey()
        for owner in test.owners { test.begin(.noConnections, at: owner) }
        #expect(test.key.put("refused", at: test.outsider) == .failed(.unavailable(needed: 2, got: 1)))
        #expect(test.forwards.count == 2)
        #expect(!test.key.storedEverywhere.joined().contains("refused"))
    }

    @Test func theRefusalIsReturnedIfNoOtherOwnerIsReachable() throws {
        let test = try ForwardedKey()
        test.cluster.disconnect(Array(test.owners.dropFirst()))
        #expect(test.key.put("refused", at: test.outsider) == .failed(.unavailable(needed: 2, got: 1)))
        #expect(test.forwards.count == 1)
    }

    /// A retry would turn a definite failure into an unknown outcome.
    @Test func aWriteIsNotRetriedOnASilentOwner() throws {
        let test = try ForwardedKey()
        test.begin(.noConnections, at: test.first)
        test.cluster.silent = Set(test.owners.dropFirst().map { test.cluster.ids[$0] })
        // Each read is retried on one of the silent owners, so that the outsider notices its silence.
        for _ in test.cluster.silent {
            #expect(test.key.get(at: test.outsider) == nil)
            test.cluster.advance(.milliseconds(300))
        }
        test.cluster.sent = []
        #expect(test.key.put("refused", at: test.outsider) == .failed(.unavailable(needed: 2, got: 1)))
        #expect(test.forwards.count == 1)
    }

    /// During a ring change, a pipeline sends one write at a time, so these writes are from different clients.
    @Test func duringARingChangeARefusedWriteDoesNotWaitForOthers() throws {
        let test = try ForwardedKey()
        try test.beginRingChange()
        let forwards = test.delayForwards {
            test.key.put("first", at: test.outsider)
            test.key.put("second", at: test.outsider)
        }
        try #require(forwards.count == 2)
        guard case .forward(let tag, _, _) = forwards[0] else { preconditionFailure("not a forwarded request") }
        let refusal = PeerMessage.forwarded(tag: tag, .failed(.notMember))
        test.cluster.deliver(test.outsider, .peer(test.cluster.ids[test.first], refusal))
        #expect(test.answers.map(\.isStored) == [true])
        #expect(test.storedValues == ["first"])
    }

    @Test(arguments: Cause.allCases, [[0, 1], [1, 0]])
    func refusedWritesKeepTheirOrder(cause: Cause, replyOrder: [Int]) throws {
        let test = try ForwardedKey()
        test.begin(cause, at: test.first)
        let forwards = test.delayForwards {
            test.key.put("first", at: test.outsider)
            test.key.put("second", at: test.outsider)
        }
        let replies = try forwards.map(test.reply)
        for index in replyOrder { test.cluster.deliver(test.outsider, replies[index]) }
        #expect(test.answers.map(\.isStored) == [true, true])
        #expect(test.storedValues == ["second"])
    }

    @Test(arguments: Cause.temporary)
    func aNewWriteWaitsForTheRefusedOnes(cause: Cause) throws {
        let test = try ForwardedKey()
        test.begin(cause, at: test.first)
        let forwards = test.delayForwards {
            test.key.put("first", at: test.outsider)
            test.key.put("second", at: test.outsider)
        }
        let replies = try forwards.map(test.reply)
        test.cluster.deliver(test.outsider, replies[0])
        test.endRefusals()
        #expect(test.key.put("third", at: test.outsider) == nil)
        test.cluster.deliver(test.outsider, replies[1])
        #expect(test.answers.map(\.isStored) == [true, true, true])
        #expect(test.storedValues == ["third"])
    }

    @Test(arguments: Cause.temporary, [[0, 1], [1, 0]])
    func aRefusedWriteDoesNotReplaceALaterOne(cause: Cause, replyOrder: [Int]) throws {
        let test = try ForwardedKey()
        test.begin(cause, at: test.first)
        let forwards = test.delayForwards {
            test.key.put("first", at: test.outsider)
            test.key.put("second", at: test.outsider)
        }
        let refusal = try test.reply(to: forwards[0])
        test.endRefusals()
        let replies = [refusal, try test.reply(to: forwards[1])]
        for index in replyOrder { test.cluster.deliver(test.outsider, replies[index]) }
        let failure: Failure = cause == .fullDisk ? .diskFull : .unavailable(needed: 2, got: 1)
        #expect(test.answers.first == .failed(failure))
        #expect(test.answers.map(\.isStored) == [false, true])
        #expect(test.storedValues == ["second"])
    }

    /// A full disk accepts deletes. A delete in a pipeline waits for the earlier writes, so this one is from another client.
    @Test func aConcurrentDeleteDoesNotFailARefusedWrite() throws {
        let test = try ForwardedKey()
        test.begin(.fullDisk, at: test.first)
        let forwards = test.delayForwards {
            test.key.put("put", at: test.outsider)
            test.key.delete(at: test.outsider)
        }
        for reply in try forwards.map(test.reply) { test.cluster.deliver(test.outsider, reply) }
        #expect(test.answers.map(\.isStored) == [true, true])
    }
}
