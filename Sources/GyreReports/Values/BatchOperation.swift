import FoundationEssentials
package import GyreBase
import GyreCausality
package import GyreClient
import GyreExecutor
import GyreMessages
package import NIOCore

/// One operation of a batch, as HTTP and `gyre batch` receive it in JSON.
package struct BatchOperation: Sendable {
    package enum Kind: String, Sendable {
        case get, put, delete

        fileprivate var fields: [String] {
            switch self {
            case .get: ["op", "key", "key_base64"]
            case .delete: ["op", "key", "key_base64", "context"]
            case .put:
                ["op", "key", "key_base64", "context", "value", "value_base64", "content_type", "ttl", "indexes"]
            }
        }
    }

    package let kind: Kind
    package let name: ObjectName
    package private(set) var value = ByteBuffer()
    private(set) var context: VersionVector?
    private(set) var metadata = VersionMetadata.none
    private(set) var timeToLiveMilliseconds: UInt64?

    /// Parses an operation on a key of `bucket`. `place` names it in error messages.
    package init(_ json: JSONText, in bucket: ByteBuffer, place: @autoclosure () -> String) throws(GyreError) {
        do { try self.init(OperationFields(json), in: bucket) } catch {
            throw GyreError(.badRequest, "\(place()): \(error.message); nothing was changed", try: error.hint)
        }
    }

    private init(_ fields: OperationFields, in bucket: ByteBuffer) throws(GyreError) {
        guard let kind = try fields.text("op").flatMap(Kind.init) else {
            throw GyreError(.badRequest, "the field 'op' must be get, put or delete")
        }
        try fields.requireOnly(kind.fields, of: kind)
        self.kind = kind
        let key = try fields.bytes("key")
        do { self.name = try ObjectName(bucket: bucket, key: key) } catch { throw GyreError(.badRequest, "\(error)") }
        if let text = try fields.text("context"), !text.isEmpty {
            self.context = try CausalContext(text: text).vector(for: self.name)
        }
        guard kind == .put else { return }
        self.value = try fields.bytes("value")
        let type = try fields.text("content_type") ?? ""
        // HTTP returns the content type in a header.
        guard type.utf8.allSatisfy({ $0 >= 0x20 && $0 != 0x7F }) else {
            throw GyreError(.badRequest, "the content type contains a control character")
        }
        let terms = try fields.terms()
        guard terms.isEmpty || !BucketName.isRedisDatabase(bucket) else { throw GyreError(.termsInDatabase) }
        if !type.isEmpty || !terms.isEmpty { self.metadata = try GyreClient.metadata(type, [], terms: terms) }
        if let text = try fields.text("ttl") {
            guard let span = TimeSpan(parsing: text) else {
                throw GyreError(.badRequest, "invalid ttl '\(text.prefix(40))': expected \(TimeSpan.parsedForms)")
            }
            self.timeToLiveMilliseconds = span.timeToLiveMilliseconds
        }
    }
}

/// The fields of an operation's JSON object. A field that is null counts as absent.
private struct OperationFields {
    private let all: [(String, JSONText)]

    init(_ json: JSONText) throws(GyreError) {
        guard case .object(let all) = json else {
            throw GyreError(.badRequest, "an operation must be a JSON object", try: #"{"op":"get","key":"a"}"#)
        }
        self.all = all
    }

    func requireOnly(_ names: [String], of kind: BatchOperation.Kind) throws(GyreError) {
        for (index, (name, _)) in self.all.enumerated() {
            guard names.contains(name) else {
                throw GyreError(
                    .badRequest, "a \(kind.rawValue) has no field '\(name.prefix(100))'",
                    try: "use these fields: \(names.joined(separator: ", "))")
            }
            guard !self.all[..<index].contains(where: { $0.0 == name }) else {
                throw GyreError(.badRequest, "the field '\(name)' appears more than once")
            }
        }
    }

    func text(_ name: String) throws(GyreError) -> String? {
        switch self.all.first(where: { $0.0 == name })?.1 {
        case nil, .null?: return nil
        case .text(let text)?: return text
        default: throw GyreError(.badRequest, "the field '\(name)' must be a string")
        }
    }

    func terms() throws(GyreError) -> IndexTerms {
        guard let json = self.all.first(where: { $0.0 == "indexes" })?.1 else { return IndexTerms() }
        if case .null = json { return IndexTerms() }
        do { return try IndexTerms(json) } catch { throw GyreError(.badRequest, error.description) }
    }

    /// The required field `name`, or its Base64 variant.
    func bytes(_ name: String) throws(GyreError) -> ByteBuffer {
        let coded = name + "_base64"
        switch (try self.text(name), try self.text(coded)) {
        case (let text?, nil): return ByteBuffer(string: text)
        case (nil, let text?):
            guard let data = Data(base64Encoded: text) else {
                throw GyreError(.badRequest, "the field '\(coded)' is not valid Base64")
            }
            return ByteBuffer(bytes: data)
        default: throw GyreError(.badRequest, "exactly one of the fields '\(name)' and '\(coded)' is required")
        }
    }
}
