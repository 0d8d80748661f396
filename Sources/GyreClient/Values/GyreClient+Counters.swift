package import GyreBase
import GyreCausality
package import GyreExecutor
import GyreMessages

/// Operations on counters. Clients can increment a counter concurrently, even during a network partition. Each
/// increment is counted once.
extension GyreClient {
    /// Adds `change` to a counter. A key that does not exist starts at 0. A key that has a TTL keeps it.
    ///
    /// - Returns: the new value. In a strict bucket, it is the result of exactly this increment. In other buckets, it
    ///   may include later increments of other clients.
    /// - Throws: `GyreError`. Its code is `badRequest` if the value is not an integer or the sum would overflow 64
    ///   bits. Check `mayHaveHappened` before you retry.
    @discardableResult
    public func increment(
        bucket: String, key: String, by change: Int64 = 1, reads: ReplicaCount = .standard,
        writes: ReplicaCount = .standard, timeout: Duration? = nil
    ) async throws(GyreError) -> Int64 {
        let quorums = WriteQuorums(reads: reads, writes: writes)
        return try await self.increment(Self.name(bucket, key), by: change, quorums, timeout: timeout).value
    }

    /// Returns the value of a counter, or nil if the key does not exist.
    public func count(bucket: String, key: String, timeout: Duration? = nil) async throws(GyreError) -> Int64? {
        try await self.count(Self.name(bucket, key), timeout: timeout)
    }

    /// Like the public `increment`, but accepts binary names.
    package func increment(
        _ name: ObjectName, by change: Int64, _ quorums: WriteQuorums, timeout: Duration? = nil
    ) async throws(GyreError) -> AfterRead<Int64> {
        let result = try await self.apply(.increment(by: change), to: name, quorums, timeout: timeout)
        guard case .incremented(let sum) = result.value else { throw Self.unexpectedResponse }
        let readBelowQuorum = result.readBelowQuorum
        // Ignore a failure of this read. The increment is already stored, and an error would make the caller repeat it.
        let latest = readBelowQuorum ? nil : try? await self.count(name, reads: quorums.reads, timeout: timeout)
        // For a strict key, return the sum, which was computed under the key's lock. A later value includes another
        // client's write.
        guard let latest, latest != sum, let bucket = try? await self.bucket(of: name, within: self.time(timeout)),
            !bucket.isConfiguredStrict
        else { return AfterRead(value: sum, readBelowQuorum: readBelowQuorum) }
        return AfterRead(value: latest, readBelowQuorum: false)
    }

    /// Like the public `count`, but accepts binary names.
    package func count(_ name: ObjectName, reads: ReplicaCount = .standard, timeout: Duration? = nil)
        async throws(GyreError) -> Int64?
    {
        let key = try await self.read(name, reads: reads, timeout)
        do { return try key.integer() } catch { throw GyreError(error) }
    }
}

extension GyreError {
    /// Creates the error for a key that cannot be used as a counter or a collection.
    package init(_ error: KeyError) { self.init(Failure(error)) }

    static func on<Value>(_ body: () throws(Failure) -> Value) throws(GyreError) -> Value {
        do { return try body() } catch { throw GyreError(error) }
    }
}
