import GyreBase
import GyreCausality
import GyreMessages
import GyreNode
import NIOCore
import Testing

extension StrictKey {
    fileprivate var confirmations: UInt64 { self.cluster.nodes.reduce(0) { $0 + $1.node.counters.strictConfirmations } }

    /// Locks and reads the key without writing it, as an HTTP delete of a missing key does.
    @discardableResult
    fileprivate func changeNothing(at index: Int) -> ClientResponse? {
        let id = self.nextID()
        let response = self.cluster.ask(index, .get(GetRequest(name: self.name, lock: id)))
        self.cluster.deliver(index, .release(id))
        return response
    }

    /// Leaves a locked write on the disk of node 0 alone, and disconnects that node.
    fileprivate func strandWrite() {
        self.cluster.loses = { if case .replicate(_, _, _, _, .proposal) = $0 { true } else { false } }
        self.replace(by: "failed", at: 0)
        #expect(self.storedEverywhere.map { $0 == ["failed"] } == [true, false, false])
        self.cluster.disconnect([0])
        self.cluster.loses = { _ in false }
        self.cluster.advance(.seconds(2))
    }

    fileprivate func valuesAfterHealing() -> [String] {
        self.cluster.heal()
        self.cluster.advance(.seconds(3))
        let response = self.get(at: 0, reads: .all)
        #expect(response.isNotFound || !values(response).isEmpty)
        return values(response)
    }

    fileprivate func putExpiring() {
        let put = PutRequest(
            id: self.nextID(), name: self.name, seen: .overwrite, value: ByteBuffer(string: "old"),
            timeToLiveMilliseconds: 50)
        #expect(self.cluster.ask(0, .put(put)).isStored)
    }
}

@Suite struct OpenPromiseTests {
    // MARK: - Writes that change nothing

    @Test(arguments: [false, true])
    func aDeleteOfAMissingKeyDropsAFailedWrite(readsFirst: Bool) throws {
        let key = try StrictKey()
        key.strandWrite()
        for node in [1, 2] {
            if readsFirst {
                #expect(key.changeNothing(at: node) == .notFound(context: VersionVector()))
            } else {
                #expect(key.delete(at: node, seen: .given(VersionVector())).isStored)
            }
        }
        #expect(key.confirmations == 1)
        #expect(key.valuesAfterHealing() == [])
    }

    @Test func aDeleteOfAMissingKeyLeavesNoPromise() throws {
        let key = try StrictKey()
        for node in [0, 1, 2, 0] { #expect(key.delete(at: node).isStored) }
        #expect(key.changeNothing(at: 1).isNotFound)
        #expect((0..<3).compactMap { key.record(at: $0) } == [])
    }

    /// The lock of the failed write has stored a confirmation, whose ballot equals the promise.
    @Test func aConfirmationDoesNotEndThePromiseForItsWrite() throws {
        let key = try StrictKey()
        key.copy(key.record("old", under: key.ballot(0)), to: 0)
        key.strandWrite()
        #expect(key.confirmations == 1)
        let put = PutRequest(id: key.nextID(), name: key.name, seen: .blind, value: ByteBuffer(), ifAbsent: true)
        #expect(key.cluster.ask(1, .put(put)) == .failed(.exists))
        #expect(key.confirmations == 2)
        #expect(key.valuesAfterHealing() == ["old"])
    }

    @Test func aWriteThatChangesTheKeyNeedsNoConfirmation() throws {
        let key = try StrictKey()
        key.strandWrite()
        #expect(key.put("new", at: 1, seen: .given(VersionVector())).isStored)
        #expect(values(key.changeNothing(at: 2)) == ["new"])
        #expect(key.confirmations == 0)
    }

    @Test func theReceiverOfAFailedSetRemembersItsKey() throws {
        let key = try StrictKey(count: 5)
        let receiver = try #require((0..<5).first { !key.owners.contains($0) })
        // A node forwards a `SET` only while its lease of ballots is fresh.
        key.put("old", at: receiver)
        var delayed: PeerMessage?
        key.cluster.loses = { message in
            guard case .forward = message else { return false }
            delayed = message
            return true
        }
        key.put("failed", at: receiver)
        key.cluster.advance(.milliseconds(1_100))
        key.cluster.loses = { _ in false }
        #expect(key.cluster.nodes[receiver].node.counters.strictLockedSets == 1)
        for _ in 0..<2 { #expect(values(key.changeNothing(at: receiver)) == ["old"]) }
        #expect(key.confirmations == 1)
        key.cluster.deliver(key.owners[0], .peer(key.cluster.ids[receiver], try #require(delayed)))
        #expect(values(key.get(at: receiver, reads: .all)) == ["old"])
    }

    @Test func accumulatedFailedSetsAreClosedInTheBackground() throws {
        let cluster = try StrictKey().cluster
        cluster.loses = { if case .replicate(_, _, _, _, let role) = $0 { role != .confirmation } else { false } }
        for number in 0...1_024 { try StrictKey("k\(number)", in: cluster).put("failed", at: 0) }
        cluster.advance(.milliseconds(1_500))
        #expect(cluster.nodes[0].node.counters.strictConfirmations == 64)
    }

    @Test func theFeedShowsOnlyTheRollback() throws {
        let key = try StrictKey()
        func readFeed(from cursor: FeedCursor?) throws -> FeedPage {
            let answer = key.cluster.ask(1, FeedRequest(bucket: nil, prefix: ByteBuffer(), cursor: cursor).request)
            let body: ByteBuffer? = if case .inquired(let body) = answer { body } else { nil }
            return try FeedPage(fieldBytes: try #require(body))
        }
        key.put("old", at: 0)
        let failed = key.record("failed", under: key.ballot(5).second, over: try #require(key.record(at: 0)))
        let request = PromiseRequest(
            tag: 1, name: key.name, ballot: key.ballot(5), grant: .wanted(milliseconds: 1), depth: .digest, isFirm: true
        )
        key.cluster.deliver(1, .peer(key.cluster.ids[0], .lock(.promise(request))))
        key.copy(failed, to: 0)
        key.cluster.advance(.milliseconds(20))
        let start = try readFeed(from: nil).cursor
        key.cluster.disconnect([0])
        #expect(values(key.changeNothing(at: 1)) == ["old"])
        #expect(key.confirmations == 1)
        #expect(try readFeed(from: start).names.isEmpty)
        #expect(key.valuesAfterHealing() == ["old"])
        #expect(try readFeed(from: start).names.map(\.name) == [key.name])
    }

    // MARK: - The floor

    @Test func theFloorIsOpenUntilAllOwnersAreCompared() throws {
        let key = try StrictKey()
        key.strandWrite()
        for node in [1, 2] { try key.cluster.restart(node) }
        key.cluster.disconnect([0])
        key.cluster.advance(.seconds(3))
        for node in [1, 2] { #expect(key.changeNothing(at: node).isNotFound) }
        #expect(key.confirmations == 1)
        #expect(key.valuesAfterHealing() == [])
        let other = try StrictKey("other", in: key.cluster)
        for node in 0..<3 { #expect(other.changeNothing(at: node).isNotFound) }
        #expect((0..<3).compactMap { other.record(at: $0) } == [])
    }

    @Test func theFloorStaysOpenWhileAnEarlierLockCanWrite() throws {
        let key = try StrictKey()
        let id = key.nextID()
        #expect(key.cluster.ask(0, .get(GetRequest(name: key.name, lock: id))).isNotFound)
        for node in [1, 2] { try key.cluster.restart(node) }
        key.cluster.advance(.seconds(1))
        key.cluster.disconnect([0])
        key.cluster.ask(
            0, .put(PutRequest(id: id, name: key.name, seen: .overwrite, value: ByteBuffer(string: "failed"))))
        #expect(key.stored(at: 0) == ["failed"])
        #expect(key.changeNothing(at: 1).isNotFound)
        #expect(key.valuesAfterHealing() == [])
    }

    @Test func promisesThatWereFoldedIntoTheFloorStayOpen() throws {
        let key = try StrictKey()
        let cluster = key.cluster
        key.strandWrite()
        cluster.loses = { if case .fetched(tag: 1, _, _) = $0 { true } else { false } }
        // An owner keeps at most 65,536 promises of ended locks.
        for number in 0..<66_000 {
            let request = PromiseRequest(
                tag: 1, name: try cluster.name("k\(number)"), ballot: key.ballot(1_000),
                grant: .wanted(milliseconds: 1), depth: .digest, isFirm: true)
            cluster.deliver(1, .peer(cluster.ids[2], .lock(.promise(request))))
            cluster.deliver(2, .peer(cluster.ids[1], .lock(.promise(request))))
            if number % 1_000 == 999 { cluster.advance(.milliseconds(20)) }
        }
        #expect(key.changeNothing(at: 1).isNotFound)
        #expect(key.confirmations == 1)
        // Only the floor can be open for a key that was never locked.
        #expect(try StrictKey("other", in: cluster).changeNothing(at: 1).isNotFound)
        #expect(key.confirmations == 2)
        #expect(key.valuesAfterHealing() == [])
    }

    // MARK: - Expiry

    @Test(arguments: [false, true])
    func aGetOfAnExpiredValueWaitsForTheHolderOfTheLock(writes: Bool) throws {
        let key = try StrictKey()
        key.putExpiring()
        let id = key.nextID()
        #expect(values(key.cluster.ask(0, .get(GetRequest(name: key.name, lock: id)))) == ["old"])
        #expect(values(key.get(at: 1)) == ["old"])
        key.cluster.advance(.milliseconds(60))
        #expect(key.get(at: 1) == nil)
        if writes {
            key.cluster.ask(
                0, .put(PutRequest(id: id, name: key.name, seen: .overwrite, value: ByteBuffer(string: "kept"))))
            #expect(values(key.cluster.nodes[1].answers.last?.1) == ["kept"])
        } else {
            key.cluster.deliver(0, .release(id))
            #expect(key.cluster.latestAnswer(1).isNotFound)
            #expect(key.confirmations == 0)
        }
    }

    @Test func aGetOfAnExpiredValueUsuallyTakesTwoMessages() throws {
        let key = try StrictKey()
        key.putExpiring()
        key.changeNothing(at: 1)
        key.cluster.advance(.milliseconds(60))
        key.cluster.sent = []
        #expect(key.get(at: 1).isNotFound)
        #expect(key.cluster.sent.count == 2)
    }

    @Test func aLockedReadIsRepeatedIfTheValueExpiresMeanwhile() throws {
        let key = try StrictKey()
        key.putExpiring()
        key.cluster.nodes[1].diskStuck = true
        key.cluster.ask(1, .get(GetRequest(name: key.name, lock: key.nextID())))
        key.cluster.advance(.milliseconds(60))
        key.cluster.sent = []
        key.cluster.resumeDisks([1])
        #expect(key.cluster.latestAnswer(1).isNotFound)
        #expect(key.cluster.sent.count { if case .lock(.promise) = $0.message { true } else { false } } == 1)
        #expect(key.confirmations == 0)
    }
}
