package import GyreBase
import GyreCausality
import GyreData
import GyreMessages
import GyreSystem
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
        let all = try Self.members(of: &key, else: .set)
        return key.exists ? StoredCollection(all, at: key.now) : nil
    }

    /// As the public one, for names that are not text.
    package func change(
        _ name: ObjectName, _ changes: [MemberChange], _ quorums: WriteQuorums, timeout: Duration? = nil
    ) async throws(GyreError) -> AfterRead<StoredCollection> {
        let kinds = Set(changes.compactMap(\.kind))
        var (key, readBelowQuorum) = try await self.readToChange(name, quorums, timeout)
        var all = try Self.members(of: &key, else: kinds.first ?? .set)
        guard kinds.isSubset(of: [all.kind]), all.kind != .stream else {
            throw GyreError(
                .badRequest,
                "members are added to sets, fields put into hashes, scores given in sorted sets, and elements appended to lists"
            )
        }
        for change in changes {
            switch change.what {
            case .add: all.put(change.name)
            case .put(let value): all.put(change.name, value)
            case .score(let score):
                guard !score.isNaN else { throw GyreError(.badRequest, "a score must be a number") }
                all.put(change.name, ByteBuffer(string: score.text))
            case .push(let isFront): all.push([change.name], isFront: isFront) { .random(in: 0 ... .max) }
            case .remove where all.kind == .list:
                let before = all
                before.forEach(at: 0) { place, value in value != change.name || all.remove(place, at: 0) }
            case .remove: all.remove(change.name, at: key.now)
            }
        }
        try GyreError.on { () throws(KeyError) in try key.change(all.kind) { $0 = all } }
        try await self.write(key, writes: quorums.writes, timeout)
        return AfterRead(value: StoredCollection(all, at: key.now), readBelowQuorum: readBelowQuorum)
    }

    /// What is there, or an empty collection of that kind.
    private static func members(of key: inout KeyState, else kind: Collection.Kind) throws(GyreError) -> Collection {
        guard key.kind != nil || !key.exists else {
            throw GyreError(.badRequest, "the value is no set, hash, list or the like")
        }
        return try GyreError.on { () throws(KeyError) in try key.collection(key.kind ?? kind) }
    }

    /// Reads the key of a counter or a collection, without a lock.
    func read(
        _ name: ObjectName, reads: ReplicaCount = .standard, _ timeout: Duration?
    ) async throws(GyreError) -> KeyState {
        let response = try await self.call(.get(GetRequest(name: name, reads: reads.size)), timeout: timeout)
        do { return try KeyState(response, name, at: .current) } catch { throw GyreError(error) }
    }

    /// The same before a write.
    func readToChange(
        _ name: ObjectName, _ quorums: WriteQuorums, _ timeout: Duration?
    ) async throws(GyreError) -> (key: KeyState, readBelowQuorum: Bool) {
        let read = try await self.readBeforeWrite(GetRequest(name: name), quorums, within: self.time(timeout))
        do { return (try KeyState(read.response, name, at: .current), read.isBelowQuorum) } catch {
            throw GyreError(error)
        }
    }

    /// Stores what was changed, if anything was.
    func write(_ key: KeyState, writes: ReplicaCount, _ timeout: Duration?) async throws(GyreError) {
        let request = try GyreError.on { () throws(KeyError) in
            try key.request(self.requests.next(), writes: writes.size)
        }
        guard let request else { return }
        guard case .stored = try await self.call(request, timeout: timeout) else { throw Self.unexpectedResponse }
    }
}
