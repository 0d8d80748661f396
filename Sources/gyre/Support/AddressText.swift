import GyreMembership

extension PeerAddress {
    /// The default listen address of a node.
    static let standard = PeerAddress(host: "127.0.0.1", port: 7400)

    /// Parses `HOST:PORT`. Also accepts `PORT` or `:PORT` if `host` is given, and `HOST` if `port` is given.
    init?(typed text: String, host: String? = nil, port: UInt16? = nil) {
        let digits = text.dropFirst(text.hasPrefix(":") ? 1 : 0)
        if digits.allSatisfy(\.isNumber) {
            guard let host, let port = UInt16(digits) else { return nil }
            self.init(host: host, port: port)
        } else if let whole = PeerAddress(parsing: text) {
            self = whole
        } else {
            // Words such as "off" and typos such as 10.0.0.1.7400 are not host names.
            let isNumeric = text.allSatisfy { $0.isNumber || $0 == "." }
            guard let port, SwitchText.value(text) == nil, !SwitchText.isNone(text),
                !isNumeric || text.split(separator: ".").count == 4
            else { return nil }
            self.init(parsing: "\(text):\(port)")
        }
    }
}

extension Sequence<String> {
    /// The words of these strings, split at commas and whitespace. The path of a socket keeps its inner spaces.
    var words: [String] {
        self.flatMap { $0.split(separator: ",") }.flatMap { item in
            item.contains("/") ? [item.trimmingSpaces] : item.split(whereSeparator: \.isWhitespace).map(String.init)
        }
    }
}
