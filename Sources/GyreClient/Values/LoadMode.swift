package import GyreBase
import GyreCausality
package import GyreMessages
import NIOConcurrencyHelpers
import NIOCore

/// How an import or a restore writes a key that clients may have changed since the key was read for comparison.
package enum LoadMode: Sendable {
    /// The bucket is not strict. The write replaces what was read, and merges with later writes.
    case merge
    /// The key did not exist. The put fails with `exists` if the node finds a value after locking the key.
    case create
    /// The write replaces whatever the node finds after locking the key.
    case replace
    /// Only the value that was read may be replaced. The write fails with `exists` if the key has changed.
    case update

    /// The maximum number of attempts to compare and write a key before `exists` is reported as a failure.
    package static let attemptsMax = 4

    /// - Parameters:
    ///   - isStrict: whether the strict guarantee of the bucket is in force.
    ///   - wasAbsent: whether the read found no value.
    ///   - overwrites: whether the user allows the writes of clients to be replaced.
    package init(isStrict: Bool, wasAbsent: Bool, overwrites: Bool) {
        if !isStrict {
            self = .merge
        } else if wasAbsent {
            self = .create
        } else {
            self = overwrites ? .replace : .update
        }
    }

    /// Applies this mode to a put that carries the context of the read.
    package func apply(to put: inout PutRequest) {
        switch self {
        case .merge: break
        case .update: put.ifUnchanged = true
        case .create: put.ifAbsent = true
        case .replace: put.seen = .overwrite
        }
    }

    /// The request that deletes a key whose read found `version`.
    package func delete(_ name: ObjectName, version: KeyVersion, id: RequestID) -> ClientRequest {
        switch self {
        case .merge: return .delete(DeleteRequest(id: id, name: name, seen: .given(version.context)))
        case .replace: return .delete(DeleteRequest(id: id, name: name, seen: .overwrite))
        case .create, .update:
            let commit = ClientCommit(
                reads: [ClientCommit.Read(name, version: version)], writes: [ClientCommit.Write(name, value: nil)])
            return .admin(.transact(commit))
        }
    }
}

/// Caches which buckets are strict, so that an import or a restore does not need a request for each key. It is
/// thread-safe.
package final class StrictKeys: Sendable {
    private struct Answers {
        /// Cached answers expire, because a bucket can stop being strict during an import or a restore that takes
        /// hours.
        let expiry = NIODeadline.now() + .seconds(1)
        var byBucket: [ByteBuffer: Bool] = [:]
    }

    private let client: GyreClient
    private let timeout: Duration
    private let answers = NIOLockedValueBox(Answers())

    /// `timeout` applies to each request.
    package init(_ client: GyreClient, timeout: Duration) {
        self.client = client
        self.timeout = timeout
    }

    /// Whether the strict guarantee of the key's bucket is in force.
    package func contains(_ name: ObjectName) async throws(GyreError) -> Bool {
        let known: Bool? = self.answers.withLockedValue { answers in
            if answers.expiry <= .now() { answers = Answers() }
            return answers.byBucket[name.bucket]
        }
        if let known { return known }
        let isStrict = try await self.client.bucket(of: name, within: self.client.time(self.timeout)).isStrict
        self.answers.withLockedValue { $0.byBucket[name.bucket] = isStrict }
        return isStrict
    }
}
