import Foundation
import Testing

@Suite("The JSON document with all siblings")
struct SiblingsDocumentTests {
    private struct Document: Decodable {
        let context: String
        let siblings: [Sibling]
    }

    private struct Sibling: Decodable {
        let contentType: String
        let ttlMs: Int?
        let value: String?
        let valueBase64: String?
    }

    private static let type = "application/vnd.gyre.siblings+json"
    private static let accept = "Accept: application/vnd.gyre.siblings+json"
    private static let path = "/buckets/b/keys/k"

    private static func document(_ answer: RawAnswer) throws -> Document {
        let decoder = JSONDecoder()
        decoder.keyDecodingStrategy = .convertFromSnakeCase
        let text = answer["transfer-encoding"] == nil ? answer.text : answer.unchunked
        return try decoder.decode(Document.self, from: Data(text.utf8))
    }

    @Test func itsContextReplacesTheSiblingsThatItShows() async throws {
        try await ListenerFixture.with { fixture in
            let missing = try await fixture.ask("GET", Self.path, [Self.accept])
            #expect(missing.status == 404)
            let empty = try Self.document(missing)
            #expect(empty.siblings.isEmpty)
            let headers = ["X-Riak-Vclock: \(empty.context)", "Content-Type: text/plain"]
            _ = try await fixture.ask("PUT", Self.path + "?ttl=1h", headers, body: Array("a\"\n".utf8))
            _ = try await fixture.ask("PUT", Self.path, headers, body: [0xFF, 0x00] as [UInt8])

            let answer = try await fixture.ask("GET", Self.path, [Self.accept])
            #expect(answer.status == 200)
            #expect(answer["vary"] == "Accept")
            let both = try Self.document(answer)
            try #require(both.siblings.count == 2)
            #expect(both.siblings[0].value == "a\"\n")
            #expect(both.siblings[0].contentType == "text/plain")
            #expect((3_000_000...3_600_000).contains(both.siblings[0].ttlMs ?? 0))
            #expect(both.siblings[1].valueBase64 == "/wA=")
            #expect(both.siblings[1].ttlMs == nil)

            let merge = [Self.accept, "X-Riak-Vclock: \(both.context)"]
            let written = try await fixture.ask("PUT", Self.path + "?returnbody=true", merge, body: Array("m".utf8))
            let merged = try Self.document(written)
            #expect(merged.siblings.map(\.value) == ["m"])
        }
    }

    @Test func aLargeValueSurvivesBeingEncodedInSlices() async throws {
        try await ListenerFixture.with { fixture in
            for padding in 0..<4 {
                let path = Self.path + String(padding)
                let text = String(repeating: "\u{1}", count: padding) + String(repeating: "\u{1F600}", count: 25_000)
                let binary: [UInt8] = Array(text.utf8) + [0xF0]
                _ = try await fixture.ask("PUT", path, body: Array(text.utf8))
                _ = try await fixture.ask("PUT", path, body: binary)
                let answer = try await fixture.ask("GET", path, [Self.accept])
                let siblings = try Self.document(answer).siblings
                let isIntact =
                    siblings.first?.value == text && siblings.last?.valueBase64 == Data(binary).base64EncodedString()
                #expect(isIntact)
                let head = try await fixture.ask("HEAD", path, [Self.accept])
                #expect(head["content-length"] == String(answer.unchunked.utf8.count))
                #expect(head.body.isEmpty)
            }
        }
    }

    @Test func onlyAClientThatNamesAndPrefersItGetsIt() async throws {
        try await ListenerFixture.with { fixture in
            let stored = "Text/CSV; charset=utf-8"
            _ = try await fixture.ask("PUT", Self.path, ["Content-Type: \(stored)"], body: Array("v".utf8))
            let cases: [(accept: String, type: String)] = [
                ("*/*", stored), ("application/*", stored), ("application/json", stored),
                ("\(Self.type);q=0", stored), ("\(Self.type);q=0.5, text/csv", stored),
                ("\(Self.type);q=0.5, */*", stored), ("\(Self.type), */*", Self.type),
                ("\(Self.type); q=0.5, image/png", Self.type), (Self.type.uppercased(), Self.type),
            ]
            for one in cases {
                let answer = try await fixture.ask("GET", Self.path, ["Accept: \(one.accept)"])
                #expect(answer["content-type"] == one.type, "\(one.accept)")
            }
        }
    }

    @Test func anInvalidOrUnsupportedTTLIsRefused() async throws {
        try await ListenerFixture.with { fixture in
            for ttl in ["", "0", "-1", "soon", "1M", "99999d"] {
                let answer = try await fixture.ask("PUT", Self.path + "?ttl=\(ttl)", body: Array("v".utf8))
                #expect(answer.status == 400, "\(ttl)")
            }
            let counter = try await fixture.ask("POST", "/buckets/b/counters/k?ttl=5", body: Array("1".utf8))
            #expect(counter.status == 400)
            let unchanged = try await fixture.ask("GET", Self.path)
            #expect(unchanged.status == 404)
        }
    }
}
