package import GyreBase
import GyreCausality
import GyreData
import GyreMessages
import NIOCore

/// Collections: values whose members merge one by one, so that nothing is lost where several change them at the same time.
extension GyreClient {
    /// What the set, hash, list or the like under a key holds; nil when nothing is there.
    /// - Throws: `GyreError`; `badRequest` for a value of another type.
    public func collection(bucket: String, key: String, timeout: Duration? = nil) async throws(GyreError)
        -> StoredCollection?
    {
        try await self.collection(Self.name(bucket, key), timeout: timeout)
    }

    /// Changes members of a set, hash, sorted set or list, all of them or none; one that is not there comes into being.
    /// - Returns: what it holds then.
    /// - Throws: `GyreError`; look at `mayHaveHappened` before doing it again. `badRequest` for a value of another type.
    @discardableResult
    public func change(
        bucket: String, key: String, _ changes: [MemberChange], reads: ReplicaCount = .standard,
        writes: ReplicaCount = .standard, timeout: Duration? = nil
    ) async throws(GyreError) -> StoredCollection {
        let quorums = WriteQuorums(reads: reads, writes: writes)
        return try await self.change(Self.name(bucket, key), changes, quorums, timeout: timeout).value
    }

    /// As the public one, for names that are not text.
    package func collection(_ name: ObjectName, reads: ReplicaCount = .standard, timeout: Duration? = nil)
        async throws(GyreError) -> StoredCollection?
    {
        var key = try await self.read(name, reads: reads, timeout)
        let all = try GyreError.on { () throws(Failure) in try key.anyCollection(else: .set) }
        return key.exists ? StoredCollection(MemberListing(all, at: key.now)) : nil
    }

    /// As the public one, for names that are not text.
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
