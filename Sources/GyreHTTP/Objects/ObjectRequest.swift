import GyreBase
import GyreCausality
import GyreClient
import GyreMessages
import HTTPTypes
import NIOCore

/// A request about one key, taken apart and checked. Pure value.
struct ObjectRequest {
    let name: ObjectName
    var reads: QuorumSize
    var primaryReads: QuorumSize
    /// The quorum with which a key that seems absent is read again, if any.
    let absentReads: QuorumSize?
    var writes: QuorumSize
    var primaryWrites: QuorumSize
    let returnsBody: Bool
    /// Whether the document of a set or a map has its context.
    let includesContext: Bool
    let vtag: String?
    let timeout: TimeSpan
    /// What the writer has seen; nil when it does not say.
    let seen: VersionVector?
    let conditions: Conditions
    let accept: String?
    /// Content type, encoding and user metadata of what is stored.
    let metadata: VersionMetadata

    /// Reads query and headers.
    /// - Throws: 400 for what makes no sense, and for metadata above its limits.
    init(_ name: ObjectName, _ query: Query, _ fields: HTTPFields, _ limits: HTTPLimits) throws(Refusal) {
        self.name = name
        self.reads = try query.size("r")
        self.primaryReads = try query.size("pr")
        let isBasic = try query.flag("basic_quorum")
        self.absentReads = try query.flag("notfound_ok", standard: true) ? nil : isBasic ? .quorum : .all
        // Every acknowledgement here is one of a disk, so that what Riak calls DW is W, and none of it is asked for by zero.
        let durable = try query.size("dw")
        let writes = try query.size("w")
        self.writes = writes == .standard ? durable : writes
        self.primaryWrites = try query.size("pw")
        self.returnsBody = try query.flag("returnbody")
        self.includesContext = try query.flag("include_context", standard: true)
        self.vtag = try query.text("vtag")
        let most = limits.requestTimeoutMax.wholeMilliseconds
        self.timeout =
            try query.integer("timeout", in: 1...Int(most)).map { TimeSpan.milliseconds(Int64($0)) }
            ?? limits.requestTimeout
        self.seen = try Self.seen(fields[.vectorClock], of: name)
        self.conditions = try Conditions(fields, of: name)
        self.accept = fields[.accept]
        self.metadata = try Self.metadata(fields)
    }

    /// What a context covers that stood in `place`.
    static func seen(_ text: String?, of name: ObjectName, in place: String = "X-Riak-Vclock") throws(Refusal)
        -> VersionVector?
    {
        guard let text, !text.isEmpty else { return nil }
        do throws(GyreError) { return try CausalContext(text: text).vector(for: name) } catch {
            throw .badRequest(
                "\(place): \(error.message)", try: "send the causal context that a GET of this key returned")
        }
    }

    /// Under what name `Content-Encoding` is kept beside the user's metadata. None of that can be called so over HTTP, where a colon
    /// ends a name.
    static let encodingField = ByteBuffer(string: ":content-encoding")

    private static func metadata(_ fields: HTTPFields) throws(Refusal) -> VersionMetadata {
        let prefix = HTTPField.Name.metadataPrefix
        let type = try Self.kept(fields[.contentType] ?? "", "Content-Type")
        var kept: [MetadataField] = []
        if let encoding = fields[.contentEncoding] {
            kept.append(
                MetadataField(name: Self.encodingField, value: try Self.kept(encoding, "Content-Encoding")))
        }
        for field in fields where field.name.canonicalName.hasPrefix(prefix) {
            let name = field.name.rawName.dropFirst(prefix.count)
            guard !name.isEmpty else { throw .badRequest("an X-Riak-Meta- header needs a name after the prefix") }
            kept.append(
                MetadataField(
                    name: ByteBuffer(substring: name), value: try Self.kept(field.value, field.name.rawName)))
        }
        do throws(DecodeError) {
            return try VersionMetadata(contentType: type, fields: kept)
        } catch {
            throw .badRequest(
                "the metadata is too large: Content-Type is limited to \(VersionMetadata.contentTypeBytesMax) bytes, "
                    + "and X-Riak-Meta-* to \(VersionMetadata.fieldsMax) headers of "
                    + "\(VersionMetadata.fieldBytesMax) bytes each")
        }
    }

    /// A header's value as it is stored. The library below puts U+FFFD where a header is not UTF-8, and nobody could tell later.
    private static func kept(_ value: String, _ name: String) throws(Refusal) -> ByteBuffer {
        guard !value.unicodeScalars.contains("\u{FFFD}") else {
            throw .badRequest(
                "the header \(name.prefix(80)) is not valid UTF-8, or contains U+FFFD",
                try: "encode the value with percent-encoding or base64")
        }
        return ByteBuffer(string: value)
    }
}
