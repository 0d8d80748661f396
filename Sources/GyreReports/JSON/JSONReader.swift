package import NIOCore

/// Parses a UTF-8 JSON document in one pass. `JSONDecoder` is avoided because it reveals the type of a value only by
/// throwing errors, and the cost of each error grows with the nesting depth.
package struct JSONReader {
    private static let depthMax = 128
    private static let escapes = Dictionary(
        uniqueKeysWithValues: zip("\"\\/bfnrt".utf8, "\"\\/\u{8}\u{C}\n\r\t".utf8))

    private var rest: ArraySlice<UInt8>
    private let keepsDigits: Bool
    private let isStrict: Bool
    /// How many more values may be read. It is negative once the document has exceeded the limit.
    package private(set) var valuesLeft: Int
    /// The depth at which a value is checked, but returned as its JSON text. The document itself has depth 0.
    package var unparsedDepth: Int?
    /// How many bytes were read.
    package var offset: Int { self.rest.startIndex }

    /// With `keepsDigits` a number is read as its text. With `isStrict` only the grammar of RFC 8259 is accepted: no byte order mark, no comma
    /// after the last item, and no numbers such as `+1`, `01` or `.5`.
    package init(_ bytes: [UInt8], keepsDigits: Bool = false, isStrict: Bool = false, valuesMax: Int = .max) {
        self.rest = bytes[...]
        self.keepsDigits = keepsDigits
        self.isStrict = isStrict
        self.valuesLeft = valuesMax
    }

    /// Parses a document. Returns nil if it is not valid JSON.
    package static func read(_ bytes: ByteBuffer) -> JSONText? {
        var reader = JSONReader(Array(buffer: bytes))
        return reader.document()
    }

    /// Parses the reader's bytes. Returns nil if they are not valid JSON.
    package mutating func document() -> JSONText? {
        if !self.isStrict { _ = self.take("\u{FEFF}") }
        let value = self.value(depth: 0)
        self.skipSpace()
        return self.rest.isEmpty ? value : nil
    }

    private mutating func skipSpace() { self.rest = self.rest.drop { $0 == 32 || $0 == 9 || $0 == 10 || $0 == 13 } }

    private mutating func take(_ word: StaticString) -> Bool {
        self.skipSpace()
        guard word.withUTF8Buffer({ self.rest.starts(with: $0) }) else { return false }
        self.rest.removeFirst(word.utf8CodeUnitCount)
        return true
    }

    private mutating func value(depth: Int) -> JSONText? {
        guard depth == self.unparsedDepth else { return self.parsedValue(depth: depth) }
        self.skipSpace()
        let start = self.rest
        guard self.parsedValue(depth: depth) != nil else { return nil }
        return .text(String(decoding: start[..<self.offset], as: UTF8.self))
    }

    private mutating func parsedValue(depth: Int) -> JSONText? {
        self.valuesLeft -= 1
        guard depth <= Self.depthMax, self.valuesLeft >= 0 else { return nil }
        if self.take("\"") { return self.text().map(JSONText.text) }
        if self.take("{") {
            return self.items(until: "}") { reader in
                guard reader.take("\""), let name = reader.text(), reader.take(":") else { return nil }
                return reader.value(depth: depth + 1).map { (name, $0) }
            }.map(JSONText.object)
        }
        if self.take("[") { return self.items(until: "]") { $0.value(depth: depth + 1) }.map(JSONText.list) }
        if self.take("null") { return .null }
        if self.take("true") { return .bool(true) }
        return self.take("false") ? .bool(false) : self.number()
    }

    /// Parses the items of an array or object. A trailing comma is allowed unless the reader is strict.
    private mutating func items<Item>(until end: StaticString, _ item: (inout JSONReader) -> Item?) -> [Item]? {
        var items: [Item] = []
        // After a comma, a strict reader expects another item.
        while self.isStrict && !items.isEmpty || !self.take(end) {
            guard let next = item(&self) else { return nil }
            items.append(next)
            if !self.take(",") { return self.take(end) ? items : nil }
        }
        return items
    }

    /// Parses a number. A number such as `1.0` becomes an integer if a `Double` represents it exactly.
    private mutating func number() -> JSONText? {
        let bytes = self.rest.prefix { (48...57).contains($0) || "+-.eE".utf8.contains($0) }
        guard !self.isStrict || Self.isStandardNumber(bytes) else { return nil }
        self.rest.removeFirst(bytes.count)
        let text = String(decoding: bytes, as: UTF8.self)
        if self.keepsDigits { return Double(text) == nil ? nil : .text(text) }
        if let whole = Int64(text) { return .integer(whole) }
        return Double(text).map { abs($0) < 0x1p53 && $0 == $0.rounded() ? .integer(Int64($0)) : .number($0) }
    }

    /// Whether the bytes are an optional minus, an integer without leading zeros, an optional fraction and an optional exponent.
    private static func isStandardNumber(_ bytes: ArraySlice<UInt8>) -> Bool {
        var rest = bytes
        func skip(oneOf characters: String) -> Bool {
            guard let first = rest.first, characters.utf8.contains(first) else { return false }
            rest.removeFirst()
            return true
        }
        func skipDigits() -> Bool {
            let count = rest.prefix { (48...57).contains($0) }.count
            rest.removeFirst(count)
            return count > 0
        }
        _ = skip(oneOf: "-")
        guard skip(oneOf: "0") || skipDigits() else { return false }
        if skip(oneOf: "."), !skipDigits() { return false }
        if skip(oneOf: "eE") {
            _ = skip(oneOf: "+-")
            guard skipDigits() else { return false }
        }
        return rest.isEmpty
    }

    /// Parses a string whose opening quotation mark has been consumed.
    private mutating func text() -> String? {
        var bytes: [UInt8] = []
        while let byte = self.rest.popFirst(), byte >= 32 {
            if byte == UInt8(ascii: "\"") { return String(validating: bytes, as: UTF8.self) }
            if byte != UInt8(ascii: "\\") {
                bytes.append(byte)
            } else if let mark = self.rest.first, let meant = Self.escapes[mark] {
                self.rest.removeFirst()
                bytes.append(meant)
            } else if let scalar = self.scalar() {
                bytes += scalar.utf8
            } else {
                return nil
            }
        }
        return nil
    }

    /// Parses a `\uXXXX` escape or a surrogate pair of them. The first backslash has been consumed.
    private mutating func scalar() -> Unicode.Scalar? {
        guard let first = self.unit() else { return nil }
        guard UTF16.isLeadSurrogate(first) else { return Unicode.Scalar(first) }
        guard self.rest.popFirst() == UInt8(ascii: "\\"), let second = self.unit() else { return nil }
        return String(validating: [first, second], as: UTF16.self)?.unicodeScalars.first
    }

    private mutating func unit() -> UInt16? {
        guard self.rest.count >= 5, self.rest.popFirst() == UInt8(ascii: "u") else { return nil }
        let digits = self.rest.prefix(4)
        self.rest.removeFirst(4)
        return digits.allSatisfy { $0 >= 48 } ? UInt16(String(decoding: digits, as: UTF8.self), radix: 16) : nil
    }
}
