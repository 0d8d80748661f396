package import GyreBase
import GyreCausality
import GyreExecutor
import GyreMessages
import NIOCore

/// Operations on collections. Their members merge individually, so concurrent changes are not lost.
extension GyreClient {
    /// Returns the set, hash, list or other collection that is stored under a key, or nil if the key does not exist.
    ///
    /// - Throws: `GyreError`. Its code is `badRequest` if the value is not a collection.
    public func collection(bucket: String, key: String, timeout: Duration? = nil) async throws(GyreError)
        -> StoredCollection?
    {
        try await self.collection(Self.name(bucket, key), timeout: timeout)
    }

    /// Atomically changes members of a set, hash, sorted set or list. The collection is created if it does not exist.
    ///
    /// - Returns: the collection after the changes.
    /// - Throws: `GyreError`. Its code is `badRequest` if the value has another type. Check `mayHaveHappened` before
    ///   you retry.
    @discardableResult
    public func change(
        bucket: String, key: String, _ changes: [MemberChange], reads: ReplicaCount = .standard,
        writes: ReplicaCount = .standard, timeout: Duration? = nil
    ) async throws(GyreError) -> StoredCollection {
        let quorums = WriteQuorums(reads: reads, writes: writes)
        return try await self.change(Self.name(bucket, key), changes, quorums, timeout: timeout).value
    }

    /// Like the public `collection`, but accepts binary names.
    package func collection(_ name: ObjectName, reads: ReplicaCount = .standard, timeout: Duration? = nil)
        async throws(GyreError) -> StoredCollection?
    {
        var key = try await self.read(name, reads: reads, timeout)
        let all = try GyreError.on { () throws(Failure) in try key.anyCollection(else: .set) }
        return key.exists ? StoredCollection(MemberListing(all, at: key.now)) : nil
    }

    /// Like the public `change`, but accepts binary names.
    package func change(
        _ name: ObjectName, _ changes: [MemberChange], _ quorums: WriteQuorums, timeout: Duration? = nil
    ) async throws(GyreError) -> AfterRead<StoredCollection> {
        let change = CollectionChange(edits: changes.map(\.edit), returnsMembers: true)
        let result = try await self.apply(.change(change), to: name, quorums, timeout: timeout)
        guard case .changed(_, let members?) = result.value else { throw Self.unexpectedResponse }
        return AfterRead(value: StoredCollection(members), readBelowQuorum: result.readBelowQuorum)
    }

    /// Reads the key of a counter or a collection, without a lock.
    func read(_ name: ObjectName, reads: ReplicaCount, _ timeout: Duration?) async throws(GyreError) -> KeyState {
        let began = NIODeadline.now()
        let response = try await self.call(.get(GetRequest(name: name, reads: reads.size)), timeout: timeout)
        let now = try await self.expiryTime(for: response, timeout: timeout)
        return try GyreError.on { () throws(Failure) in
            try KeyState(response, name, at: now, fieldsAt: now.rewound(to: began))
        }
    }
}
