public import GyreBase
public import GyreCausality

/// The size limits of one transaction.
public enum TransactionLimits {
    /// The maximum number of keys that a transaction locks.
    public static let keysMax = 131_072
    /// The maximum number of keys that the previous release can decode in a transaction's messages and records.
    public static let previousKeysMax = 16_384
    /// The maximum number of keys that are locked, written, merged or hinted in one step.
    public static let pieceKeys = 1_024
    /// The maximum total size of the records that a transaction writes.
    public static let bytesMax = 64 << 20
}

/// What the executor asks of its own node about a transaction; never on the wire.
///
/// The reply is `stored` or a failure. After `exists` nothing has happened, and another attempt may succeed.
public enum TransactionRequest: Sendable {
    /// Begins a transaction and locks these keys, which must be sorted. A get whose `lock` is this ID can then read
    /// them. Fails with `timeout` if a key stays locked by another request. With `defersValidation`, a read may return
    /// a stale record, and the commit then fails with `conflict`.
    case begin(RequestID, [ObjectName], defersValidation: Bool = false)
    /// Locks additional keys. This breaks the sorted lock order, so to avoid deadlock the transaction never waits for a
    /// request that might itself be waiting for the transaction.
    case extend(RequestID, [ObjectName])
    /// Adds writes to the commit that follows.
    case add(RequestID, [WriteRequest])
    /// Applies all writes atomically, if the locks are still held.
    case commit(RequestID, [WriteRequest])
    /// Confirms the reads of a transaction that will not commit, if their validation was deferred.
    case validate(RequestID)
    /// Confirms that no transaction has written these keys after `since`, which is the start time of a read without
    /// locks.
    case confirm([ObjectName], since: Instant)
}

/// The version of a key that a read has found, without the value.
public struct KeyVersion: Hashable, Sendable {
    /// The dot of the value that the read returned; nil if there was no value.
    public let stamp: Dot?
    /// All writes up to the read, including deleted and hidden ones.
    public let context: VersionVector

    public init(stamp: Dot?, context: VersionVector) { (self.stamp, self.context) = (stamp, context) }
}
