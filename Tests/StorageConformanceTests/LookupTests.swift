import Foundation
import GyreBase
import GyreCausality
import GyreStorage
import NIOCore
import Testing

@testable import GyreLevelDB

/// A store that has outgrown its caches.
struct LookupTests {
    @Test func lookupsAreUnderWayTogether() {
        let (lookups, all) = (Lookups(), DispatchGroup())
        for count in [1, 5, Lookups.widthMax, 2] {
            for _ in 0..<count { all.enter() }
            let found = lookups.map(Array(0..<count)[...]) { number in
                all.leave()
                return all.wait(timeout: .now() + 30) == .success ? number : nil
            }
            #expect(found == Array(0..<count))
        }
    }

    @Test(arguments: [EngineKind.levelDB, .valueFiles], [0, 20_000])
    func writesOnASlowDiskAreDecidedAsOneByOne(kind: EngineKind, cacheBytes: Int) throws {
        var (random, options) = (SeededRandom(seed: 1), LevelDBOptions())
        (options.recordCacheBytes, options.writeBufferBytes) = (cacheBytes, 64 << 10)
        let (disk, memory) = (try Store(kind, options: options), try Store(.memory))
        for _ in 0..<20 {
            let requests = try (0..<100).map { _ -> StorageRequest in
                let (tag, name) = (memory.tag(), try Sample.name("k\(random.below(150))"))
                let put = Update.put(Sample.version(tag.rawValue), seen: .blind, ifAbsent: false)
                return .update(tag, name, random.chance(1, in: 8) ? .delete(seen: .overwrite) : put)
            }
            for _ in 0..<64 { disk.engine?.lookupPace.note(nanoseconds: 1_000_000) }
            #expect(try disk.commit(requests).map(\.facts) == memory.commit(requests).map(\.facts))
        }
    }

    @Test func readsStartNoMerge() throws {
        let disk = try Store(.levelDB)
        // Each start writes a table into level 0, so that a lookup passes both.
        for table in 0..<2 {
            for key in 0..<50 { _ = try disk.put(Sample.name("\(table)/\(key)"), Sample.version(disk.tag().rawValue)) }
            try disk.reopen()
        }
        for key in 0..<5_000 { _ = try disk.read(Sample.name("0/\(key % 50)")) }
        usleep(300_000)
        #expect(disk.engine?.database.levelZeroTables == 2)
    }

    @Test func theCacheHoldsTheIndexesOfMoreThanTwentyTimesItsSize() {
        var options = LevelDBOptions()
        options.share(cacheBytes: 512 << 20)
        #expect(options.openFilesMax * options.tableBytes > 12 << 30 && options.recordCacheBytes == 128 << 20)
    }
}
