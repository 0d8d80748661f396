public import GyreBase
public import NIOCore

/// The terms under which secondary indexes find a value.
///
/// They are stored as metadata: one field `:index:NAME` for each index, whose value is its terms, separated by line feeds.
public struct IndexTerms: Hashable, Sendable {
    /// The terms of one index: canonical, distinct, and in the order in which they were given.
    public struct Index: Hashable, Sendable {
        public let name: IndexName
        public fileprivate(set) var terms: [ByteBuffer]
    }

    /// The maximum number of terms of one value.
    public static let termsMax = 64
    private static var fieldPrefix: String.UTF8View { ":index:".utf8 }
    private static let separator = UInt8(ascii: "\n")

    public private(set) var indexes: [Index] = []
    private var count = 0

    public init() {}

    /// Reads the terms of stored metadata. Invalid ones, which only an earlier release can have stored, are skipped.
    public init(_ metadata: VersionMetadata) {
        guard metadata.hasTerms else { return }
        for field in metadata.fields where field.isOfTerms { try? self.add(field) }
    }

    /// Reads the terms of metadata that a client has sent.
    public init(checking metadata: VersionMetadata) throws(IndexError) {
        for field in metadata.fields where field.isOfTerms { try self.add(field) }
    }

    public var isEmpty: Bool { self.indexes.isEmpty }

    /// The metadata fields that store the terms.
    public var fields: [MetadataField] {
        self.indexes.map { index in
            MetadataField(
                name: ByteBuffer(bytes: Array(Self.fieldPrefix) + index.name.bytes.readableBytesView),
                value: ByteBuffer(bytes: index.terms.map(\.readableBytesView).joined(separator: [Self.separator])))
        }
    }

    /// Whether the value has this canonical term.
    public func contains(_ term: ByteBuffer, in name: IndexName) -> Bool {
        self.indexes.contains { $0.name == name && $0.terms.contains(term) }
    }

    /// Adds a term, unless the value already has it.
    public mutating func add(_ text: ByteBuffer, to name: IndexName) throws(IndexError) {
        let term = try name.term(text)
        guard !self.contains(term, in: name) else { return }
        guard self.count < Self.termsMax else { throw IndexError("a value can have at most \(Self.termsMax) terms") }
        let place = self.indexes.firstIndex { $0.name == name }
        let earlierBytes = place.map { self.indexes[$0].terms.reduce(0) { $0 + $1.readableBytes + 1 } } ?? 0
        let nameBytes = Self.fieldPrefix.count + name.bytes.readableBytes
        guard nameBytes + earlierBytes + term.readableBytes <= VersionMetadata.fieldBytesMax else {
            throw IndexError("the terms of the index \(name) exceed \(VersionMetadata.fieldBytesMax) bytes")
        }
        self.count += 1
        guard let place else { return self.indexes.append(Index(name: name, terms: [term])) }
        self.indexes[place].terms.append(term)
    }

    private mutating func add(_ field: MetadataField) throws(IndexError) {
        let name = try IndexName(field.name.readableBytesView.dropFirst(Self.fieldPrefix.count))
        for text in field.value.readableBytesView.split(separator: Self.separator, omittingEmptySubsequences: false) {
            try self.add(ByteBuffer(text), to: name)
        }
    }

    /// Whether a metadata field of this name has terms.
    @inline(never)
    static func isFieldName(_ name: UnsafeRawBufferPointer) -> Bool { name.starts(with: Self.fieldPrefix) }
}

extension MetadataField {
    /// Whether the field stores the terms of an index.
    public var isOfTerms: Bool { self.name.withUnsafeReadableBytes(IndexTerms.isFieldName) }
}

extension VersionMetadata {
    /// Whether a field stores the terms of an index.
    public var hasTerms: Bool { self.summary.hasTerms }
}
