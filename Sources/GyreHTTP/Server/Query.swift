import GyreBase
import GyreExecutor
import GyreMessages
import NIOCore

/// The parameters in the query string of a URL.
struct Query {
    /// The maximum number of parameters. A query with more is refused.
    static let itemsMax = 64

    private var items: [(name: String, value: ByteBuffer)] = []

    /// Creates an empty query.
    init() {}

    /// Parses `a=1&b=2`. `RequestCheck` refuses names that are unknown or repeated.
    /// - Throws: 400 for invalid escapes or too many parameters.
    init(_ text: Substring) throws(Refusal) {
        for item in text.utf8.split(separator: UInt8(ascii: "&")) {
            guard self.items.count < Self.itemsMax else {
                throw .badRequest("the query has more than \(Self.itemsMax) parameters")
            }
            let parts = item.split(separator: UInt8(ascii: "="), maxSplits: 1, omittingEmptySubsequences: false).map(
                Substring.init)
            let value = parts.count > 1 ? parts[1] : ""
            guard let name = PercentText.decode(parts[0], plusIsSpace: true),
                let decoded = PercentText.decode(value, plusIsSpace: true)
            else { throw .badRequest("a percent sign in the query is not followed by two hexadecimal digits") }
            self.items.append((String(decoding: name, as: UTF8.self), ByteBuffer(bytes: decoded)))
        }
    }

    /// The names of all parameters, including repetitions.
    var names: [String] { self.items.map(\.name) }

    /// The raw bytes of a parameter, which need not be UTF-8. Nil if it is absent.
    func bytes(_ name: String) -> ByteBuffer? { self.items.last { $0.name == name }?.value }

    /// The value of a parameter as text, or nil if it is absent.
    /// - Throws: 400 if it is not valid UTF-8, because repairing it would substitute a different text.
    func text(_ name: String) throws(Refusal) -> String? {
        guard let bytes = self.bytes(name) else { return nil }
        guard let text = String(validating: bytes.readableBytesView, as: UTF8.self) else {
            throw .badRequest("the query parameter \(name) is not valid UTF-8")
        }
        return text
    }

    /// Parses a parameter as a quorum size.
    /// - Throws: 400 unless it is a positive number, `one`, `quorum`, `all` or `default`.
    func size(_ name: String) throws(Refusal) -> QuorumSize {
        guard let text = try self.text(name) else { return .standard }
        // In Riak, zero means that these parameters set no requirement.
        if text == "0", ["pr", "pw", "dw", "rw", "node_confirms"].contains(name) { return .standard }
        guard let size = QuorumSize(parsing: text) else {
            throw .badRequest("invalid \(name)=\(text.prefix(40)): expected \(QuorumSize.parsedForms)")
        }
        return size
    }

    /// Parses a parameter as a duration in the command line's syntax. Returns nil if it is absent.
    func duration(_ name: String) throws(Refusal) -> TimeSpan? {
        guard let text = try self.text(name) else { return nil }
        guard let span = TimeSpan(parsing: text) else {
            throw .badRequest("invalid \(name)=\(text.prefix(40)): expected \(TimeSpan.parsedForms)")
        }
        return span
    }

    /// Parses a Boolean parameter. Returns `standard` if it is absent or `default`.
    func flag(_ name: String, standard: Bool = false) throws(Refusal) -> Bool {
        switch try self.text(name) {
        case nil, "default": standard
        case "false": false
        case "true": true
        case let text?: throw .badRequest("invalid \(name)=\(text.prefix(40)): expected true or false")
        }
    }

    /// Parses the parameter `timeout`. Returns nil if it is absent.
    func timeout(_ limits: HTTPLimits) throws(Refusal) -> TimeSpan? {
        try self.integer("timeout", in: 1...Int(limits.requestTimeoutMax.wholeMilliseconds)).map {
            TimeSpan.milliseconds(Int64($0))
        }
    }

    /// Whether a request to `/riak/B` asks for the keys.
    func listsKeys() throws(Refusal) -> Bool { try self.text("keys").map { $0 != "false" } ?? false }

    /// Parses a parameter as an integer in `range`. Returns nil if it is absent.
    func integer(_ name: String, in range: ClosedRange<Int>) throws(Refusal) -> Int? {
        guard let text = try self.text(name) else { return nil }
        guard let number = Int(text), range.contains(number) else {
            throw .badRequest(
                "invalid \(name)=\(text.prefix(40)): expected an integer from \(range.lowerBound) to "
                    + "\(range.upperBound)")
        }
        return number
    }
}
