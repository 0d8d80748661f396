import GyreBase
import GyreCausality
import GyreExecutor
import GyreMessages
import Logging
import NIOConcurrencyHelpers
import NIOCore

extension GyreClient {
    /// Runs a transaction that reads keys of any buckets and writes atomically, isolated from other transactions.
    ///
    /// `body` takes no locks. If a key that it has read changes before the commit, `body` runs again, so it should have
    /// no side effects. It may see inconsistent values, but the result or error of such an attempt is discarded. If
    /// `body` throws, nothing is written.
    ///
    /// A commit whose outcome is unknown is never retried. While fallback nodes replace a majority of a key's owners,
    /// a transaction cannot be atomic. It then has no effect, and fails with an error whose `isNotAtomic` is true.
    ///
    /// - Parameters:
    ///   - attempts: how often `body` runs at most.
    ///   - timeout: the time limit for each read and for the commit; nil for the client's default.
    ///   - body: performs the reads and writes of the transaction.
    /// - Returns: what `body` returned in the attempt that was committed.
    /// - Throws: what `body` throws, or a `GyreError`. Its code is `exists` if every attempt had a conflict. Check
    ///   `mayHaveHappened` before you retry.
    public nonisolated(nonsending) func transaction<Value>(
        attempts: Int = 32, timeout: Duration? = nil,
        _ body: nonisolated(nonsending) (GyreTransaction) async throws -> Value
    ) async throws -> Value {
        for attempt in 0..<max(1, attempts) {
            if attempt > 0 {
                self.logger?.debug("repeating a transaction after a conflict", metadata: ["attempt": "\(attempt + 1)"])
                try await Self.backOff(after: attempt)
            }
            let transaction = GyreTransaction(self, timeout: timeout)
            let value: Value
            do { value = try await body(transaction) } catch {
                if try await transaction.commit(withWrites: false) { throw error }
                continue
            }
            if try await transaction.commit(withWrites: true) { return value }
        }
        throw GyreError(
            .exists,
            "every attempt of the transaction conflicted with a concurrent write to a key that it had "
                + "read; nothing was changed",
            try: "read fewer keys, or pass a higher value for attempts:")
    }

    /// Sleeps for a random time, so that conflicting transactions do not retry together. The upper bound doubles from 4
    /// ms to 256 ms.
    static func backOff(after conflicts: Int) async throws(GyreError) {
        let most: Int = 2_000 << min(conflicts, 7)
        do { try await Task.sleep(for: .microseconds(Int.random(in: 0...most))) } catch {
            throw GyreError.cancelled(mayHaveHappened: false)
        }
    }

    /// Asks a node to validate the reads and apply the writes. Returns false after a conflict, in which case nothing
    /// was written.
    func commit(_ commit: ClientCommit, timeout: Duration?) async throws(GyreError) -> Bool {
        do throws(GyreError) {
            let response = try await self.call(.admin(.transact(commit)), timeout: timeout)
            guard case .stored = response else { throw Self.unexpectedResponse }
            return true
        } catch {
            guard error.code == .exists else { throw error }
            return false
        }
    }
}

/// One attempt of `GyreClient.transaction`. Its writes are buffered in the client until the commit. It is thread-safe.
public final class GyreTransaction: Sendable {
    private struct Key: Sendable {
        var found: GetResult?
        var read: ClientCommit.Read?
        var write: ClientCommit.Write?
        /// The value of `write`; nil for a delete.
        var written: EncodedValue?
    }

    private let client: GyreClient
    private let timeout: Duration?
    /// The keys that this attempt has read or written; nil once the attempt has ended.
    private let keys = NIOLockedValueBox<[ObjectName: Key]?>([:])

    fileprivate init(_ client: GyreClient, timeout: Duration?) {
        self.client = client
        self.timeout = timeout
    }

    /// Returns the value of a key, or nil if it has none. The result reflects earlier writes of this transaction.
    /// Siblings are handled as in `GyreClient.get`.
    public func get<Value: Decodable>(
        bucket: String, key: String, as type: Value.Type, decoder: (any ValueDecoder)? = nil,
        merge: ((Value, Value) -> Value)? = nil
    ) async throws(GyreError) -> Value? {
        let name = try GyreClient.name(bucket, key)
        var known = try self.update(name) { _ in }
        if known.read == nil, known.write == nil { known = try await self.fetch(name) }
        guard known.write != nil else { return try known.found?.value(as: type, decoder: decoder, merge: merge) }
        guard let written = known.written else { return nil }
        let value: Value = try written.decoded(as: type, decoder: decoder ?? self.client.decoder)
        return value
    }

    /// Replaces all siblings of the key with `value` when the transaction commits. The value is encoded as in
    /// `GyreClient.put`.
    public func put<Value: Encodable>(
        bucket: String, key: String, value: Value, contentType: String = "", metadata: [UserMetadata] = [],
        indexes: [String: [IndexTerm]] = [:], timeToLive: Duration? = nil, encoder: (any ValueEncoder)? = nil
    ) throws(GyreError) {
        let name = try GyreClient.name(bucket, key)
        var encoded = try EncodedValue(
            value, contentType: contentType, metadata: metadata, encoder: encoder ?? self.client.encoder)
        encoded.indexes = indexes
        let write = try ClientCommit.Write(name, storing: encoded, timeToLive: timeToLive)
        try self.update(name) { key in
            key.write = write
            key.written = encoded
        }
    }

    /// Deletes the key at the commit.
    public func delete(bucket: String, key: String) throws(GyreError) {
        let name = try GyreClient.name(bucket, key)
        try self.update(name) { key in
            key.write = ClientCommit.Write(name, value: nil)
            key.written = nil
        }
    }

    private func fetch(_ name: ObjectName) async throws(GyreError) -> Key {
        let (found, response) = try await self.client.getWithRecord(
            name, GetOptions(reads: .quorum, timeout: self.timeout))
        let read = try ClientCommit.Read(name, in: response)
        return try self.update(name) { key in
            // Concurrent gets of one key must all return the first read, because that is the one that the commit
            // validates.
            guard key.read == nil else { return }
            key.found = found
            key.read = read
        }
    }

    @discardableResult
    private func update(_ name: ObjectName, _ change: (inout Key) -> Void) throws(GyreError) -> Key {
        let result = self.keys.withLockedValue { keys -> Result<Key, GyreError> in
            guard let count = keys?.count else {
                return .failure(GyreError(.badRequest, "the transaction has already ended"))
            }
            let known: Key? = keys?[name]
            guard known != nil || count < TransactionLimits.keysMax else {
                return .failure(
                    GyreError(
                        .tooLarge, "a transaction can use at most \(count) keys",
                        try: "split it into smaller transactions", limit: UInt64(count)))
            }
            var key = known ?? Key()
            change(&key)
            keys?[name] = key
            return .success(key)
        }
        return try result.get()
    }

    /// Ends the attempt. Returns false after a conflict.
    fileprivate func commit(withWrites: Bool) async throws(GyreError) -> Bool {
        let all: [ObjectName: Key]? = self.keys.withLockedValue { $0.take() }
        let keys: [Key] = (all ?? [:]).sorted { $0.key < $1.key }.map { $0.value }
        let commit = ClientCommit(
            reads: keys.compactMap { $0.read }, writes: withWrites ? keys.compactMap { $0.write } : [])
        guard !commit.reads.isEmpty || !commit.writes.isEmpty else { return true }
        return try await self.client.commit(commit, timeout: self.timeout)
    }
}

extension ClientCommit.Read {
    /// The version of the key in the response to a get.
    init(_ name: ObjectName, in response: ClientResponse) throws(GyreError) {
        // Any time will do, because the node compares only the `KeyVersion`, which does not depend on the time.
        guard let head = try? KeyState(response, name, at: WallTime(milliseconds: 0), isHead: true) else {
            throw GyreClient.unexpectedResponse
        }
        self.init(name, version: head.version)
    }
}

extension ClientCommit.Write {
    /// A put of `value`.
    init(_ name: ObjectName, storing value: EncodedValue, timeToLive: Duration?) throws(GyreError) {
        self.init(
            name, value: value.bytes,
            metadata: try GyreClient.metadata(value.contentType, value.metadata, value.indexes),
            timeToLiveMilliseconds: timeToLive.map { UInt64(max(1, $0.span.wholeMilliseconds)) })
    }
}
