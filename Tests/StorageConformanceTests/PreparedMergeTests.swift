import Foundation
import GyreBase
import GyreCausality
import GyreStorage
import NIOCore
import Testing

@testable import GyreLevelDB

/// Merges of committed transactions, which are answered without a sync although `durability` is `always`.
@Suite("Prepared merges")
struct PreparedMergeTests {
    private let directory = TemporaryDirectory()
    private let tag = StorageTag(rawValue: 1)

    private func open(_ name: String = "store") throws -> LevelDBEngine {
        try FileManager.default.createDirectory(atPath: self.directory.path, withIntermediateDirectories: true)
        var options = LevelDBOptions()
        options.logStepBytes = 64 << 10
        return try LevelDBEngine(path: self.directory.path + "/" + name, owner: Store.owner, options: options)
    }

    private func merge(_ key: String, _ kind: MergeKind, counter: UInt64 = 1, bytes: Int = 100) throws -> StorageRequest
    {
        var siblings = Siblings()
        for earlier in 1...counter {
            let version = Sample.version(earlier, String(repeating: "v", count: bytes))
            siblings.put(version, seen: .overwrite)
        }
        return .merge(self.tag, try Sample.name(key), record: siblings.encoded, kind: kind)
    }

    /// Commits the requests as one group, and returns whether the log is synced afterward.
    @discardableResult
    private func commit(_ requests: StorageRequest..., with writer: inout CommitWriter) throws -> Bool {
        var replies: [StorageReply] = []
        let end = try writer.commit(requests, from: 0, into: &replies)
        #expect(end == requests.count)
        return !writer.needsSync
    }

    @Test func areVisibleAtOnceAndSyncedWhenTheWriterEnds() throws {
        let engine = try self.open()
        var writer = try CommitWriter(engine)
        let isSynced = try self.commit(self.merge("a", .prepared), self.merge("b", .prepared), with: &writer)
        #expect(!isSynced)
        #expect(try !engine.read(Sample.name("a"), .digest).isAbsent)
        #expect(engine.keyCount == 2)
        try writer.end()
        let needsSync = writer.needsSync
        #expect(!needsSync)
    }

    @Test func areSyncedBeforeAnyOtherReplyEvenIfNothingChanges() throws {
        var writer = try CommitWriter(self.open())
        let others: [StorageRequest] = [
            try self.merge("0", .foreground),
            try self.merge("1", .background),
            .transactions(self.tag, TransactionChanges()),
            .lease(self.tag, ceiling: 1),
            .remove(self.tag, []),
        ]
        for (index, other) in others.enumerated() {
            let isSyncedAlone = try self.commit(self.merge("\(index)", .prepared), with: &writer)
            let isSyncedAfterOther = try self.commit(other, with: &writer)
            #expect(!isSyncedAlone && isSyncedAfterOther, "request \(index)")
        }
        let isSynced = try self.commit(self.merge("x", .prepared), self.merge("y", .foreground), with: &writer)
        #expect(isSynced)
    }

    @Test func areSyncedIfTheyAddOrReplaceARecordInAValueFile() throws {
        var writer = try CommitWriter(self.open())
        let adds = try self.commit(self.merge("a", .prepared, bytes: 20_000), with: &writer)
        let replaces = try self.commit(self.merge("a", .prepared, counter: 2), with: &writer)
        let staysSmall = try self.commit(self.merge("a", .prepared, counter: 3), with: &writer)
        #expect([adds, replaces, staysSmall] == [true, true, false])
    }

    // MARK: - Recovery

    private func logPath(in store: String) throws -> URL {
        let path = self.directory.path + "/" + store
        let names = try FileManager.default.contentsOfDirectory(atPath: path)
        let name = try #require(names.filter { $0.hasSuffix(".log") }.max())
        return URL(fileURLWithPath: path + "/" + name)
    }

    private func logEnd() throws -> Int {
        try Data(contentsOf: self.logPath(in: "store")).withUnsafeBytes { LogTail.contents(of: $0).writtenBytes }
    }

    /// Writes one key for each kind, and copies the store as a power failure during the last sync may leave it, with the
    /// writes in `lost` replaced by zeros. Returns the number of keys in that copy, or nil if it is refused as corrupt.
    private func keys(after kinds: [MergeKind], losing lost: ClosedRange<Int>, bytes: Int = 100) throws -> UInt64? {
        let engine = try self.open()
        var writer = try CommitWriter(engine)
        var ends = [try self.logEnd()]
        for (index, kind) in kinds.enumerated() {
            try self.commit(self.merge("key \(index)", kind, bytes: bytes), with: &writer)
            ends.append(try self.logEnd())
        }
        try FileManager.default.copyItem(atPath: self.directory.path + "/store", toPath: self.directory.path + "/copy")
        withExtendedLifetime(engine) {}
        let path = try self.logPath(in: "copy")
        var log = try Data(contentsOf: path)
        // LevelDB takes a head of zeros for preallocated space and reports nothing, so the first head stays.
        log.resetBytes(in: ends[lost.lowerBound] + LogTail.headBytes..<ends[lost.upperBound + 1])
        try log.write(to: path)
        do {
            return try self.open("copy").keyCount
        } catch StoreOpenError.store {
            return nil
        }
    }

    @Test(arguments: [1...1, 2...2, 1...2, 2...3], [100, 12_000])
    func aTornMergeEndsTheLogAlthoughLaterWritesAreWhole(lost: ClosedRange<Int>, bytes: Int) throws {
        let keys = try self.keys(after: [.foreground, .prepared, .prepared, .foreground], losing: lost, bytes: bytes)
        #expect(keys == UInt64(lost.lowerBound))
    }

    /// With `0...2`, only the number in the marker of the last write shows that the first was synced.
    @Test(arguments: [0...0, 0...1, 0...2])
    func theLossOfASyncedWriteBeforeThemIsCorruption(lost: ClosedRange<Int>) throws {
        #expect(try self.keys(after: [.foreground, .prepared, .prepared, .foreground], losing: lost) == nil)
    }

    @Test(arguments: [0...0, 1...1, 0...1, 0...2])
    func theLossOfAMergeThatALaterSyncHasCoveredIsCorruption(lost: ClosedRange<Int>) throws {
        #expect(try self.keys(after: [.prepared, .foreground, .prepared, .foreground], losing: lost) == nil)
    }

    @Test func theFirstWriteOfALogMayBeATornMerge() throws {
        let engine = try self.open()
        var writer = try CommitWriter(engine)
        engine.database.flush()
        try self.commit(self.merge("a", .prepared), with: &writer)
        try self.commit(self.merge("b", .foreground), with: &writer)
        var log = try Data(contentsOf: self.logPath(in: "store"))
        log.resetBytes(in: 0..<50)
        #expect(log.withUnsafeBytes { LogTail.contents(of: $0).writtenBytes } == 0)
    }

    @Test func theMarkerHasItsGoldenBytes() throws {
        var writer = try CommitWriter(self.open())
        try self.commit(self.merge("a", .prepared), with: &writer)
        let start = try self.logEnd() + LogTail.headBytes + LogTail.writeHeadBytes
        try self.commit(.transactions(self.tag, TransactionChanges()), with: &writer)
        let marker = try Data(contentsOf: self.logPath(in: "store"))[start..<self.logEnd()]
        // The merge has changed the record and the key counts.
        #expect(marker.map { String(format: "%02x", $0) }.joined() == "010200091101fcc46b65fcd2435a0000000000000002")
    }

    @Test func aPowerCutUndoesASuffixOfThemInTheMemoryEngine() throws {
        var engine = MemoryEngine()
        var replies: [StorageReply] = []
        engine.stage([try self.merge("synced", .prepared)], into: &replies)
        engine.publish()
        engine.sync()
        for request in [try self.merge("kept", .prepared), try self.merge("lost", .prepared)] {
            engine.stage([request], into: &replies)
            engine.publish()
        }
        #expect(engine.objectCount == 3 && engine.publishedBatches == 2)
        let lost = engine.losePublished(keepingBatches: 1)
        engine.crash(keepingBatches: 0)
        #expect(try lost == [Sample.name("lost")])
        #expect(try Set(engine.records.map(\.name)) == [Sample.name("synced"), Sample.name("kept")])
    }
}
