/// Makes text from a server safe to print.
enum ServerText {
    private static let quotedBytesMax = 300
    /// Text that shares this many consecutive bytes with a secret counts as an echo of it.
    private static let echoBytes = 6

    /// Returns nil if the text is empty or contains a part of a secret. Servers echo credentials in errors, sometimes
    /// shortened or escaped.
    static func quote(_ text: String?, hiding secrets: [String]) -> String? {
        guard let text, !text.isEmpty else { return nil }
        let bytes = Array(text.utf8)
        for secret in secrets {
            let secretBytes = Array(secret.utf8)
            let length = min(self.echoBytes, secretBytes.count)
            guard self.runs(of: length, in: secretBytes).isDisjoint(with: self.runs(of: length, in: bytes)) else {
                return nil
            }
        }
        let space = UInt8(ascii: " ")
        let printable = bytes.prefix(self.quotedBytesMax).map { $0.isASCIIControl || $0 > 0x7F ? space : $0 }
        return String(decoding: printable, as: UTF8.self)
    }

    /// Describes an error reply, as in `HTTP 403 AccessDenied: Access Denied`.
    static func details(status: UInt, code: String?, message: String?, hiding secrets: [String]) -> String {
        var details = "HTTP \(status)"
        if let code = self.quote(code, hiding: secrets) { details += " \(code)" }
        if let message = self.quote(message, hiding: secrets) { details += ": \(message)" }
        return details
    }

    private static func runs(of length: Int, in bytes: [UInt8]) -> Set<ArraySlice<UInt8>> {
        guard bytes.count >= length else { return [] }
        return Set((0...(bytes.count - length)).map { start in bytes[start..<(start + length)] })
    }
}
