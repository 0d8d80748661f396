import GyreExecutor
import GyreReports
import NIOCore

/// Streams as JSON, with their consumer groups.
extension StreamValue {
    func json(_ spelling: Spelling) throws -> JSONText {
        let entries = try self.entries.map {
            JSONText.object([("id", .text($0.id.text)), ("fields", .list(try $0.fields.map(spelling.json)))])
        }
        return .object([
            ("entries", .list(entries)), ("last_id", .text(self.lastID.text)),
            ("max_deleted_id", .text(self.maxDeletedID.text)), ("entries_added", .unsigned(self.entriesAdded)),
            ("groups", .list(try self.groups.map { try Self.json($0, spelling) })),
        ])
    }

    private static func json(_ group: Group, _ spelling: Spelling) throws -> JSONText {
        let consumers = try group.consumers.map {
            JSONText.object([
                ("name", try spelling.json($0.name)), ("seen_at", .unsigned($0.seenAt)),
                ("active_at", $0.activeAt.map(JSONText.unsigned) ?? .null),
            ])
        }
        let pending = try group.pending.map {
            JSONText.object([
                ("id", .text($0.id.text)), ("consumer", try spelling.json($0.consumer)),
                ("delivered_at", .unsigned($0.deliveredAt)), ("deliveries", .unsigned($0.deliveries)),
            ])
        }
        return .object([
            ("name", try spelling.json(group.name)), ("last_id", .text(group.lastID.text)),
            ("entries_read", group.entriesRead.map(JSONText.unsigned) ?? .null), ("consumers", .list(consumers)),
            ("pending", .list(pending)),
        ])
    }

    init(_ json: JSONText, _ spelling: Spelling) throws {
        self.init()
        let stream = try Fields(json, among: ["entries", "last_id", "max_deleted_id", "entries_added", "groups"])
        var last = EntryID.zero
        self.entries = try stream.objects("entries", among: ["id", "fields"]) { entry in
            let id = try entry.required("id", Self.id)
            let fields = try entry.required("fields") { try $0.items().map(spelling.bytes) }
            guard id > last else { throw TableError("the ID \(id.text) must be greater than \(last.text)") }
            guard !fields.isEmpty, fields.count.isMultiple(of: 2) else {
                throw TableError(
                    "the fields of entry \(id.text) must be a nonempty array of alternating names and values")
            }
            last = id
            return Entry(id: id, fields: fields)
        }
        self.lastID = try stream.optional("last_id", Self.id) ?? last
        self.maxDeletedID = try stream.optional("max_deleted_id", Self.id) ?? .zero
        self.entriesAdded = try stream.optional("entries_added", Self.count) ?? 0
        self.groups = try stream.objects("groups", among: ["name", "last_id", "entries_read", "consumers", "pending"]) {
            try Self.group($0, spelling)
        }
        try Self.requireDistinct(self.groups.map(\.name), "a group")
    }

    private static func group(_ group: Fields, _ spelling: Spelling) throws -> Group {
        let consumers = try group.objects("consumers", among: ["name", "seen_at", "active_at"]) {
            Consumer(
                name: try $0.required("name", spelling.bytes), seenAt: try $0.required("seen_at", Self.count),
                activeAt: try $0.optional("active_at", Self.count))
        }
        let pending = try group.objects("pending", among: ["id", "consumer", "delivered_at", "deliveries"]) {
            Pending(
                id: try $0.required("id", Self.id), consumer: try $0.required("consumer", spelling.bytes),
                deliveredAt: try $0.required("delivered_at", Self.count),
                deliveries: try $0.required("deliveries", Self.count))
        }
        try Self.requireDistinct(consumers.map(\.name), "a consumer")
        try Self.requireDistinct(pending.map(\.id.key), "a pending entry")
        return Group(
            name: try group.required("name", spelling.bytes), lastID: try group.required("last_id", Self.id),
            entriesRead: try group.optional("entries_read", Self.count), consumers: consumers, pending: pending)
    }

    private static func requireDistinct(_ names: [ByteBuffer], _ what: String) throws {
        guard Set(names).count == names.count else { throw TableError("\(what) appears twice") }
    }

    private static func count(_ json: JSONText) throws -> UInt64 { try json.number(in: 0...UInt64(Int64.max)) }

    private static func id(_ json: JSONText) throws -> EntryID {
        let parts = try json.string().split(separator: "-", maxSplits: 1, omittingEmptySubsequences: false)
        guard parts.count == 2, let milliseconds = UInt64(parts[0]), let sequence = UInt64(parts[1]) else {
            throw TableError("\(TableError.quote(try json.string())) is not a stream ID such as 1700000000000-0")
        }
        return EntryID(milliseconds: milliseconds, sequence: sequence)
    }
}
