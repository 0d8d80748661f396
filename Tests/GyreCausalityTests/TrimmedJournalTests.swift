import GyreBase
import GyreCausality
import NIOCore
import TestSize
import Testing

/// The journal of a large collection, with small limits, against the same collection written whole each time.
struct TrimmedJournalTests {
    private static let limits = CollectionLimits(largeAboveBytes: 1_000, bytesMax: 8_000)

    private static func version(_ value: ByteBuffer, _ metadata: VersionMetadata, _ counter: UInt64) -> Version {
        Version(
            dot: Dot(node: NodeID(rawValue: counter % 3 + 1), counter: counter), time: HybridTime(rawValue: counter),
            expiry: nil, metadata: metadata, value: value)
    }

    private static func alone(_ version: Version) -> Siblings {
        Siblings(context: VersionVector([version.dot]), sorted: [version])
    }

    private static func hex(_ bytes: ByteBuffer) -> String {
        bytes.readableBytesView.map { hexadecimal(UInt64($0)).suffix(2) }.joined()
    }

    /// A stored journal, and a cache that follows its tails.
    private struct Writer {
        var stored: Version
        var cache: CollectionJournal
        var counter: UInt64 = 10

        init(_ all: Collection, isLarge: Bool) throws {
            let metadata = isLarge ? all.kind.metadata.trimming(limits.trim(ofWhole: all.bytes)) : all.kind.metadata
            let stored = try #require(version(all.encodedWithHidden, metadata, 10).entry(after: .start))
            self.stored = stored
            self.cache = try #require(CollectionJournal(stored))
        }

        /// Appends a change, and returns its tail.
        @discardableResult
        mutating func append(_ changed: Collection, removalTime: UInt64 = 0) throws -> Version {
            self.counter += 1
            guard
                case .entry(let value, let metadata) = self.cache.largeWrite(
                    for: changed, limits: limits, removalTime: removalTime)
            else { throw DecodeError.invalid(field: "the write does not append") }
            let tail = try #require(version(value, metadata, self.counter).entry(after: self.cache.mark))
            self.stored = try #require(tail.joined(behind: self.stored))
            let next = self.cache.following(tail)
            self.cache = try #require(next)
            return tail
        }
    }

    private static func filled(_ kind: Collection.Kind, count: Int) -> Collection {
        var all = Collection(kind)
        for number in 0..<count { all.put(ByteBuffer(string: "k\(number)"), ByteBuffer(string: "\(number)")) }
        return all
    }

    @Test(
        arguments: [Collection.Kind.set, .hash, .sorted, .stream], TestSize.choose(short: UInt64(0)..<2, long: 0..<40))
    func trimmingComesToTheSameAsWritingAll(kind: Collection.Kind, seed: UInt64) throws {
        var random = SeededRandom(seed: seed)
        var writer = try Writer(Self.filled(kind, count: 60), isLarge: seed % 2 == 0)
        let firstLength = writer.cache.mark.length
        for _ in 0..<120 {
            var all = writer.cache.all
            // The members below k20 are never changed, so they survive only as copies.
            for _ in 0...(random.chance(1, in: 15) ? 30 : random.below(2)) {
                let key = ByteBuffer(string: "k\(20 + random.below(60))")
                switch random.below(5) {
                case 0: all.remove(key, at: 0)
                case 1: all.add(Int64(random.below(9)), to: key, at: 0)
                default: all.put(key, ByteBuffer(string: "\(random.below(100))"))
                }
            }
            let tail = try writer.append(all)
            let whole = try #require(Collection(Self.version(all.encoded, kind.metadata, writer.counter)))
            #expect(writer.cache.all == whole && Collection(writer.stored) == whole)
            #expect(writer.stored.bytesMissing == 0 && writer.stored.entries(after: .start) == writer.stored.value)
            #expect(writer.stored.journalWindow?.liveBytes == all.bytes)
            #expect(
                Siblings.hash(Self.alone(tail).encoded, seed: 1)
                    == Siblings.hash(Self.alone(writer.stored).encoded, seed: 1))
            #expect(writer.stored.journalBytes < 2 * all.bytes + 1_500)
            let count = whole.count(at: 0)
            if kind == .sorted { #expect(writer.cache.all.ranking[0..<count] == whole.ranking[0..<count]) }
            let shown = Self.alone(writer.stored).withoutJournals().versions[0]
            #expect(!shown.isLargeJournal && Collection(shown)?.anew.encoded == whole.anew.encoded)
            if random.chance(1, in: 10) { writer.cache = try #require(CollectionJournal(writer.stored)) }
        }
        #expect(writer.stored.journalStart.length > 3 * firstLength, "every entry was dropped several times over")
    }

    @Test func concurrentValuesOfAMemberSurviveSplittingAndTrimming() throws {
        var sides = try [1, 2 as UInt64].map { counter in
            try #require(
                Collection(Self.version(Self.filled(.hash, count: 40).encoded, Collection.Kind.hash.metadata, counter)))
        }
        sides[0].join(sides[1])
        var writer = try Writer(sides[0], isLarge: true)
        let firstLength = writer.cache.mark.length
        for number in 0..<100 {
            var all = writer.cache.all
            all.put(ByteBuffer(string: "hot"), ByteBuffer(string: "\(number)"))
            try writer.append(all)
        }
        let loaded = try #require(Collection(writer.stored))
        #expect(writer.stored.journalStart.length > firstLength)
        #expect((0..<40).allSatisfy { loaded.writes(of: ByteBuffer(string: "k\($0)")).map(\.dot?.counter) == [1, 2] })
    }

    @Test func aLongWriteIsDroppedInSmallSteps() throws {
        var writer = try Writer(Self.filled(.hash, count: 150), isLarge: true)
        let firstLength = writer.cache.mark.length
        while writer.stored.journalStart.length < firstLength, writer.counter < 1_000 {
            var all = writer.cache.all
            all.put(ByteBuffer(string: "hot"), ByteBuffer(string: "\(writer.counter)"))
            let before = writer.stored.journalStart.length
            try writer.append(all)
            #expect(writer.stored.journalStart.length - before < 400)
        }
        #expect(writer.stored.journalStart.length >= firstLength && Collection(writer.stored)?.count(at: 0) == 151)
    }

    @Test func expiredFieldsAreRemovedInsteadOfCopied() throws {
        var all = Self.filled(.hash, count: 50)
        all.put(ByteBuffer(string: "early"), until: 100)
        all.put(ByteBuffer(string: "late"), until: 300)
        var writer = try Writer(all, isLarge: true)
        for number in 0..<30 {
            all = writer.cache.all
            all.put(ByteBuffer(string: "new\(number)"))
            try writer.append(all, removalTime: 200)
        }
        #expect(writer.cache.all == Collection(writer.stored))
        #expect(["early", "late"].map { writer.cache.all.end(of: ByteBuffer(string: $0)) } == [nil, 300])
    }

    @Test func aWriteThatWouldOverfillTheJournalOrTakeLongIsNotAppended() throws {
        let writer = try Writer(Self.filled(.hash, count: 300), isLarge: false)
        var all = writer.cache.all
        all.put(ByteBuffer(string: "k1"), ByteBuffer(repeating: 7, count: 13_000))
        guard case .whole = writer.cache.largeWrite(for: all, limits: Self.limits, removalTime: 0) else {
            return #expect(Bool(false), "the journal would exceed its limit")
        }
        all = writer.cache.all
        for number in 0..<290 { all.remove(ByteBuffer(string: "k\(number)"), at: 0) }
        guard
            case .tooMuchWork = writer.cache.largeWrite(
                for: all, limits: Self.limits, removalTime: 0, workBytesMax: 500)
        else { return #expect(Bool(false), "the first entry is longer than the work that is allowed") }
    }

    @Test func aCollectionStaysLargeUntilItHasShrunkByAQuarter() {
        let all = Self.filled(.set, count: 40)
        #expect((751...1_000).contains(all.bytes))
        #expect(Self.limits.isLarge(all, wasLarge: true) && !Self.limits.isLarge(all, wasLarge: false))
        #expect(!Self.limits.isLarge(Self.filled(.set, count: 30), wasLarge: true))
        #expect(!Self.limits.isLarge(Self.filled(.list, count: 100), wasLarge: false))
    }

    /// A set of `a`, whose second write puts `b` in its place and drops the first entry.
    private static func trimmedSet() throws -> (first: Version, whole: Version) {
        var set = Collection(.set)
        set.put(ByteBuffer(string: "a"))
        let first = try #require(Self.version(set.encoded, Collection.Kind.set.metadata, 1).entry(after: .start))
        let journal = try #require(CollectionJournal(first))
        set = journal.all
        set.put(ByteBuffer(string: "b"))
        set.remove(ByteBuffer(string: "a"), at: 0)
        let entry = try #require(journal.entry(for: set))
        let trim = JournalTrim(window: JournalWindow(start: journal.mark, liveBytes: set.bytes), pieceBytes: 64)
        let tail = try #require(Self.version(entry.value, entry.metadata.trimming(trim), 2).entry(after: journal.mark))
        return (first, try #require(tail.joined(behind: first)))
    }

    @Test func theBytesAreFrozen() throws {
        let record = Self.alone(try Self.trimmedSet().whole).encoded
        let golden = """
            2101010000000000000003020002000000000000000202166170706c69636174696f6e2f782d677972652d7365740108\
            006a6f75726e616c2963e12aa7a617ae6bd0d357fa14d7c94d0000003d63e12aa7a617ae6b63e12aa7a617ae6b00000019\
            1124000000000000000302000000000000000212010100000000000000020101010162000161
            """
        #expect(Self.hex(record) == golden)
        var writer = ByteWriter()
        let trim = JournalTrim(window: JournalWindow(start: .start, liveBytes: 300), pieceBytes: 64)
        VersionMetadata.none.trimming(trim).encode(into: &writer)
        let field = writer.finish()
        #expect(Self.hex(field) == "000105007472696d17" + String(repeating: "00", count: 20) + "ac0240")
    }

    @Test func aMarkBeyondFourGibibytesHasEightMoreBytes() throws {
        var bytes = ByteBuffer()
        bytes.writeMultipleIntegers(1 as UInt64, 2 as UInt64, UInt32.max, 0x1_0000_0005 as UInt64)
        var reader = ByteReader(bytes)
        let mark = try JournalMark(decoding: &reader)
        var writer = ByteWriter()
        mark.encode(into: &writer)
        let encoded = writer.finish()
        #expect(mark.length == 0x1_0000_0005 && encoded == bytes)
        for length in [5, UInt64.max] {
            bytes.setInteger(length, at: 20)
            var invalid = ByteReader(bytes)
            #expect((try? JournalMark(decoding: &invalid)) == nil)
        }
    }

    @Test func everyChangedByteIsNoticedAndNothingTraps() throws {
        let whole = try Self.trimmedSet().whole
        let record = Self.alone(whole).encoded
        let digest = Siblings.hash(record, seed: 0)
        for place in 0..<record.readableBytes {
            for change in [1, 2, 0x80] as [UInt8] {
                var bytes = Array(record.readableBytesView)
                bytes[place] ^= change
                guard let spoilt = try? Siblings(encoded: ByteBuffer(bytes: bytes)) else { continue }
                _ = spoilt.withoutJournals()
                let isSameDigest = Siblings.hash(ByteBuffer(bytes: bytes), seed: 0) == digest
                #expect(!isSameDigest || spoilt.versions[0].entries(after: .start) == nil)
            }
        }
    }
}
