import FoundationEssentials
import NIOCore

/// A value in an untrusted JSON document.
enum JSONInput: Decodable, Equatable {
    case null
    case bool(Bool)
    case integer(Int)
    case number(Double)
    case text(String)
    /// An array or an object. Its contents are not decoded, because no valid request has such a field value.
    case nested

    init(from decoder: any Decoder) throws {
        let container = try decoder.singleValueContainer()
        if container.decodeNil() {
            self = .null
        } else if let value = try? container.decode(String.self) {
            self = .text(value)
        } else if let value = try? container.decode(Bool.self) {
            self = .bool(value)
        } else if let value = try? container.decode(Int.self) {
            self = .integer(value)
        } else if let value = try? container.decode(Double.self) {
            self = .number(value)
        } else {
            self = .nested
        }
    }
}

/// The top level of an untrusted JSON object.
///
/// `JSONInput` decodes a value by trying one type after another. Each mismatch throws an error, whose cost grows with
/// the nesting depth. Nested values are therefore not decoded, and an object with too many fields is rejected before
/// its values are decoded.
struct JSONFields: Decodable {
    /// The maximum number of fields.
    static let countMax = 64

    /// The fields, sorted by name. Only one of several fields with the same name is kept.
    let all: [(name: String, value: JSONInput)]

    /// Parses a document. Returns nil if it is not a JSON object.
    init?(_ document: ByteBuffer) {
        guard let fields = Self.read(Self.self, document) else { return nil }
        self = fields
    }

    /// Parses the object in the document's `props` field. Returns nil if there is none.
    init?(props document: ByteBuffer) {
        struct Properties: Decodable { let props: JSONFields }
        guard let properties = Self.read(Properties.self, document) else { return nil }
        self = properties.props
    }

    init(from decoder: any Decoder) throws {
        let container = try decoder.container(keyedBy: Name.self)
        let names = container.allKeys
        guard names.count <= Self.countMax else {
            throw DecodingError.dataCorrupted(
                DecodingError.Context(codingPath: [], debugDescription: "more than \(Self.countMax) fields"))
        }
        self.all = try names.sorted { $0.stringValue < $1.stringValue }.map { name in
            (name.stringValue, try container.decode(JSONInput.self, forKey: name))
        }
    }

    private static func read<Document: Decodable>(_ type: Document.Type, _ document: ByteBuffer) -> Document? {
        try? JSONDecoder().decode(type, from: Data(document.readableBytesView))
    }

    private struct Name: CodingKey {
        let stringValue: String
        var intValue: Int? { nil }

        init(stringValue: String) { self.stringValue = stringValue }
        init?(intValue: Int) { nil }
    }
}
