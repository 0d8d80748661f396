import Foundation
import GyreBase
import GyreCausality
import GyreStorage
import NIOCore
import Synchronization
import Testing

@testable import GyreLevelDB

@Suite("Short ways of writes")
struct PreparedWriteTests {
    private let directory = TemporaryDirectory()

    private func open() throws -> LevelDBEngine {
        try FileManager.default.createDirectory(atPath: self.directory.path, withIntermediateDirectories: true)
        let options = LevelDBOptions()
        return try LevelDBEngine(path: self.directory.path + "/store", owner: Store.owner, options: options)
    }

    private func put(_ counter: UInt64, _ key: String, bytes: Int, _ seen: Seen) throws -> StorageRequest {
        let version = Sample.version(counter, String(repeating: "\(counter % 10)", count: bytes))
        return .update(StorageTag(rawValue: counter), try Sample.name(key), .put(version, seen: seen, ifAbsent: false))
    }

    private func counters(_ key: String, _ engine: LevelDBEngine) throws -> [UInt64] {
        guard case .record(let record, _) = try engine.read(try Sample.name(key), .record) else { return [] }
        return try Siblings(encoded: record).versions.map(\.dot.counter)
    }

    private var fileCount: Int {
        Files.names(inDirectory: self.directory.path + "/store").count { $0.hasPrefix("values-") }
    }

    @Test(arguments: [0, 10, 50_000])
    func whatIsWrittenBetweenPreparingAndCommittingStays(_ bytes: Int) throws {
        let engine = try self.open()
        var writer = try CommitWriter(engine)
        var preparer = WritePreparer(engine)
        var replies: [StorageReply] = []
        _ = try writer.commit([try self.put(1, "k", bytes: 10, .blind)], from: 0, into: &replies)
        let large = try [3, 4].map { try self.put($0, "k", bytes: 300_000, .blind) }
        let prepared = try preparer.prepare(large, isSteady: true)
        #expect(prepared.count == 2)
        if bytes > 0 { _ = try writer.commit([try self.put(2, "k", bytes: bytes, .blind)], from: 0, into: &replies) }
        writer.prepared = prepared
        _ = try writer.commit(large, from: 0, into: &replies)
        // The writer has a file of its own only where it could not use what was prepared, which is then given back.
        #expect(self.fileCount == (bytes > 0 ? 2 : 1))
        preparer.end()
        for _ in 0..<3 { try engine.sweepValues() }
        #expect(self.fileCount == 1)
        #expect(try self.counters("k", engine) == (bytes > 0 ? [1, 2, 3, 4] : [1, 3, 4]))
    }

    @Test func aFileIsNotSweptWhileLevelDBDoesNotKnowAllThatIsInIt() throws {
        let engine = try self.open()
        var writer = try CommitWriter(engine)
        var preparer = WritePreparer(engine)
        var replies: [StorageReply] = []
        for counter in 1...3 as ClosedRange<UInt64> {
            let large = [try self.put(counter, "k", bytes: 5_000_000, .overwrite)]
            writer.prepared = try preparer.prepare(large, isSteady: false)
            try engine.sweepValues()
            _ = try writer.commit(large, from: 0, into: &replies)
            preparer.end()
            #expect(try self.counters("k", engine) == [counter])
        }
    }

    @Test(arguments: 1...3 as ClosedRange<UInt64>)
    func largeAndSmallWritesLeaveWhatTheyLeaveInMemory(_ seed: UInt64) throws {
        var random = SeededRandom(seed: seed)
        let requests = try (1...400 as ClosedRange<UInt64>).map { counter in
            try self.put(
                counter, "k\(random.below(40))", bytes: random.below(4) == 0 ? 40_000 : 50,
                random.below(2) == 0 ? .blind : .overwrite)
        }
        @Sendable func digests(_ replies: [StorageReply]) -> [StorageTag: RecordDigest] {
            replies.reduce(into: [:]) { if case .updated(_, let digest, _, _) = $1.outcome { $0[$1.tag] = digest } }
        }
        let got = Mutex<[StorageReply]>([])
        let threads = try StorageThreads(
            try self.open(), onReplies: { replies in got.withLock { $0 += replies } }, onFailure: { Issue.record($0) })
        for request in requests {
            #expect(threads.submit([request]) == .queued)
            usleep(UInt32(random.below(500)))
        }
        threads.close()
        var memory = MemoryEngine()
        var wanted: [StorageReply] = []
        memory.stage(requests, into: &wanted)
        let found = got.withLock { digests($0) }
        #expect(found.count == 400 && found == digests(wanted))
        for key in 0..<40 { #expect(try self.counters("k\(key)", threads.engine) != []) }
    }

    @Test func theUsualPutComesToTheSameWithoutDecoding() throws {
        var random = SeededRandom(seed: 25)
        let name = try Sample.name("k")
        var (held, contexts, short) = (StoredRecord.absent, [VersionVector()], 0)
        for step in 10..<3_000 as Range<UInt64> {
            let plain = Sample.version(
                step - random.below(3), "7", node: NodeID(rawValue: 1 + random.below(3)),
                expiry: random.below(4) == 0 ? step + random.below(4) : nil, at: step + random.below(3))
            let version = Version(
                dot: plain.dot, time: plain.time, expiry: plain.expiry,
                metadata: random.below(40) == 0 ? Counter.adding(1) : .none, value: plain.value)
            let forged = VersionVector([Dot(node: plain.dot.node, counter: step + 9)])
            let choices: [Seen] =
                [.overwrite, .overwrite, .blind, .given(forged)] + contexts.suffix(2).map { .given($0) }
            let seen = choices[Int(random.below(UInt64(choices.count)))]
            let now = WallTime(milliseconds: step)
            let update = Update.put(
                version, seen: seen, ifAbsent: step % 11 == 0, now: now, collecting: now, isDated: step % 7 == 0)
            let (one, other) = (
                RecordRules.update(held, update, name: name), RecordRules.updateDecoded(held, update, name: name)
            )
            try #require(
                one.write?.body == other.write?.body && one.write?.hasExpiry == other.write?.hasExpiry, "\(step)")
            if case .updated(_, _, let context, let change) = one.outcome,
                case .updated(_, _, let same, let too) = other.outcome
            {
                #expect(context == same && change == too)
                contexts.append(context)
            }
            if case .present(let old) = held, Siblings.replacing(old.body, by: version, seen: seen) != nil {
                short += 1
            }
            held = step % 20 == 0 ? .absent : one.write.map(StoredRecord.present) ?? held
        }
        #expect(short > 200)
    }
}
