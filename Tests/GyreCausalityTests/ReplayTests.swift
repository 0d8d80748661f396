import GyreBase
import GyreCausality
import NIOCore
import TestSize
import Testing

/// Three regions that replay each other's entries, against the join of their whole collections as siblings.
struct ReplayTests {
    private struct Region {
        let node: NodeID
        var stored: Version
        var context: VersionVector
        var journal: CollectionJournal

        init(_ node: NodeID, _ first: Version) throws {
            self.node = node
            self.stored = first
            self.context = VersionVector([first.dot])
            self.journal = try #require(CollectionJournal(first))
        }

        /// Stores `all` under a new dot, as an entry if the journal has room.
        mutating func write(_ all: Collection, seen: VersionVector, at counter: UInt64) throws {
            var all = all
            self.context.merge(seen)
            all.see(self.context)
            let dot = Dot(node: self.node, counter: counter)
            if let entry = self.journal.entry(for: all, listsHidden: true) {
                let tail = try #require(put(entry.value, dot).entry(after: self.journal.mark))
                self.stored = try #require(tail.joined(behind: self.stored))
            } else {
                self.stored = try #require(put(all.encodedWithHidden, dot).entry(after: .start))
            }
            self.context.record(dot)
            self.journal = try #require(CollectionJournal(self.stored))
        }
    }

    private static func put(_ value: ByteBuffer, _ dot: Dot) -> Version {
        Version(
            dot: dot, time: HybridTime(rawValue: dot.counter), expiry: nil, metadata: Collection.Kind.hash.metadata,
            value: value)
    }

    private static func first() throws -> Version {
        var all = Collection(.hash)
        all.put(ByteBuffer(string: "kept"), ByteBuffer(string: "v"))
        return try #require(put(all.encoded, Dot(node: a, counter: 1)).entry(after: .start))
    }

    private static func fields(_ all: Collection) -> [String] {
        var fields: [String] = []
        all.forEach(at: 0) { key, value in
            let writes = all.writes(of: key).map { "\($0.dot as Dot?)" }
            fields.append("\(String(buffer: key))=\(String(buffer: value)) \(all.end(of: key) ?? 0) \(writes)")
            return true
        }
        return fields
    }

    /// What a reader gets from these versions as siblings.
    private static func joined(_ versions: [Version], _ context: VersionVector) throws -> [String] {
        var unique: [Dot: Version] = [:]
        for version in versions { unique[version.dot] = version }
        let siblings = Siblings(context: context, sorted: unique.values.sorted { $0.dot < $1.dot })
        let shown = try #require(siblings.merged(at: WallTime(milliseconds: 0)).versions.first)
        return fields(try #require(Collection(shown)))
    }

    private static func change(_ all: inout Collection, _ random: inout SeededRandom) {
        let key = ByteBuffer(string: "k\(random.below(3))")
        switch random.below(8) {
        case 0, 1: all.remove(key, at: 0)
        case 2: all.put(key, ByteBuffer(string: "\(100 * random.below(9))"))
        case 3: all.expire(key, at: 1_000 + random.below(9), now: 0)
        default: all.add(1 + Int64(random.below(5)), to: key, at: 0)
        }
    }

    @Test(arguments: TestSize.choose(short: UInt64(0)..<12, long: 0..<3_000))
    func replayingComesToTheSameAsJoiningSiblings(seed: UInt64) throws {
        var random = SeededRandom(seed: seed)
        var regions = try [a, b, c].map { try Region($0, Self.first()) }
        // Earlier states too, as messages that are late or repeated.
        var sent = regions
        var replays = 0
        for counter in UInt64(2)...80 {
            let index = Int(random.below(3))
            let local = regions[index]
            var all = local.journal.all
            guard random.chance(1, in: 2) else {
                for _ in 0...random.below(2) { Self.change(&all, &random) }
                try regions[index].write(all, seen: VersionVector(), at: counter)
                sent.append(regions[index])
                continue
            }
            let remote = try #require(sent.suffix(6).randomElement(using: &random))
            if case .entries(let entries) = remote.stored.entries(missingIn: local.context) {
                let isRead = all.join(entries: entries)
                #expect(isRead)
                if entries.readableBytes > 0 { replays += 1 }
            } else {
                all.join(whole: try #require(Collection(remote.stored)))
            }
            try regions[index].write(all, seen: remote.context, at: counter)
            let expected = try Self.joined([local.stored, remote.stored], regions[index].context)
            try #require(Self.fields(regions[index].journal.all) == expected, "after write \(counter)")
        }
        #expect(replays > 0)
    }

    @Test func anIncrementBesideARemovalCountsOnlyItself() throws {
        let key = ByteBuffer(string: "n")
        var left = try Region(a, Self.first())
        var all = left.journal.all
        all.add(5, to: key, at: 0)
        try left.write(all, seen: VersionVector(), at: 2)
        var right = try Region(b, Self.first())
        right.stored = left.stored
        right.context = left.context
        right.journal = left.journal
        all = right.journal.all
        all.remove(key, at: 0)
        try right.write(all, seen: VersionVector(), at: 3)
        all = left.journal.all
        all.add(1, to: key, at: 0)
        try left.write(all, seen: VersionVector(), at: 4)

        guard case .entries(let entries) = right.stored.entries(missingIn: left.context) else {
            Issue.record("the removal cannot be replayed")
            return
        }
        #expect(
            entries.readableBytesView.map { hexadecimal(UInt64($0)).suffix(2) }.joined()
                == "000000000000000b0300000000000000032a0201016e00000000000000020f010001000000000000000a020a020a0101000000000000000a0200016e"
        )
        all = left.journal.all
        let isRead = all.join(entries: entries)
        #expect(isRead)
        #expect(all.value(of: key, at: 0) == ByteBuffer(string: "1"))
    }

    @Test func anEntryWaitsForTheWritesThatItsWriterHadSeen() throws {
        var region = try Region(a, Self.first())
        let start = region.context
        try region.write(region.journal.all, seen: vector((c, 7)), at: 8)
        #expect(region.stored.entries(missingIn: start) == .earlierWrites)
        #expect(region.stored.entries(missingIn: vector((c, 7))) == .everything)
        #expect(region.stored.entries(missingIn: region.context) == .entries(ByteBuffer()))
    }
}
