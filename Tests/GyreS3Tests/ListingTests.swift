import NIOCore
import NIOHTTP1
import Testing

@testable import GyreS3

@Suite struct ListingTests {
    private static let last = "<IsTruncated>false</IsTruncated>"
    private static let encoded = "<EncodingType>url</EncodingType>"

    private static func page(_ parts: String...) -> Answer {
        let root = "<ListBucketResult xmlns=\"urn:example/doc/\">\n<Prefix/><!-- a <comment> -->"
        return .reply(200, body: "<?xml version=\"1.0\"?>\n\(root)\(parts.joined())</ListBucketResult>")
    }

    private static func object(_ key: String, size: String = "1") -> String {
        "<Contents><Key>\(key)</Key><ETag>&quot;1&quot;</ETag><Size>\(size)</Size></Contents>"
    }

    private static func more(_ token: String) -> String {
        "<IsTruncated>true</IsTruncated><NextContinuationToken>\(token)</NextContinuationToken>"
    }

    @Test func allPagesAreReadIncludingEmptyOnes() throws {
        let store = try MockStore([
            Self.page(Self.encoded, Self.object("p/a+b%2B%C3%A9", size: "5000000000"), Self.more("1+/%41&amp;=")),
            .error(503, "SlowDown"),
            Self.page(Self.more("2")),
            Self.page(Self.last, "<CommonPrefixes><Prefix>p/d+e%2F</Prefix></CommonPrefixes>", Self.encoded),
        ])
        let listing = try store.use { try $0.list(prefix: "p/", delimiter: "/") }
        #expect(listing.objects == [S3Object(key: "p/a b+\u{E9}", size: 5_000_000_000, entityTag: "1")])
        #expect(listing.prefixes == ["p/d e/"])
        let query = "delimiter=%2F&encoding-type=url&list-type=2&prefix=p%2F"
        let second = "/backups?continuation-token=1%2B%2F%2541%26%3D&\(query)"
        let expected = ["/backups?\(query)", second, second, "/backups?continuation-token=2&\(query)"]
        #expect(store.requests.map(\.head.uri) == expected)
    }

    @Test func aStoreThatIgnoresTheEncodingTypeUsesXMLEscapes() throws {
        let page = Self.page(Self.last, Self.object("a+%41 &lt;&amp;&#233;&#x9;"), Self.object("<![CDATA[b<&]]>"))
        let listing = try MockStore([page]).use { try $0.list(prefix: "") }
        #expect(listing.objects.map(\.key) == ["a+%41 <&\u{E9}\t", "b<&"])
    }

    @Test func aListingThatMayBeIncompleteIsRefused() throws {
        let pages: [Answer] = [
            Self.page(Self.object("p/a")),
            Self.page("<IsTruncated>true</IsTruncated><NextMarker>p/a</NextMarker>"),
            Self.page(Self.more("always the same")),
            Self.page(Self.last, Self.object("other/a")),
            Self.page(Self.last, Self.object("p/a", size: "-1")),
            Self.page(Self.last, Self.encoded, Self.object("p/%4")),
            Self.page(Self.last, Self.object("p/&#xD800;")),
            Self.page(Self.last, String(repeating: "<a>", count: 100), String(repeating: "</a>", count: 100)),
            .reply(200, body: "<ListBucketResult>" + Self.last + Self.object("p/a")),
            .reply(200, body: "<!DOCTYPE html><html><body>Welcome</body></html>"),
            .reply(200),
        ]
        for page in pages {
            let store = try MockStore([page])
            let error = try #require(
                failure { try store.use(attempts: 1) { try $0.list(prefix: "p/") } }, "\(page.pieces)")
            #expect(error.kind == .other)
            #expect(error.description.hasPrefix("cannot list s3://backups/p/ at \(store.endpoint): "))
        }
    }

    @Test func anEndlessListingIsRefused() throws {
        let manyPages = (0..<11).map { Self.page(Self.more(String($0))) }
        let manyEntries = [Self.page(Self.last, (0..<21).map { Self.object(String($0)) }.joined())]
        for pages in [manyPages, manyEntries] {
            let error = try #require(failure { try MockStore(pages).use { try $0.list(prefix: "") } })
            #expect(error.description.contains("the listing has more than 20 entries or 10 pages"))
        }
    }

    @Test func documentsBeyondTheLimitsAreRefused() {
        func isParsed(_ text: String) -> Bool { XMLNode.parse(ByteBuffer(string: text)) != nil }
        func nested(_ depth: Int) -> String {
            String(repeating: "<a>", count: depth) + String(repeating: "</a>", count: depth)
        }
        func flat(_ elements: Int) -> String { "<a>" + String(repeating: "<b/>", count: elements - 1) + "</a>" }
        #expect(isParsed(nested(16)) && !isParsed(nested(17)))
        #expect(isParsed(flat(100_000)) && !isParsed(flat(100_001)))
        #expect(!isParsed("<!DOCTYPE a><a/>"))
        #expect(!isParsed("<!DOCTYPE a [<!ENTITY b 'c'>]><a>&b;</a>"))
        #expect(!isParsed("<a>&b;</a>"))
    }

    @Test func noPartOfADocumentIsTakenForTheWhole() {
        let document = Array("<?xml version='1.0'?><a b='c'><!--d--><e>&amp;<![CDATA[f]]></e><g/></a>".utf8)
        #expect(XMLNode.parse(ByteBuffer(bytes: document))?["e"] == "&f")
        for length in 0..<document.count { #expect(XMLNode.parse(ByteBuffer(bytes: document[..<length])) == nil) }
    }
}
