import GyreBase
import GyreCausality
import GyreMessages
import GyreNode
import NIOCore
import Testing

/// What the clients of a strict key see, and what their requests cost.
@Suite struct StrictKeyTests {
    /// Whether the message is the record of a write, a hint or a repair. Confirmations are part of a locked read.
    private static func replicates(_ message: PeerMessage) -> Bool {
        if case .replicate(_, _, _, _, let role) = message { role != .confirmation } else { false }
    }

    private func usesBallots(_ cluster: TestCluster, _ bucket: String) -> Bool {
        cluster.nodes[0].node.usesBallots(in: ByteBuffer(string: bucket))
    }

    // MARK: - Which buckets are strict

    @Test(arguments: [1, 3, 4])
    func redisDatabasesAreStrictAtAnySize(count: Int) throws {
        let cluster =
            try count == 1 ? TestCluster(count: 1, replicas: 1, reads: 1, writes: 1) : TestCluster(count: count)
        cluster.advance(.seconds(2))
        #expect(self.usesBallots(cluster, "redis"))
        #expect(self.usesBallots(cluster, "redis:15"))
        #expect(!self.usesBallots(cluster, "default"))
    }

    @Test func anotherBucketNeedsLastWriteWinsMajoritiesAndNoFallbacks() throws {
        let cluster = try TestCluster(count: 4)
        cluster.advance(.seconds(2))
        let steps: [(changes: [BucketChange], isStrict: Bool)] = [
            ([.sloppy(false)], false), ([.siblings(.lastWriteWins)], true), ([.reads(.one)], false),
            ([.reads(.all)], true), ([.writes(.one)], false), ([.writes(.quorum), .sloppy(true)], false),
        ]
        for step in steps {
            cluster.ask(0, .admin(.bucketSet(try bucketName("default"), step.changes)))
            #expect(self.usesBallots(cluster, "default") == step.isStrict, "\(step.changes)")
        }
    }

    // MARK: - Messages

    @Test(arguments: 0..<3)
    func requestsTakeTwoFourAndSevenMessages(index: Int) throws {
        let key = try StrictKey()
        key.cluster.sent = []
        #expect(key.put("a", at: index).isStored)
        #expect(key.cluster.sent.count == 4)
        key.cluster.sent = []
        #expect(values(key.get(at: index)) == ["a"])
        #expect(key.cluster.sent.count == 2)
        key.cluster.sent = []
        #expect(key.replace(by: "b", at: index).isStored)
        #expect(key.cluster.sent.count == 7)
        #expect(key.storedEverywhere == [["b"], ["b"], ["b"]])
    }

    @Test func aClientNeverReceivesBallots() throws {
        let key = try StrictKey()
        key.put("v", at: 0)
        let stored = try #require(key.record(at: 0))
        #expect(!stored.ballots.isEmpty)
        #expect(key.get(at: 0) == .found(record: Siblings.withoutBallots(stored.encoded)))
    }

    // MARK: - Plain SET

    @Test func aSetThatBothOtherOwnersRejectRunsAgainUnderTheLock() throws {
        let key = try StrictKey()
        let ahead = key.record("from a fast clock", under: key.ballot(10_000))
        for index in 1...2 { key.copy(ahead, to: index) }
        #expect(key.put("v", at: 0).isStored)
        #expect(key.cluster.nodes[0].node.counters.strictLockedSets == 1)
        #expect(key.storedEverywhere == [["v"], ["v"], ["v"]])
    }

    @Test func aSetThatWasSeenBeforeItWasRejectedIsNotRepeated() throws {
        let key = try StrictKey()
        key.cluster.loses = Self.replicates
        #expect(key.put("first", at: 0) == nil)
        let later = key.record("second", under: key.ballot(5), over: try #require(key.record(at: 0)))
        for index in 1...2 { key.copy(later, to: index) }
        key.cluster.loses = { _ in false }
        key.cluster.advance(.seconds(1))
        #expect(key.cluster.latestAnswer(0).isUnknown)
        #expect(key.cluster.nodes[0].node.counters.strictLockedSets == 0)
        #expect(values(key.get(at: 0)) == ["second"])
    }

    @Test func aSetWithoutAnswersIsUnknownAndTheNextOneHasNoEffect() throws {
        let key = try StrictKey()
        key.cluster.loses = Self.replicates
        key.put("first", at: 0)
        key.put("second", at: 0)
        key.cluster.advance(.seconds(1))
        let answers: [ClientResponse?] = key.cluster.nodes[0].answers.map(\.1)
        try #require(answers.count == 2)
        #expect(answers[0].isUnknown)
        #expect(answers[1].isUnavailable)
        #expect(key.storedEverywhere == [["first"], [], []])
    }

    @Test func waitingSetsAreWrittenAsOneBatch() throws {
        let key = try StrictKey()
        key.cluster.nodes[0].diskStuck = true
        key.cluster.sent = []
        for number in 1...5 { #expect(key.put("\(number)", at: 0) == nil) }
        key.cluster.resumeDisks([0])
        #expect(key.cluster.nodes[0].answers.map { Optional($0.1).isStored } == [true, true, true, true, true])
        #expect(key.cluster.sent.count { Self.replicates($0.message) } == 4, "two writes to two owners")
        #expect(key.storedEverywhere == [["5"], ["5"], ["5"]])
    }

    @Test func queuedSetsCountTowardTheLimitOfOperationsInFlight() throws {
        let limit = 32
        let cluster = try TestCluster(count: 3, inFlightMax: limit)
        cluster.advance(.seconds(2))
        let key = try StrictKey(in: cluster)
        #expect(key.put("first", at: 0).isStored)
        cluster.nodes[0].diskStuck = true
        for number in 1...limit { #expect(key.put("\(number)", at: 0) == nil) }
        #expect(key.put("refused", at: 0) == .failed(.overloaded))

        cluster.nodes[0].answers = []
        cluster.resumeDisks([0])
        #expect(cluster.nodes[0].answers.count { Optional($0.1).isStored } == limit)
        #expect(key.storedEverywhere == [["\(limit)"], ["\(limit)"], ["\(limit)"]])
        #expect(cluster.nodes[0].node.inFlight == 0)
        #expect(key.put("accepted", at: 0).isStored)
    }

    @Test func aSetWaitsForALockedWrite() throws {
        let key = try StrictKey()
        let id = key.nextID()
        let read = key.cluster.ask(0, .get(GetRequest(name: key.name, lock: id)))
        #expect(key.put("plain", at: 0) == nil)
        let put = PutRequest(id: id, name: key.name, seen: .given(context(read)), value: ByteBuffer(string: "locked"))
        #expect(key.cluster.ask(0, .put(put)).isStored)
        #expect(key.storedEverywhere == [["plain"], ["plain"], ["plain"]])
    }

    @Test func aSetThatWasForwardedToAPausedOwnerReplacesNoLaterWrite() throws {
        let key = try StrictKey(count: 5)
        let owners = key.owners
        let outsider = try #require(key.cluster.nodes.indices.first { !owners.contains($0) })
        #expect(key.put("first", at: outsider).isStored)
        key.cluster.sent = []
        key.cluster.loses = { if case .forward = $0 { true } else { false } }
        #expect(key.put("delayed", at: outsider) == nil)
        let forward = try #require(key.cluster.sent.last)
        let paused = try #require(key.cluster.ids.firstIndex(of: forward.to))
        key.cluster.silent = [forward.to]
        key.cluster.advance(.seconds(1))
        #expect(key.cluster.latestAnswer(outsider) == .failed(.timeout))

        let other = try #require(owners.first { $0 != paused })
        #expect(key.put("later", at: other).isStored)
        key.cluster.silent = []
        key.cluster.loses = { _ in false }
        key.cluster.deliver(paused, .peer(forward.from, forward.message))
        key.cluster.advance(.seconds(2))
        for index in key.cluster.nodes.indices { #expect(values(key.get(at: index)) == ["later"]) }
    }

    @Test(arguments: [3, 5])
    func aKeyNeedsAMajorityOfItsOwners(count: Int) throws {
        let key = try StrictKey(count: count)
        let owners = key.owners
        key.cluster.disconnect([owners[2]])
        #expect(key.put("v", at: owners[0]).isStored)
        key.cluster.disconnect([owners[1], owners[2]])
        key.cluster.advance(.seconds(10))
        key.put("refused", at: owners[0])
        key.cluster.advance(.seconds(1))
        #expect(key.cluster.latestAnswer(owners[0]).isUnavailable)
        #expect(key.get(at: owners[0]).isUnavailable)
        #expect(key.stored(at: owners[0]) == ["v"])
    }

    @Test(arguments: ["redis", "default"])
    func explainListsAFallbackAsReaderOnlyIfTheBucketUsesIt(bucket: String) throws {
        let cluster = try TestCluster(count: 5, isRedisStrict: true)
        cluster.advance(.seconds(2))
        let key = try StrictKey(bucket: bucket, in: cluster)
        let owners = key.owners
        cluster.disconnect([owners[1], owners[2]])
        guard case .explained(let report) = cluster.ask(owners[0], .admin(.explain(key.name))) else {
            Issue.record("the node did not explain the key")
            return
        }
        #expect(report.readers.first == cluster.ids[owners[0]])
        #expect(report.readers.count == (bucket == "redis" ? 1 : 2))
    }

    // MARK: - Failed writes

    @Test func aFailedWriteDoesNotUndoALaterDelete() throws {
        let key = try StrictKey()
        key.put("v", at: 0)
        key.cluster.loses = Self.replicates
        #expect(key.replace(by: "failed", at: 0) == nil)
        #expect(key.storedEverywhere == [["failed"], ["v"], ["v"]])
        key.cluster.disconnect([0])
        key.cluster.loses = { _ in false }
        key.cluster.advance(.seconds(2))
        #expect(key.delete(at: 1).isStored)
        try key.cluster.restart(0, connects: false)
        key.cluster.heal()
        key.cluster.advance(.seconds(3))
        for index in 0..<3 { #expect(key.get(at: index, reads: .all).isNotFound) }
        #expect(!key.stored(at: 0).contains("failed"))
    }

    @Test func aValueThatWasReadOnceIsNotLostAgain() throws {
        let key = try StrictKey()
        key.put("old", at: 0)
        key.cluster.loses = Self.replicates
        key.put("new", at: 0)
        key.cluster.advance(.seconds(1))
        #expect(key.cluster.latestAnswer(0).isUnknown)
        #expect(values(key.get(at: 0)) == ["new"])
        #expect(key.cluster.nodes[0].node.counters.strictConfirmations == 1)
        key.cluster.disconnect([0])
        for index in 1...2 { #expect(values(key.get(at: index)) == ["new"]) }
    }

    @Test func aConfirmationUnderANewBallotIsAddedToTheChangeLog() throws {
        let key = try StrictKey()
        key.put("old", at: 0)
        key.copy(key.record("new", under: key.ballot(5)), to: 0)
        let start = try self.readFeed(of: key.cluster, from: nil).cursor
        #expect(try self.readFeed(of: key.cluster, from: start).names.isEmpty)

        #expect(values(key.get(at: 0)) == ["new"])
        #expect(key.cluster.nodes[0].node.counters.strictConfirmations == 1)
        let page = try self.readFeed(of: key.cluster, from: start)
        #expect(page.names.map(\.name) == [key.name])
        #expect(!page.hasGap)

        #expect(values(key.get(at: 0)) == ["new"])
        #expect(try self.readFeed(of: key.cluster, from: page.cursor).names.isEmpty, "the owners agree now")
    }

    /// One page of the change feed. Without a cursor, this turns the change logs on and returns their ends.
    private func readFeed(of cluster: TestCluster, from cursor: FeedCursor?) throws -> FeedPage {
        let answer = cluster.ask(0, FeedRequest(bucket: nil, prefix: ByteBuffer(), cursor: cursor).request)
        let body: ByteBuffer? = if case .inquired(let body) = answer { body } else { nil }
        return try FeedPage(fieldBytes: try #require(body, "\(String(describing: answer))"))
    }

    @Test(arguments: 0..<3, 0..<3)
    func aStaleOwnerMakesAtMostOneGetTakeTheLock(stale: Int, asked: Int) throws {
        let key = try StrictKey()
        key.put("old", at: 0)
        let record = key.record("new", under: key.ballot(5), over: try #require(key.record(at: 0)))
        for index in 0..<3 where index != stale { key.copy(record, to: index) }
        for _ in 0..<3 { #expect(values(key.get(at: asked)) == ["new"]) }
        #expect(key.cluster.nodes[asked].node.counters.strictLockedReads <= 1)
    }

    @Test func getsThatNeedTheLockShareIt() throws {
        let key = try StrictKey()
        key.put("old", at: 0)
        key.copy(key.record("new", under: key.ballot(5)), to: 0)
        let holder = key.nextID()
        let request = PromiseRequest(
            tag: holder.sequence, name: key.name, ballot: key.ballot(7), grant: .wanted(milliseconds: 3_000),
            depth: .digest, isFirm: false)
        key.cluster.deliver(0, .peer(key.cluster.ids[1], .lock(.promise(request))))
        key.cluster.nodes[0].answers = []
        // One get takes a lock and 256 join it, so the others need a second one.
        for _ in 0..<300 { key.get(at: 0) }
        #expect(key.cluster.nodes[0].answers.isEmpty)
        key.cluster.sent = []
        key.cluster.deliver(0, .peer(key.cluster.ids[1], .lock(.release(tag: holder.sequence, name: key.name))))
        #expect(key.cluster.nodes[0].answers.count { values($0.1) == ["new"] } == 300)
        let releases = key.cluster.sent.count {
            switch $0.message {
            case .lock(.release), .lock(.withdraw): true
            default: false
            }
        }
        #expect(releases == 2)
    }

    // MARK: - Other writes

    @Test func aStaleContextReplacesOnlyWhatItHasSeen() throws {
        let key = try StrictKey()
        key.put("first", at: 0)
        let stale = context(key.get(at: 0))
        key.put("second", at: 1)
        #expect(key.delete(at: 2, seen: .given(stale)).isStored)
        #expect(values(key.get(at: 0)) == ["second"])
        key.cluster.advance(.milliseconds(10))
        #expect(key.put("third", at: 2, seen: .given(stale)).isStored)
        #expect(Set(key.stored(at: 0)).isSuperset(of: ["second", "third"]))
        #expect(values(key.get(at: 0)) == ["third"])
        #expect(key.delete(at: 2, seen: .given(context(key.get(at: 0)))).isStored)
        #expect(key.get(at: 1).isNotFound)
    }

    @Test func aBlindPutReplacesNothing() throws {
        let key = try StrictKey()
        key.put("first", at: 0)
        #expect(key.put("second", at: 1, seen: .blind).isStored)
        #expect(key.storedEverywhere == [["first", "second"], ["first", "second"], ["first", "second"]])
        #expect(values(key.get(at: 2)) == ["second"])
        #expect(key.put("third", at: 2).isStored)
        #expect(key.storedEverywhere == [["third"], ["third"], ["third"]])
    }

    @Test func aWriteBelowAMajorityThatWasAcceptedSurvivesHigherBallots() throws {
        let cluster = try TestCluster(count: 3) { $0.refusesWeakWrites = false }
        cluster.advance(.seconds(2))
        let key = try StrictKey(in: cluster)
        key.put("first", at: 0)
        key.cluster.disconnect([0])
        #expect(key.put("strict", at: 1).isStored)
        key.cluster.advance(.milliseconds(10))
        #expect(key.put("weak", at: 0, writes: .one).isStored)
        #expect(values(key.get(at: 0, reads: .one)) == ["weak"])
        key.cluster.heal()
        key.cluster.advance(.seconds(1))
        #expect(values(key.get(at: 1, reads: .all)) == ["weak"])
        #expect(key.stored(at: 1) == ["strict", "weak"])
    }

    /// A promise holds back neither a write of a node for which the bucket is not strict, nor another region's record.
    @Test(arguments: [true, false])
    func anExpireDoesNotRestoreAValueThatAWriteWithoutABallotHasReplaced(isCopy: Bool) throws {
        let cluster = try TestCluster(count: 3) { $0.refusesWeakWrites = false }
        cluster.advance(.seconds(2))
        let key = try StrictKey(in: cluster)
        key.put("first", at: 0, writes: .one)
        cluster.advance(.milliseconds(10))

        let id = key.nextID()
        let read = cluster.ask(0, .get(GetRequest(name: key.name, lock: id)))
        if isCopy {
            var record = try #require(key.record(at: 0))
            let version = Version(
                dot: Dot(node: NodeID(rawValue: 1_000), counter: 1),
                time: HybridTime(wall: cluster.now.wall, logical: 0), expiry: nil, metadata: .none,
                value: ByteBuffer(string: "second"))
            record.put(version, seen: .overwrite)
            key.copy(record.encoded, to: 0)
        } else {
            key.put("second", at: 0, writes: .one)
        }
        #expect(key.stored(at: 0) == ["second"])

        var intent = Intent(expiry: cluster.now.wall.milliseconds + 60_000)
        intent.set(.keepsValue)
        intent.set(.setsLifetime)
        let expire = PutRequest(
            id: id, name: key.name, seen: .given(context(read)), value: ByteBuffer(string: "first"),
            metadata: VersionMetadata.none.intending(intent))
        #expect(cluster.ask(0, .put(expire)).isStored)
        cluster.advance(.seconds(1))
        #expect(values(key.get(at: 1)) == ["second"])
    }

    // MARK: - Transactions

    @Test(arguments: [("redis", true), ("default", false)])
    func onlyAKeyThatIsNotStrictBypassesAPreparedTransaction(bucket: String, isStrict: Bool) throws {
        let cluster = try TestCluster(count: 5)
        try cluster.set(0, .sloppy(false), bucket: bucket)
        cluster.advance(.seconds(2))
        let keys = try (0..<64).map { try StrictKey("k\($0)", bucket: bucket, in: cluster) }.sorted {
            $0.name < $1.name
        }
        // The owners of the first key decide. Two of them fail, and the second key keeps a majority.
        let lost = Array(keys[0].owners.prefix(2))
        let second = try #require(keys.first { $0.owners.count(where: lost.contains) < 2 })
        let survivor = try #require(second.owners.first { !lost.contains($0) })
        for key in [keys[0], second] { key.put("old", at: key.owners[0]) }
        cluster.loses = { if case .transaction(_, .accept) = $0 { true } else { false } }
        self.commit("new", to: [keys[0], second], at: lost[0])
        cluster.disconnect(lost)
        cluster.advance(.seconds(3))

        second.get(at: survivor)
        cluster.advance(.seconds(1))
        let answer = cluster.latestAnswer(survivor)
        #expect(isStrict ? answer.isUnavailable : values(answer) == ["old"], "\(String(describing: answer))")
        #expect(cluster.nodes[survivor].node.counters.transactionsBypassed == (isStrict ? 0 : 1))
        if isStrict {
            second.put("plain", at: survivor)
            cluster.advance(.seconds(1))
            #expect(cluster.latestAnswer(survivor) == .failed(.lockTimeout))
        }

        cluster.heal()
        cluster.advance(.seconds(5))
        let outcome = values(keys[0].get(at: survivor))
        #expect(outcome == ["old"] || outcome == ["new"])
        #expect(values(second.get(at: survivor)) == outcome)
    }

    /// Locks and reads the keys in a transaction, and asks the node to commit a value to all of them.
    private func commit(_ text: String, to keys: [StrictKey], at index: Int) {
        let cluster = keys[0].cluster
        let id = keys[0].nextID()
        cluster.deliver(index, .transaction(ReplyAddress(connection: 2, request: 1), .begin(id, keys.map(\.name))))
        let writes = keys.map { key in
            let seen = context(cluster.ask(index, .get(GetRequest(name: key.name, lock: id))))
            let put = PutRequest(id: key.nextID(), name: key.name, seen: .given(seen), value: ByteBuffer(string: text))
            return WriteRequest.put(put)
        }
        cluster.deliver(index, .transaction(ReplyAddress(connection: 2, request: 2), .commit(id, writes)))
    }
}
