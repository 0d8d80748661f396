import GyreClient
import GyreServer
import NIOCore
import TestServer
import Testing

@Suite(.timeLimit(.minutes(2))) struct ClientQueryTests {
    private static let bucket = "inbox@ordered"
    private static let keys = (10_000..<11_200).map { "ada/\($0)" }

    @Test func rowsComeInOrderAcrossPages() async throws {
        try await TestServer.with { test in
            try await withClient(of: [test.server.listen], timeout: .seconds(20)) { client in
                let values = Dictionary(uniqueKeysWithValues: (Self.keys + ["bob/1"]).map { ($0, "to \($0)") })
                for result in await client.put(bucket: Self.bucket, values: values).values { _ = try result.get() }

                var found: [String] = []
                for try await row in client.rows(of: Query(bucket: Self.bucket, prefix: "ada/")) {
                    #expect(try row.result?.values(as: String.self) == ["to \(row.key)"])
                    found.append(row.key)
                }
                #expect(found == Self.keys)

                let newest = Query(bucket: Self.bucket, to: "ada/10002", reverse: true, limit: 2, keysOnly: true)
                let first = try await client.page(of: newest)
                let second = try await client.page(of: newest, cursor: first.cursor)
                #expect((first.rows + second.rows).map(\.key) == Self.keys.prefix(3).reversed())
                #expect(second.cursor == nil && first.rows.allSatisfy { $0.result == nil })
                #expect(try await client.rows(of: newest).reduce(0) { count, _ in count + 1 } == 2)

                let error = await #expect(throws: GyreError.self) { try await client.page(of: Query(bucket: "plain")) }
                #expect(error?.code == .badRequest)
            }
        }
    }
}
