package import GyreBase
package import GyreCausality
package import GyreMessages
package import NIOCore

/// A node as the executor sees it. The server and the simulator each give it theirs, so the executor owns no clock and no socket.
///
/// All calls and replies are on one thread. A reply may come before the call returns.
package protocol Store: AnyObject {
    /// Who the node is.
    var nodeID: NodeID { get }
    /// The time of the event that is being handled.
    var instant: Instant { get }
    /// What the cluster's clocks show, by which keys expire.
    var clusterTime: WallTime { get }
    /// The time by which expired data may be removed from disk. It is zero while the time is not confirmed.
    var removalTime: WallTime { get }
    /// Whether the clocks disagree, so that commands which depend on the time must be refused.
    var isTimeDisputed: Bool { get }
    /// The format of the node's disk: no node of the cluster runs a program that does not read it.
    var diskFormat: FormatVersion { get }
    /// Whether there is another region.
    var isLinked: Bool { get }
    /// The regions that may write lists; nil if the cluster is not a region.
    var sealingTable: SealingTable? { get }
    /// When a flush last began, through whichever node.
    var lastFlush: Instant? { get }
    /// Whether that event has had the thread for so long that work which can wait should `goOnLater`.
    var isTurnOver: Bool { get }
    /// Calls `body` when others have been served, and after those that were handed in before. It does at least one step of its work.
    func goOnLater(_ body: @escaping () -> Void)
    /// Has `work` done where it keeps no client waiting, and hands its result to `then`.
    func doAside<Result: Sendable>(_ work: @escaping @Sendable () -> Result, then: @escaping (Result) -> Void)
    /// Lets go of a value there.
    func freeAside(_ value: some Sendable)
    /// False where the node's own disk is known to have none.
    func mayHaveKeys(in bucket: ByteBuffer) -> Bool
    /// Whether the node is the first among the owners that it reaches.
    func isFirstOwner(of name: ObjectName) -> Bool
    /// Whether enough owners are reachable to lock the object and to store it on `writes` of them.
    func hasQuorum(for name: ObjectName, writes: QuorumSize) -> Bool
    /// Whether a reachable owner of the object is slow or has stopped responding.
    func hasSlowOwner(_ name: ObjectName) -> Bool
    /// Whether a write to one of these objects has to wait for such an owner.
    func needsSlowOwner(_ names: [ObjectName]) -> Bool
    /// The W of that key, or a majority if that is more.
    func safeWrites(like name: ObjectName) -> QuorumSize
    /// Hands a request to the node; `then` is called once.
    func ask(_ request: ClientRequest, timeout: TimeSpan, then: @escaping (ClientResponse) -> Void)
    /// The same for a request that belongs to `trace`, if there is one.
    func ask(
        _ request: ClientRequest, timeout: TimeSpan, trace: TraceContext?, then: @escaping (ClientResponse) -> Void)
    /// The same about a transaction; `then` gets nil for success.
    func ask(_ request: TransactionRequest, then: @escaping (Failure?) -> Void)
    /// Whether a transaction on these keys is atomic or refused. If not, its keys have to be written one by one.
    func commitsAtomically(_ names: [ObjectName]) -> Bool
    /// Whether the keys of that bucket are strict: reads and writes with majority quorums are linearizable.
    func usesBallots(in bucket: ByteBuffer) -> Bool
    /// How large the collections of that bucket may grow.
    func collectionLimits(in bucket: ByteBuffer) -> CollectionLimits
    /// More than half of N.
    var majority: Int { get }
    /// Whether the siblings of that key are read as `Heads`.
    func mergesByRules(_ name: ObjectName) -> Bool
    /// Counts commands that have run as less than one transaction.
    func count(_ shortfall: TransactionShortfall)
    /// Gives a lock back, or all of a transaction. One that has ended is ignored.
    func release(_ lock: RequestID)
    /// Asks for another lease.
    func renew(_ lock: RequestID)
    /// Whether an earlier write that failed could still take effect if nothing is written under this lock.
    func leavesPromiseOpen(_ lock: RequestID) -> Bool
    /// For how long the key of a lock may still be written.
    func leaseLeft(of lock: RequestID) -> TimeSpan
}

/// The deadlines of requests whose protocol carries none.
package struct Timeouts: Sendable {
    /// That of a request without a lock.
    package let plain: TimeSpan
    /// That of each request under a lock.
    package let locked: TimeSpan

    /// Joins the two.
    package init(plain: TimeSpan, locked: TimeSpan) { (self.plain, self.locked) = (plain, locked) }
}
