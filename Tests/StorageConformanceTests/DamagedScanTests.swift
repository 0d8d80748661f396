import Foundation
import GyreBase
import GyreCausality
import GyreStorage
import NIOCore
import Testing

@testable import GyreLevelDB

/// LevelDB's iterator skips a block with a wrong checksum, and returns the older entries that the block was hiding.
@Suite("Scans that meet a flipped bit")
struct DamagedScanTests {
    private let everything = ObjectRange(first: Token(rawValue: 0), last: Token(rawValue: .max))

    /// A store with small blocks, so that the damage is far from the records that it needs to open.
    private func makeStore(_ kind: EngineKind = .levelDB) throws -> Store {
        var options = LevelDBOptions()
        options.recordCacheBytes = 0
        options.blockBytes = 1 << 10
        return try Store(kind, options: options)
    }

    private func fill(_ store: Store, expiry: UInt64? = nil) throws -> [ObjectName] {
        let names = try (0..<300).map { try Sample.name("key-\($0)") }.sorted()
        let record = Sample.record(Sample.version(1, expiry: expiry))
        _ = try store.commit(names.map { .merge(store.tag(), $0, record: record) })
        return names
    }

    /// Flushes the memtable, and flips a bit of `token` in the new table. It occurs first in a record's key, then in an index.
    private func flipBit(in store: Store, at token: Token, isFirst: Bool) throws {
        try self.flipBit(
            in: store, at: Data(ByteBuffer(integer: token.rawValue).readableBytesView.suffix(5)), isFirst: isFirst)
    }

    private func flipBit(in store: Store, at pattern: Data, isFirst: Bool) throws {
        store.engine?.database.flush()
        store.close()
        let tables = try FileManager.default.contentsOfDirectory(atPath: store.path).filter { $0.hasSuffix(".ldb") }
        let file = URL(fileURLWithPath: store.path + "/" + (try #require(tables.max())))
        var bytes = try Data(contentsOf: file)
        var found = try #require(bytes.range(of: pattern))
        if !isFirst { found = try #require(bytes.range(of: pattern, in: found.upperBound..<bytes.endIndex)) }
        bytes[found.lowerBound] ^= 1
        try bytes.write(to: file)
        try store.reopen()
    }

    @Test(arguments: [true, false])
    func aListingDoesNotReviveDeletedKeys(isOrdered: Bool) throws {
        let store = try self.makeStore()
        let names = try self.fill(store)
        store.engine?.compact()
        let record = Sample.record(Sample.version(1))
        _ = try store.commit([.remove(store.tag(), names.map { ($0, RecordDigest(of: record, name: $0)) })])
        try self.flipBit(in: store, at: names[150].token, isFirst: true)
        var range = self.everything
        range.isOrdered = isOrdered
        #expect(try !store.figures().isDamaged)
        #expect(try store.commit([.list(store.tag(), range)])[0].refusal == .corrupt)
        #expect(try store.figures().isDamaged)
    }

    @Test func aListingOfHintsFails() throws {
        let store = try self.makeStore()
        let names = try (0..<300).map { try Sample.name("key-\($0)") }.sorted()
        let record = Sample.record(Sample.version(1))
        let now = WallTime(milliseconds: 1)
        _ = try store.commit(names.map { .hint(store.tag(), .keep(target: Sample.b, $0, record: record, at: now)) })
        try self.flipBit(in: store, at: names[150].token, isFirst: true)
        let list = HintRequest.list(target: Sample.b, after: nil, countMax: 1_000, bytesMax: .max)
        #expect(try store.commit([.hint(store.tag(), list)])[0].refusal == .corrupt)
    }

    @Test func aScanOfTheExpiryIndexFails() throws {
        let store = try self.makeStore()
        let names = try self.fill(store, expiry: 2_000)
        try self.flipBit(in: store, at: names[150].token, isFirst: false)
        let range = EndingRange.expired(from: nil, before: WallTime(milliseconds: 3_000), countMax: 1_000)
        #expect(try store.commit([.endings(store.tag(), range)])[0].refusal == .corrupt)
        #expect(try store.commit([.list(store.tag(), self.everything)])[0].refusal == nil)
    }

    @Test func theSweepKeepsAFileWhoseIndexIsDamaged() throws {
        let store = try self.makeStore(.valueFiles)
        let names = try self.fill(store)
        try self.flipBit(in: store, at: names[150].token, isFirst: false)
        for _ in 0..<3 { try store.engine?.sweepValues(mayWait: false) }
        #expect(try store.figures().isDamaged)
        #expect(try names.filter { try store.siblings($0) == nil }.isEmpty)
    }

    @Test func aDeletedRunIsNotReturnedButARewrittenOneIs() throws {
        let store = try self.makeStore()
        let name = try Sample.name("journal")
        func write(_ ends: [Int], _ text: String?) throws {
            var batch = try WriteBatch()
            for end in ends {
                let key = StorageKey.run(of: name, end: end)
                if let text { batch.put(key, ByteBuffer(string: text)) } else { batch.delete(key) }
            }
            try store.engine?.database.write(batch, isSynced: false)
        }
        try write(Array(1...600), "old")
        store.engine?.compact()
        try write(Array(1...600), nil)
        try write([300], "damaged")
        try self.flipBit(in: store, at: Data("damaged".utf8), isFirst: true)
        try write([300], "healed")
        let runs = try store.engine?.runs(of: name, from: 0, to: .max)
        #expect(runs?.map { String(buffer: $0.value) } == ["healed"])
        #expect(try store.figures().isDamaged)
    }
}
