import GyreBase
import GyreCausality
import GyreClient
import GyreMessages
import GyreReports
import HTTPTypes
import NIOCore

/// A parsed and validated request for one key.
struct ObjectRequest {
    let name: ObjectName
    var reads: QuorumSize
    var primaryReads: QuorumSize
    /// The quorum for a second read if the first finds no key (`notfound_ok=false`). Nil for no second read.
    let absentReads: QuorumSize?
    var writes: QuorumSize
    var primaryWrites: QuorumSize
    let returnsBody: Bool
    /// Whether the document of a set or a map includes its causal context.
    let includesContext: Bool
    let vtag: String?
    let timeout: TimeSpan
    /// The causal context that the client sent, or nil if it sent none.
    let seen: VersionVector?
    let conditions: Conditions
    let accept: String?
    /// The content type, content encoding and user metadata to store.
    let metadata: VersionMetadata

    /// Parses the query and the headers.
    /// - Throws: 400 for invalid values, and for metadata that exceeds its limits.
    init(_ name: ObjectName, _ query: Query, _ fields: HTTPFields, _ limits: HTTPLimits) throws(Refusal) {
        self.name = name
        self.reads = try query.size("r")
        self.primaryReads = try query.size("pr")
        let isBasic = try query.flag("basic_quorum")
        self.absentReads = try query.flag("notfound_ok", standard: true) ? nil : isBasic ? .quorum : .all
        // Every acknowledgment follows a disk write, so Riak's DW is the same as W. `dw=0` sets no requirement.
        let durable = try query.size("dw")
        let writes = try query.size("w")
        self.writes = writes == .standard ? durable : writes
        self.primaryWrites = try query.size("pw")
        self.returnsBody = try query.flag("returnbody")
        self.includesContext = try query.flag("include_context", standard: true)
        self.vtag = try query.text("vtag")
        self.timeout = try query.timeout(limits) ?? limits.requestTimeout
        self.seen = try Self.seen(fields[.vectorClock], of: name)
        self.conditions = try Conditions(fields, of: name)
        self.accept = fields[.accept]
        self.metadata = try Self.metadata(fields)
    }

    /// Decodes a causal context. `place` names its header or field in the error message.
    static func seen(_ text: String?, of name: ObjectName, in place: String = "X-Riak-Vclock") throws(Refusal)
        -> VersionVector?
    {
        guard let text, !text.isEmpty else { return nil }
        do throws(GyreError) { return try CausalContext(text: text).vector(for: name) } catch {
            throw .badRequest(
                "\(place): \(error.message)", try: "send the causal context that a GET of this key returned")
        }
    }

    private static func metadata(_ fields: HTTPFields) throws(Refusal) -> VersionMetadata {
        let prefix = HTTPField.Name.metadataPrefix
        let type = try Self.kept(fields[.contentType] ?? "", "Content-Type")
        var kept: [MetadataField] = []
        if let encoding = fields[.contentEncoding] {
            kept.append(
                MetadataField(name: MetadataField.encodingName, value: try Self.kept(encoding, "Content-Encoding")))
        }
        for field in fields where field.name.canonicalName.hasPrefix(prefix) {
            let name = field.name.rawName.dropFirst(prefix.count)
            guard !name.isEmpty else { throw .badRequest("an X-Riak-Meta- header needs a name after the prefix") }
            kept.append(
                MetadataField(
                    name: ByteBuffer(substring: name), value: try Self.kept(field.value, field.name.rawName)))
        }
        var terms = IndexTerms()
        for field in fields where field.name.canonicalName.hasPrefix(HTTPField.Name.indexPrefix) {
            try terms.add(header: field.name, try Self.kept(field.value, field.name.rawName))
        }
        let metadata: VersionMetadata
        do throws(DecodeError) {
            metadata = try VersionMetadata(contentType: type, fields: kept + terms.fields)
        } catch {
            throw .badRequest(
                "the metadata is too large: Content-Type is limited to \(VersionMetadata.contentTypeBytesMax) bytes, "
                    + "and X-Riak-Meta-* and X-Riak-Index-* together to \(VersionMetadata.fieldsMax) headers of "
                    + "\(VersionMetadata.fieldBytesMax) bytes each")
        }
        guard Collection.Kind(metadata) == nil else {
            throw .badRequest(
                "the content type '\(String(buffer: type))' is reserved for collections",
                try: "use the routes under /types/sets or /types/maps")
        }
        return metadata
    }

    /// Converts a header value for storage. The HTTP library replaces invalid UTF-8 with U+FFFD, so that character is
    /// refused to prevent silent corruption.
    private static func kept(_ value: String, _ name: String) throws(Refusal) -> ByteBuffer {
        guard !value.unicodeScalars.contains("\u{FFFD}") else {
            throw .badRequest(
                "the header \(name.prefix(80)) is not valid UTF-8, or contains U+FFFD",
                try: "encode the value with percent-encoding or base64")
        }
        return ByteBuffer(string: value)
    }
}
