import FoundationEssentials

/// A JSON document to be written (RFC 8259); keys stay in the order given, so that output can be compared as text.
///
/// Pure value; safe from any thread. Text that is no UTF-8 was replaced by whoever made a `String` of it.
package enum JSONText: Sendable {
    /// Absent.
    case null
    /// `true` or `false`.
    case bool(Bool)
    /// A whole number, written in full; readers that only know doubles must be told so in the documentation.
    case integer(Int64)
    /// A count.
    case unsigned(UInt64)
    /// A finite number; anything else is written as null.
    case number(Double)
    /// Text.
    case text(String)
    /// A list.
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
    /// The field of a name that clients chose: text as it is, other bytes in Base64 under a name of their own.
    package static func field(_ name: String, bytes: some Sequence<UInt8>) -> (String, JSONText) {
        String(validating: bytes, as: UTF8.self).map { (name, .text($0)) } ?? ("\(name)_base64", .text(base64(bytes)))
    }
}
