import GyreBase
import GyreCausality
import NIOCore
import Testing

/// Paged strings and their journals, against an array of bytes.
struct StringJournalTests {
    private static func put(_ value: ByteBuffer, _ counter: UInt64, node: NodeID = a) -> Version {
        Version(
            dot: Dot(node: node, counter: counter), time: HybridTime(rawValue: counter), expiry: nil, metadata: .none,
            value: value)
    }

    private static func siblings(_ versions: Version...) -> Siblings {
        Siblings(context: VersionVector(versions.map(\.dot)), sorted: versions)
    }

    /// The journal of `length` zeros to which a second entry has written `text` at offset 1.
    private static func journal(length: Int = 20_000, text: String = "x", node: NodeID = a) throws -> Version {
        let first = try #require(Self.put(ByteBuffer(repeating: 0, count: length), 8, node: node).entry(after: .start))
        let journal = try #require(StringJournal(first))
        var string = journal.string
        string.overwrite(with: ByteBuffer(string: text), at: 1)
        let entry = try #require(journal.entry(for: string, ranges: [1..<1 + text.utf8.count]))
        return try #require(Self.put(entry, 9, node: node).entry(after: journal.mark)?.joined(behind: first))
    }

    @Test(arguments: seeds)
    func appendingGivesTheSameStringAsWritingItWhole(seed: UInt64) throws {
        var random = SeededRandom(seed: seed)
        var reference = [UInt8](repeating: 7, count: 17_000)
        var stored = try #require(Self.put(ByteBuffer(bytes: reference), 1).entry(after: .start))
        var journal = try #require(StringJournal(stored))
        var rewrites = 0
        for counter in 2...UInt64(60) {
            let before = ByteBuffer(bytes: reference)
            var string = journal.string
            var ranges: [Range<Int>] = []
            for _ in 0..<random.below(5) {
                let count = [0, 1, 1, 9, 300, 5_000][Int(random.below(6))]
                let nearBoundary = PagedString.pageBytes - Int(random.below(10))
                let offset = random.chance(1, in: 3) ? nearBoundary : Int(random.below(UInt64(reference.count + 3_000)))
                let bytes = [UInt8](repeating: UInt8(random.below(256)), count: count)
                reference += repeatElement(0, count: max(0, offset + count - reference.count))
                reference.replaceSubrange(offset..<offset + count, with: bytes)
                string.overwrite(with: ByteBuffer(bytes: bytes), at: offset)
                ranges.append(offset..<offset + count)
            }
            #expect(journal.string.bytes == before, "a copy is not affected")
            let whole = Self.put(ByteBuffer(bytes: reference), counter)
            var sent = try #require(whole.entry(after: .start))
            if let entry = journal.entry(for: string, ranges: ranges) {
                #expect(StringJournal.isEntry(entry))
                sent = try #require(Self.put(entry, counter).entry(after: journal.mark))
                stored = try #require(sent.joined(behind: stored))
            } else {
                stored = sent
                rewrites += 1
            }
            let next = journal.following(sent)
            journal = try #require(next)
            #expect(journal.string.bytes == whole.value)
            #expect(StringJournal(stored)?.string.bytes == whole.value)
            #expect(Self.siblings(stored).withoutJournals() == Self.siblings(whole))
            #expect(journal.mark.length <= reference.count * 9 / 8 + 17_000)
            let start = Int(random.below(UInt64(reference.count)))
            let range = start..<min(reference.count, start + 20_000)
            #expect(journal.string.slice(range) == ByteBuffer(bytes: reference[range]))
        }
        #expect((1..<15).contains(rewrites), "most writes append, and the journal is rewritten in between")
    }

    @Test func theBytesOfEntriesAreFrozen() throws {
        let first = try #require(Self.put(ByteBuffer(string: "hello"), 1).entry(after: .start))
        let journal = try #require(StringJournal(first))
        var string = journal.string
        string.overwrite(with: ByteBuffer(string: "J"), at: 0)
        string.overwrite(with: ByteBuffer(string: "ab"), at: 200)
        string.overwrite(with: ByteBuffer(string: "c"), at: 201)
        string.overwrite(with: ByteBuffer(), at: 300)
        let entry = try #require(journal.entry(for: string, ranges: [200..<202, 201..<202, 300..<300, 0..<1]))
        let stored = try #require(Self.put(entry, 2).entry(after: journal.mark)?.joined(behind: first))
        let hex = Self.siblings(stored).encoded.readableBytesView.map { hexadecimal(UInt64($0)).suffix(2) }.joined()
        let entries = [
            "000000000000000a", "01", "0000000000000001", "05", "68656c6c6f",
            "000000000000000a", "02", "0000000000000002", "0a", "ac02", "00014a", "c801026163",
        ]
        let record = "210101000000000000000a020002000000000000000202000108006a6f75726e616c14"
        let mark = "f7096049187a4daf590c3d025668495000000033"
        #expect(hex == record + mark + "33" + entries.joined())
    }

    @Test(
        arguments: [[], [0x81, 0x80, 0x80, 0x10], [5, 6, 0], [5, 4, 2, 0, 0], [5, 0, 3, 1], [5, 0]] as [[UInt8]])
    func aMalformedEntryIsNotTakenForAValue(bytes: [UInt8]) throws {
        let entry = ByteBuffer(bytes: bytes)
        #expect(!StringJournal.isEntry(entry))
        let sound = try Self.journal()
        let mark = try #require(sound.journal)
        let damaged = try #require(Self.put(entry, 10).entry(after: mark)?.joined(behind: sound))
        #expect(StringJournal(damaged) == nil && damaged.withoutStringJournal == nil)
        #expect(Self.siblings(damaged).withoutJournals().hasJournal)
        let merged = Self.siblings(damaged, Self.put(ByteBuffer(), 1, node: b)).merged(at: WallTime(milliseconds: 1))
        #expect(merged.hasJournal)
    }

    @Test func aTailIsNotTakenForAValue() throws {
        let whole = try Self.journal()
        let tail = whole.with(metadata: whole.metadata, value: try #require(whole.last(24)))
        #expect(StringJournal(tail) == nil && tail.withoutStringJournal == nil)
        let head = Self.siblings(whole).withoutValues().withoutJournals()
        #expect(head == Self.siblings(Self.put(ByteBuffer(), 9)))
    }

    @Test(arguments: [1, 20] as [UInt64])
    func siblingsMergeAsIfTheJournalWereWhole(otherTime: UInt64) throws {
        let now = WallTime(milliseconds: 1)
        let all = Self.siblings(try Self.journal(), Self.put(ByteBuffer(string: "other"), otherTime, node: b))
        let plain = all.withoutJournals()
        #expect(!plain.hasJournal && plain.versions[0].value.readableBytes == 20_000)
        #expect(all.merged(at: now) == plain.merged(at: now))
        #expect(all.showingLatest().withoutJournals() == plain.showingLatest())
        #expect(Heads(all.versions, at: now).settlement?.value == plain.merged(at: now).versions.first?.value)
    }
}
