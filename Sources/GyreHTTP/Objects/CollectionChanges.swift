import GyreBase
import GyreCausality
import GyreData
import GyreMessages
import GyreReports
import NIOCore

/// What a document of Riak's clients changes in a set or a map. Pure value.
struct CollectionChanges {
    /// The whole document, or what it says of one field.
    private struct Document {
        var text: String?
        var number: Int64?
        var added: [String] = []
        var removed: [String] = []
        /// By their names.
        var updated: [(name: String, value: Document)] = []
        var context: String?

        private struct Misfit: Error {}

        /// Of fields with one name the first counts, and one that is null is not there.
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
            // One name, or several.
            func names(_ name: String) throws -> [String] {
                try field(name) { if case .list(let all) = $0 { try all.map(text) } else { [try text($0)] } } ?? []
            }
            (self.text, self.context) = (try field("assign", text), try field("context", text))
            self.number = try field("increment", number) ?? field("decrement", number).map { 0 &- $0 }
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

    private enum Step {
        case put(String)
        case add(Int64)
        case remove
        /// All members whose names begin so.
        case removeAll
    }

    /// Removals come first, as in Riak.
    private var steps: [(key: ByteBuffer, step: Step)] = []
    private var bytes = 0
    /// What the client had seen, and so removes at most; nil for all that is there.
    private let seen: VersionVector?

    init(_ type: DataType, _ body: ByteBuffer, of name: ObjectName) throws(Refusal) {
        let help =
            type == .sets
            ? "{\"add\":\"a\"}, {\"add_all\":[\"a\",\"b\"]}, \"remove\" or \"remove_all\""
            : "{\"update\":{\"name_register\":\"text\",\"name_counter\":1},\"remove\":[\"name_register\"]}, "
                + "with maps at most \(MapField.depthMax) deep"
        guard let document = JSONReader.read(body).flatMap({ try? Document($0, depth: 0) }) else {
            throw .badRequest("the body must be a document such as \(help)")
        }
        self.seen = try ObjectRequest.seen(document.context, of: name, in: "context")
        if type == .sets { try self.changeSet(document, at: "") } else { try self.changeMap(document, at: "") }
        guard !self.steps.isEmpty else { throw .badRequest("the document changes nothing; it must be such as \(help)") }
    }

    private mutating func note(_ step: Step, _ key: String) throws(Refusal) {
        // Paths make more of a document than it has.
        self.bytes += key.utf8.count + 16
        guard self.bytes <= Collection.bytesMax else { throw Refusal(.tooLarge(limit: UInt64(Collection.bytesMax))) }
        self.steps.append((ByteBuffer(string: key), step))
    }

    private mutating func changeSet(_ document: Document, at path: String) throws(Refusal) {
        for name in document.removed { try self.note(.remove, path + name) }
        for name in document.added { try self.note(.put(""), path + name) }
    }

    private mutating func changeMap(_ document: Document, at path: String) throws(Refusal) {
        var removed: Set<[UInt8]> = []
        for name in document.removed where removed.insert(Array(name.utf8)).inserted {
            let (field, key) = try Self.field(name, at: path)
            if field == .register || field == .counter {
                try self.note(.remove, key)
            } else {
                try self.note(.removeAll, key + "\0")
            }
        }
        for (name, value) in document.updated {
            let (field, key) = try Self.field(name, at: path)
            let count = self.steps.count
            switch (field, value.text, value.number) {
            case (.register, let text?, nil): try self.note(.put(text), key)
            case (.counter, nil, let number?): try self.note(.add(number), key)
            case (.flag, "enable", nil): try self.note(.put(""), key + "\0on")
            case (.flag, "disable", nil):
                try self.note(.remove, key + "\0on")
                try self.note(.put(""), key + "\0")
            case (.set, nil, nil): try self.changeSet(value, at: key + "\0")
            case (.map, nil, nil): try self.changeMap(value, at: key)
            default: break
            }
            guard self.steps.count > count else {
                throw .badRequest("the value of '\(name.prefix(100))' does not fit its name")
            }
        }
    }

    /// What a field of the map at `path` is, and its name in the hash.
    private static func field(_ name: String, at path: String) throws(Refusal) -> (MapField, String) {
        guard let field = MapField(name: name) else {
            throw .badRequest("'\(name.prefix(100))' must end in _register, _counter, _flag, _set or _map")
        }
        if path.isEmpty, field == .register || field == .counter {
            return (field, String(name.dropLast(field.rawValue.count)))
        }
        guard !name.utf8.contains(0), path.utf8.count + name.utf8.count < MapField.pathBytesMax else {
            throw .badRequest(
                "the names that lead to '\(name.prefix(100))' have a zero byte, or \(MapField.pathBytesMax) bytes and more"
            )
        }
        return (field, path + "\0" + name)
    }

    /// Carries them out.
    func apply(to all: inout Collection, at now: UInt64) throws(Refusal) {
        let before = all
        func remove(_ key: ByteBuffer) {
            if let seen = self.seen { all.remove(key, seenBy: seen) } else { all.remove(key, at: now) }
        }
        for (key, step) in self.steps {
            switch step {
            case .put(let text): all.put(key, text.isEmpty ? ByteBuffer() : ByteBuffer(string: text))
            case .add(let change):
                guard (try? all.increment(key, by: change, at: now)) != nil else {
                    throw .badRequest("'\(String(buffer: key).prefix(100))' is no number that this can be added to")
                }
            case .remove: remove(key)
            case .removeAll:
                for place in before.place(of: key)..<before.count(at: 0) {
                    guard before[place].key.readableBytesView.starts(with: key.readableBytesView) else { break }
                    remove(before[place].key)
                }
            }
        }
    }
}
