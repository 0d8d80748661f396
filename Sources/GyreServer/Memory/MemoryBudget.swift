import GyreData
import Synchronization

/// What clients make the node keep, in bytes and in one sum: requests, what is collected for them, and answers that they have not taken.
///
/// Sendable: atomic. Everybody gives back what it took.
package final class MemoryBudget: Memory, Sendable {
    /// An answer of so many bytes is always sent: whoever takes little is served, and a full node can be looked at.
    package static let shortAnswerBytes = Reservation.freeBytes

    /// The setting `--memory`.
    package let most: Int
    private let taken = Atomic<Int>(0)

    /// Nothing is taken yet.
    package init(most: Int) { self.most = most }

    /// What is taken. More than `most` for moments: what is there already is counted whether there was room for it or not.
    package var used: Int { self.taken.load(ordering: .relaxed) }
    /// What may still be taken.
    package var left: Int { max(0, self.most - self.used) }
    /// So many bytes of records may be read before sockets were offered those before them.
    var readAheadBytes: Int { min(8 << 20, self.most / 32) }

    /// Takes room; false when there is none, and then nothing was taken.
    package func take(_ bytes: Int) -> Bool {
        guard self.taken.wrappingAdd(bytes, ordering: .relaxed).newValue <= self.most else {
            self.give(bytes)
            return false
        }
        return true
    }

    /// Counts what is there already, or what is there no more.
    package func count(_ change: Int) { self.taken.wrappingAdd(change, ordering: .relaxed) }

    /// Gives room back.
    package func give(_ bytes: Int) { self.taken.wrappingSubtract(bytes, ordering: .relaxed) }
}
