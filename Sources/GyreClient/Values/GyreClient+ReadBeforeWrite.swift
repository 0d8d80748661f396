import GyreAdmin
import GyreBase
import GyreMessages
import NIOCore

/// R and W of an operation that reads a key and then writes it.
package struct WriteQuorums: Sendable {
    /// R. With `standard`, the operation chooses R and may fall back to reading W replicas.
    package var reads: ReplicaCount
    package var writes: ReplicaCount

    package init(reads: ReplicaCount = .standard, writes: ReplicaCount = .standard) {
        self.reads = reads
        self.writes = writes
    }

    /// W, if the caller has given it as a number.
    fileprivate var writeCount: Int? {
        switch self.writes {
        case .one: 1
        case .count(let count): Int(count)
        case .standard, .quorum, .all, .matching: nil
        }
    }
}

/// The result of an operation that has read its key before writing it.
package struct AfterRead<Value: Sendable>: Sendable {
    package let value: Value
    /// See `WriteResult.readBelowQuorum`.
    package let readBelowQuorum: Bool
}

extension GyreClient {
    /// Performs the read that precedes a write. It uses the R of `request` unless `quorums` specifies one.
    func readBeforeWrite(
        _ request: GetRequest, _ quorums: WriteQuorums, within time: CallTime
    ) async throws(GyreError) -> AfterRead<ClientResponse> {
        try await self.withReadFallback(in: request.name.bucket, quorums, within: time) {
            reads, readTime throws(GyreError) in
            var request = request
            request.reads = reads ?? request.reads
            return try await self.call(.get(request), within: readTime)
        }
    }

    /// Runs an `attempt` that begins with a read, and passes it the R (nil for its own default) and the time limit of
    /// that read.
    ///
    /// A caller that accepts a write on fewer replicas than a quorum wants it to succeed while the others are down. So
    /// if too few replicas answer, the key is read from W replicas instead. That loses no data, because the write does
    /// not replace values that the read has missed. An attempt that may have had an effect is never repeated.
    func withReadFallback<Value: Sendable>(
        in bucket: ByteBuffer, _ quorums: WriteQuorums, within time: CallTime,
        attempt: (_ reads: QuorumSize?, _ readTime: CallTime) async throws(GyreError) -> Value
    ) async throws(GyreError) -> AfterRead<Value> {
        guard quorums.reads == .standard else {
            return AfterRead(value: try await attempt(quorums.reads.size, time), readBelowQuorum: false)
        }
        var firstTime = time
        if quorums.writeCount == 1 {
            // Replicas that hang must not use up the time that the second read and the write need.
            let half = TimeAmount.nanoseconds((time.deadline - NIODeadline.now()).nanoseconds / 2)
            firstTime.timeout = min(time.timeout, half)
        }
        do throws(GyreError) {
            return AfterRead(value: try await attempt(nil, firstTime), readBelowQuorum: false)
        } catch {
            guard !error.mayHaveHappened,
                let count = await self.fallbackReads(after: error, in: bucket, quorums, within: time)
            else { throw error }
            return AfterRead(value: try await attempt(.count(count), time), readBelowQuorum: true)
        }
    }

    /// Returns the R for a second read, or nil if there should be none. It is W, provided that W is less than a quorum
    /// and `error` says that too few replicas have answered.
    private func fallbackReads(
        after error: GyreError, in bucket: ByteBuffer, _ quorums: WriteQuorums, within time: CallTime
    ) async -> UInt8? {
        // Fall back after a timeout only if the caller gave W as a number. Otherwise every default write to a hung
        // cluster would wait for a second timeout before it fails.
        let mayHelp =
            quorums.writeCount == nil
            ? error.code == .unavailable && quorums.writes == .standard
            : error.code == .unavailable || error.code == .timeout
        // If the bucket cannot be looked up, the caller reports the error of the read, which says more.
        guard mayHelp, let name = try? BucketName(bucket),
            let report = try? await self.ask(BucketQuestion.show(name), within: time),
            let properties = try? Self.bucket(in: report)
        else { return nil }
        let writes = quorums.writeCount ?? properties.writes
        return writes * 2 <= properties.replicas ? UInt8(clamping: writes) : nil
    }
}
