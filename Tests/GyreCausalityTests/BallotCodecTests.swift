import GyreBase
import GyreCausality
import NIOCore
import Testing

@Suite("The ballot prefix of a record")
struct BallotCodecTests {
    private static let clusterE = "00000000000000e1"
    private static let clusterF = "00000000000000f2"
    private static let ballot = "0000000000000005 0000000000000006"
    /// The version a:1 with the value "v", without ballots.
    private static let oneVersion = "0101 01 000000000000000a 01  0001 0000000000010000 00 0176"
    /// The versions a:1 and b:2.
    private static let twoVersions = """
        0102 02 000000000000000a 01 000000000000000b 02  0001 0000000000010000 00 0176  0102 0000000000020000 00 0176
        """

    private static func bytes(_ hex: String) throws -> ByteBuffer {
        try ByteBuffer(plainHexEncodedBytes: hex.filter { $0 != " " })
    }

    private func marked() throws -> Siblings {
        var siblings = Siblings()
        siblings.put(version(a, 1), seen: .blind)
        let cluster = try #require(ClusterID(rawValue: 0xE1))
        siblings.propose(WriteBallot(number: 5, proposer: 6), of: cluster, adding: Dot(node: a, counter: 1))
        return siblings
    }

    private func check(_ siblings: Siblings, prefix: String, rest: String) throws {
        let golden = try Self.bytes(prefix + rest)
        #expect(siblings.encoded == golden)
        #expect(try Siblings(encoded: golden) == siblings)
        #expect(try Siblings.withoutBallots(golden) == Self.bytes(rest))
        #expect(Siblings.hasBallots(golden))
    }

    /// An example of the layout in docs/internals/storage-format.md.
    @Test func oneMarkedVersionHasItsGoldenBytes() throws {
        try self.check(self.marked(), prefix: "02 1c 01 \(Self.clusterE) \(Self.ballot) 0100 00", rest: Self.oneVersion)
    }

    @Test func aTombstoneKeepsItsBallot() throws {
        var siblings = try self.marked()
        siblings.delete(seen: .overwrite)
        try self.check(
            siblings, prefix: "02 1b 01 \(Self.clusterE) \(Self.ballot) 00 00", rest: "0100 01 000000000000000a 01")
    }

    @Test func twoClustersAndAnUnmarkedVersionHaveTheirGoldenBytes() throws {
        var siblings = try self.marked()
        siblings.put(version(b, 2), seen: .blind)
        siblings.propose(WriteBallot(number: 7, proposer: 8), of: try #require(ClusterID(rawValue: 0xF2)))
        let first = "\(Self.clusterE) \(Self.ballot) 0100"
        let second = "\(Self.clusterF) 0000000000000007 0000000000000008 020001"
        try self.check(siblings, prefix: "02 38 02 \(first) \(second) 0101", rest: Self.twoVersions)
    }

    /// Each argument is what follows the first byte, and precedes a record with two versions.
    @Test(arguments: [
        ("no cluster", "02 00 00"),
        ("an empty prefix", "00"),
        ("cluster ID zero", "1c 01 0000000000000000 \(ballot) 0100 00"),
        ("ballot zero", "1c 01 \(clusterE) 0000000000000000 0000000000000000 0100 00"),
        ("unsorted clusters", "34 02 \(clusterF) \(ballot) 00 \(clusterE) \(ballot) 00 00"),
        ("a repeated cluster", "34 02 \(clusterE) \(ballot) 00 \(clusterE) \(ballot) 00 00"),
        ("unsorted positions", "1d 01 \(clusterE) \(ballot) 020100 00"),
        ("a repeated position", "1d 01 \(clusterE) \(ballot) 020000 00"),
        ("a position without a version", "1c 01 \(clusterE) \(ballot) 0102 00"),
        ("an unmarked version that is not pinned", "1d 01 \(clusterE) \(ballot) 0100 0101"),
        ("a byte left over", "1d 01 \(clusterE) \(ballot) 0100 00 00"),
        ("a length that is too short", "1b 01 \(clusterE) \(ballot) 0100"),
        ("a padded length", "9c00 01 \(clusterE) \(ballot) 0100 00"),
        ("a padded position", "1d 01 \(clusterE) \(ballot) 018000 00"),
        ("too many clusters", "1d 8108 \(clusterE) \(ballot) 0100 00"),
        ("a huge count of positions", "25 01 \(clusterE) \(ballot) ffffffffffffffffff01 00 00"),
        ("a second prefix", "1c 01 \(clusterE) \(ballot) 0100 00  02 1c 01 \(clusterF) \(ballot) 0100 00"),
    ])
    func refusesAPrefixThatIsNotCanonical(_ fault: String, _ prefix: String) throws {
        let record = try Self.bytes("02" + prefix + Self.twoVersions)
        #expect(throws: DecodeError.self, "\(fault)") { try Siblings(encoded: record) }
    }

    @Test func refusesBallotsOfAKeyThatWasNeverWritten() throws {
        let record = try Self.bytes("02 1b 01 \(Self.clusterE) \(Self.ballot) 00 00  010000")
        #expect(throws: DecodeError.invalid(field: "ballots")) { try Siblings(encoded: record) }
    }

    @Test(arguments: seeds)
    func damagedBytesAreRefusedOrAreTheEncodingOfAnotherRecord(seed: UInt64) throws {
        var history = try BallotHistory(seed: seed)
        for _ in 0..<60 {
            let whole = history.step().siblings.encoded
            var damaged = try (0..<whole.readableBytes).map { try #require(whole.getSlice(at: 0, length: $0)) }
            for cut in damaged { #expect((try? Siblings(encoded: cut)) == nil) }
            for _ in 0..<30 {
                var record = whole
                let offset = Int(history.random.below(UInt64(min(whole.readableBytes, 70))))
                record.setInteger(UInt8(history.random.below(history.random.chance(1, in: 2) ? 4 : 256)), at: offset)
                damaged.append(record)
            }
            for record in damaged {
                // The functions that read only a part of a record must accept any bytes.
                let rest = Siblings.withoutBallots(record)
                let ballot = Siblings.ballot(of: history.clusters[0], in: record)
                let isJournal = Siblings.isJournal(record)
                guard let siblings = try? Siblings(encoded: record) else { continue }
                #expect(siblings.encoded == record)
                #expect(rest == Siblings(context: siblings.context, sorted: siblings.versions).encoded)
                #expect(ballot == siblings.ballots[history.clusters[0]])
                #expect(!isJournal)
            }
        }
    }

    @Test(arguments: seeds)
    func partialReadsSkipThePrefix(seed: UInt64) throws {
        var history = try BallotHistory(seed: seed)
        for _ in 0..<300 {
            let siblings = history.step().siblings
            let record = siblings.encoded
            let plain = Siblings(context: siblings.context, sorted: siblings.versions).encoded
            #expect(Siblings.withoutBallots(record) == plain)
            #expect(Siblings.hasBallots(record) == !siblings.ballots.isEmpty)
            #expect(try Siblings.peek(record) == Siblings.peek(plain))
            #expect(try Siblings.context(of: record) == siblings.context)
            #expect(Siblings.latestValue(of: record) == Siblings.latestValue(of: plain))
            #expect(Siblings.latestTime(of: record) == Siblings.latestTime(of: plain))
            #expect(Siblings.earliestExpiry(of: record) == Siblings.earliestExpiry(of: plain))
            #expect(Siblings.isEnded(record) == Siblings.isEnded(plain))
            for cluster in history.clusters {
                #expect(Siblings.ballot(of: cluster, in: record) == siblings.ballots[cluster])
            }
            // Listings and `gyre explain` merge these forms.
            #expect(siblings.heads().ballots == siblings.ballots)
            #expect(siblings.withoutValues().withoutJournals().ballots == siblings.ballots)
        }
    }
}
