import GyreBase
package import GyreCausality
import GyreExecutor
package import GyreRedis
import GyreReports
package import NIOCore

/// An error in a table file, with a human-readable cause and an optional place in the file.
package struct TableError: Error, Equatable, CustomStringConvertible {
    private let cause: String
    private var place: String?

    package init(_ cause: String) { self.cause = cause }

    package var description: String { self.place.map { "\($0): \(self.cause)" } ?? self.cause }

    /// Adds a place such as `line 7`, unless the error already has one.
    func at(_ place: String) -> TableError {
        var error = self
        error.place = self.place ?? place
        return error
    }

    /// Quotes the start of a text from the file on one line, for an error message.
    static func quote(_ text: String) -> String {
        JSONText.text(String(text.unicodeScalars.prefix(60))).line
            + (text.unicodeScalars.dropFirst(60).isEmpty ? "" : "…")
    }
}

/// One value of a key: a line of JSON Lines, or a row of CSV (docs/using/import-export.md#file-format).
package struct TableRow: Sendable {
    /// The fields that may be in Base64.
    static let spelledNames = ["bucket", "key", "value", "content_type", "metadata"]
    /// The fields that a row may have.
    static let names = Self.spelledNames + ["type", "expires_at", "ttl", "siblings"]
    /// The `expires_at` of a permanent key.
    private static let never = "never"

    package let key: ByteBuffer
    package let value: RedisValue
    /// The metadata of a string value.
    package var metadata = VersionMetadata.none
    /// The expiry time, in milliseconds since 1970.
    package var expiry: UInt64?
    /// An alternative to `expiry`: the TTL in milliseconds, counted from the import.
    package var ttl: UInt64?
    /// Whether the key must not get the bucket's default TTL.
    package var isPermanent = false
    /// The UTF-8 name of the key's bucket, if the row states it.
    package var bucket: ByteBuffer?
    /// The number of rows that this key has.
    var siblings = 1

    /// Converts a record to one row per sibling as of `now`, oldest first. Siblings that a reader sees as one value
    /// share a row: the sums of a counter, or the collections of the latest sibling's type.
    package static func rows(of key: ByteBuffer, _ record: Siblings, at now: UInt64) throws -> [TableRow] {
        guard let joined = record.showingLatest().versions.first else { return [] }
        func isJoined(_ version: Version) -> Bool {
            version.collectionKind == joined.collectionKind
                && (joined.collectionKind != nil || joined.isSum && version.isSum)
        }
        var shown = record.versions.filter { !isJoined($0) }.sorted { ($0.time, $0.dot) < ($1.time, $1.dot) }
        if shown.count < record.versions.count { shown.append(joined) }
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
        var fields = try self.bucket.map { bucket in [try field("bucket") { try $0.json(bucket) }] } ?? []
        fields += [try field("key") { try $0.json(self.key) }, ("type", .text(self.value.type))]
        fields.append(try field("value") { try self.value.json($0, at: now) })
        if let expiry = self.expiry { fields.append(("expires_at", .text(MomentText.text(expiry)))) }
        if self.isPermanent { fields.append(("expires_at", .text(Self.never))) }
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
    private static let allNames = Self.names + Self.spelledNames.map { $0 + Spelling.suffix }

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
        try self.readLifetime(fields)
        self.bucket = try fields.spelled("bucket") { json, spelling in
            let name = try spelling.bytes(json)
            guard (1...ObjectName.bucketBytesMax).contains(name.readableBytes),
                String(validating: name.readableBytesView, as: UTF8.self) != nil
            else { throw TableError("a bucket name must be 1 to \(ObjectName.bucketBytesMax) bytes of UTF-8") }
            return name
        }
        self.siblings = Int(
            try fields.optional("siblings") { try $0.number(in: 1...UInt64(Siblings.siblingsDecodedMax)) } ?? 1)
    }

    private mutating func readLifetime(_ fields: Fields) throws {
        let expiry = try fields.optional("expires_at") { try $0.string() }
        let ttl = try fields.optional("ttl") { try $0.string() }
        guard expiry == nil || ttl == nil else { throw TableError("only one of ttl and expires_at can be given") }
        // Redis reports a TTL of -1 for a key without an expiry.
        self.isPermanent = expiry == Self.never || ttl == "-1" || ttl == "-1.0"
        guard !self.isPermanent else { return }
        self.expiry = try fields.optional("expires_at") { try MomentText.read($0.string()) }
        self.ttl = try fields.optional("ttl") { try $0.number(in: 1...1 << 40) * 1_000 }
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
        if metadata.hasTerms {
            do { _ = try IndexTerms(checking: metadata) } catch { throw TableError(error.description) }
        }
        return metadata
    }
}
