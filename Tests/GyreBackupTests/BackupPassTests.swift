import GyreBase
import GyreClient
import GyreMessages
import NIOCore
import Testing

@testable import GyreBackup

@Suite("How a backup merges replicas")
struct BackupPassTests {
    private static let keys = 0..<32

    private static func cluster() throws -> TestCluster {
        var cluster = try TestCluster(MemoryStore())
        cluster.source.replicas = [[:], [:], [:]]
        // Records are then merged from stored files as well as from memory.
        cluster.fileBytes = 1_000
        try cluster.put(Self.keys, "old")
        return cluster
    }

    /// Partitions begin with different owners, so the tombstone comes first, in between and last.
    @Test func aTombstoneOnOneReplicaWinsInEveryBackup() async throws {
        var cluster = try Self.cluster()
        for key in Self.keys { cluster.source.replicas[0][try TestCluster.name(key)] = cluster.record(nil) }
        for _ in 0..<2 {
            #expect(try await cluster.backUp().keys == 0)
            #expect(try cluster.values().isEmpty)
        }
    }

    @Test func aTombstoneFromAHintRemovesTheValue() async throws {
        var cluster = try Self.cluster()
        try await cluster.backUp()
        for key in Self.keys { cluster.source.additions[try TestCluster.name(key)] = cluster.record(nil) }
        #expect(try await cluster.backUp().keys == 0)
    }

    @Test func anOldHintDoesNotUndoADeleteThatAnEarlierBackupHas() async throws {
        var cluster = try Self.cluster()
        let stale = cluster.source.replicas[0]
        for key in Self.keys {
            let tombstone = cluster.record(nil)
            for replica in 0..<3 { cluster.source.replicas[replica][try TestCluster.name(key)] = tombstone }
        }
        try await cluster.backUp()
        cluster.source.additions = stale
        let receipt = try await cluster.backUp()
        #expect(receipt.keys == 0 && receipt.bytesWritten == 0)
    }

    @Test func anAdditionThatTheClusterHasDroppedIsNotInTheNextBackup() async throws {
        var cluster = try Self.cluster()
        cluster.source.additions[try TestCluster.name(0)] = cluster.record("prepared")
        cluster.source.additions[try TestCluster.name(100)] = cluster.record("prepared")
        try await cluster.backUp()
        #expect(try cluster.values().values.count { $0 == "prepared" } == 2)
        cluster.source.additions = [:]
        try await cluster.backUp()
        #expect(try Array(cluster.values().values) == Self.keys.map { _ in "old" })
    }

    @Test func moreThanHalfOfTheOwnersAreNeeded() async throws {
        var cluster = try Self.cluster()
        cluster.source.down = [0]
        let outcome = try await cluster.copy().outcome
        #expect(outcome.keys == 32 && outcome.silent == [NodeID(rawValue: 1)])
        cluster.source.down = [0, 2]
        let error = await #expect(throws: GyreError.self) { try await cluster.backUp() }
        #expect(error?.code == .unavailable)
        #expect(error?.message.ranges(of: "(connection refused)").count == 2)
    }

    /// Never answers.
    private struct StalledSource: BackupSource {
        func owners(of partition: Int) -> [NodeID] { [] }
        func forEachAddition(in partition: Int, _ take: ([NamedRecord]) async throws -> Void) async throws {}

        func ask(_ question: ExchangeQuestion, about partition: Int, at owner: NodeID) async throws(GyreError)
            -> ExchangeAnswer
        {
            try? await Task.sleep(for: .seconds(600))
            return .notReady
        }
    }

    @Test func anOwnerThatDoesNotAnswerIsReported() async {
        let source = WatchedSource(StalledSource())
        let node = NodeID(rawValue: 7)
        let asking = Task { try await source.ask(.root(0), about: 0, at: node) }
        defer { asking.cancel() }
        let watching = Task { () -> [NodeID] in
            var reported: [NodeID] = []
            await source.watch(timeout: .milliseconds(10)) { owner in
                reported.append(owner)
                withUnsafeCurrentTask { $0?.cancel() }
            }
            return reported
        }
        #expect(await watching.value == [node])
    }
}
