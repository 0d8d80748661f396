import Foundation
import GyreBase
import GyreClient
import GyreMembership
import GyreMessages
import GyreServer
import Logging
import NIOConcurrencyHelpers
import NIOCore
import TestServer
import Testing

@Suite("The migration of data directories", .serialized)
struct MigrationTests {
    /// A seed that speaks `version`, and whose status shows a ring if `ringEpoch` is not 0.
    private func seed(version: UInt16, diskFormat: UInt16, ringEpoch: UInt64 = 1) async throws -> FakeNode {
        let seed = try await FakeNode(node: 1, version: version) { _ in .silence }
        var record = MemberRecord(node: seed.node, name: "seed", address: seed.address, state: .normal)
        record.note(format: FormatVersion(rawValue: version), disk: FormatVersion(rawValue: diskFormat))
        let report = NodeStatus(
            me: seed.node, cluster: "gyre", members: [MemberView(record: record, ownedSlots: 8)], partitionCount: 8,
            replicas: 1, ringEpoch: ringEpoch, ringHash: 1, keys: 0, diskBytes: 0)
        seed.follow { _ in .response(.status(report)) }
        return seed
    }

    /// The reason why a node refuses to start, or nil if it starts.
    private func refusal(in directory: String, _ change: (inout ServerOptions) -> Void) async throws -> String? {
        do {
            try await TestServer.restart(directory: directory, change).stop(keepingData: true)
            return nil
        } catch ServerError.refused(let reason) { return reason }
    }

    private static let olderClusters: [(UInt16, UInt16, String)] = [
        (25, 23, "runs a version before 0.26.0"),
        (29, 22, "has not finished its upgrade to 0.26.0: it still uses format 22"),
    ]

    @Test(arguments: Self.olderClusters)
    func noDirectoryIsCreatedBesideAnOlderCluster(version: UInt16, diskFormat: UInt16, words: String) async throws {
        let seed = try await self.seed(version: version, diskFormat: diskFormat)
        let directory = TestServer.makeDirectory()
        let reason = try #require(try await self.refusal(in: directory) { $0.seeds = [seed.address] })
        #expect(reason.hasPrefix("the node at \(seed.address) \(words)"), "\(reason)")
        #expect(reason.contains("stop all nodes"), "\(reason)")
        #expect(!FileManager.default.fileExists(atPath: directory))
        try await seed.stopListening()
    }

    @Test(arguments: Self.olderClusters)
    func noDirectoryIsMigratedBesideAnOlderCluster(version: UInt16, diskFormat: UInt16, words: String) async throws {
        let seed = try await self.seed(version: version, diskFormat: diskFormat)
        var clusterID: ClusterID?
        let directory = try await TestServer.makeDirectory(format: 22) { test in
            clusterID = try RawSocket(port: test.port).introduce()?.accepted?.clusterID
        }
        await seed.restart(as: 1, clusterID: clusterID)
        let reason = try #require(try await self.refusal(in: directory) { $0.seeds = [seed.address] })
        #expect(reason.hasPrefix("the node at \(seed.address) \(words)"), "\(reason)")
        #expect(try TestServer.format(of: directory) == 22)
        try await seed.stopListening()
        try FileManager.default.removeItem(atPath: directory)
    }

    /// A node of the previous release that has no ring yet has a low disk format, but no cluster to roll back.
    @Test(arguments: [(28, 1), (1, 0)] as [(UInt16, UInt64)])
    func aNodeStartsBesideThePreviousRelease(diskFormat: UInt16, ringEpoch: UInt64) async throws {
        let seed = try await self.seed(version: 29, diskFormat: diskFormat, ringEpoch: ringEpoch)
        let directory = TestServer.makeDirectory()
        #expect(try await self.refusal(in: directory) { $0.seeds = [seed.address] } == nil)
        #expect(try TestServer.format(of: directory) == 29)
        try await seed.stopListening()
        try FileManager.default.removeItem(atPath: directory)
    }

    @Test(arguments: [1, 22, 28] as [UInt16])
    func anOldDirectoryGetsThePreviousFormatAndKeepsItsData(format: UInt16) async throws {
        let value = ByteBuffer(string: "v")
        let directory = try await TestServer.makeDirectory(format: format) { test in
            try await withClient(of: [test.server.listen], timeout: .seconds(30)) { client in
                try await client.put(bucket: "b", key: "k", value: value)
            }
        }
        // Only the log shows the step, because a single node goes on to adopt the current format.
        let handler = RecordingHandler(field: "format")
        let test = try await TestServer.start(directory: directory, log: Logger(label: "test") { _ in handler })
        try await withClient(of: [test.server.listen], timeout: .seconds(30)) { client in
            let result = try await client.get(bucket: "b", key: "k")
            #expect(result.siblings.map(\.value) == [value])
        }
        let line = "notice migrated the data directory; versions before 0.26.0 can no longer open it 29"
        #expect(handler.lines.withLockedValue { $0 }.contains(line))
        try await test.stop()
    }

    @Test(arguments: [1, 27] as [UInt16])
    func aHoldRefusesADirectoryThatCouldStillBeRolledBackFurther(format: UInt16) async throws {
        let directory = try await TestServer.makeDirectory(format: format)
        let reason = try #require(try await self.refusal(in: directory) { $0.holdsFormat = true })
        #expect(reason.hasPrefix("hold-format is on, but the data directory \(directory) has format \(format)"))
        #expect(reason.contains("Take a backup"), "\(reason)")
        #expect(try TestServer.format(of: directory) == Int(format))
        try FileManager.default.removeItem(atPath: directory)
    }

    @Test func aHoldAcceptsADirectoryOfThePreviousRelease() async throws {
        let directory = try await TestServer.makeDirectory(format: 28)
        #expect(try await self.refusal(in: directory) { $0.holdsFormat = true } == nil)
        #expect(try TestServer.format(of: directory) == 29)
        try FileManager.default.removeItem(atPath: directory)
    }
}
