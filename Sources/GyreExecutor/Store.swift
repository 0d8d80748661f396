public import GyreBase
public import GyreCausality
public import GyreMessages
public import NIOCore

/// The executor's interface to a node. The server and the simulator each implement it, so the executor needs no clock
/// and no socket.
///
/// All calls and callbacks run on one thread. A callback may run before the call returns.
public protocol Store: AnyObject {
    var nodeID: NodeID { get }
    /// The time of the event that is being handled.
    var instant: Instant { get }
    /// The cluster time, which decides when keys expire.
    var clusterTime: WallTime { get }
    /// Data that expired before this time may be removed from disk. It is zero while the cluster time is not confirmed.
    var removalTime: WallTime { get }
    /// Whether the clocks disagree, so that commands which depend on the time must be refused.
    var isTimeDisputed: Bool { get }
    /// Whether the cluster is linked to another region.
    var isLinked: Bool { get }
    /// The regions that may write lists; nil if the cluster is not a region.
    var sealingTable: SealingTable? { get }
    /// When the latest flush began, regardless of which node received it.
    var lastFlush: Instant? { get }
    /// When a transaction with more than `TransactionLimits.pieceKeys` keys on this node was last seen in progress.
    var lastLargeTransaction: Instant? { get }
    /// Whether the current event has occupied the thread for so long that deferrable work should call `goOnLater`.
    var isTurnOver: Bool { get }
    /// Calls `body` after other clients have been served, in the order of submission. `body` must then perform at least
    /// one step of its work.
    func goOnLater(_ body: @escaping () -> Void)
    /// Runs `work` on a background thread, and passes its result to `then`.
    func doAside<Result: Sendable>(_ work: @escaping @Sendable () -> Result, then: @escaping (Result) -> Void)
    /// Releases a value on a background thread.
    func freeAside(_ value: some Sendable)
    /// Returns false if the local disk is known to have no keys in the bucket.
    func mayHaveKeys(in bucket: ByteBuffer) -> Bool
    /// Returns hashes whose fields have all expired, and that this node should remove. Each call continues the search.
    func takeExpiredHashes() -> [ObjectName]
    /// Whether this node is the first of the object's reachable owners.
    func isFirstOwner(of name: ObjectName) -> Bool
    /// Whether enough owners are reachable to lock the object and to store it on `writes` of them.
    func hasQuorum(for name: ObjectName, writes: QuorumSize) -> Bool
    /// Whether a reachable owner of the object is slow or has stopped responding.
    func hasSlowOwner(_ name: ObjectName) -> Bool
    /// Whether a write to one of these objects has to wait for a slow or unresponsive owner.
    func needsSlowOwner(_ names: [ObjectName]) -> Bool
    /// Returns the write quorum W of the key, or a majority if that is larger.
    func safeWrites(like name: ObjectName) -> QuorumSize
    /// Sends a request to the node. `then` is called once.
    func ask(_ request: ClientRequest, timeout: TimeSpan, then: @escaping (ClientResponse) -> Void)
    /// Sends a request to the node as a part of `trace`, if that is set.
    func ask(
        _ request: ClientRequest, timeout: TimeSpan, trace: TraceContext?, then: @escaping (ClientResponse) -> Void)
    /// Sends a transaction request to the node. `then` receives nil on success.
    func ask(_ request: TransactionRequest, then: @escaping (Failure?) -> Void)
    /// Whether a transaction on these keys either commits atomically or is refused. If not, the keys have to be written
    /// one by one.
    func commitsAtomically(_ names: [ObjectName]) -> Bool
    /// Whether the keys of that bucket are strict: reads and writes with majority quorums are linearizable.
    func usesBallots(in bucket: ByteBuffer) -> Bool
    /// How large the collections of that bucket may grow.
    func collectionLimits(in bucket: ByteBuffer) -> CollectionLimits
    /// The default TTL of that bucket, in milliseconds.
    func defaultTTL(in bucket: ByteBuffer) -> UInt64?
    /// More than half of N.
    var majority: Int { get }
    /// Whether that key's bucket has `conflicts=lww`, so that all its values follow the merge rules (see `Heads`).
    func showsOne(_ name: ObjectName) -> Bool
    /// Whether the cluster has adopted the current format.
    var hasAdoptedCurrent: Bool { get }
    /// Counts a transaction that runs key by key.
    func countNotAtomic()
    /// Releases a lock, or all locks of a transaction. A lock that has already ended is ignored.
    func release(_ lock: RequestID)
    /// Extends the lease of a lock.
    func renew(_ lock: RequestID)
    /// Whether an earlier, failed write of a strict key could still take effect if nothing is written under this lock.
    func leavesPromiseOpen(_ lock: RequestID) -> Bool
    /// The remaining time in which the key may be written under this lock.
    func leaseLeft(of lock: RequestID) -> TimeSpan
}

/// The deadlines of requests whose protocol carries none.
public struct Timeouts: Sendable {
    /// The timeout of a request without a lock.
    public let plain: TimeSpan
    /// The timeout of each request under a lock.
    public let locked: TimeSpan

    public init(plain: TimeSpan, locked: TimeSpan) { (self.plain, self.locked) = (plain, locked) }
}
