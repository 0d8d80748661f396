import Foundation
import GyreAdmin
import GyreBase
import GyreClient
import GyreMembership
import GyreMessages
import GyreReports
import GyreServer
import TestServer
import Testing

/// `Tests/integration/cluster/test_activity.py` tries the commands on three nodes.
@Suite("Hot keys, clients and jobs", .timeLimit(.minutes(2)))
struct ActivityTests {
    private static func cluster<Answer>(_ results: Result<Answer, GyreError>...) throws -> ClusterAnswers<Answer> {
        try ClusterAnswers(
            results.enumerated().map { place, result in
                let address = PeerAddress(host: "127.0.0.1", port: 1)
                let member = MemberRecord(
                    node: NodeID(rawValue: UInt64(place + 1)), name: "n\(place + 1)", address: address,
                    softwareVersion: "0.6.0")
                return MemberAnswer(member: member, result: result)
            })
    }

    private static func withClient(_ body: (TestServer, GyreClient) async throws -> Void) async throws {
        func unchanged(_ options: inout ServerOptions) {}
        try await TestServer.with(unchanged) { test in
            var options = ClientOptions()
            options.timeout = .seconds(10)
            let client = try GyreClient(nodes: [test.address], options: options)
            try await body(test, client)
            await client.close()
        }
    }

    @Test("rates of nodes add up, and a key that chance has put into a sample is not called hot")
    func hotKeys() throws {
        func key(_ name: String, samples: UInt64, weight: UInt64) -> HotKeysQuestion.Key {
            HotKeysQuestion.Key(
                bucket: [98], key: Array(name.utf8), reads: samples * weight, writes: 0,
                variance: Double(samples * weight * (weight - 1)))
        }
        let busy = [key("hot", samples: 50, weight: 100), key("chance", samples: 4, weight: 100)]
        let calm = [key("hot", samples: 10, weight: 1), key("rare", samples: 1, weight: 1)]
        let hot = HotKeys(
            try Self.cluster(
                .success(HotKeysQuestion.Answer(milliseconds: 10_000, requests: 1_000_000, keys: busy)),
                .success(HotKeysQuestion.Answer(milliseconds: 2_000, requests: 12, keys: calm))), count: 10)
        #expect(hot.keys.map { String(decoding: $0.key, as: UTF8.self) } == ["hot", "rare"])
        #expect(hot.keys.map(\.perSecond) == [505, 0.5] && hot.requestsPerSecond == 100_006)
    }

    @Test("a node that is silent or refuses is named, and no answer at all is a failure")
    func missing() throws {
        let refusal = GyreError(.badRequest, "the request is malformed")
        let summary = JobsSummary(
            try Self.cluster(
                .success(JobsQuestion.Answer(now: 0)), .failure(GyreError(Failure.timeout)), .failure(refusal))
        )
        #expect(summary.missing.map(\.name) == ["n2", "n3"])
        #expect(
            summary.missing.map(\.reason) == [
                "it does not respond (see 'gyre status')",
                "the request is malformed",
            ])
        #expect(throws: refusal) { JobsSummary(try Self.cluster(.failure(refusal))) }
    }

    @Test(
        "the parts of a clear are one job until they cover the ring, or all rest",
        arguments: [(1, true, "bucket b: 75% done"), (2, true, nil), (1, false, nil)] as [(UInt64, Bool, String?)])
    func clear(_ quarters: UInt64, _ isActive: Bool, _ what: String?) throws {
        func answer(_ quarters: UInt64, isActive: Bool) -> Result<JobsQuestion.Answer, GyreError> {
            var answer = JobsQuestion.Answer(now: 0)
            answer.clears = [
                JobsQuestion.ClearPart(
                    .init(date: 1, bucket: [98], prefix: []), deleted: 5, positions: ListPosition.count / 4 * quarters,
                    milliseconds: 9, isActive: isActive)
            ]
            return .success(answer)
        }
        let jobs = JobsSummary(try Self.cluster(answer(2, isActive: false), answer(quarters, isActive: isActive))).jobs
        #expect(jobs.map(\.job.what) == (what.map { [$0] } ?? []))
        #expect(jobs.allSatisfy { $0.node == "n1,n2" && $0.job.done == 10 })
    }

    @Test("the parts of a repair are shown only where its coordinator says nothing of it")
    func repair() throws {
        var (coordinator, other) = (JobsQuestion.Answer(now: 0), JobsQuestion.Answer(now: 0))
        coordinator.jobs = [Job("repair", "whole", id: "a")]
        other.repairParts = [Job("repair", "part", id: "a"), Job("repair", "orphan", id: "b")]
        let jobs = JobsSummary(try Self.cluster(.success(coordinator), .success(other))).jobs
        #expect(jobs.map(\.job.what) == ["whole", "orphan"])
    }

    @Test("the file of the last backup keeps its bytes")
    func golden() throws {
        let noted = NotedBackup(BackupEnded(path: "/b/1", keys: 2, bytes: 3, milliseconds: 4), ended: 5)
        let file = #"{"backup":{"bytes":3,"keys":2,"milliseconds":4,"path":"/b/1"},"ended":5}"# + "\n"
        #expect(try noted.file == Array(file.utf8))
        #expect(NotedBackup(file: Array(file.utf8)) == noted && NotedBackup(file: Array(file.utf8.prefix(30))) == nil)
    }

    @Test("a backup that a node cannot note is refused with the cause, and the one before stays")
    func notNoted() async throws {
        try await Self.withClient { test, client in
            func refusal(_ path: String) async throws -> String? {
                let ended = BackupEnded(path: path, keys: 1, bytes: 1, milliseconds: 1)
                guard case .failure(let error) = try await client.inquire(ended, timeout: .seconds(10))[0].result else {
                    return nil
                }
                return error.message
            }
            #expect(try await refusal("/first") == nil)
            #expect(
                try await refusal(String(repeating: "x", count: 4_097)) == "the path must be at most 4096 bytes long")
            try FileManager.default.createDirectory(
                atPath: test.directory + "/last-backup.json.new", withIntermediateDirectories: false)
            #expect(try await refusal("/second")?.contains("last-backup.json.new") == true)
            #expect(
                try await JobsSummary.gather(client, timeout: .seconds(10)).lastBackup?.noted.backup.path == "/first")
        }
    }

    @Test("a transaction of the Swift client counts its reads and writes, and a list that is cut says so")
    func transaction() async throws {
        try await Self.withClient { test, client in
            try await client.transaction { tx in
                let balance = try await tx.get(bucket: "bank", key: "ada", as: Int.self) ?? 0
                try tx.put(bucket: "bank", key: "ada", value: balance + 1)
            }
            let answers = try await client.inquire(HotKeysQuestion(count: .max), timeout: .seconds(10))
            #expect(HotKeys(try ClusterAnswers(answers), count: 10).keys.map { [$0.reads, $0.writes] } == [[1, 1]])
            let none = try await ClientsSummary.gather(client, count: -1, timeout: .seconds(10))
            #expect(none.clients.isEmpty && none.total > 0 && none.leftOut == none.total)
        }
    }
}
