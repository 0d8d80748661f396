import GyreBase
import GyreCausality
import GyreMessages
import GyreReports
import HTTPTypes
import NIOCore

extension HTTPField.Name {
    /// Riak's header for the causal context.
    static let vectorClock = Self.known("X-Riak-Vclock")
    /// The causal context that a key must still have for a write to take effect.
    static let ifNotModified = Self.known("X-Riak-If-Not-Modified")
    /// The trace that a request belongs to (W3C Trace Context).
    static let traceparent = Self.known("traceparent")
    /// Marks a 404 for a key that was deleted.
    static let deleted = Self.known("X-Riak-Deleted")
    /// Present only if a request has two `Host` headers, because the HTTP library removes the first.
    static let secondHost = Self.known("Host")
    /// Links to related resources (RFC 8288).
    static let link = Self.known("Link")
    /// The prefix of user metadata headers, in lower case.
    static let metadataPrefix = "x-riak-meta-"
    /// The prefix of the headers with index terms, in lower case.
    static let indexPrefix = "x-riak-index-"

    private static func known(_ text: String) -> HTTPField.Name {
        guard let name = HTTPField.Name(text) else { preconditionFailure("\(text) is not the name of a header") }
        return name
    }
}

extension HTTPField {
    /// Creates the header that carries the causal context of a key.
    init(vectorClock context: VersionVector, of name: ObjectName) {
        self.init(name: .vectorClock, value: ContextToken(context, of: name).base64)
    }
}

/// Builds the HTTP response for a key's values. A single value is the body, and siblings are a list or a multipart
/// body. Any number of values can also be returned as JSON.
struct ObjectAnswer {
    let name: ObjectName
    let siblings: Siblings
    /// The versions to return: all siblings, or the one that the request selects by vtag.
    let versions: [Version]
    private let isWhole: Bool
    private let wantsParts: Bool
    private let wantsDocument: Bool
    private let now: WallTime

    /// Prepares the response to `request` at time `now`. It contains the sibling with the tag `vtag`, or all siblings
    /// if that is nil.
    init(
        _ request: ObjectRequest, _ siblings: Siblings, vtag: String? = nil,
        at now: WallTime
    ) {
        self.name = request.name
        self.siblings = siblings
        self.versions = siblings.versions.filter { vtag == nil || $0.vtag == vtag }
        self.isWhole = vtag == nil
        self.wantsParts = MediaChoice.prefers("multipart/mixed", to: "text/plain", request.accept)
        self.wantsDocument = vtag == nil && Self.prefersDocument(to: siblings.versions, request.accept)
        self.now = now
    }

    /// Whether `accept` explicitly lists the JSON document and ranks it at least as high as every other representation.
    private static func prefersDocument(to versions: [Version], _ accept: String?) -> Bool {
        guard MediaChoice.names(ValuesDocument.siblingsMediaType, accept) else { return false }
        let others =
            switch versions.count {
            case 0: ["text/plain"]
            case 1: [MediaChoice.mediaType(of: Self.contentType(of: versions[0]))]
            default: ["text/plain", "multipart/mixed"]
            }
        return others.allSatisfy { MediaChoice.prefers(ValuesDocument.siblingsMediaType, to: $0, accept) }
    }

    /// Whether the response would contain the internal encoding of a collection, or list nothing but collections.
    var hasWrongType: Bool {
        let collections = self.versions.count { $0.collectionKind != nil }
        return collections > 0 && (self.wantsDocument || self.wantsParts || collections == self.versions.count)
    }

    /// The entity tag of the response, without quotes. Nil if there are no versions.
    var tag: String? {
        guard let tags = EntityTags(self.versions) else { return nil }
        if self.wantsDocument { return tags.document }
        return self.wantsParts ? tags.parts : tags.list
    }

    /// Builds the response with the selected versions and the causal context of all siblings.
    func answer(status: HTTPResponse.Status = .ok) -> Answer {
        guard let first = self.versions.first else { return self.notFound }
        var answer: Answer
        if self.wantsDocument {
            answer = self.document(status)
            self.addValidators(to: &answer.fields, self.versions, self.tag)
        } else if self.versions.count == 1 {
            answer = Answer(status)
            answer.fields = self.fields(of: first)
            answer.body = first.value
        } else {
            answer = self.wantsParts ? self.parts() : self.list
            self.addValidators(to: &answer.fields, self.versions, self.tag)
        }
        answer.fields.append(self.context)
        self.addPolicy(to: &answer.fields)
        return answer
    }

    /// The 404 response. It includes the causal context only for a tombstone, so that the context never covers siblings
    /// that the client has not seen.
    var notFound: Answer {
        var answer = self.wantsDocument ? self.document(.notFound) : Answer(.notFound, "text/plain", "not found\n")
        self.addPolicy(to: &answer.fields)
        guard self.siblings.isTombstone else { return answer }
        answer.fields.append(self.context)
        answer.fields[.deleted] = "true"
        return answer
    }

    /// The 304 response.
    /// - Parameter isNamed: Whether the client identified its copy by entity tag. Only then has it seen every version
    ///   that the causal context covers, so that a cache can adopt the context without losing a sibling.
    func notModified(isNamed: Bool) -> Answer {
        var answer = Answer(.notModified)
        answer.fields[.eTag] = self.tag.map { "\"\($0)\"" }
        if isNamed, self.isWhole { answer.fields.append(self.context) }
        self.addPolicy(to: &answer.fields)
        return answer
    }

    private var context: HTTPField {
        HTTPField(vectorClock: self.siblings.context, of: self.name)
    }

    private func document(_ status: HTTPResponse.Status) -> Answer {
        Answer(
            status, ValuesDocument.siblingsMediaType, pieces: ValuesDocument(self.siblings, of: self.name, at: self.now)
        )
    }

    private var list: Answer {
        let tags = self.versions.map { $0.vtag + "\n" }.joined()
        return Answer(.multipleChoices, "text/plain", "Siblings:\n\(tags)")
    }

    private func parts() -> Answer {
        // With 128 random bits, the boundary is unpredictable and does not occur in a value by accident.
        let boundary = hexadecimal(UInt64.random(in: .min ... .max)) + hexadecimal(UInt64.random(in: .min ... .max))
        var answer = Answer(.multipleChoices)
        answer.fields[.contentType] = "multipart/mixed; boundary=\(boundary)"
        for version in self.versions {
            answer.body.writeString("\r\n--\(boundary)\r\n")
            for field in self.fields(of: version) {
                answer.body.writeString("\(field.name.rawName): \(field.value)\r\n")
            }
            answer.body.writeString("\r\n")
            answer.body.writeImmutableBuffer(version.value)
        }
        answer.body.writeString("\r\n--\(boundary)--\r\n")
        return answer
    }

    /// Adds the caching and security headers for a stored value. Caches must revalidate it, because it can be
    /// overwritten at any time. Browsers must sandbox it, so that a stored page cannot send requests with the
    /// permissions of the user who opens it.
    private func addPolicy(to fields: inout HTTPFields) {
        fields[.vary] = "Accept"
        // The JSON document must not be cached, because its context and TTLs can change while its entity tag stays the
        // same.
        fields[.cacheControl] = self.wantsDocument ? "no-store" : "no-cache"
        fields[.contentSecurityPolicy] = "sandbox allow-scripts"
        fields[.xContentTypeOptions] = "nosniff"
    }

    private func addValidators(to fields: inout HTTPFields, _ versions: [Version], _ tag: String?) {
        fields[.eTag] = tag.map { "\"\($0)\"" }
        fields[.lastModified] = Self.lastModified(of: versions, at: self.now)
    }

    /// The time of the latest write among `versions`. Another node's clock may be ahead, so the result is capped at
    /// `now` (RFC 9110 §8.8.2.1).
    static func lastModified(of versions: [Version], at now: WallTime) -> String? {
        let latest = versions.map(\.time.wall).max().map { min($0, now) }
        return latest.flatMap { HTTPDate.text(milliseconds: $0.milliseconds) }
    }

    /// The headers of one value. Metadata that another protocol stored is omitted if it is not valid in a header.
    private func fields(of version: Version) -> HTTPFields {
        var fields = HTTPFields()
        fields[.contentType] = Self.contentType(of: version)
        self.addValidators(to: &fields, [version], version.vtag)
        fields.append(contentsOf: IndexTerms(version.metadata).headers)
        for field in version.metadata.shownFields where !field.isOfTerms {
            let value = String(buffer: field.value)
            let name =
                field.name == MetadataField.encodingName
                ? .contentEncoding : HTTPField.Name("X-Riak-Meta-" + String(buffer: field.name))
            guard Self.isFieldValue(value), let name else { continue }
            fields.append(HTTPField(name: name, value: value))
        }
        return fields
    }

    private static func contentType(of version: Version) -> String {
        let type = String(buffer: version.metadata.contentType)
        return type.isEmpty || !Self.isFieldValue(type) ? "application/octet-stream" : type
    }

    private static func isFieldValue(_ text: String) -> Bool {
        text.utf8.allSatisfy { $0 >= 0x20 && $0 != 0x7F || $0 == 0x09 }
    }
}
