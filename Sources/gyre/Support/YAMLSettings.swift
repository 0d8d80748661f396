import ArgumentParser
import CYAML

/// Reads the configuration file of a node or client with libyaml. The file is one mapping of names to scalars or lists
/// of scalars.
enum YAMLSettings {
    /// The value of a setting.
    enum Value {
        case scalar(String)
        case list([String])

        /// The text of a scalar, or the elements of a list.
        var texts: [String] {
            switch self {
            case .scalar(let text): [text]
            case .list(let texts): texts
            }
        }
    }

    /// The reason why a text is not a valid configuration file.
    struct Failure: Error, CustomStringConvertible {
        /// The line number, starting at 1, or nil if libyaml reports none.
        let line: Int?
        let reason: String

        var description: String { self.line.map { "line \($0): \(self.reason)" } ?? self.reason }
    }

    /// Returns the settings in a file that have a value.
    /// - Parameters:
    ///   - names: the allowed names, or nil to allow any. A misspelled name would otherwise silently leave the default.
    ///   - lists: the names that may have several values.
    static func read(
        _ file: String, names: Set<String>?, lists: Set<String> = []
    ) throws(CommandFailure) -> [String: Value] {
        let bytes = Array(try StandardStreams.readText(file, bytesMax: 1 << 20).utf8)
        let named: [String: Value?]
        do { named = try Self.parsed(bytes) } catch {
            throw CommandFailure(.usage, "\(file) is not valid YAML: \(error)")
        }
        let settings = named.compactMapValues { $0 }
        guard let names else { return settings }
        if let name = named.keys.filter({ !names.contains($0) }).min() {
            let meant = Spelling.nearest(name, among: names).map { "did you mean '\($0)'?" }
            let known = "valid settings are \(names.sorted().joined(separator: ", "))"
            throw CommandFailure(.usage, "\(file): unknown setting '\(name)'; \(meant ?? known)")
        }
        for case (let name, .list) in settings where !lists.contains(name) {
            throw CommandFailure(.usage, "\(file): '\(name)' takes one value, not a list")
        }
        return settings
    }

    /// Returns the settings by name. A setting without a value maps to nil, and an empty file has no settings.
    private static func parsed(_ bytes: [UInt8]) throws(Failure) -> [String: Value?] {
        guard !bytes.isEmpty else { return [:] }
        let lines = bytes.split(separator: UInt8(ascii: "\n"), omittingEmptySubsequences: false)
        var parser = yaml_parser_t()
        guard yaml_parser_initialize(&parser) == 1 else { throw Failure(line: nil, reason: "out of memory") }
        defer { yaml_parser_delete(&parser) }
        let result = bytes.withUnsafeBufferPointer { input -> Result<[String: Value?], Failure> in
            yaml_parser_set_input_string(&parser, input.baseAddress, input.count)
            return Result { () throws(Failure) in
                let settings = try Self.document(&parser) { document throws(Failure) in
                    try Self.settings(of: &document)
                }
                try Self.document(&parser) { document throws(Failure) in
                    guard let more = yaml_document_get_root_node(&document) else { return }
                    throw Failure(more, "only one YAML document is allowed; a second one starts here")
                }
                return settings
            }
        }
        // Text copied from a web page may contain invisible no-break spaces, for which libyaml blames a later position.
        if case .failure = result, let index = lines.firstIndex(where: Self.hasNoBreakSpace) {
            throw Failure(line: index + 1, reason: "found a no-break space (U+00A0); replace it with a normal space")
        }
        return try result.get()
    }

    private static func hasNoBreakSpace(_ line: ArraySlice<UInt8>) -> Bool {
        String(decoding: line.prefix { $0 != UInt8(ascii: "#") }, as: UTF8.self).contains("\u{A0}")
    }

    /// Loads the next document and returns the result of `body`. A document without a root node marks the end of the
    /// input.
    private static func document<Made>(
        _ parser: inout yaml_parser_t, _ body: (inout yaml_document_t) throws(Failure) -> Made
    ) throws(Failure) -> Made {
        var document = yaml_document_t()
        guard yaml_parser_load(&parser, &document) == 1 else {
            let reason = parser.problem.map { String(cString: $0) } ?? "syntax error"
            // An encoding error has no line number.
            let line = parser.error == YAML_READER_ERROR ? nil : Int(parser.problem_mark.line) + 1
            throw Failure(line: line, reason: reason)
        }
        defer { yaml_document_delete(&document) }
        return try body(&document)
    }

    private static func settings(of document: inout yaml_document_t) throws(Failure) -> [String: Value?] {
        guard let root = yaml_document_get_root_node(&document), !Self.isNull(root) else { return [:] }
        guard root.pointee.type == YAML_MAPPING_NODE else {
            throw Failure(root, "expected lines of the form 'name: value'")
        }
        var settings: [String: Value?] = [:]
        let pairs = root.pointee.data.mapping.pairs
        for pair in UnsafeBufferPointer(start: pairs.start, count: pairs.top - pairs.start) {
            guard let key = yaml_document_get_node(&document, pair.key), let name = Self.scalar(key) else {
                throw Failure(root, "a setting name must be a string")
            }
            guard settings[name] == nil else { throw Failure(key, "'\(name)' is set twice") }
            guard let value = yaml_document_get_node(&document, pair.value) else {
                throw Failure(key, "'\(name)' has no value")
            }
            let content = try Self.isNull(value) ? nil : Self.content(of: value, name, &document)
            settings.updateValue(content, forKey: name)
        }
        return settings
    }

    private static func content(
        of node: UnsafePointer<yaml_node_t>, _ name: String, _ document: inout yaml_document_t
    ) throws(Failure) -> Value {
        if let text = Self.scalar(node) { return .scalar(text) }
        guard node.pointee.type == YAML_SEQUENCE_NODE else {
            throw Failure(node, "'\(name)' must be a value or a list of values")
        }
        let items = node.pointee.data.sequence.items
        var texts: [String] = []
        for item in UnsafeBufferPointer(start: items.start, count: items.top - items.start) {
            guard let item = yaml_document_get_node(&document, item), let text = Self.scalar(item) else {
                throw Failure(node, "'\(name)' must be a list of plain values")
            }
            if !Self.isNull(item) { texts.append(text) }
        }
        return .list(texts)
    }

    /// Whether a node is a YAML null: empty, `~` or `null`, without quotes (YAML 1.2, 10.3.2).
    private static func isNull(_ node: UnsafePointer<yaml_node_t>) -> Bool {
        guard let text = Self.scalar(node), node.pointee.data.scalar.style == YAML_PLAIN_SCALAR_STYLE else {
            return false
        }
        return ["", "~", "null", "Null", "NULL"].contains(text)
    }

    /// The text of a scalar; nil for a list or a mapping.
    private static func scalar(_ node: UnsafePointer<yaml_node_t>) -> String? {
        guard node.pointee.type == YAML_SCALAR_NODE else { return nil }
        let scalar = node.pointee.data.scalar
        return String(decoding: UnsafeBufferPointer(start: scalar.value, count: scalar.length), as: UTF8.self)
    }
}

extension YAMLSettings.Failure {
    fileprivate init(_ node: UnsafePointer<yaml_node_t>, _ reason: String) {
        self.init(line: Int(node.pointee.start_mark.line) + 1, reason: reason)
    }
}
