import GyreMessages
import NIOCore

#if canImport(FoundationEssentials)
    import FoundationEssentials
#else
    import Foundation
#endif

/// Typed values. `EncodedValue` has the rules for their bytes.
extension GyreClient {
    /// Stores `value`. To change a value that you have read, call `update` instead.
    ///
    /// A `String` and a `ByteBuffer` are stored unchanged, and so is `Data` if the content type is not JSON. Any other value goes
    /// through the encoder, which writes JSON by default.
    ///
    /// The default content type is `text/plain;charset=utf-8` for a `String`, none for a `ByteBuffer`, and otherwise
    /// the encoder's. With a JSON type (`application/json`, `text/json` or one that ends in `+json`), `Data` is stored
    /// as a Base64 string. To store bytes that already are a JSON document, pass a `ByteBuffer`.
    ///
    /// What is not given is the bucket's default; `PutOptions` says what each means.
    /// - Throws: `GyreError`; look at `mayHaveHappened` before doing it again.
    @discardableResult @_disfavoredOverload
    public func put<Value: Encodable>(
        bucket: String, key: String, value: Value, mode: WriteMode = .readFirst, contentType: String = "",
        metadata: [UserMetadata] = [], timeToLive: Duration? = nil, ifAbsent: Bool = false,
        reads: ReplicaCount = .standard, writes: ReplicaCount = .standard, primaryWrites: ReplicaCount = .standard,
        timeout: Duration? = nil, encoder: (any ValueEncoder)? = nil
    ) async throws(GyreError) -> WriteResult {
        let options = PutOptions(
            mode: mode, contentType: contentType, metadata: metadata, timeToLive: timeToLive, ifAbsent: ifAbsent,
            reads: reads, writes: writes, primaryWrites: primaryWrites, timeout: timeout)
        return try await self.put(bucket: bucket, key: key, value: value, options: options, encoder: encoder)
    }

    /// As the other, with options that were put together before.
    @discardableResult @_disfavoredOverload
    public func put<Value: Encodable>(
        bucket: String, key: String, value: Value, options: PutOptions, encoder: (any ValueEncoder)? = nil
    ) async throws(GyreError) -> WriteResult {
        let encoded = try EncodedValue(value, options, encoder: encoder ?? self.encoder)
        return try await self.put(bucket: bucket, key: key, value: encoded.bytes, options: encoded.applied(to: options))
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
    /// them (`GyreError.found`). To change the value and store it again, call `update` instead.
    ///
    /// If you read `Data` and the whole value is a JSON string of valid Base64, it is decoded whatever its content
    /// type, unless `put` has marked it with the metadata field `gyre-encoding: raw`. To read the exact bytes that
    /// another kind of client has written, use `ByteBuffer`.
    /// - Throws: `GyreError`; `badRequest` with `found` when there are several values, or one that is no `Value`.
    public func get<Value: Decodable>(
        bucket: String, key: String, as type: Value.Type, reads: ReplicaCount = .standard,
        primaryReads: ReplicaCount = .standard, timeout: Duration? = nil, decoder: (any ValueDecoder)? = nil,
        merge: ((Value, Value) -> Value)? = nil
    ) async throws(GyreError) -> Value? {
        let options = GetOptions(reads: reads, primaryReads: primaryReads, timeout: timeout)
        return try await self.get(bucket: bucket, key: key, options: options)
            .value(as: type, decoder: decoder, merge: merge)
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
    public func values<Value: Decodable>(as type: Value.Type, decoder: (any ValueDecoder)? = nil) throws(GyreError)
        -> [Value]
    {
        var values: [Value] = []
        for sibling in self.siblings {
            do throws(GyreError) { values.append(try sibling.decoded(as: type, decoder: decoder)) } catch {
                var error = error
                error.found = self
                throw error
            }
        }
        return values
    }

    /// The one value, merged if there are several; nil when there is none.
    func value<Value: Decodable>(
        as type: Value.Type, decoder: (any ValueDecoder)?, merge: ((Value, Value) -> Value)?
    ) throws(GyreError) -> Value? {
        guard merge != nil || self.siblings.count <= 1 else {
            var error = GyreError(
                .badRequest, "the key has \(self.siblings.count) siblings from concurrent writes",
                try: "pass a merge: function, or read the siblings from GyreError.found")
            error.found = self
            throw error
        }
        let values = try self.values(as: type, decoder: decoder)
        guard let first = values.first, let merge else { return values.first }
        return values.dropFirst().reduce(first, merge)
    }
}

extension Sibling {
    /// The value, decoded as `put` encodes it.
    /// - Parameters:
    ///   - type: the type to decode.
    ///   - decoder: nil for the decoder of the client that read the value.
    /// - Throws: `badRequest` if the value is a collection or cannot be decoded as `type`.
    public func decoded<Value: Decodable>(
        as type: Value.Type, decoder: (any ValueDecoder)? = nil
    ) throws(GyreError) -> Value {
        if let kind = self.collectionKind {
            throw GyreError(
                .badRequest, "the key holds a \(kind.rawValue), which cannot be decoded as \(type)",
                try: "read it with collection(bucket:key:)")
        }
        return try EncodedValue(self).decoded(as: type, decoder: decoder ?? self.reader.decoder ?? JSONDecoder())
    }
}
