import NIOCore

/// Operations on many keys of one bucket. Each key has its own result, and its own timeout that starts when its request
/// leaves the queue.
///
/// Two keys that differ only in their Unicode normalization share one entry in the dictionary of results. If a call has
/// both, that entry is an error, and neither key is touched.
extension GyreClient {
    /// The maximum number of keys in flight for one call.
    private static let keysAtOnce = 256

    /// Reads all of `keys`.
    public func get(
        bucket: String, keys: some Sequence<String>, options: GetOptions = GetOptions()
    ) async -> [String: Result<GetResult, GyreError>] {
        await self.each(keys.map { ($0, ()) }) { (key, _) throws(GyreError) in
            try await self.get(bucket: bucket, key: key, options: options)
        }
    }

    /// Returns the decoded value of each key, or nil for a key that does not exist. `merge` and errors work as in the
    /// single-key `get`.
    public func get<Value: Decodable>(
        bucket: String, keys: some Sequence<String>, as type: Value.Type, options: GetOptions = GetOptions(),
        decoder: (any ValueDecoder)? = nil, merge: ((Value, Value) -> Value)? = nil
    ) async -> [String: Result<Value?, GyreError>] {
        await self.get(bucket: bucket, keys: keys, options: options).mapValues { result in
            Result { () throws(GyreError) in try result.get().value(as: type, decoder: decoder, merge: merge) }
        }
    }

    /// Stores each value under its key, in the same way as the single-key `put`.
    @discardableResult
    public func put<Value: Encodable>(
        bucket: String, values: [String: Value], options: PutOptions = PutOptions(), encoder: (any ValueEncoder)? = nil
    ) async -> [String: Result<WriteResult, GyreError>] {
        let encoded = values.map { key, value in
            (key, Result { () throws(GyreError) in try EncodedValue(value, options, encoder: encoder ?? self.encoder) })
        }
        return await self.each(encoded) { (key, value) throws(GyreError) in
            let value = try value.get()
            return try await self.put(bucket: bucket, key: key, value: value.bytes, options: value.applied(to: options))
        }
    }

    /// Deletes all of `keys`.
    @discardableResult
    public func delete(
        bucket: String, keys: some Sequence<String>, options: DeleteOptions = DeleteOptions()
    ) async -> [String: Result<WriteResult, GyreError>] {
        await self.each(keys.map { ($0, ()) }) { (key, _) throws(GyreError) in
            try await self.delete(bucket: bucket, key: key, options: options)
        }
    }

    /// Calls `work` once for each distinct key, with up to `keysAtOnce` calls in flight.
    private func each<Input: Sendable, Output: Sendable>(
        _ inputs: [(String, Input)], _ work: @escaping @Sendable (String, Input) async throws(GyreError) -> Output
    ) async -> [String: Result<Output, GyreError>] {
        var distinct: [String: Input] = [:]
        var ambiguous: [String: Result<Output, GyreError>] = [:]
        for (key, input) in inputs {
            guard let index = distinct.index(forKey: key) else {
                distinct[key] = input
                continue
            }
            guard !distinct[index].key.utf8.elementsEqual(key.utf8) else { continue }
            ambiguous[key] = .failure(
                GyreError(
                    .badRequest,
                    "two of the keys differ only in their Unicode normalization, so they cannot have separate results",
                    try: "pass them in separate calls"))
        }
        var left = distinct.filter { ambiguous[$0.key] == nil }.makeIterator()
        return await withTaskGroup(of: (String, Result<Output, GyreError>).self) { group in
            func startNext() {
                guard let (key, input) = left.next() else { return }
                group.addTask {
                    do throws(GyreError) { return (key, .success(try await work(key, input))) } catch {
                        return (key, .failure(error))
                    }
                }
            }
            for _ in 0..<Self.keysAtOnce { startNext() }
            var results = ambiguous
            for await (key, result) in group {
                results[key] = result
                startNext()
            }
            return results
        }
    }
}
