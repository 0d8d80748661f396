import Foundation
import GyreBase
import GyreCausality
import GyreStorage
import NIOCore
import Synchronization
import Testing

@testable import GyreLevelDB

@Suite("Space on the disk")
struct SpaceTests {
    private let directory = TemporaryDirectory()
    private let value = ByteBuffer(repeating: 7, count: 100_000)

    private func open(_ change: (inout LevelDBOptions) -> Void = { _ in }) throws -> LevelDBEngine {
        try FileManager.default.createDirectory(atPath: self.directory.path, withIntermediateDirectories: true)
        var options = LevelDBOptions()
        options.durability = .none
        change(&options)
        return try LevelDBEngine(path: self.directory.path + "/store", owner: Store.owner, options: options)
    }

    private func commit(_ requests: [StorageRequest], _ writer: inout CommitWriter) throws {
        var replies: [StorageReply] = []
        var start = 0
        while start < requests.count { start = try writer.commit(requests, from: start, into: &replies) }
    }

    private func put(_ number: UInt64, _ value: ByteBuffer) throws -> StorageRequest {
        let version = Version(
            dot: Dot(node: Sample.a, counter: number), time: .zero, expiry: nil, metadata: .none, value: value)
        return .update(
            StorageTag(rawValue: number), try Sample.name("k\(number)"), .put(version, seen: .blind, ifAbsent: false))
    }

    @Test(arguments: [false, true])
    func ofWhatWasDeletedIsGivenBackWithoutFurtherWrites(inFiles: Bool) throws {
        let count: UInt64 = 400
        do {
            let engine = try self.open { if !inFiles { $0.storeBytesMax = .max } }
            var writer = try CommitWriter(engine)
            try self.commit(try (1...count).map { try self.put($0, self.value) }, &writer)
            #expect(engine.figures.diskBytes > 38_000_000)
            let deletions = try (1...count).map {
                StorageRequest.update(StorageTag(rawValue: $0), try Sample.name("k\($0)"), .delete(seen: .overwrite))
            }
            try self.commit(deletions, &writer)
            try writer.end()
        }
        // Another life must know of it.
        let threads = try StorageThreads(try self.open(), onReplies: { _ in }, onFailure: { Issue.record("\($0)") })
        let deadline = Date(timeIntervalSinceNow: 30)
        while threads.engine.figures.diskBytes > 3_000_000, Date() < deadline { usleep(100_000) }
        #expect(threads.engine.figures.diskBytes <= 3_000_000)
        threads.close()
        #expect(threads.engine.figures.tombstones == count)
    }

    @Test(arguments: [false, true])
    func liveBytesFollowEveryKindOfChange(inFiles: Bool) throws {
        let engine = try self.open { $0.storeBytesMax = inFiles ? 100 : .max }
        var writer = try CommitWriter(engine)
        var random = SeededRandom(seed: 3)
        let tag = StorageTag(rawValue: 1)
        let other = NodeID(rawValue: 9)
        var counter: UInt64 = 0
        for _ in 0..<600 {
            counter += 1
            let name = try Sample.name("k\(random.below(20))")
            let text = String(repeating: "x", count: Int(random.below(200)))
            let version = Sample.version(counter, text, expiry: random.below(2) == 0 ? nil : random.below(50))
            let record = Sample.record(version)
            let request: StorageRequest =
                switch random.below(6) {
                case 0: .update(tag, name, .delete(seen: .overwrite))
                case 1: .collect(tag, name, expiredBefore: WallTime(milliseconds: random.below(50)))
                case 2: .hint(tag, .keep(target: other, name, record: record, at: .init(milliseconds: 1)))
                case 3: .hint(tag, .drop(target: other, name, digest: RecordDigest(of: record, name: name)))
                default: .update(tag, name, .put(version, seen: .overwrite, ifAbsent: false))
                }
            try self.commit([request], &writer)
        }
        var stored: Int64 = 0
        let isIntact = try engine.scan(from: ByteBuffer(bytes: [StorageTable.objects.rawValue])) { key, value in
            stored += Int64(key.count + value.count)
            return .next
        }
        #expect(isIntact && stored > 0 && engine.counters.liveBytes.load(ordering: .relaxed) == stored)
    }

    @Test func deletedEntriesThatSlowAListingAreCompacted() throws {
        let engine = try self.open()
        var writer = try CommitWriter(engine)
        let small = ByteBuffer(string: "v")
        try self.commit(try (1...50_000).map { try self.put($0, small) }, &writer)
        engine.database.flush()
        var everything = ObjectRange([Token(rawValue: 0)...Token(rawValue: .max)])
        everything.shape = .digests
        everything.countMax = 50_000
        everything.bytesMax = 1 << 30
        let stored = try #require(try engine.list(everything)).entries
        try #require(stored.count == 50_000)
        try self.commit([.remove(StorageTag(rawValue: 1), stored.map { ($0.name, $0.digest) })], &writer)

        everything.shape = .heads
        #expect(try engine.list(everything)?.entries.isEmpty == true)
        #expect(engine.takeDeletedRange() != nil)
        _ = try engine.list(everything)
        var space = SpaceState(engine)
        _ = space.step()
        #expect(engine.database.tableBytes < 100_000)
    }

    @Test func aFullDiskGetsEvenALittleGarbageBackWhereTheMergeFits() {
        typealias Rule = SpaceState.Rule
        let large = DiskRoom(freeBytes: 300 << 20, sizeBytes: 100 << 30)
        #expect(Rule.isDue(tables: 99 << 30, live: 98 << 30, onFull: large))
        #expect(!Rule.isDue(tables: 99 << 30, live: 99 << 30, onFull: large))
        #expect(Rule.hasRoom(on: large, live: 98 << 30))
        let small = DiskRoom(freeBytes: 5 << 20, sizeBytes: 130 << 20)
        #expect(!Rule.hasRoom(on: small, live: 80 << 20))
        #expect(Rule.hasRoom(on: small, live: 1 << 20))
    }

    @Test func aRoundIsDueWhenMuchIsGarbageAndNotAgainForWhatCannotBeWon() {
        typealias Rule = SpaceState.Rule
        let unit: Int64 = 1 << 20
        // MiB of tables and what lives of them.
        let cases: [(tables: Int64, live: Int64, isDue: Bool)] = [
            (0, 0, false), (7, 0, false), (8, 0, true), (100, 76, false), (100, 75, true), (1_000, 800, false),
            (10, 200, false),
        ]
        for (tables, live, isDue) in cases {
            #expect(Rule.isDue(tables: tables * unit, live: live * unit) == isDue, "\(tables) \(live)")
        }
        for (tables, live) in [(100, 0), (100, 60), (50, 90)] as [(Int64, Int64)] {
            let after = Rule.live(live * unit, tables: tables * unit, made: 0, memory: 16 * unit)
            #expect(!Rule.isDue(tables: tables * unit, live: after))
        }
        // What became garbage meanwhile is not forgotten.
        let after = Rule.live(10 * unit, tables: 100 * unit, made: 60 * unit, memory: 16 * unit)
        #expect(Rule.isDue(tables: 100 * unit, live: after))
    }
}
