package import GyreBase

/// The two numbers that determine the placement of every key.
package struct RingNumbers: Hashable, Sendable {
    /// The number of replicas, N.
    package let replicas: UInt64
    /// The number of partitions, Q.
    package let partitions: UInt64

    package init(replicas: UInt64, partitions: UInt64) {
        self.replicas = replicas
        self.partitions = partitions
    }
}

/// The identity of the node that owns a data directory, as stored in `DATA/identity.json`.
package struct NodeIdentity: Hashable, Sendable {
    /// Generated randomly when the directory was created.
    package let node: NodeID
    /// The name of the node's cluster, which never changes.
    package let cluster: String
    /// The human-readable name of the node.
    package var name: String
    /// The identity that this node replaced after a disk loss, if any.
    package var replaces: NodeID?
    /// True until a store has been opened under this identity.
    package var isPending: Bool
    /// The format that a program must support to open the directory.
    package var format = FormatVersion.previous
    /// Whether the store may have gaps. The file then demands `FormatVersion.gaps`, whatever `format` is.
    package var hasGaps = false
    /// The N and Q by which the stored keys are placed. Nil until a version of Gyre that records them has opened the
    /// directory. Once the ring specifies N, the N here follows the ring.
    package var numbers: RingNumbers?
    /// The ID of the node's cluster. Nil until the node has founded or joined a cluster that has an ID.
    package var clusterID: ClusterID?

    /// The maximum size of a valid `identity.json`.
    package static let fileBytesMax = 4_096

    package init(node: NodeID, cluster: String, name: String, replaces: NodeID? = nil, isPending: Bool = false) {
        self.replaces = replaces
        self.isPending = isPending
        self.node = node
        self.cluster = cluster
        self.name = name
    }

    /// One JSON object on one line.
    package var json: String {
        "{\"format_version\":\(self.hasGaps ? max(self.format, .gaps) : self.format),\"node\":\"\(self.node)\",\"cluster\":"
            + "\(Self.quoted(self.cluster)),\"name\":\(Self.quoted(self.name))"
            + (self.replaces.map { ",\"replaces\":\"\($0)\"" } ?? "") + (self.isPending ? ",\"pending\":1" : "")
            + (self.numbers.map { ",\"replicas\":\($0.replicas),\"partitions\":\($0.partitions)" } ?? "")
            + self.clusterIDField + self.baseFormatField + "}\n"
    }

    private var baseFormatField: String { self.hasGaps ? ",\"base_format\":\(self.format)" : "" }
    private var clusterIDField: String { self.clusterID.map { ",\"cluster_id\":\"\($0)\"" } ?? "" }

    /// Why a file is not a valid identity.
    package enum ParseError: Error, Equatable {
        /// The file is not a JSON object of strings and integers, or it lacks a required field.
        case malformed(String)
        /// Written by a later version of Gyre.
        case newerFormat(UInt64)
    }

    /// Parses the output of `json`, ignoring white space, field order and unknown fields. `newest` is the latest format
    /// that this program supports.
    package init(json: [UInt8], newest: FormatVersion = .newest) throws(ParseError) {
        guard let text = String(validating: json, as: UTF8.self) else {
            throw .malformed("the file is not valid UTF-8")
        }
        var reader = FlatJSON(text)
        let fields = try reader.object()
        guard case .number(let version)? = fields["format_version"] else {
            throw .malformed("the field format_version is missing")
        }
        guard let format = UInt16(exactly: version).map(FormatVersion.init), format <= newest else {
            throw .newerFormat(version)
        }
        guard case .text(let hexadecimal)? = fields["node"], let node = NodeID(hexadecimal: hexadecimal) else {
            throw .malformed("the field node must be 16 hexadecimal digits")
        }
        guard case .text(let cluster)? = fields["cluster"] else { throw .malformed("the field cluster is missing") }
        guard case .text(let name)? = fields["name"] else { throw .malformed("the field name is missing") }
        var replaces: NodeID?
        if case .text(let hexadecimal)? = fields["replaces"] {
            guard let earlier = NodeID(hexadecimal: hexadecimal) else {
                throw .malformed("the field replaces must be 16 hexadecimal digits")
            }
            replaces = earlier
        }
        let isPending: Bool
        if case .number(1)? = fields["pending"] { isPending = true } else { isPending = false }
        self.init(node: node, cluster: cluster, name: name, replaces: replaces, isPending: isPending)
        self.format = format
        if case .number(let number)? = fields["base_format"], let base = UInt16(exactly: number) {
            self.format = min(format, FormatVersion(rawValue: base))
            self.hasGaps = true
        }
        if let field = fields["cluster_id"] {
            guard case .text(let hexadecimal) = field, let id = ClusterID(hexadecimal: hexadecimal) else {
                throw .malformed("the field cluster_id must be 16 hexadecimal digits")
            }
            self.clusterID = id
        }
        switch (fields["replicas"], fields["partitions"]) {
        case (nil, nil): break
        case (.number(let replicas)?, .number(let partitions)?):
            self.numbers = RingNumbers(replicas: replicas, partitions: partitions)
        default: throw .malformed("the fields replicas and partitions must both be integers")
        }
    }

    /// `text` as a JSON string.
    private static func quoted(_ text: String) -> String {
        var result = "\""
        for scalar in text.unicodeScalars {
            switch scalar {
            case "\"": result += "\\\""
            case "\\": result += "\\\\"
            case _ where scalar.value < 0x20:
                let digits = String(scalar.value, radix: 16)
                result += "\\u" + String(repeating: "0", count: 4 - digits.utf8.count) + digits
            default: result.unicodeScalars.append(scalar)
            }
        }
        return result + "\""
    }
}

/// A parser for JSON objects that contain only strings and integers. That suffices for `identity.json`, so this module
/// needs no JSON library.
private struct FlatJSON {
    enum Value {
        case text(String)
        case number(UInt64)
    }

    private var rest: Substring.UnicodeScalarView

    init(_ text: String) { self.rest = Substring(text).unicodeScalars }

    mutating func object() throws(NodeIdentity.ParseError) -> [String: Value] {
        var fields: [String: Value] = [:]
        try self.expect("{")
        if self.skip("}") { return fields }
        repeat {
            let name = try self.string()
            try self.expect(":")
            guard fields.updateValue(try self.value(), forKey: name) == nil else {
                throw .malformed("the field \(name) appears twice")
            }
        } while self.skip(",")
        try self.expect("}")
        self.skipSpace()
        guard self.rest.isEmpty else { throw .malformed("unexpected text after the JSON object") }
        return fields
    }

    private mutating func value() throws(NodeIdentity.ParseError) -> Value {
        self.skipSpace()
        if self.rest.first == "\"" { return .text(try self.string()) }
        var digits = ""
        while let scalar = self.rest.first, ("0"..."9").contains(scalar) {
            digits.unicodeScalars.append(scalar)
            self.rest.removeFirst()
        }
        guard let number = UInt64(digits) else { throw .malformed("expected a string or an integer") }
        return .number(number)
    }

    private mutating func string() throws(NodeIdentity.ParseError) -> String {
        try self.expect("\"")
        var result = ""
        while let scalar = self.rest.popFirst() {
            if scalar == "\"" { return result }
            guard scalar.value >= 0x20 else { throw .malformed("control character in a string") }
            result.unicodeScalars.append(scalar == "\\" ? try self.escaped() : scalar)
        }
        throw .malformed("unterminated string")
    }

    private mutating func escaped() throws(NodeIdentity.ParseError) -> Unicode.Scalar {
        switch self.rest.popFirst() {
        case "\"": return "\""
        case "\\": return "\\"
        case "/": return "/"
        case "b": return "\u{8}"
        case "f": return "\u{C}"
        case "n": return "\n"
        case "r": return "\r"
        case "t": return "\t"
        case "u":
            let high = try self.codeUnit()
            guard high & 0xFC00 == 0xD800 else {
                guard let scalar = Unicode.Scalar(high) else { throw .malformed("unpaired surrogate in a string") }
                return scalar
            }
            guard self.rest.popFirst() == "\\", self.rest.popFirst() == "u" else {
                throw .malformed("unpaired surrogate in a string")
            }
            let low = try self.codeUnit()
            guard low & 0xFC00 == 0xDC00,
                let scalar = Unicode.Scalar(0x10000 + ((high & 0x3FF) << 10) + (low & 0x3FF))
            else { throw .malformed("unpaired surrogate in a string") }
            return scalar
        default: throw .malformed("invalid escape sequence")
        }
    }

    private mutating func codeUnit() throws(NodeIdentity.ParseError) -> UInt32 {
        var value: UInt32 = 0
        for _ in 0..<4 {
            guard let scalar = self.rest.popFirst(), let digit = Character(scalar).hexDigitValue else {
                throw .malformed("invalid escape sequence")
            }
            value = value << 4 | UInt32(digit)
        }
        return value
    }

    private mutating func expect(_ scalar: Unicode.Scalar) throws(NodeIdentity.ParseError) {
        guard self.skip(scalar) else { throw .malformed("invalid JSON: expected '\(scalar)'") }
    }

    private mutating func skip(_ scalar: Unicode.Scalar) -> Bool {
        self.skipSpace()
        guard self.rest.first == scalar else { return false }
        self.rest.removeFirst()
        return true
    }

    private mutating func skipSpace() {
        while let scalar = self.rest.first, scalar == " " || scalar == "\n" || scalar == "\r" || scalar == "\t" {
            self.rest.removeFirst()
        }
    }
}
