package import GyreMessages
import NIOConcurrencyHelpers

/// Generates the request IDs of one client. It is thread-safe.
package final class RequestIDs: Sendable {
    private let client: UInt64
    private let sequence = NIOLockedValueBox<UInt64>(0)

    /// Chooses a random client number.
    package init() { self.client = UInt64.random(in: 1...(.max)) }

    /// Returns a new, unique request ID.
    package func next() -> RequestID {
        let sequence = self.sequence.withLockedValue { value in
            value += 1
            return value
        }
        return RequestID(client: self.client, sequence: sequence)
    }
}
