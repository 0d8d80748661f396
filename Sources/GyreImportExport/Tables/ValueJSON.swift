import GyreCausality
import GyreClient
import GyreExecutor
import GyreRedis
import GyreReports
import NIOCore

/// Values as JSON.
extension RedisValue {
    /// The type of a hash field that has been incremented. A Riak map shows it as a counter and not as a register.
    private static let counter = "counter"

    /// The name of the type, as the Redis command `TYPE` reports it.
    var type: String {
        if case .collection(let members) = self { StoredCollection.Kind(members.kind).rawValue } else { "string" }
    }

    func json(_ spelling: Spelling, at now: UInt64) throws -> JSONText {
        switch self {
        case .string(let bytes): return try spelling.json(bytes)
        case .collection(let all):
            guard all.kind != .stream else { return try StreamValue(all).json(spelling) }
            var members: [(name: ByteBuffer, value: ByteBuffer)] = []
            all.forEach(at: now) { name, value in
                members.append((name, value))
                return true
            }
            guard all.kind == .hash || all.kind == .sorted else {
                return .list(try members.map { try spelling.json(all.kind == .set ? $0.name : $0.value) })
            }
            return .object(
                try members.map { (try spelling.text($0.name), try Self.json($0.name, $0.value, of: all, spelling)) })
        }
    }

    private static func json(_ name: ByteBuffer, _ value: ByteBuffer, of all: Collection, _ spelling: Spelling) throws
        -> JSONText
    {
        guard all.kind == .hash else {
            let score = Double(text: value) ?? 0
            return Int64(score.text).map(JSONText.integer) ?? (score.isFinite ? .number(score) : .text(score.text))
        }
        let json = try spelling.json(value)
        var details: [(String, JSONText)] = all.isNumber(name) ? [("type", .text(Self.counter))] : []
        if let end = all.end(of: name) { details.append(("expires_at", .text(MomentText.text(end)))) }
        return details.isEmpty ? json : .object([("value", json)] + details)
    }

    init(_ json: JSONText, type: String, _ spelling: Spelling) throws {
        if type == "string" {
            guard (try? json.string()) != nil else {
                throw TableError("an array or an object requires a type field, such as list or hash")
            }
            self = .string(try spelling.bytes(json))
            guard self.bytes <= KeyState.valueBytesMax else { throw Unsupported.tooLarge }
            return
        }
        guard let kind = Collection.Kind.allCases.first(where: { StoredCollection.Kind($0).rawValue == type }) else {
            throw TableError("unknown type \(TableError.quote(type)); expected string, list, set, hash, zset or stream")
        }
        var all = Collection(kind)
        let json = try json.unwrapped()
        switch kind {
        case .stream: try StreamValue(json, spelling).fill(&all)
        case .list:
            for item in try json.items() where all.bytes <= Siblings.restoredBytesMax {
                all.push([try spelling.bytes(item)], isFront: false) { 0 }
            }
        case .set:
            for item in try json.items() where all.bytes <= Siblings.restoredBytesMax {
                all.put(try spelling.bytes(item))
            }
        case .hash, .sorted:
            for (name, json) in try json.pairs() where all.bytes <= Siblings.restoredBytesMax {
                do {
                    try Self.add(json, named: try spelling.bytes(.text(name)), to: &all, spelling)
                } catch { throw TableError("\(TableError.quote(name)): \(error)") }
            }
        }
        guard all.bytes <= Siblings.restoredBytesMax else {
            throw TableError("too large: an imported collection can be at most \(Siblings.restoredBytesMax >> 20) MiB")
        }
        guard !all.isEmpty else { throw TableError("a \(type) must have at least one member") }
        // This turns increments into initial values, which are not added up if a retried write is stored twice.
        if all.hasNumbers { all = all.anew }
        all.settle()
        self = .collection(all)
    }

    /// Adds a member to a hash or a sorted set.
    private static func add(_ json: JSONText, named name: ByteBuffer, to all: inout Collection, _ spelling: Spelling)
        throws
    {
        guard all.value(of: name, at: 0) == nil else { throw TableError("the member appears twice") }
        guard all.kind == .hash else {
            guard let score = Double(text: try Spelling.text.bytes(json)) else {
                throw TableError("the score is not a number")
            }
            all.put(name, ByteBuffer(string: score.text))
            return
        }
        guard case .object = json else {
            all.put(name, try spelling.bytes(json))
            return
        }
        let fields = try Fields(json, among: ["value", "type", "expires_at"])
        let value = try fields.required("value", spelling.bytes)
        let end = try fields.optional("expires_at") { try MomentText.read($0.string()) }
        guard let type = try fields.optional("type", { try $0.string() }) else {
            all.put(name, value, until: end)
            return
        }
        guard type == Self.counter, let number = Counter.number(value) else {
            throw TableError("the type of a field can only be counter, and its value must then be an integer")
        }
        all.add(number, to: name, at: 0)
        if end != nil { all.expire(name, at: end, now: 0) }
    }
}
