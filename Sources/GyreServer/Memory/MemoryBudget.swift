import GyreExecutor
import Synchronization

/// Accounts for the memory that the node uses for clients: requests, their intermediate results, and unread responses.
///
/// Callers must release what they reserve. Sendable: the counter is atomic.
package final class MemoryBudget: Memory, Sendable {
    /// A response up to this size is always sent, so that small requests succeed and a full node can be inspected.
    package static let shortAnswerBytes = Reservation.freeBytes

    /// The setting `--memory`.
    package let most: Int
    private let taken = Atomic<Int>(0)

    package init(most: Int) { self.most = most }

    /// The bytes in use. This may briefly exceed `most`, because memory that is already allocated is counted
    /// unconditionally.
    package var used: Int { self.taken.load(ordering: .relaxed) }
    /// The bytes that may still be reserved.
    package var left: Int { max(0, self.most - self.used) }
    /// The maximum bytes of records that may have been read from the store but not yet passed to their sockets.
    var readAheadBytes: Int { min(8 << 20, self.most / 32) }

    /// Reserves `bytes`. Returns false and reserves nothing if that would exceed the budget.
    package func take(_ bytes: Int) -> Bool {
        guard self.taken.wrappingAdd(bytes, ordering: .relaxed).newValue <= self.most else {
            self.give(bytes)
            return false
        }
        return true
    }

    /// Adjusts the usage by `change` without checking the limit, for memory that is already allocated or freed.
    package func count(_ change: Int) { self.taken.wrappingAdd(change, ordering: .relaxed) }

    /// Releases `bytes`.
    package func give(_ bytes: Int) { self.taken.wrappingSubtract(bytes, ordering: .relaxed) }
}
