import FoundationEssentials

/// A JSON value (RFC 8259). Object keys keep their given order, so that output can be compared as text.
///
/// Strings are always valid UTF-8, because invalid bytes were replaced when the `String` was created.
package enum JSONText: Sendable {
    case null
    case bool(Bool)
    /// An integer, written with all its digits. A parser that supports only doubles may round it, so the documentation
    /// of the field must point this out.
    case integer(Int64)
    /// An unsigned integer.
    case unsigned(UInt64)
    /// A floating-point number. Infinity and NaN are written as null.
    case number(Double)
    case text(String)
    case list([JSONText])
    /// Names and values, in order.
    case object([(String, JSONText)])
    /// A value that is already encoded.
    case encoded(EncodedJSON)

    /// The document on one line.
    package var line: String {
        var encoded = EncodedJSON()
        encoded.append(self)
        var bytes: [UInt8] = []
        bytes.reserveCapacity(encoded.storedBytes)
        for index in 0..<encoded.chunkCount { bytes.append(contentsOf: encoded.chunk(at: index)) }
        return String(decoding: bytes, as: UTF8.self)
    }
}

/// Base64 with padding, for values in JSON.
package func base64(_ bytes: some Sequence<UInt8>) -> String { Data(bytes).base64EncodedString() }

extension JSONText {
    /// Creates a JSON field for bytes that a client chose, such as a key. Valid UTF-8 is written as text under `name`,
    /// and other bytes are written in Base64 under `<name>_base64`.
    package static func field(_ name: String, bytes: some Sequence<UInt8>) -> (String, JSONText) {
        String(validating: bytes, as: UTF8.self).map { (name, .text($0)) } ?? ("\(name)_base64", .text(base64(bytes)))
    }
}
