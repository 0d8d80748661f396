import GyreBase
import GyreCausality
import NIOCore
import Testing

struct IndexTermsTests {
    private static func terms(_ pairs: [(String, String)]) throws -> IndexTerms {
        var terms = IndexTerms()
        for (name, term) in pairs { try terms.add(ByteBuffer(string: term), to: IndexName(name.utf8)) }
        return terms
    }

    @Test func termsAreCanonicalAndSurviveTheirEncoding() throws {
        // The last two terms are equal as Swift strings, but not as bytes.
        let terms = try Self.terms([("N_int", "+07"), ("n_int", "7"), ("t_bin", "\u{E9}"), ("t_bin", "e\u{301}")])
        let metadata = try VersionMetadata(contentType: ByteBuffer(), fields: terms.fields)
        #expect(metadata.fields.map { String(buffer: $0.name) } == [":index:n_int", ":index:t_bin"])
        #expect(terms.indexes.map(\.terms.count) == [1, 2] && terms.indexes[0].terms == [ByteBuffer(string: "7")])
        #expect(metadata.hasTerms && IndexTerms(metadata) == terms && metadata.intending(Intent()).hasTerms)
    }

    @Test(arguments: [
        ("plain", "a"), ("a b_bin", "a"), (String(repeating: "a", count: 61) + "_bin", "a"), ("t_bin", ""),
        ("t_bin", "a\nb"), ("t_bin", String(repeating: "a", count: 513)), ("n_int", "1.5"),
        ("n_int", "9223372036854775808"),
    ])
    func anInvalidNameOrTermIsRefused(name: String, term: String) {
        #expect(throws: IndexError.self) { try Self.terms([(name, term)]) }
    }

    @Test func theNumberAndTheSizeOfTermsAreLimited() throws {
        let numbers = (0...IndexTerms.termsMax).map { ("n_int", String($0)) }
        _ = try Self.terms(numbers.dropLast())
        #expect(throws: IndexError.self) { try Self.terms(numbers) }
        let long = (0..<8).map { ("t_bin", String(repeating: String($0), count: 512)) }
        _ = try VersionMetadata(contentType: ByteBuffer(), fields: Self.terms(long.dropLast()).fields)
        #expect(throws: IndexError.self) { try Self.terms(long) }
    }
}
