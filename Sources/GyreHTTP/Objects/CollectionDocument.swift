import GyreBase
import GyreCausality
import GyreMessages
import GyreReports
import NIOCore

/// Parses a Riak client's JSON update of a set or a map.
struct CollectionDocument {
    private static let setFields = ["add", "add_all", "remove", "remove_all"]
    private static let mapFields = ["update", "remove"]

    /// The requested change. Removals are applied first, and affect only what the client has seen.
    private(set) var change: CollectionChange
    /// The names in `change.typedFields`.
    private var typedNames: Set<ByteBuffer> = []
    private let type: DataType
    private var bytes = 0

    /// - Throws: 400 unless every part of the document can take effect.
    init(_ type: DataType, _ document: JSONText, of name: ObjectName) throws(Refusal) {
        let known = (type == .sets ? Self.setFields : Self.mapFields) + ["context"]
        let object = try JSONObject(document, in: "the body", known: known)
        var seen: VersionVector?
        if let context = object["context"] {
            guard case .text(let text) = context else { throw .badRequest("the causal context must be a string") }
            seen = try ObjectRequest.seen(text, of: name, in: "context")
        }
        self.change = CollectionChange(kind: type.kind, edits: [], seen: seen)
        self.type = type
        if type == .sets { try self.changeSet(object, at: "") } else { try self.changeMap(object, at: "", depth: 0) }
        guard !self.change.edits.isEmpty else {
            let example = type == .sets ? #"{"add":"a"}"# : #"{"update":{"name_register":"text","visits_counter":1}}"#
            throw .badRequest("the body contains no changes", try: "send a document such as \(example)")
        }
    }

    /// Notes the type of a top-level field. After a removal in the same document, an update may choose either type.
    private mutating func expect(_ field: MapField, at key: String) {
        let bytes = ByteBuffer(string: key)
        guard key.utf8.first != 0, self.typedNames.insert(bytes).inserted else { return }
        self.change.typedFields.append(TypedField(bytes, isCounter: field == .counter))
    }

    /// Adds the edit that `make` builds for the member with that name.
    private mutating func note(_ name: String, _ make: (ByteBuffer) -> MemberEdit) throws(Refusal) {
        // Each name repeats its full path, so even a small document can produce edits above the size limit.
        self.bytes += name.utf8.count + MemberEdit.overheadBytes
        guard self.bytes <= Collection.bytesMax else { throw Refusal(.tooLarge(.collectionBytes, Collection.bytesMax)) }
        self.change.edits.append(make(ByteBuffer(string: name)))
    }

    /// Adds a member to a set. If the set is part of a map, the member becomes a hash field with an empty value.
    private mutating func add(_ name: String) throws(Refusal) {
        let isSet = self.type == .sets
        try self.note(name) { isSet ? .add($0) : .put(field: $0, value: ByteBuffer()) }
    }

    /// Reads a field that contains either one name or a list of names.
    private static func names(_ field: String, in object: JSONObject) throws(Refusal) -> [String] {
        guard let value = object[field] else { return [] }
        let items: [JSONText] = if case .list(let all) = value { all } else { [value] }
        var names: [String] = []
        for item in items {
            guard case .text(let name) = item else {
                throw .badRequest("'\(field)' must be a string or a list of strings")
            }
            names.append(name)
        }
        return names
    }

    private mutating func changeSet(_ object: JSONObject, at path: String) throws(Refusal) {
        for field in ["remove", "remove_all"] {
            for name in try Self.names(field, in: object) { try self.note(path + name) { .remove($0) } }
        }
        for field in ["add", "add_all"] {
            for name in try Self.names(field, in: object) { try self.add(path + name) }
        }
    }

    private mutating func changeMap(_ object: JSONObject, at path: String, depth: Int) throws(Refusal) {
        guard depth <= MapField.depthMax else {
            throw .badRequest("maps can be nested at most \(MapField.depthMax) levels deep")
        }
        var removed: Set<[UInt8]> = []
        for name in try Self.names("remove", in: object) where removed.insert(Array(name.utf8)).inserted {
            let (field, key) = try Self.field(name, at: path)
            self.expect(field, at: key)
            if field == .register || field == .counter {
                try self.note(key) { .remove($0) }
            } else {
                try self.note(key + "\0") { .removeFields(prefix: $0) }
            }
        }
        guard let updates = object["update"] else { return }
        var updated: Set<[UInt8]> = []
        for (name, value) in try JSONObject(updates, in: "'update'").fields {
            let (field, key) = try Self.field(name, at: path)
            guard !path.isEmpty || updated.insert(Array(key.utf8)).inserted else {
                throw .badRequest(
                    "a register and a counter cannot both be named '\(key.prefix(100))', "
                        + "because they are stored in the same hash field")
            }
            self.expect(field, at: key)
            let count = self.change.edits.count
            try self.update(field, named: name, key: key, with: value, depth: depth)
            guard self.change.edits.count > count else {
                throw .badRequest("the update of '\(name.prefix(100))' contains no changes")
            }
        }
    }

    private mutating func update(
        _ field: MapField, named name: String, key: String, with value: JSONText, depth: Int
    ) throws(Refusal) {
        var place: String { "the update of '\(name.prefix(100))'" }
        switch field {
        case .register:
            var assigned: JSONText? = value
            if case .object = value { assigned = try JSONObject(value, in: place, known: ["assign"])["assign"] }
            guard case .text(let text)? = assigned else { throw .badRequest("\(place) must be a string") }
            try self.note(key) { .put(field: $0, value: ByteBuffer(string: text)) }
        case .counter:
            let amount = try CounterUpdate.amount(in: value, place)
            try self.note(key) { .increment(field: $0, by: amount) }
        case .flag:
            guard case .text(let word) = value, word == "enable" || word == "disable" else {
                throw .badRequest("\(place) must be \"enable\" or \"disable\"")
            }
            if word == "disable" { try self.note(key + "\0on") { .remove($0) } }
            try self.add(key + (word == "enable" ? "\0on" : "\0"))
        case .set: try self.changeSet(JSONObject(value, in: place, known: Self.setFields), at: key + "\0")
        case .map: try self.changeMap(JSONObject(value, in: place, known: Self.mapFields), at: key, depth: depth + 1)
        }
    }

    /// Returns the type of a field of the map at `path`, and the field's name in the underlying hash.
    private static func field(_ name: String, at path: String) throws(Refusal) -> (MapField, String) {
        guard let field = MapField(name: name) else {
            throw .badRequest(
                "the field name '\(name.prefix(100))' must end in _register, _counter, _flag, _set or _map")
        }
        // A leading zero byte would make the name a path.
        if path.isEmpty, field == .register || field == .counter, name.utf8.first != 0 {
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
