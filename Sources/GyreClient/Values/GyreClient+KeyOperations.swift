import GyreBase
import GyreExecutor
import GyreMessages
import NIOCore

extension GyreClient {
    /// Asks a node to apply an operation to a counter or a collection, without a lock.
    func apply(
        _ operation: KeyOperation, to name: ObjectName, _ quorums: WriteQuorums,
        primaryWrites: QuorumSize = .standard, timeout: Duration?
    ) async throws(GyreError) -> AfterRead<KeyOutcome> {
        if let objection = operation.objection { throw GyreError(objection) }
        let readTime = self.time(timeout)
        var wholeTime = readTime
        if timeout == nil {
            // The default timeout applies once to the read and once to the write.
            wholeTime = CallTime(
                deadline: readTime.deadline + readTime.timeout, timeout: self.amount(self.options.timeout * 2))
        }
        return try await self.withReadFallback(in: name.bucket, quorums, within: readTime) {
            reads, readTime throws(GyreError) in
            var request = KeyOperationRequest(operation, on: name)
            request.reads = reads ?? .standard
            request.writes = quorums.writes.size
            request.primaryWrites = primaryWrites
            let readTimeout = min(readTime.timeout, readTime.deadline - NIODeadline.now())
            request.readTimeoutMilliseconds = UInt32(clamping: max(1, readTimeout.nanoseconds / 1_000_000))
            let response = try await self.call(.admin(.operate(request)), within: wholeTime)
            guard case .operated(let outcome) = response else { throw Self.unexpectedResponse }
            return outcome
        }
    }
}
