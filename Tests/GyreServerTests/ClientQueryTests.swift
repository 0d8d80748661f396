import GyreBase
import GyreClient
import GyreMessages
import GyreServer
import NIOCore
import TestServer
import Testing

@Suite(.timeLimit(.minutes(2))) struct ClientQueryTests {
    private static let bucket = "inbox@ordered"
    private static let keys = (10_000..<11_200).map { "ada/\($0)" }

    @Test(arguments: [false, true]) func putsUpdatesAndTransactionsKeepOrReplaceTerms(isLWW: Bool) async throws {
        try await TestServer.with { test in
            try await withClient(of: [test.server.listen], timeout: .seconds(20)) { client in
                if isLWW {
                    _ = try await client.call(
                        .admin(.bucketSet(.init(ByteBuffer(string: "p")), [.siblings(.lastWriteWins)])))
                }
                func found() async throws -> [String] {
                    let page = try await client.page(of: Query(bucket: "p", index: "year_int", from: "1800"))
                    return page.rows.map { "\($0.key) \($0.term.map { "\($0)" } ?? "")" }
                }
                let indexes: [String: [IndexTerm]] = ["year_int": [1815], "email_bin": ["ada@example.com"]]
                try await client.put(bucket: "p", key: "ada", value: 1815, indexes: indexes)
                try await client.update(bucket: "p", key: "ada", as: Int.self, merge: max) { $0.map { $0 + 1 } }
                let row = try await client.page(of: Query(bucket: "p", index: "email_bin", term: "ada@example.com"))
                    .rows
                #expect(row.map { $0.siblings.map(\.indexes) } == [[indexes]] && row[0].siblings[0].metadata.isEmpty)

                try await client.update(
                    bucket: "p", key: "ada", as: Int.self, indexes: { ["year_int": [.integer(Int64($0))]] }, merge: max
                ) { _ in 1900 }
                try await client.transaction {
                    try $0.put(bucket: "p", key: "bob", value: 1, indexes: ["year_int": [1850]])
                }
                #expect(try await found() == ["bob integer(1850)", "ada integer(1900)"])

                let error = await #expect(throws: GyreError.self) {
                    try await client.put(bucket: "redis", key: "k", value: 1, indexes: indexes)
                }
                #expect(error?.code == .badRequest)
            }
        }
    }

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
