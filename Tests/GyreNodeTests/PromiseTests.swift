import GyreBase
import GyreCausality
import GyreMessages
import GyreNode
import GyreStorage
import NIOCore
import TestSize
import Testing

/// The rules by which an owner of a strict key makes and keeps promises. The tests send the messages of node 0 to node 1.
@Suite struct PromiseTests {
    private static let lockTag: UInt64 = 1

    private func send(_ key: StrictKey, _ message: PeerMessage) {
        key.cluster.deliver(1, .peer(key.cluster.ids[0], message))
    }

    /// Locks the key and reads it with a promise.
    private func promise(
        _ key: StrictKey, _ ballot: WriteBallot, tag: UInt64 = Self.lockTag, isFirm: Bool = true,
        grant: PromiseRequest.Grant = .wanted(milliseconds: 3_000)
    ) {
        let request = PromiseRequest(
            tag: tag, name: key.name, ballot: ballot, grant: grant, depth: .record, isFirm: isFirm)
        self.send(key, .lock(.promise(request)))
    }

    private func release(_ key: StrictKey) { self.send(key, .lock(.release(tag: Self.lockTag, name: key.name))) }

    /// Sends the record of a write, and returns the answer if it came at once.
    @discardableResult
    private func offer(_ key: StrictKey, _ text: String, _ ballot: WriteBallot, tag: UInt64, as role: RecordRole)
        -> ReplicateOutcome?
    {
        self.send(key, .replicate(tag: tag, name: key.name, record: key.record(text, under: ballot), role: role))
        return self.outcome(key, tag: tag)
    }

    private func answers(_ key: StrictKey) -> [PeerMessage] {
        key.cluster.sent.filter { $0.from == key.cluster.ids[1] && $0.to == key.cluster.ids[0] }.map(\.message)
    }

    private func outcome(_ key: StrictKey, tag: UInt64) -> ReplicateOutcome? {
        for case .replicated(tag, let outcome) in self.answers(key) { return outcome }
        return nil
    }

    private func read(_ key: StrictKey, tag: UInt64 = Self.lockTag) -> FetchOutcome? {
        for case .fetched(tag, let outcome, _) in self.answers(key) { return outcome }
        return nil
    }

    /// The counter with which the owner has refused a promise.
    private func outbid(_ key: StrictKey, tag: UInt64) -> UInt64? {
        for case .lock(.outbid(tag, let counter)) in self.answers(key) { return counter }
        return nil
    }

    // MARK: - Promises

    @Test func aPromiseOutlivesItsLock() throws {
        let key = try StrictKey()
        self.promise(key, key.ballot(5))
        #expect(self.read(key) == .absent)
        self.release(key)
        #expect(self.offer(key, "lower", key.ballot(3), tag: 2, as: .proposal) == .outbid)
        #expect(key.record(at: 1) == nil)
        #expect(self.offer(key, "higher", key.ballot(7), tag: 3, as: .proposal) == .durable)
        #expect(key.stored(at: 1) == ["higher"])
    }

    @Test func aWithdrawnPromiseEndsWithItsLock() throws {
        let key = try StrictKey()
        self.promise(key, key.ballot(5))
        self.send(key, .lock(.withdraw(tag: Self.lockTag, name: key.name)))
        #expect(self.offer(key, "lower", key.ballot(3), tag: 2, as: .proposal) == .durable)
    }

    @Test func aTentativePromiseEndsWithItsLock() throws {
        let key = try StrictKey()
        self.promise(key, key.ballot(5), isFirm: false)
        #expect(self.offer(key, "lower", key.ballot(3), tag: 2, as: .proposal) == nil)
        self.release(key)
        #expect(self.outcome(key, tag: 2) == .durable)
    }

    @Test func aLowerBallotIsToldTheCounter() throws {
        let key = try StrictKey()
        self.promise(key, key.ballot(500))
        self.release(key)
        self.promise(key, key.ballot(3), tag: 2)
        #expect(try #require(self.outbid(key, tag: 2)) >= key.ballot(500).number)
        #expect(self.read(key, tag: 2) == nil)
    }

    @Test func nothingIsPromisedOrConfirmedWithoutTheLock() throws {
        let key = try StrictKey()
        self.promise(key, key.ballot(5), grant: .held(Self.lockTag))
        #expect(self.read(key) == .overloaded)
        #expect(self.offer(key, "v", key.ballot(5), tag: Self.lockTag, as: .confirmation) == .outbid)
        #expect(key.record(at: 1) == nil)
    }

    @Test func otherRecordsWaitUntilTheLockEnds() throws {
        let key = try StrictKey()
        self.promise(key, key.ballot(5))
        #expect(self.offer(key, "lower", key.ballot(3), tag: 2, as: .proposal) == nil)
        #expect(self.offer(key, "higher", key.ballot(7), tag: 3, as: .proposal) == nil)
        #expect(self.offer(key, "locked", key.ballot(5).second, tag: 4, as: .proposal) == .durable)
        #expect(key.stored(at: 1) == ["locked"])
        self.release(key)
        #expect(self.outcome(key, tag: 2) == .superseded)
        #expect(self.outcome(key, tag: 3) == .durable)
        #expect(key.stored(at: 1) == ["higher"])
    }

    @Test func theReadOfAPromiseWaitsForEarlierWrites() throws {
        let key = try StrictKey()
        // The first promise leases the ballots, so that the second one has only the write to wait for.
        self.promise(key, key.ballot(1))
        self.release(key)
        key.cluster.nodes[1].diskStuck = true
        self.offer(key, "earlier", key.ballot(3), tag: 2, as: .proposal)
        self.promise(key, key.ballot(5), tag: 3)
        #expect(key.cluster.nodes[1].pending.map(\.isRead) == [false])
        key.cluster.resumeDisks([1])
        #expect(self.read(key, tag: 3) == .record(try #require(key.record(at: 1)).encoded))
        #expect(key.stored(at: 1) == ["earlier"])
    }

    @Test func theReadOfAPromiseWaitsForTheLease() throws {
        let key = try StrictKey()
        key.cluster.nodes[1].diskStuck = true
        self.promise(key, key.ballot(5))
        #expect(key.cluster.nodes[1].pending.map(\.isRead) == [false])
        key.cluster.resumeDisks([1])
        #expect(key.cluster.nodes[1].disk.kept.contains(.ballots))
        #expect(self.read(key) == .absent)
    }

    @Test func aRestartKeepsThePromiseForAllKeys() throws {
        let key = try StrictKey()
        let other = try StrictKey("other", in: key.cluster)
        self.promise(key, key.ballot(5))
        try key.cluster.restart(1)
        #expect(self.offer(key, "lower", key.ballot(3), tag: 2, as: .proposal) == .outbid)
        #expect(self.offer(other, "lower", key.ballot(3), tag: 3, as: .proposal) == .outbid)
        #expect(self.offer(key, "above the lease", key.ballot(3_000), tag: 4, as: .proposal) == .durable)
        #expect(other.record(at: 1) == nil)
    }

    /// The sender may have run the `SET` again under the lock.
    @Test func aRefusedSetIsRefusedAgainWhenItsDuplicateArrives() throws {
        let key = try StrictKey()
        let forward = key.forwardedSet("v", under: key.ballot(7), tag: 2)
        self.promise(key, key.ballot(5))
        self.send(key, forward)
        self.release(key)
        self.send(key, forward)
        #expect(self.answers(key).count { $0 == .forwarded(tag: 2, .failed(.conflict)) } == 2)
        #expect(key.record(at: 1) == nil)
        self.send(key, key.forwardedSet("new", under: key.ballot(7), tag: 3))
        #expect(key.stored(at: 1) == ["new"])
    }

    // MARK: - Hints and repairs

    @Test func aHintBelowAPromiseIsDroppedIfNoMajorityHasIt() throws {
        let key = try StrictKey()
        key.put("acknowledged", at: 0)
        self.promise(key, key.ballot(5))
        self.release(key)
        #expect(self.offer(key, "failed", key.ballot(3), tag: 2, as: .copy) == .durable)
        #expect(key.cluster.nodes[1].node.counters.strictVerifications == 1)
        #expect(key.storedEverywhere == [["acknowledged"], ["acknowledged"], ["acknowledged"]])
    }

    @Test func aHintBelowAPromiseIsStoredIfAMajorityHasIt() throws {
        let key = try StrictKey()
        let record = key.record("acknowledged", under: key.ballot(3))
        for index in [0, 2] { key.copy(record, to: index) }
        self.promise(key, key.ballot(5))
        self.release(key)
        key.copy(record, to: 1)
        #expect(key.cluster.nodes[1].node.counters.strictVerifications == 1)
        #expect(key.cluster.nodes[1].node.counters.strictConfirmations == 0)
        #expect(key.record(at: 1)?.encoded == record)
    }

    @Test func aHintBelowAPromiseIsRefusedWithoutAMajority() throws {
        let key = try StrictKey()
        self.promise(key, key.ballot(5))
        self.release(key)
        key.cluster.loses = { if case .lock = $0 { true } else { false } }
        #expect(self.offer(key, "failed", key.ballot(3), tag: 2, as: .copy) == nil)
        key.cluster.advance(.seconds(4))
        #expect(self.outcome(key, tag: 2) == .overloaded)
        #expect(key.record(at: 1) == nil)
    }

    @Test func aHintAboveThePromiseNeedsNoVerification() throws {
        let key = try StrictKey()
        self.promise(key, key.ballot(5))
        self.release(key)
        #expect(self.offer(key, "v", key.ballot(7), tag: 2, as: .copy) == .durable)
        #expect(key.cluster.nodes[1].node.counters.strictVerifications == 0)
    }

    // MARK: - Tombstones and lost disks

    @Test func aRemovedTombstoneStillRefusesLowerBallots() throws {
        let key = try StrictKey()
        key.put("v", at: 0)
        key.cluster.advance(.milliseconds(100))
        #expect(key.delete(at: 0).isStored)
        for _ in 0..<60 where (0..<3).contains(where: { key.record(at: $0) != nil }) {
            key.cluster.advance(.seconds(1))
        }
        try #require(key.storedEverywhere == [[], [], []])
        self.send(key, key.forwardedSet("late", under: key.ballot(50), tag: 2))
        #expect(self.answers(key).contains(.forwarded(tag: 2, .failed(.conflict))))
        self.promise(key, key.ballot(50))
        #expect(self.outbid(key, tag: Self.lockTag) != nil)
        #expect(key.record(at: 1) == nil)
    }

    @Test func aFloorFromAnotherOwnerRefusesLowerBallots() throws {
        let key = try StrictKey()
        self.send(key, .lock(.floor(key.ballot(5).number)))
        self.send(key, key.forwardedSet("late", under: key.ballot(3), tag: 2))
        #expect(self.answers(key).contains(.forwarded(tag: 2, .failed(.conflict))))
        #expect(key.record(at: 1) == nil)
    }

    @Test func aRebuildingOwnerCountsOnlyWhenItIsFilled() throws {
        let cluster = try TestCluster(count: 3, rebuilding: 1)
        cluster.loses = { if case .exchange = $0 { true } else { false } }
        cluster.advance(.seconds(2))
        let key = try StrictKey(in: cluster)
        self.promise(key, key.ballot(5))
        #expect(self.read(key) == .overloaded)
        self.release(key)

        cluster.nodes[2].diskStuck = true
        #expect(key.put("v", at: 0) == nil)
        #expect(key.storedEverywhere == [["v"], ["v"], []])
        cluster.resumeDisks([2])
        #expect(cluster.latestAnswer(0).isStored)

        cluster.loses = { _ in false }
        for _ in 0..<120 where !cluster.nodes[1].disk.kept.contains(.refilled) { cluster.advance(.seconds(1)) }
        cluster.nodes[2].diskStuck = true
        #expect(key.put("w", at: 0).isStored)
    }

    // MARK: - Limits

    @Test func atMost256RecordsWaitForALock() throws {
        let key = try StrictKey()
        self.promise(key, key.ballot(5))
        let record = key.record("v", under: key.ballot(7))
        let tags = 100..<357 as Range<UInt64>
        for tag in tags { self.send(key, .replicate(tag: tag, name: key.name, record: record)) }
        #expect(tags.compactMap { self.outcome(key, tag: $0) } == [.overloaded])
        self.release(key)
        #expect(tags.count { self.outcome(key, tag: $0) == .durable } == 256)
    }

    @Test func atMost64VerificationsRunAtOnce() throws {
        let cluster = try StrictKey().cluster
        let keys = try (0..<70).map { try StrictKey("k\($0)", in: cluster) }
        for key in keys {
            self.promise(key, key.ballot(5))
            self.release(key)
        }
        for index in [0, 2] { cluster.nodes[index].diskStuck = true }
        for key in keys { key.copy(key.record("v", under: key.ballot(3)), to: 1) }
        #expect(cluster.nodes[1].node.counters.strictVerifications == 64)
        cluster.resumeDisks([0, 2])
        #expect(cluster.nodes[1].node.counters.strictVerifications == 70)
        #expect(keys.allSatisfy { $0.stored(at: 1) == ["v"] })
    }

    @Test(.enabled(if: TestSize.isLong))
    func tooManyPromisesBecomeOnePromiseForAllKeys() throws {
        let untouched = try StrictKey()
        for number in 0...65_537 {
            let key = try StrictKey("k\(number)", in: untouched.cluster)
            self.promise(key, key.ballot(5))
            self.release(key)
        }
        #expect(self.offer(untouched, "lower", untouched.ballot(3), tag: 2, as: .proposal) == .outbid)
        #expect(self.offer(untouched, "higher", untouched.ballot(7), tag: 3, as: .proposal) == .durable)
    }
}
