package import GyreBase
import GyreCausality
package import GyreData
import GyreMessages

/// Counters: numbers that many may add to at the same time, also where they cannot reach each other. Every increment is in the sum once.
extension GyreClient {
    /// Adds `change` to the number under a key; a key that is not there begins at 0, and one that has a TTL keeps it.
    /// - Returns: the new value. In a strict bucket, it is the result of exactly this increment. In other buckets, it may
    ///   include later increments of other clients.
    /// - Throws: `GyreError`; look at `mayHaveHappened` before doing it again. `badRequest` when the value is no number, or the sum would leave 64 bits.
    @discardableResult
    public func increment(
        bucket: String, key: String, by change: Int64 = 1, reads: ReplicaCount = .standard,
        writes: ReplicaCount = .standard, timeout: Duration? = nil
    ) async throws(GyreError) -> Int64 {
        let quorums = WriteQuorums(reads: reads, writes: writes)
        return try await self.increment(Self.name(bucket, key), by: change, quorums, timeout: timeout).value
    }

    /// The number under a key; nil when nothing is there.
    public func count(bucket: String, key: String, timeout: Duration? = nil) async throws(GyreError) -> Int64? {
        try await self.count(Self.name(bucket, key), timeout: timeout)
    }

    /// As the public one, for names that are not text.
    package func increment(
        _ name: ObjectName, by change: Int64, _ quorums: WriteQuorums, timeout: Duration? = nil
    ) async throws(GyreError) -> AfterRead<Int64> {
        let result = try await self.apply(.increment(by: change), to: name, quorums, timeout: timeout)
        guard case .incremented(let sum) = result.value else { throw Self.unexpectedResponse }
        let readBelowQuorum = result.readBelowQuorum
        // The increment is stored. Reporting a failure of this second read would make the caller add it again.
        let latest = readBelowQuorum ? nil : try? await self.count(name, reads: quorums.reads, timeout: timeout)
        // The sum of a strict key was computed under its lock, and a later value belongs to another client.
        guard let latest, latest != sum, let bucket = try? await self.bucket(of: name, within: self.time(timeout)),
            !bucket.isConfiguredStrict
        else { return AfterRead(value: sum, readBelowQuorum: readBelowQuorum) }
        return AfterRead(value: latest, readBelowQuorum: false)
    }

    /// As the public one, for names that are not text.
    package func count(_ name: ObjectName, reads: ReplicaCount = .standard, timeout: Duration? = nil)
        async throws(GyreError) -> Int64?
    {
        let key = try await self.read(name, reads: reads, timeout)
        do { return try key.integer() } catch { throw GyreError(error) }
    }
}

extension GyreError {
    /// Why a key cannot be used as a counter or a collection.
    package init(_ error: KeyError) { self.init(Failure(error)) }

    static func on<Value>(_ body: () throws(Failure) -> Value) throws(GyreError) -> Value {
        do { return try body() } catch { throw GyreError(error) }
    }
}
