import GyreBase
import GyreCausality
import NIOCore
import TestSize
import Testing

/// A collection that is appended to, against the same one written whole each time, and against a dictionary.
struct JournalTests {
    private static func version(_ value: ByteBuffer, _ kind: Collection.Kind, _ counter: UInt64) -> Version {
        Version(
            dot: Dot(node: NodeID(rawValue: counter % 3 + 1), counter: counter), time: HybridTime(rawValue: counter),
            expiry: nil, metadata: kind.metadata, value: value)
    }

    private static func alone(_ version: Version) -> Siblings {
        Siblings(context: VersionVector([version.dot]), sorted: [version])
    }

    @Test(arguments: Collection.Kind.allCases, TestSize.choose(short: UInt64(1)..<2, long: 0..<2))
    func appendingComesToTheSameAsWritingAll(kind: Collection.Kind, seed: UInt64) throws {
        var random = SeededRandom(seed: seed)
        var stored = try #require(Self.version(Collection(kind).encoded, kind, 1).entry(after: .start))
        var journal = try #require(CollectionJournal(stored))
        var twin: [String: Int] = [:]
        var appended = 0
        for counter in 2...UInt64(40) {
            var all = journal.all
            for _ in 0..<100 {
                let (name, number) = (
                    (seed == 0 ? "k" : "keys:that:begin:alike:") + "\(random.below(700))", Int(random.below(50)) - 25
                )
                let key = ByteBuffer(string: name)
                if random.chance(1, in: 30) { all.settle() }
                // It grows to three levels, and then shrinks.
                if random.chance(counter < 15 ? 1 : 19, in: 20) {
                    #expect(all.remove(key, at: 0) == (twin.removeValue(forKey: name) != nil))
                } else if random.chance(1, in: 3) {
                    all.add(Int64(number), to: key, at: 0)
                    twin[name, default: 0] += number
                } else if twin[name] != nil, number < 0 {
                    all.replace(at: all.place(of: key), with: ByteBuffer(string: "\(number)"))
                    twin[name] = number
                } else {
                    #expect(
                        all.put(key, ByteBuffer(string: "\(number)")) == (twin.updateValue(number, forKey: name) == nil)
                    )
                }
            }
            let whole = Self.version(all.encoded, kind, counter)
            var told = try #require(whole.entry(after: .start))
            if let entry = journal.entry(for: all) {
                told = try #require(Self.version(entry.value, kind, counter).entry(after: journal.mark))
                stored = try #require(told.joined(behind: stored))
                appended += 1
            } else {
                stored = told
            }
            let next = journal.following(told)
            journal = try #require(next)
            #expect(journal.all == Collection(whole))
            #expect(Self.alone(stored).withoutJournals() == Self.alone(whole))
            #expect(
                Siblings.hash(Self.alone(told).encoded, seed: 1) == Siblings.hash(Self.alone(stored).encoded, seed: 1))
            #expect((0..<journal.all.count(at: 0)).map { String(buffer: journal.all[$0].key) } == twin.keys.sorted())
            let ranked = twin.map { Scored(member: ByteBuffer(string: $0.key), score: Double($0.value)) }.sorted()
            #expect(journal.all.ranking[0..<twin.count] == ranked && all.ranking[0..<twin.count] == ranked)
        }
        #expect((30..<39).contains(appended), "most writes append, and the journal is begun anew in between")
    }

    /// A set of `a`, and the tail that puts `member` in its place.
    private static func twoEntries(_ member: String) throws -> (first: Version, tail: Version) {
        var set = Collection(.set)
        set.put(ByteBuffer(string: "a"))
        let first = try #require(Self.version(set.encoded, .set, 1).entry(after: .start))
        let journal = try #require(CollectionJournal(first))
        set = journal.all
        set.put(ByteBuffer(string: member))
        set.remove(ByteBuffer(string: "a"), at: 0)
        let entry = try #require(journal.entry(for: set))
        return (first, try #require(Self.version(entry.value, .set, 2).entry(after: journal.mark)))
    }

    @Test func aTailOfAnotherSideDoesNotFitThoughItsPlaceDoes() throws {
        let (mine, theirs) = (try Self.twoEntries("b").tail, try Self.twoEntries("c").tail)
        let mark = try #require(theirs.journal)
        let next = try #require(Self.version(ByteBuffer(), .set, 3).entry(after: mark))
        #expect(mine.journal?.length == mark.length)
        #expect(next.joined(behind: theirs) != nil && next.joined(behind: mine) == nil)
        #expect(Collection(mine) == nil, "a tail alone is no collection")
    }

    @Test func theBytesAreFrozen() throws {
        let (first, tail) = try Self.twoEntries("b")
        let record = Self.alone(try #require(tail.joined(behind: first))).encoded
        let golden = """
            2101010000000000000003020002000000000000000202166170706c69636174696f6e2f782d677972652d7365740108\
            006a6f75726e616c1463e12aa7a617ae6bd0d357fa14d7c94d0000003d3d000000000000000201000000000000000107\
            01000101016100000000000000000302000000000000000212010100000000000000020101010162000161
            """
        #expect(record.readableBytesView.map { hexadecimal(UInt64($0)).suffix(2) }.joined() == golden)
        #expect(hexadecimal(Siblings.hash(record, seed: 0)) == "21d962cdf94a58f3")
    }

    @Test func everyChangedByteIsNoticedAndNothingTraps() throws {
        let (first, tail) = try Self.twoEntries("b")
        let whole = try #require(tail.joined(behind: first))
        for place in 0..<whole.value.readableBytes {
            for change in [1, 2, 0x80] as [UInt8] {
                var bytes = Array(whole.value.readableBytesView)
                bytes[place] ^= change
                let spoilt = Self.alone(whole).with(entries: ByteBuffer(bytes: bytes))
                #expect(spoilt.versions[0].entries(after: .start) == nil)
                #expect(!spoilt.withoutJournals().hasJournal)
            }
        }
    }

    @Test func aCopyOfWhatTwoSidesHaveChangedCanBeRead() throws {
        let key = ByteBuffer(string: "f")
        var sides = try [1, 2 as UInt64].map { counter in
            var hash = Collection(.hash)
            hash.add(5, to: key, at: 0)
            return try #require(Collection(Self.version(hash.encoded, .hash, counter)))
        }
        sides[0].join(sides[1])
        let copy = Collection(Self.version(sides[0].anew.encoded, .hash, 3))
        #expect(copy?.value(of: key, at: 0) == ByteBuffer(string: "10"))
    }
}
