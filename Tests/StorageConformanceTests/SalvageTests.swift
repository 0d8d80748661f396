import Foundation
import GyreBase
import GyreCausality
import GyreLevelDB
import GyreStorage
import GyreSystem
import NIOCore
import Testing

/// A data directory whose older table contains records that a newer table has replaced or removed.
private final class LayeredDirectory {
    static let count = 600

    let temporary = TemporaryDirectory()
    var options = LevelDBOptions()
    /// The record that each key must have, or nil if it was removed.
    private(set) var expected: [ObjectName: ByteBuffer?] = [:]

    var path: String { self.temporary.path + "/data" }

    init() throws {
        self.options.logsTreeChanges = true
        self.options.durability = .none
        self.options.logStepBytes = 0
        let names = try (0..<Self.count).map { try Sample.name("key-\($0)") }
        try self.write(names.map { self.merge($0, version: 1) })
        var removed: [(name: ObjectName, digest: RecordDigest?)] = []
        var requests: [StorageRequest] = []
        for (number, name) in names.enumerated() where number % 3 != 0 {
            guard number % 3 == 1, let record = self.expected[name] ?? nil else {
                requests.append(self.merge(name, version: 2))
                continue
            }
            removed.append((name, RecordDigest(of: record, name: name)))
            self.expected[name] = .some(nil)
        }
        try self.write(requests + [.remove(StorageTag(rawValue: 0), removed)])
        // Opening turns the log into a table. The node's own records are then written again, so that they are newer.
        _ = try self.open()
    }

    func open(_ path: String? = nil) throws(DataDirectoryError) -> DataDirectory {
        try DataDirectory(path: path ?? self.path, cluster: "test", name: "n1", options: self.options)
    }

    private func merge(_ name: ObjectName, version: UInt64) -> StorageRequest {
        let record = Sample.record(Sample.version(version, "value-\(version)"))
        self.expected[name] = record
        return .merge(StorageTag(rawValue: 0), name, record: record)
    }

    private func write(_ requests: [StorageRequest]) throws {
        let directory = try self.open()
        var writer = try CommitWriter(directory.engine)
        _ = try writer.commitAll(requests)
        try writer.end()
        withExtendedLifetime(directory) {}
    }

    /// Flips a bit near the entry of a key in the table that has `text`, and notes the damage as a node would.
    func damage(near key: String, inTableWith text: String) throws {
        let store = self.path + "/store"
        // An interrupted compaction may have left a second table with the same entry.
        var note = ""
        for name in try FileManager.default.contentsOfDirectory(atPath: store) where name.hasSuffix(".ldb") {
            var bytes = try Data(contentsOf: URL(fileURLWithPath: "\(store)/\(name)"))
            guard bytes.range(of: Data(text.utf8)) != nil, let found = bytes.range(of: Data(key.utf8)) else { continue }
            bytes[found.lowerBound] ^= 1
            try bytes.write(to: URL(fileURLWithPath: "\(store)/\(name)"))
            note += "\(Int(name.dropLast(4)) ?? 0)\n"
        }
        try Data(note.utf8).write(to: URL(fileURLWithPath: store + "/DAMAGED"))
    }

    /// Checks that every record is current or lies in a gap, and returns how many are lost.
    func check(_ directory: DataDirectory) throws -> Int {
        let gaps = directory.engine.recovered.gaps
        var lost = 0
        for (name, record) in self.expected {
            switch try directory.engine.read(name, .record) {
            case .record(let found, _): #expect(found == record, "\(name) is outdated or was revived")
            case .absent where record != nil:
                lost += 1
                #expect(gaps.ranges.contains { $0.contains(name.token) }, "\(name) is lost outside the gaps")
            case .absent: break
            default: Issue.record("\(name) cannot be read")
            }
        }
        directory.engine.compact()
        #expect(!directory.engine.hasDamagedTables)
        return lost
    }
}

@Suite struct SalvageTests {
    /// A key that lies in the middle of the table, away from the node's own records.
    private static func middleKey(remainder: Int) throws -> String {
        let keys = stride(from: 99 + remainder, to: LayeredDirectory.count, by: 3).map { "key-\($0)" }
        let sorted = try keys.map { (try Sample.name($0), $0) }.sorted { $0.0 < $1.0 }
        return sorted[sorted.count / 2].1
    }

    @Test func aDamagedBlockBecomesAGapAndRevivesNothing() throws {
        let layered = try LayeredDirectory()
        try layered.damage(near: try Self.middleKey(remainder: 2), inTableWith: "value-2")
        let directory = try layered.open()
        let lost = try layered.check(directory)
        #expect((1...60).contains(lost))
        #expect(directory.engine.recovered.suspects.count > lost, "the older values of removed keys are suspects too")
        #expect(directory.engine.recovered.trees.isLogged)
        #expect(directory.engine.recovered.isAuthorUnused)
        #expect(!directory.engine.recovered.hasEndings)
    }

    /// Early releases would take the lost records for absent ones, so they must not open the store once it changes.
    @Test(arguments: [(22, 29), (29, 29), (30, 30)] as [(UInt16, UInt16)])
    func aSalvageRaisesTheFormatOfAnUnmigratedStoreFirst(before: UInt16, after: UInt16) throws {
        let layered = try LayeredDirectory()
        try layered.open().note { $0.format = FormatVersion(rawValue: before) }
        #expect(try layered.open().identity.format.rawValue == before)
        try layered.damage(near: try Self.middleKey(remainder: 0), inTableWith: "value-1")
        let path = layered.path
        layered.options.onSalvageStep = { step in
            if step != .planned { #expect(DataDirectory.storedIdentity(in: path)?.format.rawValue == after, "\(step)") }
        }
        let directory = try layered.open()
        #expect(directory.engine.recovered.gaps.hasGaps)
        #expect(DataDirectory.storedIdentity(in: layered.path)?.format.rawValue == after)
    }

    /// A copy of the directory stands for the disk after a power failure, because each step ends with a sync.
    @Test(arguments: SalvageStep.allCases)
    func aSalvageThatIsInterruptedEndsTheSame(after step: SalvageStep) throws {
        let layered = try LayeredDirectory()
        try layered.damage(near: try Self.middleKey(remainder: 2), inTableWith: "value-2")
        let path = layered.path
        let copy = path + "-interrupted"
        layered.options.onSalvageStep = { reached in
            if reached == step { try? FileManager.default.copyItem(atPath: path, toPath: copy) }
        }
        let whole = try layered.open()
        layered.options.onSalvageStep = { _ in }
        #expect(FileManager.default.fileExists(atPath: copy + "/store/CURRENT"))
        let resumed = try layered.open(copy)
        #expect(resumed.engine.recovered.gaps.ranges == whole.engine.recovered.gaps.ranges)
        #expect(resumed.engine.recovered.suspects == whole.engine.recovered.suspects)
        #expect(try layered.check(resumed) == layered.check(whole))
    }

    @Test func withoutAutomaticRepairNothingChanges() throws {
        let layered = try LayeredDirectory()
        try layered.damage(near: try Self.middleKey(remainder: 2), inTableWith: "value-2")
        layered.options.repairsItself = false
        let directory = try layered.open()
        #expect(directory.repairs.isEmpty)
        #expect(directory.engine.figures.isDamaged)
    }

    @Test(arguments: [["MANIFEST-", "MIRROR-"], [".log"]])
    func aStoreWithoutAnEssentialFileOpensOnlyOnceTheLossIsAccepted(_ parts: [String]) throws {
        let layered = try LayeredDirectory()
        let store = layered.path + "/store"
        for name in try FileManager.default.contentsOfDirectory(atPath: store)
        where parts.contains(where: name.contains) {
            try FileManager.default.removeItem(atPath: "\(store)/\(name)")
        }
        let error = #expect(throws: DataDirectoryError.self) { try layered.open() }
        #expect(error?.description.contains("is missing") == true)
        let lossTime = WallTime.current
        try ClosedDirectory(path: layered.path).acceptLoss()
        let directory = try layered.open()
        #expect(try layered.check(directory) == 0)
        #expect(directory.engine.recovered.gaps.mustCompareAll)
        #expect(directory.engine.recovered.counterFloor >= 1 << 32)
        // A lost write may have leased the ballots of that moment, however old the stored ceiling is.
        let ceiling = directory.engine.recovered.ballots?.peekInteger(as: UInt64.self) ?? 0
        #expect(ceiling > (lossTime.milliseconds + 2_000) * 1_000_000)
    }
}

/// The frozen encodings of gaps.
@Suite struct GapFormatTests {
    private static func hexadecimal(_ bytes: ByteBuffer) -> String { bytes.hexDump(format: .compact) }

    @Test func theGapDocumentKeepsItsBytes() throws {
        var document = GapDocument()
        document.ranges = [Token(rawValue: 1)...Token(rawValue: 2)]
        document.leaves = [.init(token: Token(rawValue: 3), sum: 4), .init(token: Token(rawValue: 5), sum: nil)]
        document.corruptKeys = [try Sample.name("k", bucket: "b")]
        document.salvages = [6]
        document.mayHaveRevived = true
        let expected =
            "0102" + "01" + "0000000000000001" + "0000000000000002"
            + "02" + "0000000000000003" + "01" + "0000000000000004" + "0000000000000005" + "00"
            + "01" + "0162016b" + "01" + "00000006"
        #expect(Self.hexadecimal(document.body) == expected)
        #expect(try GapDocument(decoding: document.body) == document)
    }

    @Test func theTreeLogKeepsItsBytes() throws {
        var log = TreeLog(epoch: 7, isStoreEmpty: true)
        log.noteRemoval(of: try Sample.name("k", bucket: "b"), .corrupt)
        var writes: [String: String] = [:]
        log.takeWrites { writes[Self.hexadecimal($0)] = $1.map(Self.hexadecimal) }
        let header = "02" + "0000000000000007" + String(repeating: "0", count: 32) + "00000001" + "00000000" + "01"
        #expect(writes["0300000000"] == header)
        #expect(writes["09" + "0000000000000007" + "0000000000000000"] == "06" + "0162016b")
    }
}
