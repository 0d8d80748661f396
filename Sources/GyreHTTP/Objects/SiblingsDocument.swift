import GyreBase
import GyreCausality
import GyreMessages
import GyreReports
import NIOCore

/// All siblings of a key and their causal context as one JSON document.
///
/// Escaping can make a value six times as long, so the document is encoded one piece at a time while it is sent.
struct SiblingsDocument: PiecewiseBody {
    static let mediaType = "application/vnd.gyre.siblings+json"

    /// The maximum size of a slice of a value. It is a multiple of three, so that the Base64 encodings of consecutive
    /// slices can be concatenated.
    private static let sliceBytes = 48 << 10

    /// A part of the document. Slices of values are `ByteBufferView`s, because NIO copies a `ByteBuffer` slice that
    /// begins more than 16 MiB into its storage.
    private enum Piece {
        case punctuation(String)
        /// The fields of a sibling other than its value.
        case fields(Version)
        /// A slice of a value that consists of whole characters.
        case text(ByteBufferView)
        /// A slice of a value that is not UTF-8.
        case binary(ByteBufferView)
    }

    let retainedBytes: Int
    private let pieces: [Piece]
    private let now: WallTime

    /// - Parameter now: the cluster's time, from which the remaining TTLs count.
    init(_ siblings: Siblings, of name: ObjectName, at now: WallTime) {
        let context = ContextToken(siblings.context, of: name).text
        var pieces: [Piece] = [.punctuation("{\"context\":\"\(context)\",\"siblings\":[")]
        var bytes = 0
        for (index, version) in siblings.versions.enumerated() {
            pieces.append(.punctuation(index == 0 ? "{" : ",{"))
            pieces.append(.fields(version))
            if let slices = Self.textSlices(of: version.value) {
                pieces.append(.punctuation(",\"value\":\""))
                pieces += slices.map(Piece.text)
            } else {
                pieces.append(.punctuation(",\"value_base64\":\""))
                pieces += Self.binarySlices(of: version.value).map(Piece.binary)
            }
            pieces.append(.punctuation("\"}"))
            bytes += version.value.readableBytes + version.metadata.encodedBytesMax
        }
        pieces.append(.punctuation("]}\n"))
        self.retainedBytes = bytes
        self.pieces = pieces
        self.now = now
    }

    var pieceCount: Int { self.pieces.count }

    func write(piece index: Int, into buffer: inout ByteBuffer) {
        var json = EncodedJSON()
        switch self.pieces[index] {
        case .punctuation(let text): json.append(raw: text)
        case .fields(let version): json.append(fields: self.fields(of: version))
        case .binary(let slice): json.append(raw: slice.withUnsafeBytes { base64($0) })
        case .text(let slice): json.append(escaping: String(decoding: slice, as: UTF8.self))
        }
        for chunk in 0..<json.chunkCount { buffer.writeBytes(json.chunk(at: chunk)) }
    }

    private func fields(of version: Version) -> [(String, JSONText)] {
        let now = self.now.milliseconds
        let remaining: JSONText? = version.expiry.map { .unsigned($0.milliseconds - min($0.milliseconds, now)) }
        var encoding = JSONText.null
        var metadata: [JSONText] = []
        for field in version.metadata.shownFields {
            if field.name == ObjectRequest.encodingField {
                encoding = .text(String(buffer: field.value))
            } else {
                metadata.append(.object([JSONText.field("name", field.name), JSONText.field("value", field.value)]))
            }
        }
        return [
            ("vtag", .text(EntityTags.tag(of: version))),
            ("modified_ms", .unsigned(version.time.wall.milliseconds)),
            ("ttl_ms", remaining ?? .null),
            ("content_type", .text(String(buffer: version.metadata.contentType))),
            ("content_encoding", encoding),
            ("metadata", .list(metadata)),
        ]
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
