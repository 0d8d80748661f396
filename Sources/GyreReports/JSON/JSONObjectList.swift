import GyreBase
package import NIOCore

/// A JSON array of objects, which are encoded as they are appended. A `JSONText` tree of many small objects would take
/// far more memory and time.
package struct JSONObjectList: ~Copyable {
    private var encoded = EncodedJSON()
    /// The text after `encoded`.
    private var open = ByteWriter()
    private var isObjectEmpty = true
    /// The number of objects.
    package private(set) var count = 0

    package init() { self.open.write(literal: "[") }

    /// Appends an object, whose fields `body` appends.
    package mutating func appendObject(_ body: (inout JSONObjectList) -> Void) {
        self.open.write(literal: self.count == 0 ? "{" : ",{")
        self.isObjectEmpty = true
        body(&self)
        self.open.write(literal: "}")
        self.count += 1
        if self.open.writerIndex >= EncodedJSON.chunkBytes { self.flush() }
    }

    /// Appends a field as `JSONText.field(_:bytes:)` describes it.
    package mutating func append(_ name: StaticString, bytes: ByteBuffer) {
        guard bytes.readableBytes < EncodedJSON.longTextBytes else {
            return self.append(fields: [JSONText.field(name.description, bytes: bytes.readableBytesView)])
        }
        self.beginField()
        self.open.write(field: name, bytes)
    }

    /// Appends a field whose value is already encoded.
    package mutating func append(_ name: StaticString, raw value: String) {
        self.beginField()
        self.open.write(literal: "\"")
        self.open.write(literal: name)
        self.open.write(literal: "\":")
        self.open.write(raw: value)
    }

    package mutating func append(fields: [(String, JSONText)]) {
        self.beginField()
        self.flush()
        self.encoded.append(fields: fields)
    }

    package consuming func finish() -> JSONText {
        self.open.write(literal: "]")
        self.flush()
        return .encoded(self.encoded)
    }

    private mutating func beginField() {
        if !self.isObjectEmpty { self.open.write(literal: ",") }
        self.isObjectEmpty = false
    }

    private mutating func flush() {
        self.encoded.append(encoded: self.open.bytes(from: 0))
        self.open.moveWriterIndex(to: 0)
    }
}
