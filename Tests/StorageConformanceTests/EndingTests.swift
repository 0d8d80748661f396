import GyreBase
import GyreCausality
import GyreLevelDB
import GyreStorage
import NIOCore
import TestSize
import Testing

extension Store {
    func ask(_ range: EndingRange) throws -> ObjectPage {
        guard case .listed(let page) = try self.commit([.endings(self.tag(), range)])[0] else { return ObjectPage() }
        return page
    }

    func tombstones() throws -> [ObjectName] {
        try self.ask(.tombstones(from: Token(rawValue: 0), countMax: 1_000)).entries.map(\.name)
    }

    func expired(before milliseconds: UInt64) throws -> [ObjectName] {
        try self.ask(.expired(before: WallTime(milliseconds: milliseconds), countMax: 1_000)).entries.map(\.name)
    }
}

@Suite("What is dead or will be, on both engines")
struct EndingTests {
    @Test(arguments: EngineKind.allCases)
    func tombstonesAreListedInStorageOrderFromATokenOn(_ kind: EngineKind) throws {
        let store = try Store(kind)
        let names = try (1...9).map { try Sample.name("k\($0)") }.sorted()
        for (place, name) in names.enumerated() {
            _ = try store.put(name, Sample.version(UInt64(place) + 1))
        }
        #expect(try store.tombstones() == [])
        for name in names.dropFirst(2) { _ = try store.delete(name, .overwrite) }
        #expect(try store.tombstones() == Array(names[2...]))
        let page = try store.ask(.tombstones(from: names[3].token, countMax: 2))
        #expect(page.entries.map(\.name) == Array(names[3...4]) && !page.isComplete)
        let rest = try store.ask(.tombstones(from: names[3].token, after: names[4], countMax: 4))
        #expect(rest.entries.map(\.name) == Array(names[5...]) && rest.isComplete)
        guard case .digest(let digest) = try store.commit([.read(store.tag(), names[3], .digest)])[0] else { return }
        #expect(page.entries[0].digest == digest && Siblings.versionCount(of: page.entries[0].record) == 0)
        _ = try store.put(names[5], Sample.version(20))
        _ = try store.commit([.remove(store.tag(), [(names[3], digest)])])
        #expect(try store.tombstones() == [names[2], names[4]] + names[6...])
    }

    @Test(arguments: EngineKind.allCases)
    func aLookForCountsSaysWhatEndsNext(_ kind: EngineKind) throws {
        let store = try Store(kind)
        let names = try ["a", "b", "c"].map { try Sample.name($0) }
        for (place, name) in names.enumerated() {
            _ = try store.put(name, Sample.version(UInt64(place) + 1, expiry: 7_000 + 1_000 * UInt64(place)))
        }
        func look(from: UInt64, before: UInt64, countMax: Int = 10) throws -> ObjectPage {
            let place = EndingPlace(Ending(rawValue: from))
            return try store.ask(.passed(from: place, before: WallTime(milliseconds: before), countMax: countMax))
        }
        var page = try look(from: 7_001, before: 8_000)
        #expect(page.entries.map(\.name) == [names[1]] && page.isComplete && page.nextEnding?.ending.rawValue == 9_000)
        guard case .digest(let digest) = try store.commit([.read(store.tag(), names[1], .digest)])[0] else { return }
        #expect(page.entries.first?.digest == digest)
        page = try look(from: 1, before: 9_000, countMax: 1)
        #expect(!page.isComplete && page.nextEnding == EndingPlace(Ending(rawValue: 8_000), names[1]))
        page = try look(from: 1, before: 9_000)
        #expect(page.entries.map(\.name) == names && page.isComplete && page.nextEnding == nil)
    }

    @Test(arguments: EngineKind.allCases)
    func whatExpiresIsListedByItsEarliestExpiry(_ kind: EngineKind) throws {
        let store = try Store(kind)
        let (a, b, c) = (try Sample.name("a"), try Sample.name("b"), try Sample.name("c"))
        _ = try store.put(a, Sample.version(1, expiry: 9_000))
        _ = try store.put(b, Sample.version(2, expiry: 7_000))
        _ = try store.put(c, Sample.version(3))
        _ = try store.put(c, Sample.version(4, expiry: 8_000), .blind)
        #expect(try store.expired(before: 6_999) == [])
        #expect(try store.expired(before: 7_000) == [b])
        #expect(try store.expired(before: .max) == [b, c, a])
        _ = try store.put(b, Sample.version(5, expiry: 5_000), .blind)
        _ = try store.put(a, Sample.version(6))
        #expect(try store.expired(before: .max) == [b, c])
        for name in [b, c] {
            _ = try store.commit([.collect(store.tag(), name, expiredBefore: WallTime(milliseconds: 8_000))])
        }
        #expect(try store.expired(before: .max) == [])
        #expect(try store.tombstones() == [b], "one lives on by a version without expiry")
        // Sooner than all that was there before.
        _ = try store.put(a, Sample.version(7, expiry: 2_000))
        #expect(try store.expired(before: 2_000) == [a])
    }

    @Test(arguments: EngineKind.allCases)
    func aQuestionSeesTheWritesBeforeItAndNoneAfter(_ kind: EngineKind) throws {
        let store = try Store(kind)
        let (a, b) = (try Sample.name("a"), try Sample.name("b"))
        _ = try store.put(a, Sample.version(1))
        _ = try store.put(b, Sample.version(2))
        let all = EndingRange.tombstones(from: Token(rawValue: 0), countMax: 10)
        let outcomes = try store.commit([
            .update(store.tag(), a, .delete(seen: .overwrite)), .endings(store.tag(), all),
            .update(store.tag(), b, .delete(seen: .overwrite)), .endings(store.tag(), all),
        ])
        let counts = outcomes.compactMap { if case .listed(let page) = $0 { page.entries.count } else { nil } }
        #expect(counts == [1, 2])
    }

    @Test func whatIsShownIsSyncedWithEveryDurability() throws {
        for durability in Durability.allCases {
            var options = LevelDBOptions()
            options.durability = durability
            let directory = TemporaryDirectory()
            let engine = try LevelDBEngine(path: directory.path, owner: Store.owner, options: options)
            var writer = try CommitWriter(engine)
            var replies: [StorageReply] = []
            let name = try Sample.name("k")
            let tag = StorageTag(rawValue: 1)
            let changes: [StorageRequest] = [
                .update(tag, name, .put(Sample.version(1), seen: .blind, ifAbsent: false)),
                .update(tag, name, .delete(seen: .overwrite)),
            ]
            #expect(try writer.commit(changes, from: 0, into: &replies) == 2)
            let before = writer.needsSync
            let question = StorageRequest.endings(tag, .tombstones(from: Token(rawValue: 0), countMax: 10))
            _ = try writer.commit([question], from: 0, into: &replies)
            let after = writer.needsSync
            #expect(before == (durability != .always) && !after)
            guard case .listed(let page)? = replies.last?.outcome else { return }
            #expect(page.entries.map(\.name) == [name])
        }
    }

    @Test(arguments: TestSize.choose(short: UInt64(0)..<2, long: 0..<6))
    func bothEnginesAnswerAlikeWhateverHappened(seed: UInt64) throws {
        var random = SeededRandom(seed: seed)
        let stores = try EngineKind.allCases.map { try Store($0) }
        let names = try (0..<24).map { try Sample.name("k\($0)") }
        var counter: UInt64 = 0
        var shown = 0
        for step in 0..<300 {
            let requests = (0..<1 + random.below(6)).map { _ in
                counter += 1
                return Self.request(names[Int(random.below(24))], names, counter, &random)
            }
            let facts = try stores.map { store in try store.commit(requests).map(\.facts) }
            for (one, other) in zip(facts[0], facts[1]) { #expect(one == other, "step \(step)") }
            for case .endings(_, let range) in requests {
                shown += try stores[0].ask(range).entries.count
            }
            if random.below(40) == 0 { for store in stores { try store.reopen() } }
        }
        #expect(shown > 300, "the questions had answers")
    }

    private static func request(
        _ name: ObjectName, _ names: [ObjectName], _ counter: UInt64, _ random: inout SeededRandom
    ) -> StorageRequest {
        let tag = StorageTag(rawValue: counter)
        let moment = WallTime(milliseconds: random.below(100))
        let expiry = random.below(3) == 0 ? nil : random.below(100)
        let seen: Seen = random.below(3) == 0 ? .blind : .overwrite
        switch random.below(12) {
        case 0...3:
            return .update(tag, name, .put(Sample.version(counter, expiry: expiry), seen: seen, ifAbsent: false))
        case 4, 5: return .update(tag, name, .delete(seen: .overwrite))
        case 6:
            let version = Sample.version(counter, node: Sample.b, expiry: expiry)
            return .merge(tag, name, record: Sample.record(version))
        case 7: return .collect(tag, name, expiredBefore: moment)
        case 8:
            // What was deleted without a version of another node leaves the same record.
            var gone = Siblings()
            gone.put(Sample.version(counter), seen: .blind)
            gone.delete(seen: .overwrite)
            return .remove(tag, [(name, RecordDigest(of: gone.encoded, name: name))])
        case 9: return .endings(tag, .expired(before: moment, countMax: 1 + Int(random.below(8))))
        default:
            let after = random.below(2) == 0 ? nil : names[Int(random.below(24))]
            let from = names[Int(random.below(24))].token
            return .endings(tag, .tombstones(from: from, after: after, countMax: 1 + Int(random.below(8))))
        }
    }
}
