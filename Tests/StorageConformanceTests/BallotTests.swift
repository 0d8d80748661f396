import GyreBase
import GyreCausality
import GyreStorage
import NIOCore
import TestSize
import Testing

@testable import GyreLevelDB

@Suite("Ballots on both engines")
struct BallotTests {
    private let cluster: ClusterID
    private let otherCluster: ClusterID
    private let name: ObjectName

    init() throws {
        self.cluster = try #require(ClusterID(rawValue: 0xE1))
        self.otherCluster = try #require(ClusterID(rawValue: 0xF2))
        self.name = try Sample.name("k")
    }

    private func ballot(_ number: UInt64) -> WriteBallot { WriteBallot(number: number, proposer: 2) }

    /// `base` after a write that replaces its versions under a ballot.
    private func proposed(
        _ version: Version, _ number: UInt64, in cluster: ClusterID? = nil, after base: Siblings = Siblings()
    ) -> Siblings {
        var siblings = base
        siblings.put(version, seen: .overwrite)
        siblings.propose(self.ballot(number), of: cluster ?? self.cluster, adding: version.dot)
        return siblings
    }

    private func propose(_ version: Version, _ number: UInt64, isPlainSet: Bool, to store: Store) throws
        -> StorageOutcome
    {
        let proposal = WriteProposal(cluster: self.cluster, ballot: self.ballot(number), isPlainSet: isPlainSet)
        let update = Update.put(version, seen: .overwrite, ifAbsent: false, proposal: proposal)
        return try store.commit([.update(store.tag(), self.name, update)])[0]
    }

    private func merge(_ siblings: Siblings, isProposal: Bool, isBelowPromise: Bool, into store: Store) throws
        -> StorageOutcome
    {
        let check = BallotCheck(cluster: self.cluster, isProposal: isProposal, isBelowPromise: isBelowPromise)
        return try store.commit([.merge(store.tag(), self.name, record: siblings.encoded, check: check)])[0]
    }

    @Test(arguments: EngineKind.allCases, [false, true])
    func aPutNeedsAHigherBallotThanTheStoredOne(_ kind: EngineKind, isPlainSet: Bool) throws {
        let store = try Store(kind)
        let first = Sample.version(1, "first")
        #expect(try self.propose(first, 5, isPlainSet: isPlainSet, to: store).isUpdated)
        let second = Sample.version(2, "second", at: 2_000)
        for number in UInt64(4)...5 {
            #expect(try self.propose(second, number, isPlainSet: isPlainSet, to: store).refusal == .outbid)
        }
        #expect(try store.siblings(self.name) == self.proposed(first, 5))
        #expect(try self.propose(second, 6, isPlainSet: isPlainSet, to: store).isUpdated)
        try store.reopen()
        #expect(try store.siblings(self.name) == self.proposed(second, 6, after: self.proposed(first, 5)))
        #expect(try store.figures().keys == 1)
    }

    @Test(arguments: EngineKind.allCases, [false, true])
    func onlyALockedWriteReplacesAVersionThatNoBallotOfItsClusterDrops(_ kind: EngineKind, isRemote: Bool) throws {
        let store = try Store(kind)
        let old = Sample.version(1, "old", node: Sample.b)
        _ = try store.merge(
            self.name, isRemote ? self.proposed(old, 9, in: self.otherCluster).encoded : Sample.record(old))
        let new = Sample.version(1, "new", at: 2_000)
        #expect(try self.propose(new, 5, isPlainSet: true, to: store).refusal == .outbid)
        #expect(try self.propose(new, 5, isPlainSet: false, to: store).isUpdated)
        #expect(try store.siblings(self.name)?.values == ["new"])
    }

    @Test(arguments: EngineKind.allCases)
    func aProposalBelowTheStoredBallotIsNotMerged(_ kind: EngineKind) throws {
        let store = try Store(kind)
        let seen = self.proposed(Sample.version(1, "seen"), 3)
        let unseen = self.proposed(Sample.version(1, "unseen", node: Sample.b), 4)
        let stored = self.proposed(Sample.version(2, "stored"), 5, after: seen)
        // The second time, it is a repeated message.
        for _ in 0..<2 {
            #expect(try self.merge(stored, isProposal: true, isBelowPromise: false, into: store).mergedDigest != nil)
        }
        for isBelowPromise in [false, true] {
            let ofSeen = try self.merge(seen, isProposal: true, isBelowPromise: isBelowPromise, into: store)
            #expect(ofSeen.refusal == .superseded(wasSeen: true))
            let ofUnseen = try self.merge(unseen, isProposal: true, isBelowPromise: isBelowPromise, into: store)
            #expect(ofUnseen.refusal == .superseded(wasSeen: false))
        }
        #expect(try store.siblings(self.name) == stored)
    }

    @Test(arguments: EngineKind.allCases)
    func belowAPromiseOnlyACopyThatRaisesNoBallotIsMerged(_ kind: EngineKind) throws {
        let store = try Store(kind)
        let stored = self.proposed(Sample.version(1, "stored"), 5)
        let higher = self.proposed(Sample.version(2, "higher"), 6, after: stored)
        for isProposal in [false, true] {
            #expect(
                try self.merge(stored, isProposal: isProposal, isBelowPromise: true, into: store).refusal == .promised)
        }
        #expect(try store.read(self.name).isAbsent)
        _ = try store.merge(self.name, stored.encoded)
        for isProposal in [false, true] {
            #expect(
                try self.merge(higher, isProposal: isProposal, isBelowPromise: true, into: store).refusal == .promised)
        }
        #expect(try self.merge(stored, isProposal: true, isBelowPromise: true, into: store).refusal == .promised)
        #expect(try store.siblings(self.name) == stored)

        var lower = self.proposed(Sample.version(1, "dropped", node: Sample.b), 4)
        lower.put(Sample.version(2, "unmarked", node: Sample.b), seen: .blind)
        #expect(try self.merge(lower, isProposal: false, isBelowPromise: true, into: store).mergedDigest != nil)
        #expect(try store.siblings(self.name)?.values == ["stored", "unmarked"])
    }

    @Test(arguments: EngineKind.allCases)
    func aCheckSeesTheEarlierRequestsOfItsBatchAndFailsOnACorruptRecord(_ kind: EngineKind) throws {
        let store = try Store(kind)
        let check = BallotCheck(cluster: self.cluster, isProposal: true, isBelowPromise: false)
        let higher = self.proposed(Sample.version(1, "higher"), 6)
        let lower = self.proposed(Sample.version(1, "lower", node: Sample.b), 5)
        let outcomes = try store.commit(
            [higher, lower].map { .merge(store.tag(), self.name, record: $0.encoded, check: check) })
        #expect(outcomes.map(\.refusal) == [nil, .superseded(wasSeen: false)])
        try store.corrupt(self.name)
        #expect(try self.merge(lower, isProposal: true, isBelowPromise: false, into: store).refusal == .corrupt)
    }

    @Test(arguments: EngineKind.allCases)
    func listingsAndTombstonesKeepTheBallot(_ kind: EngineKind) throws {
        let store = try Store(kind)
        var siblings = self.proposed(Sample.version(1, String(repeating: "v", count: 300)), 5)
        _ = try store.merge(self.name, siblings.encoded)
        for shape in [ListShape.heads, .brief, .records] {
            var range = ObjectRange(first: self.name.token, last: self.name.token)
            range.shape = shape
            let page = try #require(try store.commit([.list(store.tag(), range)])[0].page)
            #expect(try page.entries.map { try Siblings(encoded: $0.record).ballots } == [siblings.ballots])
        }
        _ = try store.delete(self.name, .overwrite)
        siblings.delete(seen: .overwrite)
        let range = EndingRange.tombstones(from: Token(rawValue: 0), countMax: 9)
        let page = try #require(try store.commit([.endings(store.tag(), range)])[0].page)
        #expect(page.entries.map(\.record) == [siblings.encoded])
        #expect(try store.figures().tombstones == 1)
    }

    @Test(arguments: EngineKind.allCases)
    func theLeaseOfBallotsIsKept(_ kind: EngineKind) throws {
        let store = try Store(kind)
        #expect(store.recovered.ballots == nil)
        let document = ByteBuffer(integer: UInt64(500))
        _ = try store.commit([.keep(store.tag(), document: .ballots, document)])
        try store.reopen()
        #expect(store.recovered.ballots == document)
    }

    // MARK: - Journals

    /// Appends to the journal of a coordinator, or starts one. Returns the record that it would send, usually a tail.
    private func append(at store: Store, as node: NodeID, _ counter: UInt64, bytes: Int, hasBallot: Bool) throws
        -> ByteBuffer
    {
        let versions = try store.siblings(self.name)?.versions ?? []
        let mark = versions.count == 1 ? versions[0].journal ?? .start : .start
        let version = Version(
            dot: Dot(node: node, counter: counter), time: HybridTime(rawValue: counter), expiry: nil,
            metadata: Collection.Kind.list.metadata.appending(to: mark),
            value: ByteBuffer(repeating: UInt8(truncatingIfNeeded: counter), count: bytes))
        let proposal = WriteProposal(cluster: self.cluster, ballot: self.ballot(counter), isPlainSet: false)
        let update = Update.put(version, seen: .overwrite, ifAbsent: false, proposal: hasBallot ? proposal : nil)
        guard case .updated(let record, _, _, _) = try store.commit([.update(store.tag(), self.name, update)])[0] else {
            Issue.record("the append was refused")
            return ByteBuffer()
        }
        return record
    }

    /// Two coordinators continue one journal in different ways, so that a higher ballot can bring a journal that has
    /// the same name as the stored one, but is shorter or has other entries.
    @Test(arguments: EngineKind.allCases, TestSize.choose(short: UInt64(0)..<2, long: 0..<20))
    func aHigherBallotReplacesAJournalByAShorterOrForkedOne(_ kind: EngineKind, seed: UInt64) throws {
        var random = SeededRandom(seed: seed)
        let coordinators = [try Store(.memory), try Store(.memory)]
        let replica = try Store(kind)
        _ = try coordinators[1].merge(
            self.name, self.append(at: coordinators[0], as: Sample.a, 1, bytes: 3_000, hasBallot: true))
        var expected = Siblings()
        var replacements = 0
        for counter in UInt64(2)..<60 {
            let index = Int(random.below(2))
            let coordinator = coordinators[index]
            if random.chance(1, in: 3) { _ = try coordinator.merge(self.name, expected.encoded) }
            var sent: ByteBuffer
            if random.chance(1, in: 5) {
                var confirmed = try #require(try coordinator.siblings(self.name))
                confirmed.propose(self.ballot(counter), of: self.cluster)
                _ = try coordinator.merge(self.name, confirmed.encoded)
                sent = (confirmed.versions.count == 1 ? confirmed.withoutValues() : confirmed).encoded
            } else {
                let bytes = [10, 700, 3_000, 20_000][Int(random.below(4))]
                let hasBallot = counter < 40 || random.chance(3, in: 4)
                sent = try self.append(
                    at: coordinator, as: [Sample.a, Sample.b][index], counter, bytes: bytes, hasBallot: hasBallot)
            }
            let whole = try #require(try coordinator.siblings(self.name))
            #expect(RecordDigest(of: sent, name: self.name) == RecordDigest(of: whole.encoded, name: self.name))
            if case .behind(let mark) = try replica.merge(self.name, sent).refusal {
                if mark.name == whole.versions[0].journal?.name { replacements += 1 }
                #expect(try replica.merge(self.name, whole.encoded).mergedDigest != nil)
            }
            expected.merge(whole)
            if counter.isMultiple(of: 16) { try replica.reopen() }
            try #require(try replica.siblings(self.name) == expected, "write \(counter)")
        }
        #expect(replacements > 0)
        _ = try replica.delete(self.name, .overwrite)
        #expect(try replica.engine?.runs(of: self.name, from: 0, to: .max).count ?? 0 == 0)
    }
}

extension StorageOutcome {
    fileprivate var page: ObjectPage? { if case .listed(let page) = self { page } else { nil } }
}
