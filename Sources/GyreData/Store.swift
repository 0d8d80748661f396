package import GyreBase
package import GyreMessages

/// A node as the executor sees it. The server and the simulator each give it theirs, so the executor owns no clock and no socket.
///
/// All calls and replies are on one thread. A reply may come before the call returns.
package protocol Store: AnyObject {
    /// The time of the event that is being handled.
    var instant: Instant { get }
    /// What the cluster's clocks show, by which keys expire.
    var clusterTime: WallTime { get }
    /// Hands a request to the node; `then` is called once.
    func ask(_ request: ClientRequest, timeout: TimeSpan, then: @escaping (ClientResponse) -> Void)
    /// Gives a lock back. One that has ended is ignored.
    func release(_ lock: RequestID)
    /// Asks for another lease.
    func renew(_ lock: RequestID)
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
