/// Percent-encoding as Signature Version 4 requires it.
enum URIEncoding {
    /// Encodes every byte except letters, digits and `-._~`. The slashes of an object key are kept.
    static func encode(_ text: String, keepingSlashes: Bool = false) -> String {
        let kept = keepingSlashes ? "-._~/" : "-._~"
        var encoded = ""
        for byte in text.utf8 {
            if byte.isASCIIAlphanumeric || kept.utf8.contains(byte) {
                encoded.unicodeScalars.append(Unicode.Scalar(byte))
            } else {
                encoded += byte < 16 ? "%0" : "%"
                encoded += String(byte, radix: 16, uppercase: true)
            }
        }
        return encoded
    }

    /// Decodes a key in a listing, where Amazon writes a space as `+`. Returns nil if an escape is malformed.
    static func decode(_ text: String) -> String? {
        var rest = Array(text.utf8)[...]
        var decoded: [UInt8] = []
        while let byte = rest.popFirst() {
            guard byte == UInt8(ascii: "%") else {
                decoded.append(byte == UInt8(ascii: "+") ? UInt8(ascii: " ") : byte)
                continue
            }
            guard let high = rest.popFirst()?.hexDigitValue, let low = rest.popFirst()?.hexDigitValue else {
                return nil
            }
            decoded.append(high << 4 | low)
        }
        return String(decoding: decoded, as: UTF8.self)
    }
}

extension UInt8 {
    var isASCIIControl: Bool { self < 0x20 || self == 0x7F }

    /// True for a printable ASCII character other than the space.
    var isASCIIGraphic: Bool { (0x21...0x7E).contains(self) }

    var isASCIIAlphanumeric: Bool {
        switch self {
        case UInt8(ascii: "0")...UInt8(ascii: "9"): true
        case UInt8(ascii: "A")...UInt8(ascii: "Z"): true
        case UInt8(ascii: "a")...UInt8(ascii: "z"): true
        default: false
        }
    }

    fileprivate var hexDigitValue: UInt8? { Character(Unicode.Scalar(self)).hexDigitValue.map { UInt8($0) } }
}

extension StringProtocol {
    /// True if every byte is an ASCII letter, a digit or one of `others`.
    func isAlphanumeric(or others: String) -> Bool {
        self.utf8.allSatisfy { $0.isASCIIAlphanumeric || others.utf8.contains($0) }
    }
}
