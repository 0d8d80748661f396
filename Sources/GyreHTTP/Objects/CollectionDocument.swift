import GyreBase
import GyreCausality
import GyreMessages
import GyreReports
import NIOCore

/// Parses a Riak client's JSON update of a set or a map.
struct CollectionDocument {
    /// The whole document, or the part of it that updates one field.
    private struct Document {
        var text: String?
        var number: Int64?
        var added: [String] = []
        var removed: [String] = []
        /// The updates of nested fields, sorted by name.
        var updated: [(name: String, value: Document)] = []
        var context: String?

        private struct Misfit: Error {}

        /// If several fields have the same name, the first is used. A null field is treated as absent.
        init(_ value: JSONText, depth: Int) throws {
            switch value {
            case .text(let text): self.text = text
            case .integer(let number): self.number = number
            case .object(let fields) where depth <= MapField.depthMax: try self.read(fields, depth: depth)
            default: throw Misfit()
            }
        }

        private mutating func read(_ fields: [(String, JSONText)], depth: Int) throws {
            func field<Value>(_ name: String, _ take: (JSONText) throws -> Value) rethrows -> Value? {
                guard let value = fields.first(where: { $0.0 == name })?.1 else { return nil }
                if case .null = value { return nil }
                return try take(value)
            }
            func text(_ value: JSONText) throws -> String {
                if case .text(let text) = value { text } else { throw Misfit() }
            }
            func number(_ value: JSONText) throws -> Int64 {
                if case .integer(let number) = value { number } else { throw Misfit() }
            }
            // Reads a field that contains either one name or a list of names.
            func names(_ name: String) throws -> [String] {
                try field(name) { if case .list(let all) = $0 { try all.map(text) } else { [try text($0)] } } ?? []
            }
            self.text = try field("assign", text)
            self.context = try field("context", text)
            self.number = try field("increment", number)
            if let decrement = try field("decrement", number) {
                guard self.number == nil, decrement != .min else { throw Misfit() }
                self.number = -decrement
            }
            self.added = try names("add") + names("add_all")
            self.removed = try names("remove") + names("remove_all")
            self.updated =
                try field("update") { value in
                    guard case .object(let all) = value else { throw Misfit() }
                    var seen: Set<[UInt8]> = []
                    return try all.filter { seen.insert(Array($0.0.utf8)).inserted }.sorted { $0.0 < $1.0 }.map {
                        ($0.0, try Document($0.1, depth: depth + 1))
                    }
                } ?? []
        }
    }

    /// The requested change. As in Riak, removals are applied first, and affect only what the client has seen.
    private(set) var change: CollectionChange
    private let type: DataType
    private var bytes = 0

    init(_ type: DataType, _ body: ByteBuffer, of name: ObjectName) throws(Refusal) {
        let help =
            type == .sets
            ? "{\"add\":\"a\"}, {\"add_all\":[\"a\",\"b\"]}, {\"remove\":\"a\"} or {\"remove_all\":[\"a\",\"b\"]}"
            : "{\"update\":{\"name_register\":\"text\",\"name_counter\":1},\"remove\":[\"name_register\"]}, "
                + "with maps nested at most \(MapField.depthMax) levels deep"
        guard let document = JSONReader.read(body).flatMap({ try? Document($0, depth: 0) }) else {
            throw .badRequest("the body must be a JSON document such as \(help)")
        }
        let seen = try ObjectRequest.seen(document.context, of: name, in: "context")
        self.change = CollectionChange(kind: type.kind, edits: [], seen: seen)
        self.type = type
        if type == .sets { try self.changeSet(document, at: "") } else { try self.changeMap(document, at: "") }
        guard !self.change.edits.isEmpty else {
            throw .badRequest("the body contains no changes; send a JSON document such as \(help)")
        }
    }

    /// Adds the edit that `make` builds for the member with that name.
    private mutating func note(_ name: String, _ make: (ByteBuffer) -> MemberEdit) throws(Refusal) {
        // Each name repeats its full path, so even a small document can produce edits above the size limit.
        self.bytes += name.utf8.count + MemberEdit.overheadBytes
        guard self.bytes <= Collection.bytesMax else { throw Refusal(.tooLarge(limit: UInt64(Collection.bytesMax))) }
        self.change.edits.append(make(ByteBuffer(string: name)))
    }

    /// Adds a member to a set. If the set is part of a map, the member becomes a hash field with an empty value.
    private mutating func add(_ name: String) throws(Refusal) {
        let isSet = self.type == .sets
        try self.note(name) { isSet ? .add($0) : .put(field: $0, value: ByteBuffer()) }
    }

    private mutating func changeSet(_ document: Document, at path: String) throws(Refusal) {
        for name in document.removed { try self.note(path + name) { .remove($0) } }
        for name in document.added { try self.add(path + name) }
    }

    private mutating func changeMap(_ document: Document, at path: String) throws(Refusal) {
        var removed: Set<[UInt8]> = []
        for name in document.removed where removed.insert(Array(name.utf8)).inserted {
            let (field, key) = try Self.field(name, at: path)
            if field == .register || field == .counter {
                try self.note(key) { .remove($0) }
            } else {
                try self.note(key + "\0") { .removeFields(prefix: $0) }
            }
        }
        for (name, value) in document.updated {
            let (field, key) = try Self.field(name, at: path)
            let count = self.change.edits.count
            switch (field, value.text, value.number) {
            case (.register, let text?, nil): try self.note(key) { .put(field: $0, value: ByteBuffer(string: text)) }
            case (.counter, nil, let number?): try self.note(key) { .increment(field: $0, by: number) }
            case (.flag, "enable", nil): try self.add(key + "\0on")
            case (.flag, "disable", nil):
                try self.note(key + "\0on") { .remove($0) }
                try self.add(key + "\0")
            case (.set, nil, nil): try self.changeSet(value, at: key + "\0")
            case (.map, nil, nil): try self.changeMap(value, at: key)
            default: break
            }
            guard self.change.edits.count > count else {
                throw .badRequest("the value of '\(name.prefix(100))' does not match the type that its name ends in")
            }
        }
    }

    /// Returns the type of a field of the map at `path`, and the field's name in the underlying hash.
    private static func field(_ name: String, at path: String) throws(Refusal) -> (MapField, String) {
        guard let field = MapField(name: name) else {
            throw .badRequest(
                "the field name '\(name.prefix(100))' must end in _register, _counter, _flag, _set or _map")
        }
        if path.isEmpty, field == .register || field == .counter {
            return (field, String(name.dropLast(field.rawValue.count)))
        }
        guard !name.utf8.contains(0), path.utf8.count + name.utf8.count < MapField.pathBytesMax else {
            throw .badRequest(
                "the path to the field '\(name.prefix(100))' must be shorter than \(MapField.pathBytesMax) bytes, "
                    + "and its names must not contain a zero byte")
        }
        return (field, path + "\0" + name)
    }
}
