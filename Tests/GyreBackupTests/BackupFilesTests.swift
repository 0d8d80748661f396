import GyreBase
import GyreCausality
import NIOCore
import Synchronization
import Testing

@testable import GyreBackup

@Suite("The files that partitions share")
struct BackupFilesTests {
    private let store = MemoryStore()

    private func count(_ suffix: String) -> Int { self.store.names.count { $0.hasSuffix(suffix) } }

    private func cluster(keys: Int, partitionCount: Int = 8, fileBytes: Int = 16_000) throws -> TestCluster {
        var cluster = try TestCluster(self.store, partitionCount: partitionCount)
        cluster.fileBytes = fileBytes
        try cluster.put(0..<keys, "first")
        return cluster
    }

    private static func expected(_ parts: [Range<Int>: String]) -> [String: String] {
        var values: [String: String] = [:]
        for (keys, value) in parts {
            for key in keys { values["key:\(key)"] = value }
        }
        return values
    }

    @Test func aSmallBackupHasFewFilesAndIsReadWithFewRequests() async throws {
        var cluster = try self.cluster(keys: 200, partitionCount: 64, fileBytes: BackupWriter.standardFileBytes)
        try await cluster.backUp()
        #expect(self.store.names.count == 6)
        let backup = try StoredBackup(cluster.destination, nil)
        self.store.state.withLock { $0.reads = 0 }
        try BackupVerifier.checkKeys(of: backup)
        #expect(self.store.state.withLock { $0.reads } == 2)

        self.store.state.withLock { $0.readBytes = 0 }
        var found = 0
        try backup.forEach(KeySelection(keys: [ByteBuffer(string: "key:7")])) { _, _ in found += 1 }
        #expect(found == 1)
        #expect(self.store.state.withLock { $0.readBytes } < 1_500)
    }

    @Test func aLaterBackupWritesOnlyWhatHasChanged() async throws {
        var cluster = try self.cluster(keys: 200)
        let first = try await cluster.backUp()
        let idle = try await cluster.backUp()
        #expect(idle.keysFetched == 0 && idle.bytesWritten == 0)
        try cluster.put(0..<1, "second")
        let changed = try await cluster.backUp()
        #expect(changed.keysFetched == 1 && changed.bytesWritten < first.bytesWritten / 40)
        #expect(try cluster.values() == Self.expected([0..<1: "second", 1..<200: "first"]))
        #expect(try cluster.values(in: first.backup) == Self.expected([0..<200: "first"]))
    }

    @Test func mostlyOutdatedFilesAreRewritten() async throws {
        var cluster = try self.cluster(keys: 200, fileBytes: 1 << 20)
        try await cluster.backUp()
        let whole = self.store.bytes(ofFilesEndingIn: ".records")
        try cluster.put(0..<150, "second")
        #expect(try await cluster.backUp(keep: 1).keysFetched == 150)
        #expect(self.store.bytes(ofFilesEndingIn: ".records") < whole * 11 / 10)
        #expect(try cluster.values() == Self.expected([0..<150: "second", 150..<200: "first"]))
    }

    @Test func smallFilesBeyondSixteenAreCombined() async throws {
        var cluster = try self.cluster(keys: 0, partitionCount: 32, fileBytes: 1 << 20)
        var counts: [Int] = []
        for key in 0..<18 {
            try cluster.put(key..<key + 1, "first")
            try await cluster.backUp(keep: 1)
            counts.append(self.count(".records"))
            #expect(self.count(".keys") <= Compaction.smallFilesMax)
        }
        #expect(counts == Array(1...16) + [1, 2])
        #expect(try cluster.values() == Self.expected([0..<18: "first"]))
    }

    @Test(arguments: [1, 2, 3, 5, 8, 12, 16])
    func anInterruptedBackupIsNotListedAndResumes(writes: Int) async throws {
        var cluster = try self.cluster(keys: 400, partitionCount: 32)
        self.store.state.withLock { $0.writesLeft = writes }
        await #expect(throws: BackupError.self) { try await cluster.backUp() }
        #expect(try cluster.destination.backups().isEmpty)
        self.store.state.withLock { $0.writesLeft = .max }
        let resumed = try await cluster.backUp()
        if writes >= 16 { #expect(resumed.keysFetched < 400) }
        #expect(try cluster.values() == Self.expected([0..<400: "first"]))
        let listed = try cluster.destination.listedFiles(of: resumed.backup)
        #expect(self.store.names.count == listed.count + 4, "the leftovers are removed")
    }

    @Test(arguments: [0, 1])
    func aBackupThatLosesItsLeaseHasNoReceipt(confirmations: Int) async throws {
        var cluster = try self.cluster(keys: 20)
        var left = confirmations
        await #expect(throws: BackupError.self) {
            try await cluster.backUp {
                guard left > 0 else { throw BackupError("the lease has expired") }
                left -= 1
            }
        }
        #expect(try cluster.destination.backups().isEmpty)
        #expect(try await cluster.backUp().keysFetched == 0)
    }

    @Test(arguments: [".records", ".keys"])
    func aDamagedFileInADirectoryIsCopiedAgain(suffix: String) async throws {
        let store = MemoryStore(isLocal: true)
        var cluster = try TestCluster(store)
        cluster.fileBytes = 16_000
        try cluster.put(0..<200, "first")
        let first = try await cluster.backUp()
        let damaged = try #require(store.names.first { $0.hasSuffix(suffix) })
        store.flipBit(in: damaged)
        #expect(throws: BackupError.self) { try cluster.values(in: first.backup) }
        let second = try await cluster.backUp()
        #expect(second.keysFetched > 0)
        if suffix == ".records" { #expect(second.keysFetched < 100) }
        #expect(cluster.meter.warnings.withLock { $0.first?.hasPrefix("memory/\(damaged) is damaged") } == true)
        #expect(try cluster.values() == Self.expected([0..<200: "first"]))
    }

    @Test func anObjectThatWasReplacedIsReadOnceAndCopiedAgainIfItIsDamaged() async throws {
        var cluster = try self.cluster(keys: 200, fileBytes: 1 << 20)
        try await cluster.backUp()
        let file = try #require(self.store.names.first { $0.hasSuffix(".records") })
        let size = self.store.bytes(ofFilesEndingIn: ".records")
        try self.store.write(try self.store.read(file, range: nil), to: file)
        for timesRead in [1, 0] {
            self.store.state.withLock { $0.readBytes = 0 }
            #expect(try await cluster.backUp(keep: 1).keysFetched == 0)
            #expect(self.store.state.withLock { $0.readBytes } / size == timesRead)
        }
        self.store.flipBit(in: file)
        try self.store.write(try self.store.read(file, range: nil), to: file)
        #expect(try await cluster.backUp(keep: 1).keysFetched == 200)
        #expect(try cluster.values() == Self.expected([0..<200: "first"]))
    }

    @Test func aDamagedRecordIsNeverRewrittenUnseen() async throws {
        var cluster = try self.cluster(keys: 1)
        try await cluster.backUp()
        let damaged = try #require(self.store.names.first { $0.hasSuffix(".records") })
        self.store.flipBit(in: damaged)
        // The record of a hint is merged with the one in the damaged file.
        cluster.source.additions[try TestCluster.name(0)] = cluster.record("hint")
        let error = await #expect(throws: BackupError.self) { try await cluster.backUp() }
        #expect(error?.damagedFile == damaged)
    }

    @Test func rotationRemovesOnlyTheFilesOfItsOwnCluster() async throws {
        var ours = try self.cluster(keys: 20)
        var theirs = try self.cluster(keys: 30)
        theirs.id = "00000000000000b2"
        theirs.clock += 100_000
        let foreign = try await theirs.backUp()
        try theirs.put(0..<30, "unfinished")
        _ = try await theirs.copy()
        let before = self.store.names
        ours.clock += 200_000
        try await ours.backUp()
        try ours.put(0..<20, "second")
        let made = try await ours.backUp(keep: 1)
        #expect(Set(self.store.names).isSuperset(of: before))
        #expect(try ours.destination.backups() == [foreign.backup, made.backup])
        #expect(self.store.names.count { $0.hasPrefix("files/\(ours.id)") } == 2)
        #expect(try await theirs.backUp(keep: 1).keysFetched == 0)
        #expect(try ours.values(in: made.backup) == Self.expected([0..<20: "second"]))
    }

    @Test func theFilesOfAClusterWithoutBackupsAreNamed() async throws {
        var former = try self.cluster(keys: 5)
        former.id = "00000000000000b2"
        _ = try await former.copy()
        var cluster = try self.cluster(keys: 5)
        cluster.clock += 100_000
        let remarks = try Rotation(cluster.destination, after: try await cluster.backUp(), retention: Retention())
            .remarks
        #expect(remarks.count == 1 && remarks[0].hasSuffix("delete memory/files/00000000000000b2*"))
    }

    @Test func onlyOneClusterGetsAName() throws {
        let destination = BackupDestination(self.store)
        #expect(try destination.claim("20261221T074500Z", for: "00000000000000a1"))
        #expect(try !destination.claim("20261221T074500Z", for: "00000000000000b2"))
        #expect(self.store.names == ["20261221T074500Z/00000000000000a1.unfinished"])
    }
}
