import FoundationEssentials
import GyreMessages
import NIOCore

/// Values of a program instead of bytes: a `String` or a `ByteBuffer` is stored as it is, whatever else is `Codable` as JSON.
extension GyreClient {
    /// Stores `value`, a text with the content type `text/plain;charset=utf-8`, bytes with none, anything else as `application/json`.
    ///
    /// What is not given is the bucket's default; `PutOptions` says what each means.
    /// - Throws: `GyreError`; look at `mayHaveHappened` before doing it again.
    @discardableResult @_disfavoredOverload
    public func put<Value: Encodable>(
        bucket: String, key: String, value: Value, mode: WriteMode = .readFirst, contentType: String = "",
        metadata: [UserMetadata] = [], timeToLive: Duration? = nil, ifAbsent: Bool = false,
        reads: ReplicaCount = .standard, writes: ReplicaCount = .standard, primaryWrites: ReplicaCount = .standard,
        timeout: Duration? = nil
    ) async throws(GyreError) -> WriteResult {
        let options = PutOptions(
            mode: mode, contentType: contentType, metadata: metadata, timeToLive: timeToLive, ifAbsent: ifAbsent,
            reads: reads, writes: writes, primaryWrites: primaryWrites, timeout: timeout)
        return try await self.put(bucket: bucket, key: key, value: value, options: options)
    }

    /// As the other, with options that were put together before.
    @discardableResult @_disfavoredOverload
    public func put<Value: Encodable>(
        bucket: String, key: String, value: Value, options: PutOptions
    ) async throws(GyreError) -> WriteResult {
        let encoded = try EncodedValue(value)
        return try await self.put(bucket: bucket, key: key, value: encoded.bytes, options: encoded.typed(options))
    }

    /// Reads a key; a key that is not there is a result without siblings, not an error.
    @_disfavoredOverload
    public func get(
        bucket: String, key: String, reads: ReplicaCount = .standard, primaryReads: ReplicaCount = .standard,
        headOnly: Bool = false, timeout: Duration? = nil
    ) async throws(GyreError) -> GetResult {
        let options = GetOptions(reads: reads, primaryReads: primaryReads, headOnly: headOnly, timeout: timeout)
        return try await self.get(bucket: bucket, key: key, options: options)
    }

    /// The one value of a key; nil when there is none.
    ///
    /// Concurrent puts leave several values. `merge` makes one of two, again and again; without it they are an error, which carries
    /// them (`GyreError.found`). To store what was merged, put it with the context of a get, as `GetResult.values(as:)` says.
    /// - Throws: `GyreError`; `badRequest` with `found` when there are several values, or one that is no `Value`.
    public func get<Value: Decodable>(
        bucket: String, key: String, as type: Value.Type, reads: ReplicaCount = .standard,
        primaryReads: ReplicaCount = .standard, timeout: Duration? = nil, merge: ((Value, Value) -> Value)? = nil
    ) async throws(GyreError) -> Value? {
        let options = GetOptions(reads: reads, primaryReads: primaryReads, timeout: timeout)
        return try await self.get(bucket: bucket, key: key, options: options).value(as: type, merge: merge)
    }

    /// Removes what the mode covers; concurrent values stay.
    @discardableResult @_disfavoredOverload
    public func delete(
        bucket: String, key: String, mode: WriteMode = .readFirst, reads: ReplicaCount = .standard,
        writes: ReplicaCount = .standard,
        primaryWrites: ReplicaCount = .standard, timeout: Duration? = nil
    ) async throws(GyreError) -> WriteResult {
        let options = DeleteOptions(
            mode: mode, reads: reads, writes: writes, primaryWrites: primaryWrites, timeout: timeout)
        return try await self.delete(bucket: bucket, key: key, options: options)
    }
}

extension GetResult {
    /// All values, decoded: none when there is no such key, several after concurrent puts.
    ///
    /// A put with the mode `.given(context)` replaces exactly these, and no value that came later.
    /// - Throws: `badRequest` with `found` when one of them is no `Value`.
    public func values<Value: Decodable>(as type: Value.Type) throws(GyreError) -> [Value] {
        var values: [Value] = []
        for sibling in self.siblings {
            do throws(GyreError) { values.append(try sibling.decoded(as: type)) } catch {
                var error = error
                error.found = self
                throw error
            }
        }
        return values
    }

    /// The one value, merged if there are several; nil when there is none.
    func value<Value: Decodable>(as type: Value.Type, merge: ((Value, Value) -> Value)?) throws(GyreError) -> Value? {
        guard merge != nil || self.siblings.count <= 1 else {
            var error = GyreError(
                .badRequest, "the key has \(self.siblings.count) siblings from concurrent writes",
                try: "pass a merge: function, or read the siblings from GyreError.found")
            error.found = self
            throw error
        }
        let values = try self.values(as: type)
        guard let first = values.first, let merge else { return values.first }
        return values.dropFirst().reduce(first, merge)
    }
}

extension Sibling {
    /// The value, decoded as `put` encodes it.
    /// - Throws: `badRequest` when it is no `Value`.
    public func decoded<Value: Decodable>(as type: Value.Type) throws(GyreError) -> Value {
        try Self.decode(self.value, as: type)
    }

    static func decode<Value: Decodable>(_ stored: ByteBuffer, as type: Value.Type) throws(GyreError) -> Value {
        let bytes = stored.readableBytesView
        do {
            if let value = stored as? Value { return value }
            if type == String.self, let value = String(validating: bytes, as: UTF8.self) as? Value { return value }
            guard type != String.self else { throw NotText() }
            return try JSONDecoder().decode(type, from: Data(bytes))
        } catch {
            throw GyreError(
                .badRequest, "the value cannot be decoded as \(type): \(reason(of: error))",
                try: "check its contentType and raw bytes")
        }
    }
}

/// A value as it is stored.
struct EncodedValue {
    let bytes: ByteBuffer
    let contentType: String

    /// - Throws: `badRequest` when it cannot be written as JSON.
    init(_ value: some Encodable) throws(GyreError) {
        if let bytes = value as? ByteBuffer {
            (self.bytes, self.contentType) = (bytes, "")
        } else if let text = value as? String {
            (self.bytes, self.contentType) = (ByteBuffer(string: text), "text/plain;charset=utf-8")
        } else {
            do {
                self.bytes = ByteBuffer(bytes: try JSONEncoder().encode(value))
            } catch {
                throw GyreError(.badRequest, "the value cannot be encoded as JSON: \(reason(of: error))")
            }
            self.contentType = "application/json"
        }
    }

    /// `options` with the content type, unless they have one.
    func typed(_ options: PutOptions) -> PutOptions {
        var options = options
        if options.contentType.isEmpty { options.contentType = self.contentType }
        return options
    }
}

private struct NotText: Error {}

/// What a coder found wrong, and where, in one line.
private func reason(of error: any Error) -> String {
    let context: (path: [any CodingKey], text: String)
    switch error {
    case DecodingError.typeMismatch(_, let found), DecodingError.valueNotFound(_, let found),
        DecodingError.keyNotFound(_, let found), DecodingError.dataCorrupted(let found):
        context = (found.codingPath, found.debugDescription)
    case EncodingError.invalidValue(_, let found): context = (found.codingPath, found.debugDescription)
    case is NotText: return "it is not valid UTF-8"
    default: return "\(error)"
    }
    let path = context.path.map(\.stringValue).joined(separator: ".")
    return path.isEmpty ? context.text : "\(path): \(context.text)"
}
