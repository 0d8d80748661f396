import Foundation
import GyreBase
import GyreCausality
import GyreStorage
import NIOCore
import Synchronization
import TestSize
import Testing

@testable import GyreLevelDB

@Suite("Absent keys in the record cache")
struct AbsentKeyTests {
    private static func options(cacheBytes: Int) -> LevelDBOptions {
        var options = LevelDBOptions()
        options.recordCacheBytes = cacheBytes
        options.largeCacheBytes = 4 << 20
        options.durability = .none
        return options
    }

    /// A read as the server does it: from the cache if possible, and otherwise on the reader's path.
    private static func read(_ name: ObjectName, _ engine: LevelDBEngine) throws -> StorageOutcome {
        if let outcome = engine.cachedOutcome(name, .record)?.outcome { return outcome }
        var scratch = ByteBuffer()
        return try #require(try engine.readThrough(name, .record, scratch: &scratch))
    }

    /// One value in four is too long for the slab, so the cache learns of it only when its commit ends.
    private static func version(_ counter: UInt64, _ random: inout SeededRandom) -> Version {
        Sample.version(counter, String(repeating: "v", count: random.below(4) == 0 ? 17_000 : 20))
    }

    @Test(arguments: [ReadDepth.digest, .record, .tail(after: .start)])
    func theCacheAnswersTheSecondLookupUntilTheKeyIsWritten(_ depth: ReadDepth) throws {
        let store = try Store(.levelDB)
        let engine = try #require(store.engine)
        let name = try Sample.name("key")
        #expect(engine.cachedOutcome(name, depth) == nil)
        #expect(try Self.read(name, engine).isAbsent)
        #expect(engine.cachedOutcome(name, depth)?.outcome.isAbsent == true)
        #expect(engine.cacheFigures.hits == 1 && engine.cacheFigures.misses == 1)
        _ = try store.put(name, Sample.version(1))
        #expect(engine.cachedOutcome(name, depth)?.outcome.isAbsent == false)
    }

    @Test func aLookupThatAWriteHasOvertakenIsNotRemembered() throws {
        let cache = RecordCache(bytesMax: 1 << 20)
        let name = try Sample.name("key")
        guard case .missed(let ticket?) = cache.look(name, .digest) else {
            Issue.record("no ticket for a key that is not being written")
            return
        }
        // This is all that the cache learns of a record that it does not keep.
        cache.forget(name)
        cache.endCommit()
        cache.addAbsent(name, ticket)
        #expect(cache.outcome(name, .digest) == nil)
    }

    @Test func aScanOfMissingKeysEvictsNeitherRecordsNorAbsentKeysThatAreInUse() throws {
        let store = try Store(.levelDB, options: Self.options(cacheBytes: 256 << 10))
        let engine = try #require(store.engine)
        let stored = try (0..<200).map { try Sample.name("stored \($0)") }
        for name in stored { _ = try store.put(name, Sample.version(1)) }
        let polled = try Sample.name("polled")
        _ = try Self.read(polled, engine)
        let missing = try (0..<4_000).map { try Sample.name("missing \($0)") }
        for name in missing {
            try #require(engine.cachedOutcome(polled, .digest) != nil)
            _ = try Self.read(name, engine)
        }
        #expect(stored.allSatisfy { engine.cachedOutcome($0, .record) != nil })
        let remembered = missing.count { engine.cachedOutcome($0, .record) != nil }
        #expect((1...100).contains(remembered), "8 KiB hold fewer than 100 names")
    }

    @Test(arguments: [0, 128 << 10, 24 << 20])
    func readsAndWritesAgreeWithAStoreWithoutACache(cacheBytes: Int) throws {
        var random = SeededRandom(seed: 1)
        let store = try Store(.levelDB, options: Self.options(cacheBytes: cacheBytes))
        let reference = try Store(.memory)
        let engine = try #require(store.engine)
        let names = try (0..<12).map { try Sample.name("key \($0)") }
        var counter: UInt64 = 0
        var absentReads = 0
        for step in 0..<TestSize.choose(short: 150, long: 5_000) {
            var requests: [StorageRequest] = []
            for _ in 0...random.below(4) {
                counter += 1
                let tag = StorageTag(rawValue: counter)
                let name = names[Int(random.below(12))]
                let version = Self.version(counter, &random)
                switch random.below(8) {
                case 0: requests.append(.update(tag, name, .put(version, seen: .overwrite, ifAbsent: true)))
                case 1: requests.append(.merge(tag, name, record: Sample.record(version)))
                case 2: requests.append(.heal(tag, name, record: Sample.record(version)))
                case 3: requests.append(.update(tag, name, .delete(seen: .overwrite)))
                default:
                    guard case .record(_, let digest) = try reference.read(name) else { continue }
                    requests.append(.remove(tag, [(name: name, digest: digest)]))
                }
            }
            #expect(try store.commit(requests).map(\.facts) == reference.commit(requests).map(\.facts), "step \(step)")
            for name in names {
                let expected = try reference.read(name)
                if expected.isAbsent { absentReads += 1 }
                #expect(try Self.read(name, engine).facts == expected.facts, "step \(step)")
            }
        }
        #expect(absentReads > 100)
    }

    /// Readers poll the key that the writer creates next, so their lookups race with its first write.
    @Test func aReaderNeverMissesAKeyWhoseWriteWasAcknowledged() throws {
        let store = try Store(.levelDB, options: Self.options(cacheBytes: 128 << 10))
        let engine = try #require(store.engine)
        let names = try (0..<TestSize.choose(short: 500, long: 20_000)).map { try Sample.name("key \($0)") }
        let next = Atomic<Int>(0)
        let absentReads = Atomic<Int>(0)
        let readers = (0..<2).map { _ in
            Thread {
                var scratch = ByteBuffer()
                while true {
                    let index = next.load(ordering: .acquiring)
                    guard index < names.count else { return }
                    let outcome = try? engine.readThrough(names[index], .digest, scratch: &scratch)
                    if case .absent? = outcome { absentReads.wrappingAdd(1, ordering: .relaxed) }
                }
            }
        }
        for thread in readers { thread.start() }
        while absentReads.load(ordering: .relaxed) == 0 { usleep(1_000) }
        var random = SeededRandom(seed: 2)
        var missed: [Int] = []
        for (index, name) in names.enumerated() {
            _ = try store.put(name, Self.version(1, &random))
            if try Self.read(name, engine).isAbsent { missed.append(index) }
            next.store(index + 1, ordering: .releasing)
        }
        for thread in readers { while !thread.isFinished { usleep(1_000) } }
        #expect(missed == [])
        #expect(try names.count { try Self.read($0, engine).isAbsent } == 0)
    }
}
