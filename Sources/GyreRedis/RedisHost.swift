public import GyreBase
public import GyreExecutor
public import GyreMessages
public import NIOCore

/// The Redis layer's interface to the process that runs a node, which is either the server or the simulator.
public protocol RedisHost: Store {
    /// The number of other nodes to which this node has a link.
    var peerCount: Int { get }
    /// Whether the node is about to stop or to leave the cluster.
    var isStopping: Bool { get }
    /// Whether the node knows of a ring change in progress.
    var isRingChanging: Bool { get }
    /// Whether the node accepts reads and writes.
    var servesClients: Bool { get }
    /// Whether the node is degraded, so that its clients should use other nodes.
    var shedsClients: Bool { get }
    /// Whether, for several seconds, the node has heard from too few nodes for a read quorum.
    var isIsolated: Bool { get }
    /// Whether the node is neither joining nor leaving.
    var isNormalMember: Bool { get }
    /// The number of nodes needed to read a key of database 0.
    var nodesNeeded: Int { get }
    /// Whether there is a link to `node`.
    func hasLink(to node: NodeID) -> Bool
    /// Whether `node` is a member of the cluster. False for a node that was removed.
    func isMember(_ node: NodeID) -> Bool
    /// The members of the ring.
    var ringMembers: [NodeID] { get }
    /// How many members the ring has.
    var memberCount: Int { get }
    /// Whether a peer is connected and alive, and its disk has not stalled.
    func canReach(_ node: NodeID) -> Bool
    /// Whether a peer can be reached and is not slow.
    func isPrompt(_ node: NodeID) -> Bool
    /// The owners of a key that can be reached, in both rings while the ring changes.
    func reachableOwners(of name: ObjectName) -> [NodeID]
    /// Changes whenever `reachableOwners(of:)` may have changed for some key.
    var routingStamp: UInt64 { get }
    /// Returns the failure for writes to a bucket whose home is another region, and otherwise nil.
    func refusal(ofWritesTo bucket: ByteBuffer) -> Failure?
    /// Returns a failure if some partition has too few reachable owners to list `bucket`, and otherwise nil.
    func failure(toList bucket: ByteBuffer) -> Failure?

    /// Reads strict keys as of one moment. `each` is called once for each name, with its position. A key that cannot be
    /// read at once gets a failure.
    func readRound(_ names: [ObjectName], each: @escaping (Int, ClientResponse) -> Void)

    /// Calls `body` after `span`. The returned closure cancels the call.
    @discardableResult
    func schedule(after span: TimeSpan, _ body: @escaping () -> Void) -> () -> Void
    /// Sends a message to `node`, or to all peers if it is nil. The message may be lost.
    func send(_ message: RedisMessage, to node: NodeID?)
    /// Sends a pub/sub message to one node of each other region. The message may be lost.
    func sendToRegions(_ message: ByteBuffer, on channel: ByteBuffer)
    /// Makes the node report all changes and expiries for the duration of `span`.
    func reportChanges(for span: TimeSpan)
    /// Turns on or off the reports of expiries and of every change that the node's disk stores.
    func reportStoredChanges(_ isOn: Bool)

    /// The SHA-1 of a script, in hexadecimal.
    func hash(ofScript body: ByteBuffer) -> String
    /// Whether scripts are enabled. False after `--scripts off`.
    var runsScripts: Bool { get }
    /// Compiles a script or library. `then` receives the error if that fails. On success, it receives nil for a script,
    /// and `+` followed by the functions for a library.
    func compile(_ source: ScriptSource, for user: UserName?, then: @escaping (Reply?) -> Void)
    /// Runs the scripts of a paused execution, at least the first, and then calls `then`.
    func run(_ sequence: ScriptSequence, in execution: Execution, then: @escaping () -> Void)
    /// The scripts that are running now, the oldest first. Only the constants of their sessions may be read.
    var runningScripts: [(session: ScriptSession, elapsed: TimeSpan)] { get }
    /// Stops the long-running scripts of the users that `isMeant` selects. Returns false if there are none.
    func killScripts(where isMeant: (UserName?) -> Bool) -> Bool

    /// Returns the response, or a failure if there is no memory to buffer its value for the client.
    func bounded(_ response: ClientResponse) -> ClientResponse
    /// Records that the number of values that a client is waiting for has changed from `old` to `values`.
    func expect(values: Int, inPlaceOf old: Int)
    /// Counts a finished command. `response` is set for a plain `GET` or `SET`.
    func record(_ operation: OperationKind, _ response: ClientResponse?, isError: Bool, bytes: Int, took span: TimeSpan)
    /// Logs a warning about a problem that cannot be reported to a client.
    func warn(_ message: String, reason: String)
}

/// The kind of a request in metrics.
public enum OperationKind: Int, CaseIterable, Sendable {
    case put, get, delete, query, other
}

/// The connection to one client, over a real or a simulated socket.
public protocol Connection: AnyObject {
    /// The client's address with its port.
    var remote: String { get }
    /// The client's IP address without the port.
    var remoteHost: String { get }
    /// Sends the next reply or push message.
    func write(_ reply: Reply, _ version: ProtocolVersion)
    /// Sends `-OVERLOADED` the given number of times.
    func writeOverloaded(times: Int)
    /// Whether a subscriber may receive a message while `bufferedBytes` are already queued. If not, the connection is
    /// closed.
    func admits(_ message: Reply, behind bufferedBytes: Int) -> Bool
    /// Signals a change that may allow the connection to read further commands or to close.
    func wake()
    /// Stops reading, and closes the connection when all replies have been sent.
    func endAfterReplies()
    /// Runs a request that needs the server process. Returns nil if the connection sends the reply itself.
    func run(_ request: ServerRequest) throws -> Reply?
    /// Records a flush in the audit log before it begins. `then` receives the error, or nil on success.
    func audit(flushOf buckets: [ByteBuffer], then: @escaping (String?) -> Void)
}

/// A command about the process, its users or its connections.
public enum ServerRequest {
    /// `INFO` with these sections.
    case info([ByteBuffer])
    /// `CONFIG GET` with these patterns.
    case settings([ByteBuffer])
    /// `CONFIG RESETSTAT`.
    case resetStatistics
    /// `ACL` with its arguments.
    case acl([ByteBuffer])
    /// `CLIENT INFO`, `LIST`, `KILL` and `UNBLOCK`.
    case clients(Arguments)
    /// Authenticates the client.
    case login(Login)
    /// Makes the client unauthenticated again.
    case logOut
}

/// A user name and a secret, together with the other options of `HELLO`.
public struct Login {
    /// The user for an `AUTH` with only a password.
    public static let standardUser = ByteBuffer(string: "default")

    public let user: ByteBuffer
    public let secret: ByteBuffer
    /// The protocol version after the login, or nil for `AUTH`.
    public var version: ProtocolVersion?
    /// The name of the connection after the login.
    public var name: ByteBuffer?
}
