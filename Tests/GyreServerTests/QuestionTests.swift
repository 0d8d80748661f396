import GyreAdmin
import GyreBase
import GyreClient
import GyreMessages
import GyreSecurity
import NIOCore
import TestServer
import Testing

@testable import GyreServer

@Suite("The table of questions", .timeLimit(.minutes(2)))
struct QuestionTests {
    private static let name = try? ObjectName(bucket: ByteBuffer(string: "b"), key: ByteBuffer(string: "k"))

    /// The questions that any user may ask. Without TLS, the first five need no login.
    private func forEveryUser() throws -> [any Question] {
        [
            StatusQuestion(), LinksQuestion(), FoundingQuestion(), RegionsQuestion(), BackupsQuestion(),
            BucketQuestion.show(try BucketName(ByteBuffer(string: "b"))), RingRequest.report, RegionBarrier(),
            AccessRequest.user(try UserName("nobody")),
        ]
    }

    private func restricted() throws -> [any Question] {
        let name = try #require(Self.name)
        return [
            LocateQuestion(name), ExplainQuestion(name), RepairQuestion.start(RepairRequest(id: 9)),
            RepairQuestion.progress(id: 9), RepairQuestion.cancel(id: 9), BucketQuestion.list,
            BucketQuestion.set(try BucketName(name.bucket), [.reads(.one)]), RingRequest.replicas(2),
            AccessRequest.users, AccessRequest.setMode(.off), AccessRequest.user(try UserName("ops")),
            AccessRequest.change(
                try UserName("nobody"), [.grant(try #require(Grant(text: "read:*")))], mustBeNew: false),
            RegionChange(region: "us", seeds: []), StrictRedisChange(isOn: false), UsageQuestion(),
            LargestKeysQuestion(count: 1), HotKeysQuestion(count: 1), ConnectionsQuestion(count: 1), JobsQuestion(),
            SettingsQuestion(), SettingsChange([]), ReportQuestion(), StoppingNotice(), DamageQuestion(),
            AcceptLossQuestion(), UserTable(), KnownUsers(),
            BackupEnded(path: "/b", keys: 1, bytes: 1, milliseconds: 1),
            BackupNotice(.running, destination: "/b", run: 1), BackupExchange(BackupLedger()),
        ]
    }

    /// The requests by which a client can ask `question`: directly, through a relay, and as the previous release does.
    private func forms(of question: any Question, at node: NodeID) throws -> [AdminRequest] {
        let request = try question.request
        return [request, .relay(node, request)] + ((question as? any NodeQuestion).map { [$0.nodeRequest] } ?? [])
    }

    private func isDenied(_ request: AdminRequest, to client: GyreClient) async -> Bool {
        do { _ = try await client.call(.admin(request)) } catch { return error.isDenied }
        return false
    }

    @Test func theSamplesCoverTheTable() throws {
        let topics = try (self.forEveryUser() + self.restricted()).map { type(of: $0).topic }
        #expect(Set(topics) == Set(QuestionTable.types.map { $0.topic }))
    }

    @Test func everyQuestionIsRefusedWithoutItsPermission() async throws {
        try await TestServer.with { test in
            let owner = try GyreClient(nodes: [try #require(test.server.socket)])
            let secret = SecretText.make()
            let stored = UserChange.addSecret(try StoredSecret(hashing: secret))
            let everything = UserChange.grant(try #require(Grant(text: "read,write,list,admin:*")))
            try await owner.ask(AccessRequest.change(try UserName("ops"), [stored, everything], mustBeNew: true))
            try await owner.ask(AccessRequest.change(try UserName("nobody"), [stored], mustBeNew: true))
            let stranger = try GyreClient(nodes: [test.address])
            #expect(await self.isDenied(try UserTable().request, to: stranger), "hashes are protected in every mode")
            try await owner.ask(AccessRequest.setMode(.on))

            var options = ClientOptions()
            options.login = ClientLogin(user: "nobody", secret: secret)
            let user = try GyreClient(nodes: [test.address], options: options)
            for question in try self.restricted() {
                for request in try self.forms(of: question, at: test.server.node) {
                    #expect(await self.isDenied(request, to: user), "\(question)")
                    #expect(await self.isDenied(request, to: stranger), "\(question)")
                }
            }
            for (index, question) in try self.forEveryUser().enumerated() {
                for request in try self.forms(of: question, at: test.server.node) {
                    #expect(await !self.isDenied(request, to: user), "\(question)")
                    #expect(await self.isDenied(request, to: stranger) == (index >= 5), "\(question)")
                }
            }
            let long = Inquiry(
                topic: StatusQuestion.topic, body: ByteBuffer(string: "{}" + String(repeating: " ", count: 2_000)))
            #expect(await self.isDenied(.inquire(long), to: stranger), "a stranger's long question is not decoded")
            #expect(await !self.isDenied(.inquire(long), to: user))
            for client in [owner, stranger, user] { await client.close() }
        }
    }

    @Test func anInvalidQuestionIsRefusedWithAReason() async throws {
        try await TestServer.with { test in
            let client = try GyreClient(nodes: [test.address])
            let bodies = ["", "[]", #"{"show":{"_0":""}}"#, String(repeating: "[", count: 100_000)]
            for body in bodies {
                let inquiry = Inquiry(topic: BucketQuestion.topic, body: ByteBuffer(string: body))
                let error = await #expect(throws: GyreError.self) { try await client.call(.admin(.inquire(inquiry))) }
                #expect(error?.code == .badRequest)
            }
            let repair = RepairRequest(id: 99, bucket: ByteBuffer(repeating: 97, count: 256))
            let error = await #expect(throws: GyreError.self) { try await client.ask(RepairQuestion.start(repair)) }
            #expect(error?.message.contains("at most 255 bytes") == true)
            await client.close()
        }
    }
}
