import GyreAdmin
import GyreBase
import GyreCausality
import GyreMessages
import Logging
import NIOCore

extension GyreClient {
    /// Reads a key, passes its value to `transform`, and stores the result without losing a concurrent update.
    ///
    /// In a bucket with `conflicts=siblings` (the default), the write replaces exactly the values that were read. A concurrent write
    /// becomes a sibling, and the next update merges it. In a bucket with `conflicts=lww`, strict or not, the write succeeds only if
    /// the key has not changed since the read. Otherwise the update starts again, so `transform` should have no side effects.
    ///
    /// A write whose outcome is unknown is never retried. Its error has `mayHaveHappened` set to true.
    ///
    /// With `conflicts=siblings`, an update wins over a concurrent delete, and the result keeps the TTL of the sibling
    /// that lives longest. Set `conflicts` before you use a bucket, because a change to `lww` hides unmerged siblings.
    ///
    /// With `conflicts=lww`, the update fails with `badRequest` while a transaction cannot be atomic (see
    /// `GyreError.isNotAtomic`), and if the cluster is linked to other regions and the bucket has no home region.
    /// - Parameters:
    ///   - bucket: the bucket of the key.
    ///   - key: the key to update.
    ///   - type: the type of the value.
    ///   - contentType: the new content type. By default, the key keeps its content type if that also describes the new value.
    ///   - metadata: the new metadata. By default, the key keeps the metadata of its latest sibling.
    ///   - indexes: computes the index terms of the new value. By default, the key keeps those of its latest sibling.
    ///   - timeToLive: the new TTL. By default, the key keeps its expiry.
    ///   - reads: R. The default is a majority.
    ///   - writes: W. It cannot be specified in a bucket with `conflicts=lww`.
    ///   - attempts: how often `transform` runs at most.
    ///   - timeout: the time limit for each request of the update; nil for the client's default.
    ///   - encoder: nil for the client's encoder.
    ///   - decoder: nil for the client's decoder.
    ///   - merge: combines two siblings. The result should not depend on their order, or on how often a sibling is merged.
    ///   - transform: receives the merged value, or nil if the key does not exist. It returns the new value, or nil to delete the key.
    /// - Returns: what `transform` returned in the attempt that was stored.
    /// - Throws: what `transform` throws, or a ``GyreError``. Its code is `badRequest` if a sibling cannot be decoded, and `exists` if
    ///   every attempt had a conflict. Nothing is written in these cases.
    @discardableResult
    public nonisolated(nonsending) func update<Value: Codable>(
        bucket: String, key: String, as type: Value.Type, contentType: String = "", metadata: [UserMetadata]? = nil,
        indexes: ((Value) -> [String: [IndexTerm]])? = nil,
        timeToLive: Duration? = nil, reads: ReplicaCount = .standard, writes: ReplicaCount = .standard,
        attempts: Int = 32, timeout: Duration? = nil, encoder: (any ValueEncoder)? = nil,
        decoder: (any ValueDecoder)? = nil, merge: (Value, Value) -> Value,
        _ transform: nonisolated(nonsending) (Value?) async throws -> Value?
    ) async throws -> Value? {
        let name = try Self.name(bucket, key)
        let quorums = WriteQuorums(reads: reads, writes: writes)
        for attempt in 0..<max(1, attempts) {
            if attempt > 0 {
                self.logger?.debug(
                    "repeating an update after a conflict",
                    metadata: ["bucket": "\(bucket)", "key": "\(key)", "attempt": "\(attempt + 1)"])
                try await Self.backOff(after: attempt)
            }
            let update = try await UpdateAttempt(reading: name, with: self, quorums, timeout: timeout)
            let values = try update.found.values(as: type, decoder: decoder)
            let current: Value? = values.first.map { values.dropFirst().reduce($0, merge) }
            guard let value = try await transform(current) else {
                if try await update.delete() { return nil }
                continue
            }
            var encoded = try EncodedValue(
                value, replacing: update.latest, contentType: contentType, metadata: metadata,
                encoder: encoder ?? self.encoder)
            encoded.indexes = indexes?(value) ?? update.latest?.indexes ?? [:]
            if try await update.put(encoded, timeToLive: timeToLive) { return value }
        }
        throw GyreError(
            .exists, "every attempt of the update conflicted with concurrent writes to the key; nothing was changed",
            try: "retry the update, or pass a higher value for attempts:")
    }
}

/// One read of `GyreClient.update` and the write that follows from it.
private struct UpdateAttempt: Sendable {
    let found: GetResult
    private let client: GyreClient
    private let name: ObjectName
    private let writes: ReplicaCount
    private let timeout: Duration?
    private let response: ClientResponse
    /// Whether the write requires an unchanged key. This is needed with `lww`, where reads would hide a concurrent
    /// update.
    private let isConditional: Bool
    private let hasDefaultTTL: Bool

    init(
        reading name: ObjectName, with client: GyreClient, _ quorums: WriteQuorums, timeout: Duration?
    ) async throws(GyreError) {
        // The properties are not cached: a stale `conflicts=siblings` would lose updates.
        let bucket = try await client.bucket(String(buffer: name.bucket), timeout: timeout)
        if bucket.conflicts == .lww {
            try await Self.checkConditionalWrite(in: bucket, with: client, quorums, timeout: timeout)
        }
        let request = GetRequest(name: name, reads: .quorum)
        let response = try await client.readBeforeWrite(request, quorums, within: client.time(timeout)).value
        self.found = try client.result(of: response, for: name)
        self.client = client
        self.name = name
        self.writes = quorums.writes
        self.timeout = timeout
        self.response = response
        self.isConditional = bucket.conflicts == .lww
        self.hasDefaultTTL = bucket.timeToLive != nil
    }

    /// The sibling that was written last.
    var latest: Sibling? { self.found.siblings.max { $0.modifiedMilliseconds < $1.modifiedMilliseconds } }

    /// Stores `value`. Returns false if concurrent writes prevented that, and nothing was changed.
    func put(_ value: EncodedValue, timeToLive: Duration?) async throws(GyreError) -> Bool {
        var timeToLive = timeToLive
        let keptExpiry = timeToLive == nil ? self.expiry : nil
        let staysPermanent = self.hasDefaultTTL && timeToLive == nil && keptExpiry == nil && self.found.isFound
        if let keptExpiry { timeToLive = try await self.time(until: keptExpiry) }
        if self.isConditional {
            var write = try ClientCommit.Write(self.name, storing: value, timeToLive: timeToLive)
            if staysPermanent { write.timeToLiveMilliseconds = PutRequest.forever }
            write.exactExpiry = keptExpiry
            return try await self.commit(write)
        }
        var options = PutOptions(
            mode: .given(self.found.context), timeToLive: timeToLive, writes: self.writes, timeout: self.timeout)
        options.isPermanent = staysPermanent
        do throws(GyreError) {
            _ = try await self.client.put(
                self.name, value: value.bytes, options: value.applied(to: options), exactExpiry: keptExpiry)
            return true
        } catch {
            // The key has too many siblings. The next attempt reads and replaces them.
            guard case .tooLarge(.siblings, _) = error.cause else { throw error }
            return false
        }
    }

    /// Deletes what was read. Returns false if a concurrent write prevented that, and nothing was changed.
    func delete() async throws(GyreError) -> Bool {
        guard self.found.isFound else { return true }
        if self.isConditional { return try await self.commit(ClientCommit.Write(self.name, value: nil)) }
        let options = DeleteOptions(mode: .given(self.found.context), writes: self.writes, timeout: self.timeout)
        _ = try await self.client.delete(self.name, options: options)
        return true
    }

    private func commit(_ write: ClientCommit.Write) async throws(GyreError) -> Bool {
        let read = try ClientCommit.Read(self.name, in: self.response)
        return try await self.client.commit(ClientCommit(reads: [read], writes: [write]), timeout: self.timeout)
    }

    /// When the last sibling expires; nil if a sibling never expires, or if there are no siblings.
    private var expiry: WallTime? {
        let expiries = self.found.siblings.compactMap(\.expiryMilliseconds)
        guard expiries.count == self.found.siblings.count, let expiry = expiries.max() else { return nil }
        return WallTime(milliseconds: expiry)
    }

    private func time(until end: WallTime) async throws(GyreError) -> Duration {
        let expiry = end.milliseconds
        let now = try await self.client.expiryTime(for: self.response, timeout: self.timeout).milliseconds
        return .milliseconds(Int64(clamping: expiry - min(expiry, now)))
    }

    /// Throws if a conditional write cannot guarantee the update in this bucket with these quorums.
    private static func checkConditionalWrite(
        in bucket: Bucket, with client: GyreClient, _ quorums: WriteQuorums, timeout: Duration?
    ) async throws(GyreError) {
        guard quorums.writes == .standard else {
            throw GyreError(
                .badRequest,
                "bucket '\(bucket.name)' has conflicts=lww, where an update cannot choose its write quorum; "
                    + "nothing was changed",
                try: "omit writes:, or set the w property of the bucket")
        }
        guard bucket.home == nil, try await client.isLinkedToRegions(timeout: timeout) else { return }
        throw GyreError(
            .badRequest,
            "bucket '\(bucket.name)' has conflicts=lww and no home region, so an update in another region could "
                + "overwrite this one; nothing was changed",
            try: "give the bucket a home region, or use a bucket with conflicts=siblings")
    }
}

extension GyreClient {
    /// Whether the cluster is linked to another region. The query is skipped if the cluster has no region name.
    fileprivate func isLinkedToRegions(timeout: Duration?) async throws(GyreError) -> Bool {
        var report: NodeStatus? = await withCheckedContinuation { continuation in
            self.onLoop { continuation.resume(returning: $0?.view.report) }
        }
        if report == nil { report = try await self.freshReport(until: .now() + self.amount(timeout)) }
        guard let report, report.process.hasRegion else { return false }
        return try await !self.ask(RegionsQuestion(), timeout: timeout).links.isEmpty
    }
}
