import Foundation
import GyreBase
import GyreCausality
import GyreStorage
import NIOCore
import Testing

@testable import GyreLevelDB

/// Files of a store that are deleted, replaced or damaged, while it is open or before it opens.
@Suite("Files of a store")
struct StoreFilesTests {
    private let temporary = TemporaryDirectory()
    private let files = FileManager.default
    private var path: String { self.temporary.path + "/data" }
    private var store: String { self.path + "/store" }

    private func open(_ path: String? = nil) throws(DataDirectoryError) -> DataDirectory {
        var options = LevelDBOptions()
        options.logStepBytes = 0
        options.scrubPeriod = 0
        return try DataDirectory(path: path ?? self.path, cluster: "test", name: "n1", options: options)
    }

    private func write(_ keys: Range<Int>, valueBytes: Int = 10, to directory: DataDirectory) throws {
        let record = Sample.record(Sample.version(1, String(repeating: "v", count: valueBytes)))
        var writer = try CommitWriter(directory.engine)
        _ = try writer.commitAll(
            try keys.map { .merge(StorageTag(rawValue: 0), try Sample.name("k\($0)"), record: record) })
        try writer.end()
    }

    private func count(_ keys: Range<Int>, in directory: DataDirectory) throws -> Int {
        try keys.count {
            if case .record = try directory.engine.read(try Sample.name("k\($0)"), .record) { true } else { false }
        }
    }

    private func paths(containing part: String) throws -> [String] {
        try self.files.contentsOfDirectory(atPath: self.store).filter { $0.contains(part) }.sorted().map {
            "\(self.store)/\($0)"
        }
    }

    private func contents(of directory: String) throws -> [String: Data?] {
        let names = try self.files.subpathsOfDirectory(atPath: directory)
        return Dictionary(uniqueKeysWithValues: names.map { ($0, self.files.contents(atPath: "\(directory)/\($0)")) })
    }

    private func flipBit(inFileContaining part: String, bytesFromEnd: Int = 3) throws {
        let file = try FileHandle(
            forUpdating: URL(fileURLWithPath: try #require(try self.paths(containing: part).last)))
        let offset = try file.seekToEnd() - UInt64(bytesFromEnd)
        try file.seek(toOffset: offset)
        let byte = try #require(try file.read(upToCount: 1)?.first)
        try file.seek(toOffset: offset)
        try file.write(contentsOf: [byte ^ 1])
        try file.close()
    }

    /// The first alarms that the watch raises.
    private func alarms(of directory: DataDirectory) throws -> [StoreAlarm] {
        var watch = StoreWatch(directory.engine, in: directory)
        for _ in 0..<3_000 {
            let alarms = try watch.check()
            if !alarms.isEmpty { return alarms }
            usleep(10_000)
        }
        return []
    }

    // MARK: - While the store is open

    @Test func writesDoNotReachADirectoryThatHasTakenThePath() throws {
        let other = self.temporary.path + "/other"
        try self.write(0..<100, to: try self.open(other))
        let before = try self.contents(of: other)
        do {
            let directory = try self.open()
            try self.files.moveItem(atPath: self.path, toPath: self.path + "-moved")
            try self.files.moveItem(atPath: other, toPath: self.path)
            try self.write(100..<200, valueBytes: 20_000, to: directory)
            directory.engine.compact()
            try directory.note { $0.clusterID = ClusterID(rawValue: 1) }
            #expect(throws: StorageFailure.displaced) { try self.alarms(of: directory) }
        }
        #expect(try self.contents(of: self.path) == before)
        #expect(try self.count(100..<200, in: try self.open(self.path + "-moved")) == 100)
    }

    @Test func aDeletedTableIsWrittenAgain() throws {
        try self.write(0..<100, to: try self.open())
        do {
            let directory = try self.open()
            for table in try self.paths(containing: ".ldb") { try self.files.removeItem(atPath: table) }
            let alarms = try self.alarms(of: directory)
            #expect(!alarms.isEmpty && alarms.allSatisfy { if case .fileRestored = $0 { true } else { false } })
        }
        let directory = try self.open()
        #expect(directory.repairs.isEmpty)
        #expect(try self.count(0..<100, in: directory) == 100)
    }

    @Test(arguments: ["MANIFEST-", "MIRROR-", "CURRENT", ".ldb"])
    func theScrubFindsDamageThatNoReadWouldMeet(part: String) throws {
        try self.write(0..<100, to: try self.open())
        let directory = try self.open()
        #expect(try self.count(0..<100, in: directory) == 100)
        // In a table, this is the index block, which LevelDB has cached.
        try self.flipBit(inFileContaining: part, bytesFromEnd: part == ".ldb" ? 60 : 3)
        guard case .mustReopen? = try self.alarms(of: directory).first else {
            Issue.record("the damage was not found")
            return
        }
    }

    @Test func aDamagedLogIsSavedFromMemory() throws {
        do {
            let directory = try self.open()
            for key in 0..<3 { try self.write(key..<key + 1, to: directory) }
            try self.flipBit(inFileContaining: ".log", bytesFromEnd: 150)
            #expect(try self.alarms(of: directory) == [.logReplaced])
        }
        #expect(try self.count(0..<3, in: try self.open()) == 3)
    }

    // MARK: - At the next start

    @Test(arguments: [false, true])
    func aManifestIsRestoredFromItsMirror(isDeleted: Bool) throws {
        try self.write(0..<100, to: try self.open())
        let manifest = try #require(try self.paths(containing: "MANIFEST-").first)
        try isDeleted ? self.files.removeItem(atPath: manifest) : self.flipBit(inFileContaining: "MANIFEST-")
        let directory = try self.open()
        #expect(directory.repairs == [.restoredFile(URL(fileURLWithPath: manifest).lastPathComponent)])
        #expect(try self.count(0..<100, in: directory) == 100)
    }

    @Test(arguments: [43, 60, 100])
    func aDamagedIndexIsRebuiltFromTheDataBlocks(bytesFromEnd: Int) throws {
        try self.write(0..<2_000, to: try self.open())
        _ = try self.open()
        let table = try #require(try self.paths(containing: ".ldb").last)
        let original = self.files.contents(atPath: table)
        try self.flipBit(inFileContaining: ".ldb", bytesFromEnd: bytesFromEnd)
        let directory = try self.open()
        #expect(!directory.engine.recovered.gaps.hasGaps)
        #expect(try self.count(0..<2_000, in: directory) == 2_000)
        #expect(self.files.contents(atPath: table) == original)
    }

    @Test func anOlderCopyOverTheStoreIsRefused() throws {
        try self.write(0..<100, to: try self.open())
        let copy = try self.contents(of: self.store)
        try self.write(100..<200, to: try self.open())
        try self.write(200..<300, to: try self.open())
        for (name, data) in copy { try data?.write(to: URL(fileURLWithPath: "\(self.store)/\(name)")) }
        let tables = try self.paths(containing: ".ldb")
        let error = #expect(throws: DataDirectoryError.self) { try self.open() }
        #expect(error?.description.contains("writes are missing") == true)
        #expect(try self.paths(containing: ".ldb") == tables)
    }

    @Test func aCorruptLastWriteOpensAGap() throws {
        try self.write(0..<100, to: try self.open())
        try self.flipBit(inFileContaining: ".log")
        let directory = try self.open()
        #expect(directory.repairs == [.lostLastWrite])
        #expect(directory.engine.recovered.gaps.ranges == [Token(rawValue: 0)...Token(rawValue: .max)])
    }
}
