import GyreBase
import GyreCausality
import NIOCore
import Testing

@Suite("The merge of records with ballots")
struct BallotMergeTests {
    /// Calls `body` with triples of records from short histories, so that they often share versions and ballots.
    private func forEachTriple(
        seed: UInt64, retires: Bool, isPlain: Bool = false, _ body: (Siblings, Siblings, Siblings) throws -> Void
    ) throws {
        for round in 0..<UInt64(12) {
            var history = try BallotHistory(seed: seed * 1_000 + round, retires: retires, isPlain: isPlain)
            let records = (0..<40).map { _ in history.step().siblings }
            for _ in 0..<40 {
                let chosen = (0..<3).map { _ in records[Int(history.random.below(UInt64(records.count)))] }
                try body(chosen[0], chosen[1], chosen[2])
            }
        }
    }

    @Test(arguments: seeds)
    func writesAndMergesAgreeWithTheModel(seed: UInt64) throws {
        var history = try BallotHistory(seed: seed)
        var hadTwoClusters = false
        for step in 0..<1_000 {
            let replica = history.step()
            try #require(BallotModel(replica.siblings) == replica.model, "step \(step)")
            try #require(Set(replica.siblings.versions.map(\.dot)) == replica.model.visible, "step \(step)")
            try #require(try Siblings(encoded: replica.siblings.encoded) == replica.siblings, "step \(step)")
            if replica.model.proposals.count == 2 { hadTwoClusters = true }
        }
        #expect(hadTwoClusters)
    }

    @Test(arguments: seeds, [false, true])
    func isCommutativeAssociativeAndIdempotent(seed: UInt64, retires: Bool) throws {
        try self.forEachTriple(seed: seed, retires: retires) { x, y, z in
            let merged = x.merged(y)
            #expect(merged.encoded == y.merged(x).encoded)
            #expect(x.merged(x) == x)
            #expect(merged.merged(y) == merged)
            let left = merged.merged(z)
            let right = x.merged(y.merged(z))
            // If one ballot drops a retired version and a higher one pins it, the order decides whether it is still retired.
            #expect(retires ? left.agrees(with: right) && left.context == right.context : left.encoded == right.encoded)
        }
    }

    @Test(arguments: seeds)
    func reportsExactlyTheChanges(seed: UInt64) throws {
        try self.forEachTriple(seed: seed, retires: true) { x, y, _ in
            var merged = x
            let outcome = merged.merge(y)
            #expect(outcome == MergeOutcome(changed: merged != x))
            for version in y.versions where !x.versions.contains(where: { $0.dot == version.dot }) {
                #expect(x.adopts(version.dot, from: y) == merged.versions.contains { $0.dot == version.dot })
            }
        }
    }

    @Test(arguments: seeds)
    func replicasConvergeToTheSameBytes(seed: UInt64) throws {
        var history = try BallotHistory(seed: seed)
        for _ in 0..<200 {
            _ = history.step()
            var records = history.replicas.map(\.siblings)
            // Two rounds of repair around the ring.
            for index in 0..<2 * records.count {
                records[(index + 1) % records.count].merge(records[index % records.count])
            }
            #expect(Set(records.map(\.encoded)).count == 1)
        }
    }

    @Test func aHigherBallotRestoresAVersionThatALowerOneSuperseded() throws {
        let cluster = try #require(ClusterID(rawValue: 0xE1))
        var first = Siblings()
        first.put(version(a, 1, "acknowledged"), seen: .overwrite)
        first.propose(WriteBallot(number: 1, proposer: 2), of: cluster, adding: Dot(node: a, counter: 1))
        var interrupted = first
        interrupted.put(version(a, 2, "interrupted"), seen: .overwrite)
        interrupted.propose(WriteBallot(number: 2, proposer: 2), of: cluster, adding: Dot(node: a, counter: 2))
        var confirmed = first
        confirmed.propose(WriteBallot(number: 3, proposer: 4), of: cluster)
        #expect(first.merged(interrupted).texts == ["interrupted"])
        #expect(interrupted.merged(confirmed).texts == ["acknowledged"])

        // A write without a ballot is dropped by no ballot that has not seen it.
        var unmarked = first
        unmarked.put(version(b, 1, "unmarked"), seen: .blind)
        #expect(unmarked.merged(confirmed).texts == ["acknowledged", "unmarked"])
    }

    @Test(arguments: seeds, [false, true])
    func theShortcutOfAMergeEqualsTheGeneralPath(seed: UInt64, isPlain: Bool) throws {
        var taken = 0
        try self.forEachTriple(seed: seed, retires: true, isPlain: isPlain) { held, incoming, _ in
            guard Siblings.outline(of: incoming.encoded, ifItReplaces: held.encoded) != nil else { return }
            if !held.ballots.isEmpty { taken += 1 }
            #expect(held.merged(incoming) == incoming)
        }
        #expect(taken > 0 || !isPlain)
    }

    /// A replica stores these bytes unchanged, so the shortcut must accept nothing that the decoder refuses.
    @Test(arguments: seeds.prefix(2))
    func theShortcutOfAMergeRefusesMalformedRecords(seed: UInt64) throws {
        var random = SeededRandom(seed: seed)
        var accepted = 0
        try self.forEachTriple(seed: seed, retires: true, isPlain: true) { held, incoming, _ in
            let stored = held.encoded
            let original = Array(incoming.encoded.readableBytesView)
            guard Siblings.outline(of: incoming.encoded, ifItReplaces: stored) != nil else { return }
            #expect(Siblings.outline(of: ByteBuffer(bytes: original + [0]), ifItReplaces: stored) == nil)
            for index in original.indices {
                #expect(Siblings.outline(of: ByteBuffer(bytes: original[..<index]), ifItReplaces: stored) == nil)
                var bytes = original
                bytes[index] = random.chance(1, in: 4) ? 0 : bytes[index] ^ (1 << UInt8(random.below(8)))
                let changed = ByteBuffer(bytes: bytes)
                guard let version = Siblings.outline(of: changed, ifItReplaces: stored) else { continue }
                let decoded = try Siblings(encoded: changed)
                #expect(held.merged(decoded) == decoded)
                #expect([version] == decoded.versions.map(\.outline))
                accepted += 1
            }
        }
        #expect(accepted > 0)
    }

    @Test(arguments: seeds, [false, true])
    func theShortcutOfAPutEqualsTheGeneralPath(seed: UInt64, isPlain: Bool) throws {
        var history = try BallotHistory(seed: seed, isPlain: isPlain)
        var taken = 0
        for _ in 0..<500 {
            var siblings = history.step().siblings
            let version = history.nextVersion(at: c)
            let seen = history.nextSeen(given: history.replicas[0].siblings.context)
            let cluster = history.clusters[history.random.chance(1, in: 5) ? 1 : 0]
            let stored = siblings.ballots[cluster]
            let ballot = WriteBallot(number: stored.number + history.random.below(3), proposer: stored.proposer)
            let hasBallot = history.random.chance(4, in: 5)
            let proposal = hasBallot ? WriteProposal(cluster: cluster, ballot: ballot, isPlainSet: true) : nil
            guard
                let (record, context) = Siblings.replacing(
                    siblings.encoded, by: version, seen: seen, proposal: proposal)
            else { continue }
            // The shortcut must not accept a plain `SET` that the general path refuses.
            try #require(!hasBallot || ballot > stored && siblings.dependsOnly(on: cluster))
            siblings.put(version, seen: seen)
            if hasBallot {
                siblings.propose(ballot, of: cluster, adding: version.dot)
                taken += 1
            }
            #expect(record == siblings.encoded)
            #expect(context == siblings.context)
        }
        #expect(taken > 0 || !isPlain)
    }
}
