import GyreBase
import NIOCore

/// Writes JSON without building a tree, for documents with thousands of short fields.
extension ByteWriter {
    /// Appends punctuation or a literal, which is not escaped.
    @inline(__always)
    mutating func write(literal text: StaticString) {
        self.writeBytes(UnsafeRawBufferPointer(start: text.utf8Start, count: text.utf8CodeUnitCount))
    }

    /// Appends text that needs no escaping.
    mutating func write(raw text: consuming String) { text.withUTF8 { self.writeBytes(UnsafeRawBufferPointer($0)) } }

    /// Appends a number in lower case, with at least `width` digits. `String` would take a tenth of the time of a row.
    @inline(__always)
    mutating func write(digitsOf number: UInt64, radix: UInt64 = 10, width: Int = 1) {
        withUnsafeTemporaryAllocation(byteCount: 20, alignment: 1) { digits in
            var start = digits.count
            var rest = number
            while rest > 0 || digits.count - start < width {
                let digit = UInt8(truncatingIfNeeded: rest % radix)
                start -= 1
                digits[start] = digit &+ (digit < 10 ? UInt8(ascii: "0") : UInt8(ascii: "a") - 10)
                rest /= radix
            }
            self.writeBytes(UnsafeRawBufferPointer(rebasing: digits[start...]))
        }
    }

    /// Appends a part of a string, escaped but without quotes. The bytes must be valid UTF-8.
    mutating func write(escaping bytes: UnsafeRawBufferPointer) {
        EncodedJSON.escape(bytes.assumingMemoryBound(to: UInt8.self)) { self.writeBytes(UnsafeRawBufferPointer($0)) }
    }

    /// Like `JSONText.field(_:bytes:)`.
    mutating func write(field name: StaticString, _ value: ByteBuffer) {
        self.write(literal: "\"")
        self.write(literal: name)
        value.withUnsafeReadableBytes { bytes in
            let text = bytes.assumingMemoryBound(to: UInt8.self)
            if (try? UTF8Span(validating: text.span)) != nil {
                self.write(literal: "\":\"")
                self.write(escaping: bytes)
            } else {
                self.write(literal: "_base64\":\"")
                self.write(raw: base64(bytes))
            }
        }
        self.write(literal: "\"")
    }

    /// Appends the fields of an object, without the braces.
    mutating func write(fields: [(String, JSONText)]) {
        var json = EncodedJSON()
        json.append(fields: fields)
        for index in 0..<json.chunkCount { json.chunk(at: index).withUnsafeBytes { self.writeBytes($0) } }
    }
}
