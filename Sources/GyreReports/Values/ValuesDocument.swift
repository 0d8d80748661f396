package import GyreBase
package import GyreCausality
import GyreClient
package import GyreMessages
package import NIOCore

/// A JSON document that contains the siblings of keys (docs/reference/json.md).
///
/// Escaping can make a value six times as long, so a long value is encoded one piece at a time while it is sent.
package struct ValuesDocument: Sendable {
    /// The maximum size of a slice of a value. It is a multiple of three, so that the Base64 encodings of consecutive
    /// slices can be concatenated.
    private static let sliceBytes = 48 << 10
    /// A sibling up to this size is encoded at once.
    private static let shortBytes = 1 << 10
    private static let usualRowBytes = 384

    /// A part of the document. Slices of values are `ByteBufferView`s, because NIO copies a `ByteBuffer` slice that
    /// begins more than 16 MiB into its storage.
    private enum Piece {
        case encoded(ByteBuffer)
        /// The fields of a sibling other than its value.
        case fields(Version)
        /// A slice of a value that consists of whole characters.
        case text(ByteBufferView)
        /// A slice of a value that is not UTF-8.
        case binary(ByteBufferView)
    }

    private var pieces: [Piece] = []
    private var piecesBytes = 0
    /// The text after the last of `pieces`.
    private var open = ByteBuffer()
    let now: WallTime

    /// Creates an empty document. `now` is the cluster's time, from which the remaining TTLs count.
    package init(at now: WallTime) { self.now = now }

    /// The memory that the document retains.
    package var retainedBytes: Int { self.piecesBytes + self.open.readableBytes }
    package var pieceCount: Int { self.pieces.count + 1 }

    /// Appends one piece, which has a bounded size.
    package func write(piece index: Int, into buffer: inout ByteBuffer) {
        // A short document needs no copy.
        if self.pieces.isEmpty, buffer.readableBytes == 0 {
            buffer = self.open
            return
        }
        var writer = ByteWriter(taking: &buffer)
        switch index < self.pieces.count ? self.pieces[index] : .encoded(self.open) {
        case .encoded(let encoded): writer.writeImmutableBuffer(encoded)
        case .fields(let version): Self.write(fieldsOf: version, at: self.now, into: &writer)
        case .binary(let slice): writer.write(raw: slice.withUnsafeBytes { base64($0) })
        case .text(let slice): slice.withUnsafeBytes { writer.write(escaping: $0) }
        }
        buffer = writer.finish()
    }

    // MARK: - Building

    /// Appends punctuation.
    package mutating func append(raw text: String) { self.open.writeString(text) }

    /// Appends fields of an object, without the braces.
    package mutating func append(fields: [(String, JSONText)]) {
        self.append { _, writer in writer.write(fields: fields) }
    }

    /// Appends the field `key`, or `key_base64`.
    package mutating func append(key: ByteBuffer) { self.append { _, writer in writer.write(field: "key", key) } }

    package mutating func append(context: VersionVector, of name: ObjectName) {
        self.append { _, writer in Self.write(context: context, of: name.token, into: &writer) }
    }

    /// Appends the fields `context` and `siblings`. A collection has its `type` instead of `siblings`.
    package mutating func append(_ siblings: Siblings, of name: ObjectName) {
        self.append { document, writer in document.write(siblings, of: name.token, into: &writer) }
    }

    /// Appends the rows of a query as objects, separated by commas.
    package mutating func append(rows: [QueryAnswer.Row], of request: QueryRequest) throws(Failure) {
        try self.append { document, writer throws(Failure) in
            writer.reserveCapacity(minimumWritableBytes: min(rows.count * Self.usualRowBytes, Self.sliceBytes))
            // The subscript of an array would copy each row.
            let rows = rows.span
            for place in rows.indices {
                writer.write(literal: place == 0 ? "{" : ",{")
                try document.write(rows[place], of: request, into: &writer)
                writer.write(literal: "}")
            }
        }
    }

    /// Lends the end of the document to `body`.
    private mutating func append<Thrown>(_ body: (inout Self, inout ByteWriter) throws(Thrown) -> Void) throws(Thrown) {
        var writer = ByteWriter(taking: &self.open)
        try body(&self, &writer)
        self.open = writer.finish()
    }

    /// Ends the current piece, and continues after the pieces in `next`.
    private mutating func close(_ writer: inout ByteWriter, before next: [Piece]) {
        let encoded = writer.finish()
        writer = ByteWriter()
        self.piecesBytes += encoded.readableBytes
        self.pieces.append(.encoded(encoded))
        self.pieces += next
    }

    // MARK: - Encoding

    private mutating func write(_ row: QueryAnswer.Row, of request: QueryRequest, into writer: inout ByteWriter)
        throws(Failure)
    {
        writer.write(field: "key", row.key)
        if let index = request.range.termIndex {
            writer.write(literal: ",")
            writer.write(fields: [("term", index.json(of: row.term))])
        }
        guard !request.keysOnly else { return }
        guard let siblings = try? Siblings(encoded: row.record) else { throw .unexpectedResponse }
        writer.write(literal: ",")
        self.write(siblings, of: Token(bucket: request.range.bucket, key: row.key), into: &writer)
    }

    private static func write(context: VersionVector, of token: Token, into writer: inout ByteWriter) {
        writer.write(literal: "\"context\":\"")
        ContextToken.writeText(of: context, for: token, into: &writer)
        writer.write(literal: "\"")
    }

    private mutating func write(_ siblings: Siblings, of token: Token, into writer: inout ByteWriter) {
        Self.write(context: siblings.context, of: token, into: &writer)
        if let kind = siblings.collectionKind {
            return writer.write(raw: ",\"type\":\"\(StoredCollection.Kind(kind).rawValue)\"")
        }
        writer.write(literal: ",\"siblings\":[")
        siblings.versions.withUnsafeBufferPointer { versions in
            for place in versions.indices {
                writer.write(literal: place == 0 ? "{" : ",{")
                self.write(versions[place], into: &writer)
                writer.write(literal: "}")
            }
        }
        writer.write(literal: "]")
        if writer.writerIndex >= Self.sliceBytes { self.close(&writer, before: []) }
    }

    private mutating func write(_ version: Version, into writer: inout ByteWriter) {
        let bytes = version.value.readableBytes + version.metadata.encodedBytesMax
        guard bytes > Self.shortBytes else {
            Self.write(fieldsOf: version, at: self.now, into: &writer)
            // The value of a collection is an internal encoding.
            guard version.collectionKind == nil else { return }
            writer.write(literal: ",")
            return writer.write(field: "value", version.value)
        }
        self.piecesBytes += bytes
        self.close(&writer, before: [.fields(version)])
        guard version.collectionKind == nil else { return }
        let texts = Self.textSlices(of: version.value)
        writer.write(literal: texts == nil ? ",\"value_base64\":\"" : ",\"value\":\"")
        self.close(&writer, before: texts?.map(Piece.text) ?? Self.binarySlices(of: version.value).map(Piece.binary))
        writer.write(literal: "\"")
    }

    private static func write(fieldsOf version: Version, at now: WallTime, into writer: inout ByteWriter) {
        writer.write(literal: "\"vtag\":\"")
        version.writeVtag(into: &writer)
        writer.write(literal: "\",\"modified_ms\":")
        writer.write(digitsOf: version.time.wall.milliseconds)
        writer.write(literal: ",\"ttl_ms\":")
        if let expiry = version.expiry?.milliseconds {
            writer.write(digitsOf: expiry - min(expiry, now.milliseconds))
        } else {
            writer.write(literal: "null")
        }
        writer.write(literal: ",\"content_type\":\"")
        if !version.metadata.isEmpty {
            var type = String(buffer: version.metadata.contentType)
            type.withUTF8 { writer.write(escaping: UnsafeRawBufferPointer($0)) }
        }
        guard !version.metadata.isEmpty, !version.metadata.shownFields.isEmpty else {
            return writer.write(literal: "\",\"content_encoding\":null,\"metadata\":[]")
        }
        writer.write(literal: "\",")
        writer.write(fields: Self.fields(of: version.metadata))
    }

    private static func fields(of metadata: VersionMetadata) -> [(String, JSONText)] {
        var encoding = JSONText.null
        var shown: [JSONText] = []
        for field in metadata.shownFields where !field.isOfTerms {
            if field.name == MetadataField.encodingName {
                encoding = .text(String(buffer: field.value))
            } else {
                let name = JSONText.field("name", bytes: field.name.readableBytesView)
                shown.append(.object([name, JSONText.field("value", bytes: field.value.readableBytesView)]))
            }
        }
        let terms = metadata.hasTerms ? [("indexes", IndexTerms(metadata).json)] : []
        return [("content_encoding", encoding), ("metadata", .list(shown))] + terms
    }

    /// Splits a value between characters. Returns nil if it is not valid UTF-8.
    private static func textSlices(of value: ByteBuffer) -> [ByteBufferView]? {
        var rest = value.readableBytesView
        var slices: [ByteBufferView] = []
        while !rest.isEmpty {
            var end = min(rest.startIndex + Self.sliceBytes, rest.endIndex)
            for _ in 0..<3 where end < rest.endIndex && UTF8.isContinuation(rest[end]) { end -= 1 }
            let slice: ByteBufferView = rest[rest.startIndex..<end]
            let isText = slice.withUnsafeBytes {
                String(validating: $0.assumingMemoryBound(to: UInt8.self), as: UTF8.self) != nil
            }
            guard isText else { return nil }
            slices.append(slice)
            rest = rest[end..<rest.endIndex]
        }
        return slices
    }

    private static func binarySlices(of value: ByteBuffer) -> [ByteBufferView] {
        let all = value.readableBytesView
        return stride(from: all.startIndex, to: all.endIndex, by: Self.sliceBytes).map { start -> ByteBufferView in
            all[start..<min(start + Self.sliceBytes, all.endIndex)]
        }
    }
}

extension Version {
    /// The tag of the version in HTTP, `node-counter`. This is the dot of its put, so it is unique within the key.
    package var vtag: String {
        var writer = ByteWriter()
        self.writeVtag(into: &writer)
        return String(buffer: writer.finish())
    }

    fileprivate func writeVtag(into writer: inout ByteWriter) {
        writer.write(digitsOf: self.dot.node.rawValue, radix: 16, width: 16)
        writer.write(literal: "-")
        writer.write(digitsOf: self.dot.counter)
    }
}

extension MetadataField {
    /// The name under which `Content-Encoding` is stored among the user metadata. It cannot collide with metadata sent
    /// over HTTP, because a header name cannot contain a colon.
    package static let encodingName = ByteBuffer(string: ":content-encoding")
}
