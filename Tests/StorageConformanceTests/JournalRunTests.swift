import GyreBase
import GyreCausality
import GyreStorage
import NIOCore
import TestSize
import Testing

@testable import GyreLevelDB

/// LevelDB keeps a journal in runs, and the engine in memory whole: nobody can tell.
struct JournalRunTests {
    private static func put(_ counter: UInt64, bytes: Int, after mark: JournalMark, seen: Seen = .overwrite) -> Update {
        let version = Version(
            dot: Dot(node: Sample.a, counter: counter), time: HybridTime(rawValue: counter), expiry: nil,
            metadata: Collection.Kind.list.metadata.appending(to: mark),
            value: ByteBuffer(repeating: UInt8(truncatingIfNeeded: counter), count: bytes))
        return .put(version, seen: seen, ifAbsent: false)
    }

    @Test(
        arguments: [EngineKind.levelDB, .valueFiles, .longWrites], TestSize.choose(short: UInt64(0)..<1, long: 0..<4))
    func coordinatorAndReplicaAgreeWithTheEngineInMemory(kind: EngineKind, seed: UInt64) throws {
        var random = SeededRandom(seed: seed)
        let (twin, store, replica, name) = (try Store(.memory), try Store(kind), try Store(kind), try Sample.name("q"))
        var (counter, marks, wasBehind) = (UInt64(0), [JournalMark.start], false)
        for round in 0..<60 {
            var (requests, outcomes) = ([StorageRequest](), [StorageOutcome]())
            for _ in 0...random.below(6) {
                counter += 1
                let bytes = [10, 10, 700, 700, 3_000, 20_000][Int(random.below(6))]
                let update: Update =
                    switch random.below(30) {
                    case 0: .delete(seen: .overwrite)
                    case 1: Self.put(counter, bytes: bytes, after: .start)
                    case 2: Self.put(counter, bytes: bytes, after: .start, seen: .blind)
                    case 3: Self.put(counter, bytes: bytes, after: marks[marks.count / 2])
                    default: Self.put(counter, bytes: bytes, after: marks[marks.count - 1])
                    }
                requests.append(.update(store.tag(), name, update))
                outcomes += try twin.commit(requests.suffix(1))
                let versions = try twin.siblings(name)?.versions ?? []
                marks.append(versions.count == 1 ? versions[0].journal ?? .start : .start)
            }
            #expect(try store.commit(requests).map(\.facts) == outcomes.map(\.facts))
            if round % 16 == 0 { try store.reopen() }
            let reads = ([ReadDepth.record] + marks.suffix(8).map { .tail(after: $0) }).map {
                StorageRequest.read(store.tag(), name, $0)
            }
            #expect(try store.commit(reads).map(\.facts) == twin.commit(reads).map(\.facts))
            // The replica misses some, but not the last, and gets others twice.
            var told: [ByteBuffer] = []
            for case .updated(let record, _, _, _) in outcomes { told.append(record) }
            let merges = (told.filter { _ in random.chance(7, in: 8) } + told.suffix(1)).map {
                StorageRequest.merge(store.tag(), name, record: $0)
            }
            if case .behind = try replica.commit(merges).last?.refusal, let all = try twin.siblings(name) {
                wasBehind = true
                _ = try replica.merge(name, all.encoded)
            }
            #expect(try replica.read(name).facts == twin.read(name).facts)
        }
        #expect(wasBehind)
        _ = try store.delete(name, .overwrite)
        #expect(try store.engine?.runs(of: name, from: 0, to: .max).count == 0)
        for file in 1...UInt64(6) where kind == .levelDB { #expect(try store.engine?.places(inFile: file) == []) }
    }

    @Test(arguments: [EngineKind.memory, .levelDB, .longWrites], [false, true])
    func aRetiredJournalReachesItsReplicaAndTheRound(kind: EngineKind, asTail: Bool) throws {
        let (store, replica, name) = (try Store(kind), try Store(kind), try Sample.name("q"))
        let expiry = WallTime(milliseconds: 9)
        let version = Version(
            dot: Dot(node: Sample.a, counter: 1), time: .zero, expiry: expiry,
            metadata: Collection.Kind.list.metadata.appending(to: .start),
            value: ByteBuffer(repeating: 7, count: 30_000))
        _ = try store.commit([
            .update(store.tag(), name, .put(version, seen: .overwrite, ifAbsent: false, byRules: true))
        ])
        let living = try #require(try store.siblings(name))
        _ = try replica.merge(name, living.encoded)
        _ = try store.commit([.collect(store.tag(), name, expiredBefore: expiry, retires: true)])
        let retired = try #require(try store.siblings(name))
        #expect(retired.isDroppable && retired.versions.map(\.value) == living.versions.map(\.value))
        _ = try replica.merge(name, (asTail ? retired.withoutValues() : retired).encoded)
        _ = try store.merge(name, living.encoded)
        for one in [store, replica] {
            try one.reopen()
            #expect(try one.siblings(name) == retired)
            guard
                case .listed(let page) = try one.commit([
                    .endings(one.tag(), .tombstones(from: Token(rawValue: 0), countMax: 9))
                ]).first
            else { return #expect(Bool(false)) }
            #expect(page.entries.map(\.isLive) == [false])
        }
    }

    /// Stores a string of 30,000 sevens as a journal.
    private static func putString(in store: Store, _ name: ObjectName, byRules: Bool) throws {
        let version = Version(
            dot: Dot(node: Sample.a, counter: 1), time: .zero, expiry: nil,
            metadata: VersionMetadata.none.appending(to: .start), value: ByteBuffer(repeating: 7, count: 30_000))
        _ = try store.commit([
            .update(store.tag(), name, .put(version, seen: .overwrite, ifAbsent: false, byRules: byRules))
        ])
    }

    @Test(arguments: [EngineKind.memory, .levelDB, .longWrites], [false, true])
    func anIncrementKeepsAllOfAStringJournal(kind: EngineKind, byRules: Bool) throws {
        let store = try Store(kind)
        let name = try Sample.name("k")
        try Self.putString(in: store, name, byRules: byRules)
        let increment = Version(
            dot: Dot(node: Sample.a, counter: 2), time: .zero, expiry: nil, metadata: Counter.adding(1),
            value: ByteBuffer(string: "1"))
        _ = try store.commit([
            .update(store.tag(), name, .put(increment, seen: .overwrite, ifAbsent: false, byRules: byRules))
        ])
        let stored = try #require(try store.siblings(name))
        #expect(!stored.hasJournal && stored.versions.map(\.value) == [ByteBuffer(repeating: 7, count: 30_000)])
    }

    @Test func theTailOfAStringHasTheFootprintOfTheWhole() throws {
        let store = try Store(.memory)
        let name = try Sample.name("k")
        try Self.putString(in: store, name, byRules: true)
        let whole = try #require(try store.siblings(name))
        let sizes = try [whole, whole.withoutValues()].map { siblings in
            let body = siblings.encoded
            var writer = ByteWriter()
            writer.writeInteger(RecordFormat.version)
            writer.writeInteger(RecordDigest(of: body, name: name).rawValue)
            writer.writeImmutableBuffer(body)
            guard case .present(let record) = RecordFormat.read(writer.finish(), name: name) else {
                throw DecodeError.truncated
            }
            return Footprint(record).bytes
        }
        #expect(sizes[0] > 30_000 && sizes[0] == sizes[1])
    }

    @Test func aLongStringMayHaveSmallSiblings() throws {
        let store = try Store(.memory)
        let name = try Sample.name("k")
        #expect(try store.put(name, Sample.version(1, "small"), .blind).isUpdated)
        #expect(try store.put(name, Sample.version(2, String(repeating: "x", count: 10 << 20)), .blind).isUpdated)
        let refused = try store.put(name, Sample.version(3, String(repeating: "x", count: 1 << 20)), .blind)
        #expect(refused.refusal == .recordTooLarge(limit: 11 << 20))
    }

    @Test(arguments: [EngineKind.levelDB, .longWrites], [false, true])
    func aSpoiltRunIsCorruptUntilItIsHealedOrRemoved(kind: EngineKind, heals: Bool) throws {
        let (store, name) = (try Store(kind), try Sample.name("apple"))
        _ = try store.commit([.update(store.tag(), name, Self.put(1, bytes: 5_000, after: .start))])
        let sound = try #require(try store.siblings(name))
        let key = StorageKey.run(of: name, end: sound.versions[0].value.readableBytes)
        #expect(
            key.readableBytesView.map { hexadecimal(UInt64($0)).suffix(2) }.joined()
                == "0600053f91eb67a490d6520563617274736170706c650000139b", "the bytes are frozen")
        store.close()
        try RawStore.change(store.path) { raw in
            var value = try required(raw.get(key))
            value.setInteger(7 as UInt8, at: 100)
            raw.put(key, value)
        }
        try store.reopen()
        #expect(try store.read(name).refusal == .corrupt)
        var scrub = ObjectRange(first: name.token, last: name.token)
        scrub.isOrdered = true
        let listed = try store.commit([.list(store.tag(), scrub)])[0]
        #expect(listed.facts == [name, RecordDigest?.none, ByteBuffer()] as [AnyHashable])
        _ = try heals ? [store.heal(name, sound.encoded)] : store.commit([.remove(store.tag(), [(name, nil)])])
        #expect(try store.siblings(name) == (heals ? sound : nil))
        #expect(try store.engine?.runs(of: name, from: 0, to: .max).count == (heals ? 1 : 0))
    }
}
