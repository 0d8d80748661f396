import FoundationEssentials
import GyreReports
import NIOCore

/// How bytes are written as text.
enum Spelling {
    /// UTF-8 without control characters, except tabs and line breaks.
    case text
    /// Like `text`, but also without carriage returns, because spreadsheets change them.
    case cell
    case base64

    /// The suffix of the name of a Base64-encoded field.
    static let suffix = "_base64"

    func text(_ bytes: ByteBuffer) throws -> String {
        try bytes.withUnsafeReadableBytes { bytes in
            guard self != .base64 else { return GyreReports.base64(bytes) }
            guard !bytes.contains(where: { $0 < 32 && $0 != 9 && $0 != 10 && ($0 != 13 || self == .cell) }),
                let text = String(validating: bytes, as: UTF8.self)
            else { throw TableError("the data is not text") }
            return text
        }
    }

    func json(_ bytes: ByteBuffer) throws -> JSONText { .text(try self.text(bytes)) }

    func bytes(_ json: JSONText) throws -> ByteBuffer {
        let text = try json.string()
        guard self == .base64 else { return ByteBuffer(string: text) }
        guard let bytes = Data(base64Encoded: text), bytes.base64EncodedString() == text else {
            throw TableError("\(TableError.quote(text)) is not valid Base64")
        }
        return ByteBuffer(bytes: bytes)
    }
}

/// Reads the fields of a JSON object. Errors include the name of the field.
struct Fields {
    private let all: [(String, JSONText)]

    init(_ object: JSONText, among names: [String], hint: String = "") throws {
        self.all = try object.pairs()
        for (place, (name, _)) in self.all.enumerated() {
            guard names.contains(name) else {
                throw TableError("the field \(TableError.quote(name)) is unknown\(hint)")
            }
            guard !self.all[..<place].contains(where: { $0.0 == name }) else {
                throw TableError("the field \(name) appears twice")
            }
        }
    }

    func optional<Value>(_ name: String, _ read: (JSONText) throws -> Value) throws -> Value? {
        guard let value = self.all.first(where: { $0.0 == name })?.1 else { return nil }
        if case .null = value { return nil }
        do { return try read(value) } catch { throw TableError("\(name): \(error)") }
    }

    func required<Value>(_ name: String, _ read: (JSONText) throws -> Value) throws -> Value {
        guard let value = try self.optional(name, read) else { throw TableError("\(name) is missing") }
        return value
    }

    /// Reads the field `name` or its Base64 variant.
    func spelled<Value>(_ name: String, _ read: (JSONText, Spelling) throws -> Value) throws -> Value? {
        let plain = try self.optional(name) { try read($0, .text) }
        guard let coded = try self.optional(name + Spelling.suffix, { try read($0, .base64) }) else { return plain }
        guard plain == nil else { throw TableError("only one of \(name) and \(name + Spelling.suffix) can be given") }
        return coded
    }

    /// Reads an array of objects. A missing field gives an empty array.
    func objects<Value>(_ name: String, among names: [String], _ read: (Fields) throws -> Value) throws -> [Value] {
        try self.optional(name) { try $0.items().map { try read(Fields($0, among: names)) } } ?? []
    }
}

extension JSONText {
    /// The maximum number of values in a document. It exceeds what the largest collection needs.
    private static let valuesMax = 1 << 25

    /// Parses a document. Numbers are kept as text, so that no digits are lost. The values at `unparsedDepth` are kept
    /// as their JSON text.
    init(document bytes: [UInt8], isStrict: Bool = false, unparsedDepth: Int? = nil) throws {
        var reader = JSONReader(bytes, keepsDigits: true, isStrict: isStrict, valuesMax: Self.valuesMax)
        reader.unparsedDepth = unparsedDepth
        guard let value = reader.document() else {
            if reader.valuesLeft < 0 { throw TableError("too large: the JSON has more than \(Self.valuesMax) values") }
            throw TableError(
                reader.offset == bytes.count
                    ? "the JSON is truncated or continues on the next line"
                    : "invalid JSON near byte \(reader.offset + 1)")
        }
        self = value
    }

    /// Parses the JSON document in a CSV cell. A value that is not a string is returned unchanged.
    func unwrapped() throws -> JSONText {
        if case .text(let text) = self { try JSONText(document: Array(text.utf8)) } else { self }
    }

    func string() throws -> String {
        switch self {
        case .text(let text): text
        case .bool(let value): "\(value)"
        case .null: throw TableError("expected a string, not null")
        default: throw TableError("expected a string, not an array or an object")
        }
    }

    func number(in range: ClosedRange<UInt64> = 0...UInt64.max) throws -> UInt64 {
        let text = try self.string()
        // Some programs write integers as `60.0` in a column that has empty cells.
        guard let number = UInt64(text.dropLast(text.hasSuffix(".0") ? 2 : 0)), range.contains(number) else {
            throw TableError(
                "\(TableError.quote(text)) is not an integer between \(range.lowerBound) and \(range.upperBound)")
        }
        return number
    }

    func items() throws -> [JSONText] {
        guard case .list(let items) = self else { throw TableError("expected a JSON array") }
        return items
    }

    func pairs() throws -> [(String, JSONText)] {
        guard case .object(let pairs) = self else { throw TableError("expected a JSON object") }
        return pairs
    }
}
