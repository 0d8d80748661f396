import GyreClient
import GyreMembership
import GyreMessages
import GyreSecurity
import NIOCore
import TestServer
import Testing

@testable import GyreServer

/// Transactions of the Swift client.
@Suite(.serialized, .timeLimit(.minutes(2))) struct ClientTransactionTests {
    private struct Declined: Error {}

    private func connect(_ address: String, login: ClientLogin? = nil) throws -> GyreClient {
        var options = ClientOptions()
        options.timeout = .seconds(10)
        options.login = login
        return try GyreClient(nodes: [address], options: options)
    }

    private func withNode(_ body: (TestServer, GyreClient) async throws -> Void) async throws {
        func unchanged(_ options: inout ServerOptions) {}
        try await TestServer.with(unchanged) { test in try await body(test, self.connect(test.address)) }
    }

    /// The error of a transaction; nil if it is committed.
    private func failure(_ client: GyreClient, _ body: @Sendable (GyreTransaction) async throws -> Void) async throws
        -> GyreError?
    {
        do {
            try await client.transaction(attempts: 2) { try await body($0) }
            return nil
        } catch let error as GyreError { return error }
    }

    private func transfer(_ client: GyreClient, from: Int) async throws {
        try await client.transaction(attempts: 200) { tx in
            for (key, change) in [("\(from % 3)", -7), ("\((from + 1) % 3)", 7), ("transfers", 1)] {
                let balance = try await tx.get(bucket: "bank", key: key, as: Int.self) ?? 0
                try tx.put(bucket: "bank", key: key, value: balance + change)
            }
        }
        let sum = try await client.transaction(attempts: 200) { tx -> Int in
            var sum = 0
            for key in 0..<3 { sum += try await tx.get(bucket: "bank", key: "\(key)", as: Int.self) ?? 0 }
            return sum
        }
        #expect(sum == 0)
    }

    @Test func aBankKeepsItsSumUnderConcurrentClientsOnThreeNodes() async throws {
        var servers: [TestServer] = []
        for index in 1...3 {
            let seeds = servers.map { $0.server.listen }
            let server = try await TestServer.start {
                ($0.replicas, $0.reads, $0.writes) = (3, 2, 2)
                $0.name = "test\(index)"
                $0.seeds = seeds
            }
            servers.append(server)
        }
        let clients = try servers.map { try self.connect($0.address) }
        for _ in 0..<1_000 {
            let status = try await clients[0].gatherStatus()
            let normal = status.reports.flatMap(\.members).count { $0.record.state == .normal }
            if normal == 9, !status.isRingChanging { break }
            try await Task.sleep(for: .milliseconds(20))
        }
        try await withThrowingTaskGroup(of: Void.self) { group in
            for (index, client) in clients.enumerated() {
                group.addTask { for turn in 0..<10 { try await self.transfer(client, from: index + turn) } }
            }
            try await group.waitForAll()
        }
        #expect(try await clients[0].get(bucket: "bank", key: "transfers", as: Int.self) == 30)
        for client in clients { await client.close() }
        for server in servers { try await server.stop() }
    }

    @Test func itMergesSiblingsAndReadsItsOwnWrites() async throws {
        try await self.withNode { _, client in
            for value in [1, 2] { try await client.put(bucket: "a", key: "k", value: value, mode: .blind) }
            let error = try await self.failure(client) { _ = try await $0.get(bucket: "a", key: "k", as: Int.self) }
            #expect(error?.found?.siblings.count == 2)
            let seen = try await client.transaction { tx -> [Int?] in
                let sum = try await tx.get(bucket: "a", key: "k", as: Int.self, merge: { $0 + $1 }) ?? 0
                try tx.delete(bucket: "a", key: "k")
                try tx.put(bucket: "b", key: "k", value: sum, timeToLive: .seconds(600))
                return try await [
                    tx.get(bucket: "a", key: "k", as: Int.self), tx.get(bucket: "b", key: "k", as: Int.self),
                ]
            }
            #expect(seen == [nil, 3])
            #expect(try await client.get(bucket: "a", key: "k").siblings.isEmpty)
            let moved = try await client.get(bucket: "b", key: "k").siblings.first
            #expect(moved?.contentType == "application/json" && moved?.expiryMilliseconds != nil)
        }
    }

    @Test(arguments: ["writes", "returns", "throws"]) func aConflictDiscardsTheAttempt(ending: String) async throws {
        try await self.withNode { _, client in
            let value = try await client.transaction { tx -> Int in
                if let value = try await tx.get(bucket: "b", key: "k", as: Int.self) { return value }
                try await client.put(bucket: "b", key: "k", value: 1)
                if ending == "writes" { try tx.put(bucket: "b", key: "other", value: 1) }
                if ending == "throws" { throw Declined() }
                return 0
            }
            #expect(value == 1)
            #expect(try await client.get(bucket: "b", key: "other").siblings.isEmpty)
        }
    }

    @Test func nothingIsWrittenAfterAThrowOrAboveALimit() async throws {
        try await self.withNode { _, client in
            var error = try await self.failure(client) { tx in
                try tx.put(bucket: "b", key: "0", value: 1)
                throw GyreError(.corrupt, "declined")
            }
            #expect(error?.message == "declined")
            error = try await self.failure(client) { tx in
                for key in 0...TransactionLimits.keysMax { try tx.put(bucket: "b", key: "\(key)", value: "v") }
            }
            #expect(error?.limit == UInt64(TransactionLimits.keysMax))
            error = try await self.failure(client) { tx in
                try tx.put(bucket: "b", key: "0", value: 1)
                try tx.put(bucket: "b", key: "1", value: ByteBuffer(repeating: 0, count: 33 << 20))
            }
            #expect(error?.code == .tooLarge)
            let control = UserMetadata(name: ByteBuffer(string: "\0end"), value: ByteBuffer())
            error = try await self.failure(client) { try $0.put(bucket: "b", key: "0", value: 1, metadata: [control]) }
            #expect(error?.message.contains("reserved") == true)
            error = try await self.failure(client) { tx in
                _ = try await tx.get(bucket: "b", key: "hot", as: Int.self)
                try await client.put(bucket: "b", key: "hot", value: 1)
                try tx.put(bucket: "b", key: "0", value: 1)
            }
            #expect(error?.code == .exists)
            #expect(try await client.get(bucket: "b", key: "0").siblings.isEmpty)
        }
    }

    @Test func everyKeyNeedsItsPermission() async throws {
        try await self.withNode { test, _ in
            let owner = try self.connect(try #require(test.server.socket))
            let secret = SecretText.make()
            for (user, text) in [("ops", "read,write,list,admin:*"), ("shop", "write:log")] {
                let grant = try #require(Grant(text: text))
                let changes: [UserChange] = [.addSecret(try StoredSecret(hashing: secret)), .grant(grant)]
                _ = try await owner.call(.admin(.access(.change(try UserName(user), changes, mustBeNew: true))))
            }
            _ = try await owner.call(.admin(.access(.setMode(.on))))
            let shop = try self.connect(test.address, login: ClientLogin(user: "shop", secret: secret))
            try await shop.transaction { try $0.put(bucket: "log", key: "k", value: 1) }
            let error = try await self.failure(shop) { tx in
                try tx.put(bucket: "log", key: "k", value: 2)
                try tx.delete(bucket: "other", key: "k")
            }
            #expect(error?.isDenied == true)
            #expect(try await owner.get(bucket: "log", key: "k", as: Int.self) == 1)
        }
    }

    @Test func aCommitWithoutAnAnswerIsNotSentAgain() async throws {
        let node = try await FakeNode(node: 1) { _ in .hangUp }
        let client = try self.connect(node.address.description)
        let error = try await self.failure(client) { try $0.delete(bucket: "b", key: "k") }
        #expect(error?.mayHaveHappened == true)
        #expect(node.requests.count == 1)
        try await node.stopListening()
    }
}
