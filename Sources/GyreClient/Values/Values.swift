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
    /// Omitted arguments use the bucket's defaults. See `PutOptions` for their meanings.
    ///
    /// - Throws: `GyreError`. Check `mayHaveHappened` before you retry.
    @discardableResult @_disfavoredOverload
    public func put<Value: Encodable>(
        bucket: String, key: String, value: Value, mode: WriteMode = .readFirst, contentType: String = "",
        metadata: [UserMetadata] = [], indexes: [String: [IndexTerm]] = [:], timeToLive: Duration? = nil,
        ifAbsent: Bool = false,
        reads: ReplicaCount = .standard, writes: ReplicaCount = .standard, primaryWrites: ReplicaCount = .standard,
        timeout: Duration? = nil, encoder: (any ValueEncoder)? = nil
    ) async throws(GyreError) -> WriteResult {
        let options = PutOptions(
            mode: mode, contentType: contentType, metadata: metadata, indexes: indexes, timeToLive: timeToLive,
            ifAbsent: ifAbsent,
            reads: reads, writes: writes, primaryWrites: primaryWrites, timeout: timeout)
        return try await self.put(bucket: bucket, key: key, value: value, options: options, encoder: encoder)
    }

    /// Encodes and stores `value` like the other `put`, but takes its settings as `PutOptions`.
    @discardableResult @_disfavoredOverload
    public func put<Value: Encodable>(
        bucket: String, key: String, value: Value, options: PutOptions, encoder: (any ValueEncoder)? = nil
    ) async throws(GyreError) -> WriteResult {
        let encoded = try EncodedValue(value, options, encoder: encoder ?? self.encoder)
        return try await self.put(bucket: bucket, key: key, value: encoded.bytes, options: encoded.applied(to: options))
    }

    /// Reads a key. If the key does not exist, the result has no siblings and no error is thrown.
    @_disfavoredOverload
    public func get(
        bucket: String, key: String, reads: ReplicaCount = .standard, primaryReads: ReplicaCount = .standard,
        headOnly: Bool = false, timeout: Duration? = nil
    ) async throws(GyreError) -> GetResult {
        let options = GetOptions(reads: reads, primaryReads: primaryReads, headOnly: headOnly, timeout: timeout)
        return try await self.get(bucket: bucket, key: key, options: options)
    }

    /// Returns the decoded value of a key, or nil if the key does not exist.
    ///
    /// Concurrent puts leave several values, which `merge` combines two at a time. Without `merge`, several values
    /// cause an error that carries them in `GyreError.found`. To change the value and store it again, call `update`
    /// instead.
    ///
    /// If you read `Data` and the whole value is a JSON string of valid Base64, it is decoded whatever its content
    /// type, unless `put` has marked it with the metadata field `gyre-encoding: raw`. To read the exact bytes that
    /// another kind of client has written, use `ByteBuffer`.
    ///
    /// - Throws: `GyreError`. It is a `badRequest` with `found` if there are several values and no `merge`, or if a
    ///   value cannot be decoded as `Value`.
    public func get<Value: Decodable>(
        bucket: String, key: String, as type: Value.Type, reads: ReplicaCount = .standard,
        primaryReads: ReplicaCount = .standard, timeout: Duration? = nil, decoder: (any ValueDecoder)? = nil,
        merge: ((Value, Value) -> Value)? = nil
    ) async throws(GyreError) -> Value? {
        let options = GetOptions(reads: reads, primaryReads: primaryReads, timeout: timeout)
        return try await self.get(bucket: bucket, key: key, options: options)
            .value(as: type, decoder: decoder, merge: merge)
    }

    /// Deletes the values that `mode` covers. Concurrent values remain.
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
    /// Returns all values, decoded. There are none if the key does not exist, and several after concurrent puts.
    ///
    /// A put with the mode `.given(context)` replaces exactly these values, and none that were written later.
    ///
    /// - Throws: `badRequest` with `found` if a value cannot be decoded as `Value`.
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

    /// Returns the decoded value, merging siblings if there are several. Returns nil if the key does not exist.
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
    /// Decodes a value that `put` has encoded.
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
