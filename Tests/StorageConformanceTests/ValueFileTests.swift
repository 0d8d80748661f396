import Foundation
import GyreBase
import GyreCausality
import GyreStorage
import NIOCore
import Synchronization
import TestSize
import Testing

@testable import GyreLevelDB

@Suite("Files of large records")
struct ValueFileTests {
    private let directory = TemporaryDirectory()
    private var path: String { self.directory.path + "/store" }

    private func open(_ change: (inout LevelDBOptions) -> Void = { _ in }) throws -> LevelDBEngine {
        try FileManager.default.createDirectory(atPath: self.directory.path, withIntermediateDirectories: true)
        var options = LevelDBOptions()
        change(&options)
        return try LevelDBEngine(path: self.path, owner: Store.owner, options: options)
    }

    /// Puts values of some 20 to 120 KB; returns what each name holds then.
    private func put(
        _ numbers: Range<UInt64>, _ writer: inout CommitWriter, counter: inout UInt64
    ) throws -> [ObjectName: ByteBuffer] {
        var values: [ObjectName: ByteBuffer] = [:]
        let requests = try numbers.map { number -> StorageRequest in
            counter += 1
            let value = ByteBuffer(
                repeating: UInt8(truncatingIfNeeded: counter), count: 20_000 + Int(counter * 7_919 % 100_000))
            let version = Version(
                dot: Dot(node: Sample.a, counter: counter), time: .zero, expiry: nil, metadata: .none, value: value)
            let name = try Sample.name("k\(number)")
            values[name] = value
            return .update(StorageTag(rawValue: counter), name, .put(version, seen: .overwrite, ifAbsent: false))
        }
        var replies: [StorageReply] = []
        var start = 0
        while start < requests.count { start = try writer.commit(requests, from: start, into: &replies) }
        #expect(replies.count { $0.outcome.isUpdated } == requests.count)
        return values
    }

    private func value(_ name: ObjectName, _ engine: LevelDBEngine) throws -> ByteBuffer? {
        guard case .record(let record, _) = try engine.read(name, .record) else { return nil }
        return try Siblings(encoded: record).versions.first?.value
    }

    private func count(_ engine: LevelDBEngine, _ values: [ObjectName: ByteBuffer]) throws -> Int {
        try values.count { try self.value($0.key, engine) == $0.value }
    }

    private var files: [String] {
        ((try? FileManager.default.contentsOfDirectory(atPath: self.path)) ?? []).filter { $0.hasPrefix("values-") }
    }

    @Test func placesHaveTheirGoldenBytes() throws {
        let place = ValuePlace(file: 3, offset: 8_192, length: 20_000)
        var writer = ByteWriter()
        place.write(into: &writer)
        let value = writer.finish()
        func hex(_ buffer: ByteBuffer) -> String {
            buffer.readableBytesView.map { String(format: "%02x", $0) }.joined()
        }
        #expect(hex(value) == "02" + "0000000000000003" + "0000000000002000" + "00004e20")
        #expect(ValuePlace(value) == place)
        let entry = place.entry(of: try Sample.name("apple"))
        #expect(hex(entry) == "05" + "0000000000000003" + "0000000000002000" + "00004e20" + "3f91eb67a490d652")
        #expect(place.end == 28_672)
        for length in 0..<value.readableBytes {
            #expect(ValuePlace(value.getSlice(at: 0, length: length) ?? value) == nil)
        }
    }

    @Test func aSparseFileIsRewrittenWhereHolesFreeNothing() throws {
        let engine = try self.open { $0.rewritesValueFiles = true }
        var writer = try CommitWriter(engine)
        var counter: UInt64 = 0
        var values = try self.put(0..<60, &writer, counter: &counter)
        for _ in 0..<4 { values.merge(try self.put(0..<50, &writer, counter: &counter)) { $1 } }
        func inodes() throws -> [Int?] {
            try self.files.map {
                try FileManager.default.attributesOfItem(atPath: "\(self.path)/\($0)")[.systemFileNumber] as? Int
            }
        }
        let before = (bytes: engine.figures.diskBytes, inodes: try inodes())
        for _ in 0..<2 { try engine.sweepValues() }
        #expect(try inodes() != before.inodes)
        #expect(engine.figures.diskBytes < before.bytes / 2)
        values.merge(try self.put(55..<70, &writer, counter: &counter)) { $1 }
        #expect(try self.count(engine, values) == 70)
    }

    @Test func roomOfWhatWasReplacedIsGivenBackAndTheRestStays() throws {
        let engine = try self.open()
        var writer = try CommitWriter(engine)
        var counter: UInt64 = 0
        var values = try self.put(0..<600, &writer, counter: &counter)
        let before = engine.figures.diskBytes
        for _ in 0..<3 { values.merge(try self.put(0..<300, &writer, counter: &counter)) { $1 } }
        for _ in 0..<8 { try engine.sweepValues() }
        #expect(try self.count(engine, values) == 600)
        // Blocks are not filled to their ends, and the last file keeps a little.
        #expect(engine.figures.diskBytes < before * 5 / 4)
    }

    @Test(arguments: [true, false])
    func aFileThatHasJustLostMostGetsItsHolesOneLookLater(mayWait: Bool) throws {
        let engine = try self.open()
        var writer = try CommitWriter(engine)
        var counter: UInt64 = 0
        var values: [ObjectName: ByteBuffer] = [:]
        for _ in 0..<4 { values = try self.put(0..<60, &writer, counter: &counter) }
        let before = engine.figures.diskBytes
        try engine.sweepValues(mayWait: mayWait)
        #expect((engine.figures.diskBytes > before / 2) == mayWait)
        try engine.sweepValues(mayWait: mayWait)
        #expect(engine.figures.diskBytes < before / 2)
        #expect(try self.count(engine, values) == 60)
    }

    /// Whoever reads asks LevelDB first and the file afterwards, and both change meanwhile.
    @Test func readersSeeOneValueOrTheOther() throws {
        let engine = try self.open { $0.durability = .none }
        var writer = try CommitWriter(engine)
        var counter: UInt64 = 0
        let names = try (0..<20).map { try Sample.name("k\($0)") }
        _ = try self.put(0..<20, &writer, counter: &counter)
        let isOver = Atomic(false)
        let reads = Atomic(0)
        let wrong = Atomic(0)
        let threads = (0..<2).map { _ in
            let thread = Thread {
                while !isOver.load(ordering: .relaxed) {
                    for name in names {
                        if case .record? = try? engine.read(name, .record) {
                            reads.wrappingAdd(1, ordering: .relaxed)
                        } else {
                            wrong.wrappingAdd(1, ordering: .relaxed)
                        }
                    }
                }
            }
            thread.start()
            return thread
        }
        for _ in 0..<TestSize.choose(short: 50, long: 150) {
            _ = try self.put(0..<20, &writer, counter: &counter)
            try engine.sweepValues()
        }
        isOver.store(true, ordering: .relaxed)
        while threads.contains(where: { !$0.isFinished }) { usleep(1_000) }
        #expect(reads.load(ordering: .relaxed) > 100)
        #expect(wrong.load(ordering: .relaxed) == 0)
    }

    @Test func storeGoesOnWithThemAfterAnyEnd() throws {
        var counter: UInt64 = 0
        var values: [ObjectName: ByteBuffer] = [:]
        // What an older program has written stays where it is until it is replaced.
        let lives: [Range<UInt64>] = [0..<40, 20..<60, 50..<90, 0..<10]
        for (life, numbers) in lives.enumerated() {
            let engine = try self.open { if life == 0 { $0.storeBytesMax = .max } }
            #expect(try self.count(engine, values) == values.count, "life \(life)")
            var writer = try CommitWriter(engine)
            values.merge(try self.put(numbers, &writer, counter: &counter)) { $1 }
            try engine.sweepValues()
            #expect(try self.count(engine, values) == values.count)
            #expect(self.files.isEmpty == (life == 0))
        }
    }

    @Test func lostFileCorruptsWhatWasInItAndNothingElse() throws {
        var counter: UInt64 = 0
        do {
            let engine = try self.open()
            var writer = try CommitWriter(engine)
            _ = try self.put(0..<30, &writer, counter: &counter)
            var replies: [StorageReply] = []
            _ = try writer.commit(
                [.merge(StorageTag(rawValue: 1), try Sample.name("small"), record: Sample.record(Sample.version(1)))],
                from: 0, into: &replies)
        }
        for file in self.files { try FileManager.default.removeItem(atPath: self.path + "/" + file) }
        let engine = try self.open()
        for number in 0..<30 {
            #expect(try engine.read(try Sample.name("k\(number)"), .record).refusal == .corrupt)
        }
        #expect(!(try engine.read(try Sample.name("small"), .record)).isAbsent)
        // Another replica heals them.
        var writer = try CommitWriter(engine)
        var replies: [StorageReply] = []
        let record = Sample.record(Sample.version(1, String(repeating: "x", count: 30_000), node: Sample.b))
        _ = try writer.commit(
            [.heal(StorageTag(rawValue: 1), try Sample.name("k7"), record: record)], from: 0, into: &replies)
        #expect(try self.value(try Sample.name("k7"), engine)?.readableBytes == 30_000)
    }
}
