import Glibc
package import GyreBase
import GyreCausality
import GyreMessages
import GyreWire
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
        bucket: String, key: String, _ changes: [MemberChange], timeout: Duration? = nil
    ) async throws(GyreError) -> StoredCollection {
        try await self.change(Self.name(bucket, key), changes, timeout: timeout)
    }

    /// As the public one, for names that are not text.
    package func collection(_ name: ObjectName, timeout: Duration? = nil) async throws(GyreError) -> StoredCollection? {
        let found = try await self.read(name, .set, timeout)
        return found.all.isEmpty ? nil : StoredCollection(found.all, at: found.now)
    }

    /// As the public one, for names that are not text.
    package func change(
        _ name: ObjectName, _ changes: [MemberChange], timeout: Duration? = nil
    ) async throws(GyreError) -> StoredCollection {
        let kinds = Set(changes.compactMap(\.kind))
        var found = try await self.read(name, kinds.first ?? .set, timeout)
        guard kinds.isSubset(of: [found.all.kind]), found.all.kind != .stream else {
            throw GyreError(
                .badRequest,
                "members are added to sets, fields put into hashes, scores given in sorted sets, and elements appended to lists"
            )
        }
        for change in changes {
            switch change.what {
            case .add: found.all.put(change.name)
            case .put(let value): found.all.put(change.name, value)
            case .score(let score):
                guard !score.isNaN else { throw GyreError(.badRequest, "a score must be a number") }
                found.all.put(change.name, ByteBuffer(string: RespAnswer.decimal(score)))
            case .push(let isFront): found.all.push([change.name], isFront: isFront) { .random(in: 0 ... .max) }
            case .remove where found.all.kind == .list:
                let before = found.all
                before.forEach(at: 0) { key, value in value != change.name || found.all.remove(key, at: 0) }
            case .remove: found.all.remove(change.name, at: found.now)
            }
        }
        guard found.all.isChanged else { return StoredCollection(found.all, at: found.now) }
        let (value, metadata) = found.written
        let put = PutRequest(
            id: self.requests.next(), name: name, seen: .given(found.context), value: value, metadata: metadata,
            timeToLiveMilliseconds: found.left)
        guard case .stored = try await self.call(.put(put), timeout: timeout) else { throw Self.nonsense }
        return StoredCollection(found.all, at: found.now)
    }

    /// What is there, or an empty one of that kind.
    private func read(
        _ name: ObjectName, _ kind: Collection.Kind, _ timeout: Duration?
    ) async throws(GyreError) -> ReadCollection {
        switch try await self.call(.get(GetRequest(name: name)), timeout: timeout) {
        case .notFound(let context): return ReadCollection(kind, context, at: .current)
        case .found(let record):
            guard let siblings = try? Siblings(encoded: record) else { throw Self.nonsense }
            guard let found = ReadCollection(siblings, at: .current) else {
                throw GyreError(.badRequest, "the value is no set, hash, list or the like")
            }
            return found
        default: throw Self.nonsense
        }
    }
}

extension WallTime {
    /// What this machine's clock shows.
    fileprivate static var current: WallTime {
        var time = timespec()
        clock_gettime(CLOCK_REALTIME, &time)
        return WallTime(
            milliseconds: UInt64(clamping: time.tv_sec) * 1_000 + UInt64(clamping: time.tv_nsec / 1_000_000))
    }
}
