import GyreReports
import NIOCore

/// Encodes a listing as JSON page by page, either as a single `{"keys":[…]}` document or as one document per page.
struct ListingWriter: Sendable {
    /// The number of bucket names that are remembered to suppress duplicates. Beyond this limit, a name may be
    /// repeated.
    private static let rememberedMax = 100_000

    private let word: String
    private let isStream: Bool
    private let escapes: Bool
    private let document: ByteBuffer
    private var isFirst = true
    private var remembered: Set<ByteBuffer> = []

    /// - Parameters:
    ///   - word: `keys` or `buckets`. Only bucket names can arrive more than once.
    ///   - isStream: Whether to write one document per page.
    ///   - escapes: Whether to percent-encode names, which preserves bytes that are not valid UTF-8.
    ///   - document: A one-line JSON object, or empty. A stream begins with this object. Otherwise the names are added
    ///     to it as its last field.
    init(word: String, isStream: Bool, escapes: Bool, behind document: ByteBuffer) {
        self.word = word
        self.isStream = isStream
        self.escapes = escapes
        self.document = document
    }

    /// Returns the bytes that precede the first page.
    func begin() -> ByteBuffer {
        if self.isStream { return self.document }
        let fields = String(buffer: self.document).dropLast(2)
        return ByteBuffer(string: (fields.isEmpty ? "{" : fields + ",") + "\"\(self.word)\":[")
    }

    /// Encodes one page. Returns nil if the page has no new names.
    mutating func part(_ page: [ByteBuffer]) -> ByteBuffer? {
        var names = page
        if self.word == "buckets" {
            names = names.filter { self.isNew($0) }
        }
        guard !names.isEmpty else { return nil }
        let texts = names.map { name in
            JSONText.text(self.escapes ? PercentText.encode(name) : String(buffer: name)).line
        }.joined(separator: ",")
        defer { self.isFirst = false }
        if self.isStream { return ByteBuffer(string: "{\"\(self.word)\":[\(texts)]}\n") }
        return ByteBuffer(string: (self.isFirst ? "" : ",") + texts)
    }

    /// Returns the bytes that follow the last page.
    func end() -> ByteBuffer {
        guard self.isStream else { return ByteBuffer(string: "]}\n") }
        return ByteBuffer(string: self.isFirst ? "{\"\(self.word)\":[]}\n" : "")
    }

    private mutating func isNew(_ name: ByteBuffer) -> Bool {
        if self.remembered.contains(name) { return false }
        if self.remembered.count < Self.rememberedMax { self.remembered.insert(name) }
        return true
    }
}
