import GyreBase
import GyreClient
import GyreMembership
import GyreMessages
import GyreServer
import NIOCore
import TestServer
import Testing

@Suite("The change feed of the client, from real nodes", .timeLimit(.minutes(1)))
struct ClientFeedTests {
    private struct Reader {
        private var events: ChangeFeed.Iterator
        private(set) var token: String

        /// Takes the position, which comes first.
        init(_ feed: ChangeFeed) async throws {
            var events = feed.makeAsyncIterator()
            let next = try await events.next()
            let first = try #require(next)
            (self.events, self.token) = (events, first.token)
            if case .position = first.kind {} else { Issue.record("the first event is \(first.kind)") }
        }

        /// The last states of the next so many keys.
        mutating func states(_ count: Int) async throws -> [String: String] {
            var states: [String: String] = [:]
            while states.count < count, let event = try await self.events.next() {
                self.token = event.token
                if case .listAnew = event.kind { return ["list": "anew"] }
                guard case .changed(let change) = event.kind else { continue }
                states["\(change.bucket)/\(String(buffer: change.key))"] =
                    change.isDeleted ? "deleted" : change.state.siblings.map { String(buffer: $0.value) }.joined()
            }
            return states
        }
    }

    /// A client of nodes that have formed their cluster and serve the feed.
    private func client(of servers: [TestServer]) async throws -> GyreClient {
        var options = ClientOptions()
        options.timeout = .seconds(10)
        let client = try GyreClient(nodes: servers.map(\.address), options: options)
        while true {
            let reports = (try? await client.gatherStatus())?.reports ?? []
            let normal = reports.flatMap(\.members).count { $0.record.state == .normal && $0.record.liveness == .alive }
            if normal == servers.count * servers.count { return client }
            try await Task.sleep(for: .milliseconds(20))
        }
    }

    private func unchanged(_ options: inout ServerOptions) {}

    private func put(_ value: String, _ key: String, in bucket: String = "b", _ client: GyreClient) async throws {
        _ = try await client.put(bucket: bucket, key: key, value: ByteBuffer(string: value), options: PutOptions())
    }

    @Test func hasThePresentStateOfTheKeysThatWereAskedFor() async throws {
        try await TestServer.with(self.unchanged) { server in
            let client = try await self.client(of: [server])
            for key in ["p0", "p1"] { try await self.put("before", key, client) }
            var all = try await Reader(client.changes())
            var some = try await Reader(client.changes(bucket: "b", prefix: "p"))
            try await self.put("v", "p", in: "other", client)
            try await self.put("v", "q", client)
            for value in ["first", "last"] { try await self.put(value, "p2", client) }
            _ = try await client.delete(bucket: "b", key: "p1", options: DeleteOptions())
            let (few, many) = (try await some.states(2), try await all.states(4))
            #expect(few == ["b/p1": "deleted", "b/p2": "last"])
            #expect(many == ["other/p": "v", "b/q": "v", "b/p1": "deleted", "b/p2": "last"])
            await client.close()
        }
    }

    @Test func goesOnFromATokenAfterReaderAndNodeHaveStartedAgain() async throws {
        var servers: [TestServer] = []
        func options(_ index: Int) -> (inout ServerOptions) -> Void {
            let seeds = servers.prefix(1).map(\.server.listen)
            return { ($0.name, $0.seeds, $0.replicas, $0.reads, $0.writes) = ("n\(index)", seeds, 3, 2, 2) }
        }
        for index in 0..<3 { servers.append(try await TestServer.start(options(index))) }
        var client = try await self.client(of: servers)
        var reader = try await Reader(client.changes())
        try await self.put("v", "dealt with", client)
        _ = try await reader.states(1)
        for number in 0..<20 { try await self.put("v", "k\(number)", client) }
        // In the middle of a page, all of which comes again.
        _ = try await reader.states(7)
        await client.close()
        try await servers[2].stop(keepingData: true)
        servers[2] = try await TestServer.restart(directory: servers[2].directory, options(2))
        client = try await self.client(of: servers)
        for number in 20..<30 { try await self.put("v", "k\(number)", client) }
        reader = try await Reader(client.changes(from: reader.token))
        let states = try await reader.states(30)
        #expect(states == Dictionary(uniqueKeysWithValues: (0..<30).map { ("b/k\($0)", "v") }))
        await client.close()
        for server in servers { try await server.stop() }
    }

    @Test func aTokenOfAnotherClusterListsAnewAndOtherTextIsRefused() async throws {
        try await TestServer.with(self.unchanged) { server in
            let client = try await self.client(of: [server])
            #expect(throws: GyreError.self) { try client.changes(from: "no token") }
            let place = FeedPlace(node: NodeID(rawValue: 9), epoch: 1, position: 0, isFinal: false)
            var events = try client.changes(from: FeedCursor(places: [place], gone: 0).token).makeAsyncIterator()
            let first = try await events.next()
            if case .listAnew? = first?.kind {} else { Issue.record("the first event is \(first as Any)") }
            try await self.put("v", "k", client)
            var reader = try await Reader(client.changes(from: first?.token))
            let states = try await reader.states(1)
            #expect(states == ["b/k": "v"])
            await client.close()
        }
    }

    @Test func keysOnlyReportsTheKindOfChangeWithoutValues() async throws {
        try await TestServer.with(self.unchanged) { server in
            let client = try await self.client(of: [server])
            try await self.put("v", "gone", client)
            var reader = try await Reader(client.changes(bucket: "b", keysOnly: true))
            try await self.put("v", "small", client)
            try await self.put(String(repeating: "x", count: 100_000), "large", client)
            _ = try await client.delete(bucket: "b", key: "gone", options: DeleteOptions())
            let states = try await reader.states(3)
            #expect(states == ["b/small": "", "b/large": "", "b/gone": "deleted"])
            await client.close()
        }
    }

    @Test func valuesThatWereDroppedForTheirSizeAreReadAgain() async throws {
        try await TestServer.with(self.unchanged) { server in
            let client = try await self.client(of: [server])
            var reader = try await Reader(client.changes())
            var wanted: [String: String] = [:]
            for number in 0..<24 {
                let value = String(repeating: "x", count: number % 4 == 1 ? 1_100_000 : number)
                try await self.put(value, "k\(number)", client)
                wanted["b/k\(number)"] = value
            }
            let states = try await reader.states(24)
            let isComplete = states == wanted
            #expect(isComplete)
            await client.close()
        }
    }

    @Test func endsWhenItsTaskIsCancelled() async throws {
        try await TestServer.with(self.unchanged) { server in
            let client = try await self.client(of: [server])
            let task = Task { for try await _ in try client.changes() {} }
            try await Task.sleep(for: .milliseconds(200))
            task.cancel()
            try await task.value
            await client.close()
        }
    }
}
