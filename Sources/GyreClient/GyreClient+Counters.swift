package import GyreBase
import GyreCausality
package import GyreData
import GyreMessages

/// Counters: numbers that many may add to at the same time, also where they cannot reach each other. Every increment is in the sum once.
extension GyreClient {
    /// Adds `change` to the number under a key; a key that is not there begins at 0, and one that has a TTL keeps it.
    /// - Returns: the sum as it is read afterwards, in which others may have counted meanwhile.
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
        var (key, readBelowQuorum) = try await self.readToChange(name, quorums, timeout)
        let sum = try GyreError.on { () throws(KeyError) in try key.increment(by: change) }
        try await self.write(key, writes: quorums.writes, timeout)
        // The increment is stored. Reporting a failure of this second read would make the caller add it again.
        let latest = readBelowQuorum ? nil : try? await self.count(name, reads: quorums.reads, timeout: timeout)
        return AfterRead(value: latest ?? sum, readBelowQuorum: readBelowQuorum)
    }

    /// As the public one, for names that are not text.
    package func count(_ name: ObjectName, reads: ReplicaCount = .standard, timeout: Duration? = nil)
        async throws(GyreError) -> Int64?
    {
        let key = try await self.read(name, reads: reads, timeout)
        return try GyreError.on { () throws(KeyError) in try key.integer() }
    }
}

extension GyreError {
    /// Why a key cannot be used as a counter or a collection.
    package init(_ error: KeyError) {
        switch error {
        case .wrongType: self.init(.badRequest, "there is a value of another type under this key")
        case .notInteger:
            self.init(.badRequest, "the value is no whole number of 64 bits, so nothing can be added to it")
        case .overflow: self.init(.badRequest, "the sum would overflow 64 bits; nothing was added")
        case .valueTooLarge: self.init(Failure.tooLarge(limit: UInt64(KeyState.valueBytesMax)))
        case .collectionTooLarge: self.init(Failure.tooLarge(limit: UInt64(Collection.bytesMax)))
        case .listTooLarge, .longList, .needsOwners: self.init(Failure.longList)
        case .corrupt, .deferred: self.init(Failure.corrupt)
        }
    }

    static func on<Value>(_ body: () throws(KeyError) -> Value) throws(GyreError) -> Value {
        do { return try body() } catch { throw GyreError(error) }
    }
}
