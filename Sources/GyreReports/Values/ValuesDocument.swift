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
    private static let usualRowBytes = 512

    /// A part of the document. Slices of values are `ByteBufferView`s, because NIO copies a `ByteBuffer` slice that
    /// begins more than 16 MiB into its storage.
    private enum Piece {
        case encoded(EncodedJSON)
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
    private var open = EncodedJSON()
    let now: WallTime

    /// Creates an empty document. `now` is the cluster's time, from which the remaining TTLs count.
    package init(at now: WallTime) { self.now = now }

    /// The memory that the document retains.
    package var retainedBytes: Int { self.piecesBytes + self.open.storedBytes }
    package var pieceCount: Int { self.pieces.count + 1 }

    /// Appends one piece, which has a bounded size.
    package func write(piece index: Int, into buffer: inout ByteBuffer) {
        var json = EncodedJSON()
        switch index < self.pieces.count ? self.pieces[index] : .encoded(self.open) {
        case .encoded(let encoded): json = encoded
        case .fields(let version): Self.append(fieldsOf: version, at: self.now, to: &json)
        case .binary(let slice): json.append(raw: slice.withUnsafeBytes { base64($0) })
        case .text(let slice): json.append(escaping: String(decoding: slice, as: UTF8.self))
        }
        for chunk in 0..<json.chunkCount { buffer.writeBytes(json.chunk(at: chunk)) }
    }

    // MARK: - Building

    /// Appends punctuation.
    package mutating func append(raw text: String) { self.open.append(raw: text) }

    /// Appends fields of an object, without the braces.
    package mutating func append(fields: [(String, JSONText)]) { self.open.append(fields: fields) }

    /// Appends the field `key`, or `key_base64`.
    package mutating func append(key: ByteBuffer) { Self.append("key", key, to: &self.open) }

    package mutating func append(context: VersionVector, of name: ObjectName) {
        self.open.append(literal: "\"context\":\"")
        self.append(raw: ContextToken(context, of: name).text)
        self.open.append(literal: "\"")
    }

    /// Appends the fields `context` and `siblings`. A collection has its `type` instead of `siblings`.
    package mutating func append(_ siblings: Siblings, of name: ObjectName) {
        self.append(context: siblings.context, of: name)
        if let kind = siblings.collectionKind {
            return self.append(raw: ",\"type\":\"\(StoredCollection.Kind(kind).rawValue)\"")
        }
        self.open.append(literal: ",\"siblings\":[")
        for (index, version) in siblings.versions.enumerated() {
            self.open.append(literal: index == 0 ? "{" : ",{")
            self.append(version)
            self.open.append(literal: "}")
        }
        self.open.append(literal: "]")
        if self.open.storedBytes >= Self.sliceBytes { self.close(before: []) }
    }

    /// Appends the rows of a query as objects, separated by commas.
    package mutating func append(rows: [QueryAnswer.Row], of request: QueryRequest) throws(Failure) {
        self.open.reserveCapacity(rows.count * Self.usualRowBytes)
        for (index, row) in rows.enumerated() {
            self.open.append(literal: index == 0 ? "{" : ",{")
            self.append(key: row.key)
            if let index = request.range.termIndex {
                self.open.append(literal: ",\"term\":")
                self.open.append(index.json(of: row.term))
            }
            if !request.keysOnly {
                let (name, siblings) = try row.decoded(in: request.range.bucket)
                self.open.append(literal: ",")
                self.append(siblings, of: name)
            }
            self.open.append(literal: "}")
        }
    }

    private mutating func append(_ version: Version) {
        let bytes = version.value.readableBytes + version.metadata.encodedBytesMax
        guard bytes > Self.shortBytes else {
            Self.append(fieldsOf: version, at: self.now, to: &self.open)
            // The value of a collection is an internal encoding.
            guard version.collectionKind == nil else { return }
            self.open.append(literal: ",")
            return Self.append("value", version.value, to: &self.open)
        }
        self.piecesBytes += bytes
        self.close(before: [.fields(version)])
        guard version.collectionKind == nil else { return }
        let texts = Self.textSlices(of: version.value)
        self.append(raw: texts == nil ? ",\"value_base64\":\"" : ",\"value\":\"")
        self.close(before: texts?.map(Piece.text) ?? Self.binarySlices(of: version.value).map(Piece.binary))
        self.open.append(literal: "\"")
    }

    private mutating func close(before next: [Piece]) {
        self.piecesBytes += self.open.storedBytes
        self.pieces.append(.encoded(self.open))
        self.pieces += next
        self.open = EncodedJSON()
    }

    /// Like `JSONText.field`, but without building a tree, because a page has thousands of such fields.
    private static func append(_ name: StaticString, _ value: ByteBuffer, to json: inout EncodedJSON) {
        json.append(literal: "\"")
        json.append(literal: name)
        value.withUnsafeReadableBytes { raw in
            let bytes = raw.assumingMemoryBound(to: UInt8.self)
            if (try? UTF8Span(validating: bytes.span)) != nil {
                json.append(literal: "\":\"")
                json.append(escaping: bytes)
            } else {
                json.append(literal: "_base64\":\"")
                json.append(raw: base64(raw))
            }
        }
        json.append(literal: "\"")
    }

    private static func append(fieldsOf version: Version, at now: WallTime, to json: inout EncodedJSON) {
        json.append(literal: "\"vtag\":\"")
        json.append(raw: version.vtag)
        json.append(literal: "\",\"modified_ms\":")
        json.append(raw: String(version.time.wall.milliseconds))
        json.append(literal: ",\"ttl_ms\":")
        if let expiry = version.expiry?.milliseconds {
            json.append(raw: String(expiry - min(expiry, now.milliseconds)))
        } else {
            json.append(literal: "null")
        }
        guard !version.metadata.isEmpty else {
            return json.append(literal: ",\"content_type\":\"\",\"content_encoding\":null,\"metadata\":[]")
        }
        var encoding = JSONText.null
        var metadata: [JSONText] = []
        for field in version.metadata.shownFields where !field.isOfTerms {
            if field.name == MetadataField.encodingName {
                encoding = .text(String(buffer: field.value))
            } else {
                let name = JSONText.field("name", bytes: field.name.readableBytesView)
                metadata.append(.object([name, JSONText.field("value", bytes: field.value.readableBytesView)]))
            }
        }
        json.append(literal: ",\"content_type\":\"")
        json.append(escaping: String(buffer: version.metadata.contentType))
        json.append(literal: "\",\"content_encoding\":")
        json.append(encoding)
        json.append(literal: ",\"metadata\":")
        json.append(.list(metadata))
        guard version.metadata.hasTerms else { return }
        json.append(raw: ",\"indexes\":")
        json.append(IndexTerms(version.metadata).json)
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
    package var vtag: String { self.dot.node.description + "-" + String(self.dot.counter) }
}

extension MetadataField {
    /// The name under which `Content-Encoding` is stored among the user metadata. It cannot collide with metadata sent
    /// over HTTP, because a header name cannot contain a colon.
    package static let encodingName = ByteBuffer(string: ":content-encoding")
}
