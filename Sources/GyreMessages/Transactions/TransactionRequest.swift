package import GyreBase
package import GyreCausality

/// How large one transaction may be.
package enum TransactionLimits {
    /// The most keys that it locks.
    package static let keysMax = 16_384
    /// The most bytes of records that it writes.
    package static let bytesMax = 64 << 20
}

/// What the executor asks of its own node about a transaction; never on the wire.
///
/// The reply is `stored` or a failure. After `exists` nothing has happened, and another attempt may succeed.
package enum TransactionRequest: Sendable {
    /// Begins a transaction, and locks these sorted keys. A get whose `lock` is this name then reads one of them. Fails with `timeout` where a key
    /// stays locked by others. With `defersValidation`, a read may return a stale record, and the commit then fails with
    /// `conflict`.
    case begin(RequestID, [ObjectName], defersValidation: Bool = false)
    /// Locks further keys. They are out of order, so it waits for nobody who might wait for it.
    case extend(RequestID, [ObjectName])
    /// Does all writes or none, if the locks still stand.
    case commit(RequestID, [WriteRequest])
    /// Confirms the reads of a transaction that will not commit, if their validation was deferred.
    case validate(RequestID)
    /// Confirms that no transaction has written these keys since they began to be read without locks.
    case confirm([ObjectName], since: Instant)
}

/// Why commands that belong together have not run as one transaction.
package enum TransactionShortfall: Sendable {
    /// They were too large, and ran in parts.
    case split
    /// A member runs an older program, or most owners of a key are dead.
    case notAtomic
}

/// What a read has found under a key, without the value. Pure value.
package struct KeyVersion: Hashable, Sendable {
    /// Names the value that was shown; nil for none.
    package let stamp: Dot?
    /// All writes until then, also those that were deleted or are hidden.
    package let context: VersionVector

    /// Joins the two.
    package init(stamp: Dot?, context: VersionVector) { (self.stamp, self.context) = (stamp, context) }
}
