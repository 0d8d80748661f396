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

        mutating func write(at counter: UInt64, _ change: (inout Collection) -> Void) throws {
            var all = self.journal.all
            change(&all)
            try self.write(all, seen: VersionVector(), at: counter)
        }

        /// Returns whether any entries were replayed.
        @discardableResult
        mutating func receive(_ remote: Region, at counter: UInt64) throws -> Bool {
            var all = self.journal.all
            var hasReplayed = false
            if case .entries(let entries) = remote.stored.entries(missingIn: self.context) {
                let isRead = all.join(entries: entries)
                #expect(isRead)
                hasReplayed = entries.readableBytes > 0
            } else {
                all.join(whole: try #require(Collection(remote.stored)))
            }
            try self.write(all, seen: remote.context, at: counter)
            return hasReplayed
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
            // The rivals may differ, because a base is stored either as a rival or within a number.
            let writer = all.writes(of: key).last?.dot
            fields.append("\(String(buffer: key))=\(String(buffer: value)) \(all.end(of: key) ?? 0) \(writer as Dot?)")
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

    private static func change(_ all: inout Collection, _ random: inout SeededRandom, keys: UInt64 = 3) {
        let key = ByteBuffer(string: "a long common prefix \(random.below(keys))")
        switch random.below(8) {
        case 0, 1: all.remove(key, at: 0)
        case 2: all.put(key, ByteBuffer(string: "\(100 * random.below(9))"))
        case 3: all.expire(key, at: 1_000 + random.below(9), now: 0)
        default: all.add(1 + Int64(random.below(5)), to: key, at: 0)
        }
    }

    @Test(
        arguments: TestSize.choose(short: Array(UInt64(0)..<8) + [26, 43, 103, 224, 322, 348], long: Array(0..<3_000)))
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
            if try regions[index].receive(remote, at: counter) { replays += 1 }
            let expected = try Self.joined([local.stored, remote.stored], regions[index].context)
            try #require(Self.fields(regions[index].journal.all) == expected, "after write \(counter)")
        }
        #expect(replays > 0)

        // Only the writes of clients are sent, so they must be enough to make the regions agree.
        let lastWrites = regions.compactMap { region in sent.last { $0.node == region.node } }
        for var region in regions {
            for (counter, remote) in zip(UInt64(81)..., lastWrites.shuffled(using: &random)) {
                try region.receive(remote, at: counter)
            }
            let expected = try Self.joined(lastWrites.map(\.stored), region.context)
            #expect(Self.fields(region.journal.all) == expected)
        }
    }

    @Test func aRemovalDoesNotAffectAValueThatItHasNotSeen() throws {
        let key = ByteBuffer(string: "n")
        var left = try Region(a, Self.first())
        var right = try Region(b, Self.first())
        try left.write(at: 2) { $0.put(key, ByteBuffer(string: "300")) }
        try right.write(at: 3) { $0.put(key, ByteBuffer(string: "100")) }
        try left.write(at: 4) { $0.add(5, to: key, at: 0) }
        let sentByLeft = left
        try left.receive(right, at: 5)
        #expect(left.journal.all.value(of: key, at: 0) == ByteBuffer(string: "105"))

        try right.write(at: 6) { $0.remove(key, at: 0) }
        try left.receive(right, at: 7)
        try right.receive(sentByLeft, at: 8)
        #expect(left.journal.all.value(of: key, at: 0) == ByteBuffer(string: "305"))
        #expect(right.journal.all.value(of: key, at: 0) == ByteBuffer(string: "305"))
    }

    @Test func aBaseThatAnEarlierVersionMarkedAsRemovedStillHidesOlderValues() throws {
        // Written by a7b6916d. The field "n" has the rival 300, a later base that was removed, and an increment of 5.
        let digits = Array(
            "0103000000000000000a08000000000000000b07000000000000000c04030000070000000000000001046b6570740176000006"
                + "0000000000000002016e033330300202000000000000000004016e2001030000000000000003000000000000000b03010000"
                + "00000000000c040a030000")
        let bytes = stride(from: 0, to: digits.count, by: 2).compactMap {
            UInt8(String(digits[$0...$0 + 1]), radix: 16)
        }
        var all = try #require(Collection(Self.put(ByteBuffer(bytes: bytes), Dot(node: a, counter: 9))))
        for _ in 0..<3 {
            #expect(all.value(of: ByteBuffer(string: "n"), at: 0) == ByteBuffer(string: "5"))
            all.join(whole: try #require(Collection(Self.first())))
        }
    }

    @Test(arguments: seeds)
    func joiningALargerCollectionWholeFindsEveryDifference(seed: UInt64) throws {
        var random = SeededRandom(seed: seed)
        var regions = try [a, b].map { try Region($0, Self.first()) }
        for round in UInt64(1)...4 {
            for index in regions.indices {
                try regions[index].write(at: 4 * round + UInt64(index)) { all in
                    for _ in 0..<100 { Self.change(&all, &random, keys: 150) }
                }
            }
            let sent = regions
            for index in regions.indices {
                var all = sent[index].journal.all
                all.join(whole: sent[1 - index].journal.all)
                try regions[index].write(all, seen: sent[1 - index].context, at: 4 * round + 2)
                let expected = try Self.joined(sent.map(\.stored), regions[index].context)
                #expect(Self.fields(regions[index].journal.all) == expected)
            }
        }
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
