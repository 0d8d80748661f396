import GyreBase
package import GyreCausality
import GyreData
package import GyreRedis
import GyreReports
package import NIOCore

/// An error in a table file, with a human-readable cause and an optional line number.
package struct TableError: Error, Equatable, CustomStringConvertible {
    private let cause: String
    private let line: Int?

    package init(_ cause: String, line: Int? = nil) { (self.cause, self.line) = (cause, line) }

    package var description: String { self.line.map { "line \($0): \(self.cause)" } ?? self.cause }

    /// Adds the line number, unless the error already has one.
    func at(_ line: Int) -> TableError { TableError(self.cause, line: self.line ?? line) }

    /// Quotes the start of a text from the file on one line, for an error message.
    static func quote(_ text: String) -> String {
        JSONText.text(String(text.unicodeScalars.prefix(60))).line
            + (text.unicodeScalars.dropFirst(60).isEmpty ? "" : "…")
    }
}

/// One value of a key: a line of JSON Lines, or a row of CSV (docs/using/from-redis.md#json-lines-and-csv).
package struct TableRow: Sendable {
    /// The fields that a row may have. The first four may be in Base64.
    static let names = ["key", "value", "content_type", "metadata", "type", "expires_at", "ttl", "siblings"]

    package let key: ByteBuffer
    package let value: RedisValue
    /// The metadata of a string value.
    package var metadata = VersionMetadata.none
    /// The expiry time, in milliseconds since 1970.
    package var expiry: UInt64?
    /// An alternative to `expiry`: the TTL in milliseconds, counted from the import.
    package var ttl: UInt64?
    /// The number of rows that this key has.
    var siblings = 1

    /// Converts a record to one row per sibling as of `now`, oldest first. If the latest sibling is a counter or a
    /// collection, the siblings of its type are merged into its row.
    package static func rows(of key: ByteBuffer, _ record: Siblings, at now: UInt64) throws -> [TableRow] {
        guard let last = record.versions.max(by: { ($0.time, $0.dot) < ($1.time, $1.dot) }) else { return [] }
        let merges = last.collectionKind != nil || last.isCounter
        let others = record.versions.filter {
            $0.dot != last.dot
                && !(merges && $0.collectionKind == last.collectionKind && ($0.collectionKind != nil || $0.isCounter))
        }
        let shown =
            others.sorted { ($0.time, $0.dot) < ($1.time, $1.dot) }
            + (merges ? record.showingLatest().versions : [last])
        var rows = try shown.filter { !$0.metadata.isEnding }.compactMap { version -> TableRow? in
            let expiry = version.expiry?.milliseconds
            guard version.collectionKind != nil else {
                return TableRow(
                    key: key, value: .string(version.value), metadata: version.withoutControls.metadata, expiry: expiry)
            }
            guard let members = Collection(version) else { throw KeyError.corrupt }
            return members.isEmpty(at: now) ? nil : TableRow(key: key, value: .collection(members), expiry: expiry)
        }
        for place in rows.indices { rows[place].siblings = rows.count }
        return rows
    }

    /// The approximate size of the row in a record.
    var storedBytes: Int { self.value.bytes + self.metadata.encodedBytesMax }

    /// Whether the value, or any of its members, is still unexpired at `now`.
    package func isLive(at now: UInt64) -> Bool {
        if case .collection(let members) = self.value, members.isEmpty(at: now) { return false }
        return self.expiry ?? .max > now
    }

    /// Whether the rows have the same value and metadata. The key's expiry is ignored.
    package func hasValue(of other: TableRow, at now: UInt64) -> Bool {
        guard self.metadata == other.metadata, self.value.type == other.value.type else { return false }
        if case .string(let bytes) = self.value, case .string(let others) = other.value { return bytes == others }
        return (try? self.value.json(.base64, at: now).line) == (try? other.value.json(.base64, at: now).line)
    }

    /// The row's fields. A field is encoded in Base64 only if `spelling` cannot represent it.
    func fields(_ spelling: Spelling, at now: UInt64) throws -> [(String, JSONText)] {
        func field(_ name: String, _ make: (Spelling) throws -> JSONText) throws -> (String, JSONText) {
            do { return (name, try make(spelling)) } catch { return (name + Spelling.suffix, try make(.base64)) }
        }
        var fields = [try field("key") { try $0.json(self.key) }, ("type", .text(self.value.type))]
        fields.append(try field("value") { try self.value.json($0, at: now) })
        if let expiry = self.expiry { fields.append(("expires_at", .text(MomentText.text(expiry)))) }
        if self.metadata.contentType.readableBytes > 0 {
            fields.append(try field("content_type") { try $0.json(self.metadata.contentType) })
        }
        if !self.metadata.fields.isEmpty {
            fields.append(
                try field("metadata") { spelling in
                    .object(try self.metadata.fields.map { (try spelling.text($0.name), try spelling.json($0.value)) })
                })
        }
        return fields + (self.siblings > 1 ? [("siblings", .integer(Int64(self.siblings)))] : [])
    }
}

extension TableRow {
    private static let allNames = Self.names + Self.names.prefix(4).map { $0 + Spelling.suffix }

    /// Parses a row that `fields` produced or that was written by hand.
    init(_ object: JSONText) throws {
        let fields = try Fields(
            object, among: Self.allNames, hint: "; to import a file with other fields, use --key-column NAME")
        let type = try fields.optional("type") { try $0.string().lowercased() } ?? "string"
        guard let key = try fields.spelled("key", { try $1.bytes($0) }) else { throw TableError("key is missing") }
        guard let value = try fields.spelled("value", { try RedisValue($0, type: type, $1) }) else {
            throw TableError("value is missing")
        }
        guard (1...ObjectName.keyBytesMax).contains(key.readableBytes) else {
            throw TableError("\(Unsupported.key), but this one has \(key.readableBytes) bytes")
        }
        self.init(key: key, value: value, metadata: try Self.metadata(fields))
        guard self.metadata.isEmpty || type == "string" else {
            throw TableError("content_type and metadata are allowed only for the type string")
        }
        self.expiry = try fields.optional("expires_at") { try MomentText.read($0.string()) }
        self.ttl =
            try fields.optional("ttl") { try $0.string() == "-1" ? nil : $0.number(in: 1...1 << 40) * 1_000 } ?? nil
        guard self.expiry == nil || self.ttl == nil else {
            throw TableError("only one of ttl and expires_at can be given")
        }
        self.siblings = Int(
            try fields.optional("siblings") { try $0.number(in: 1...UInt64(Siblings.siblingsDecodedMax)) } ?? 1)
    }

    private static func metadata(_ fields: Fields) throws -> VersionMetadata {
        let type = try fields.spelled("content_type") { try $1.bytes($0) } ?? ByteBuffer()
        let userFields = try fields.spelled("metadata") { object, spelling in
            try object.unwrapped().pairs().map {
                MetadataField(name: try spelling.bytes(.text($0)), value: try spelling.bytes($1))
            }
        }
        guard type.readableBytes > 0 || userFields != nil else { return .none }
        guard let metadata = try? VersionMetadata(contentType: type, fields: userFields ?? []),
            !metadata.hasTooManyFields
        else {
            throw TableError(
                "content_type is limited to \(VersionMetadata.contentTypeBytesMax) bytes, and metadata to "
                    + "\(VersionMetadata.fieldsMax) fields of \(VersionMetadata.fieldBytesMax) bytes"
            )
        }
        guard !Collection.Kind.allCases.contains(where: { $0.metadata.contentType == type }),
            !(userFields ?? []).contains(where: { $0.name.readableBytesView.first == 0 })
        else { throw TableError("this content_type or metadata is reserved for Gyre") }
        return metadata
    }
}
