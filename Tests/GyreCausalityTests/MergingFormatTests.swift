import GyreBase
import GyreCausality
import NIOCore
import Testing

/// The golden bytes of format 11, as docs/internals/storage-format.md has them.
struct MergingFormatTests {
    private func put(
        _ counter: UInt64, _ metadata: VersionMetadata, _ value: ByteBuffer, expiry: UInt64? = nil,
        on siblings: inout Siblings
    ) throws -> Version {
        let put = Version(
            dot: Dot(node: NodeID(rawValue: 10), counter: counter), time: HybridTime(rawValue: counter << 16),
            expiry: expiry.map { WallTime(milliseconds: $0) }, metadata: metadata, value: value)
        let stored = try #require(
            siblings.stored(put, seen: .overwrite, at: WallTime(milliseconds: counter), isDated: false))
        siblings.put(stored, seen: .overwrite)
        return stored
    }

    private func expect(_ bytes: ByteBuffer, _ golden: String, at place: SourceLocation = #_sourceLocation) {
        #expect(
            bytes.readableBytesView.map { hexadecimal(UInt64($0)).suffix(2) }.joined()
                == golden.filter { !$0.isWhitespace }, sourceLocation: place)
    }

    @Test func aCounterOnASet() throws {
        var siblings = Siblings()
        _ = try self.put(1, .none, ByteBuffer(string: "7"), on: &siblings)
        self.expect(siblings.encoded, "01 01 01 000000000000000a 01  00 01 0000000000010000 00 01 37")
        _ = try self.put(2, Counter.adding(1), ByteBuffer(), on: &siblings)
        self.expect(
            siblings.encoded,
            """
            01 01 01 000000000000000a 02  00 02 0000000000020000 02  00 04
            05 006c696665 19 00 0000000000020000 0000000000010000 0000000000010000
            04 0073756d 00
            06 0074616c6c79 28 01 02 0000000000010000 000000000000000a 01 0000000000000007 01 000000000000000a 02 02 01 00
            07 006f726967696e 09 000000000000000a 01
            01 38
            """)
    }

    @Test func theEndMarkOfAHashWithANumber() throws {
        var (siblings, hash) = (Siblings(), Collection(.hash))
        hash.add(5, to: ByteBuffer(string: "f"), at: 0)
        _ = try self.put(1, Collection.Kind.hash.metadata, hash.encoded, on: &siblings)
        let mark = try self.put(2, Counter.ending, ByteBuffer(), on: &siblings)
        #expect(mark.expiry == WallTime(milliseconds: 0) && mark.collectionKind == .hash)
        #expect(mark.metadata.fields.map { String(buffer: $0.name) } == ["\0life", "\0seen", "\0end"])
        self.expect(mark.metadata.fields[0].value, "03 0000000000020000 0000000000020000 0000000000000001")
        self.expect(mark.metadata.fields[1].value, "01 000000000000000a 01")
        self.expect(mark.value, "02 01  01 66 0000000000010000 0f 01 00 01 000000000000000a 01 0a 01 0a  01 00 00")
    }

    @Test func aHyperLogLogOfFormat14() throws {
        var (siblings, intent, all) = (Siblings(), Intent(), HyperLogLog())
        intent.set(.hyperLogLog)
        _ = all.add(ByteBuffer(string: "a"))
        self.expect(VersionMetadata.none.intending(intent).fields[0].value, "0200")
        _ = try self.put(1, Counter.adding(0).intending(intent), all.encoded, on: &siblings)
        self.expect(
            siblings.encoded,
            """
            01 01 01 000000000000000a 01  00 01 0000000000010000 02  00 03
            05 006c696665 19 04 0000000000010000 0000000000010000 0000000000000001
            04 0073756d 00
            06 0074616c6c79 0f 01 00 01 000000000000000a 01 00 00 00
            15 48594c4c 01 000000 0000000000000080 71a6 84 4e57
            """)
    }

    @Test func aRetiredText() throws {
        var siblings = Siblings()
        _ = try self.put(1, .none, ByteBuffer(string: "text"), expiry: 9, on: &siblings)
        let retired = siblings.retiringExpired(at: WallTime(milliseconds: 9), datedSince: nil)
        self.expect(
            retired.encoded,
            "11 01 01 000000000000000a 01  00 01 0000000000010000 03 00  00 01 08 0072657469726564 09 0000000000000009 01  00"
        )
        #expect(siblings.merge(retired) == MergeOutcome(changed: true))
        #expect(siblings == retired)
    }

    @Test func aTallyOf400CoordinatorsTakesSeveralFields() throws {
        var siblings = Siblings()
        for node in 1...400 as ClosedRange<UInt64> {
            let put = Version(
                dot: Dot(node: NodeID(rawValue: node), counter: 1_000), time: .zero, expiry: nil,
                metadata: Counter.adding(1), value: ByteBuffer())
            siblings.put(
                try #require(siblings.stored(put, seen: .overwrite, at: .ended, isDated: false)), seen: .overwrite)
        }
        let version = try Siblings(encoded: siblings.encoded).versions[0]
        #expect(Counter(version).value == 400 && String(buffer: version.value) == "400")
        #expect(version.metadata.fields.count { String(buffer: $0.name) == "\0tally" } == 2)
    }

    @Test func onlyTheLatestHiddenNumbersStay() throws {
        var (siblings, hash) = (Siblings(), Collection(.hash))
        for (counter, names) in [
            (1, (0..<1_024).map { "old\($0)" }), (2, (0..<1_024).map { "young\($0)" }), (3 as UInt64, ["last"]),
        ] {
            hash = Collection(.hash)
            for name in names { hash.add(1, to: ByteBuffer(string: name), at: 0) }
            _ = try self.put(counter, Collection.Kind.hash.metadata, hash.encoded, on: &siblings)
        }
        let bytes = Array(siblings.versions[0].value.readableBytesView)
        #expect(bytes.ranges(of: "young".utf8).count == 1_024 && !bytes.contains("old".utf8))
    }

    @Test func anEntryOfFormat23ListsItsHiddenNumbers() throws {
        var siblings = Siblings()
        var hash = Collection(.hash)
        hash.add(5, to: ByteBuffer(string: "f"), at: 0)
        let first = try self.put(1, Collection.Kind.hash.metadata, hash.encoded, on: &siblings)
        let whole = try #require(first.entry(after: .start))
        let journal = try #require(CollectionJournal(whole))
        hash = journal.all
        hash.remove(ByteBuffer(string: "f"), at: 0)
        let change = "01  01 000000000000000a 01  00  01 66"
        let unlisted = try #require(journal.entry(for: hash))
        self.expect(unlisted.value, change)
        let listed = try #require(journal.entry(for: hash, listsHidden: true))
        self.expect(listed.value, "02 01  01 66 0000000000010000 0f 01 00 01 000000000000000a 01 0a 01 0a  \(change)")

        var intent = Intent()
        intent.note(hash)
        intent.set(.listsHidden)
        let second = try self.put(2, listed.metadata.intending(intent), listed.value, on: &siblings)
        #expect(String(buffer: second.metadata.fields[0].name) == "\0life")
        self.expect(second.metadata.fields[0].value, "0b 0000000000010000 0000000000010000 0000000000000001")
        #expect(second.listsHiddenNumbers && !first.listsHiddenNumbers)
    }

    @Test(arguments: zip([Intent.Flag.replays, .listsHidden], ["0400", "0800"]))
    func anIntentOfFormat23(flag: Intent.Flag, golden: String) {
        var intent = Intent()
        intent.set(flag)
        let metadata = VersionMetadata.none.intending(intent)
        self.expect(metadata.fields[0].value, golden)
        #expect(metadata.intent == intent)
    }

    @Test func anIntent() {
        var intent = Intent(expiry: 9)
        intent.set(.setsLifetime)
        intent.set(.prepared)
        self.expect(VersionMetadata.none.intending(intent).fields[0].value, "0104 0000000000000009")
    }
}
