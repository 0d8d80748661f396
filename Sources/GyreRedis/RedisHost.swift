package import GyreBase
package import GyreData
package import GyreMessages
package import NIOCore

/// The process around a node, as the Redis layer sees it: the server, or the simulator.
package protocol RedisHost: Store {
    /// To how many other nodes it has a link.
    var peerCount: Int { get }
    /// Whether it is about to stop or to leave.
    var isStopping: Bool { get }
    /// Whether it knows of a change of the ring that is not over.
    var isRingChanging: Bool { get }
    /// Whether it takes reads and writes.
    var servesClients: Bool { get }
    /// Whether it is degraded, so that its clients should use other nodes.
    var shedsClients: Bool { get }
    /// Whether it has heard too few nodes for a read for some seconds.
    var isIsolated: Bool { get }
    /// Whether it neither joins nor leaves.
    var isNormalMember: Bool { get }
    /// How many nodes it takes to read a key of database 0.
    var nodesNeeded: Int { get }
    /// Whether it has a link to that node, which reads that format.
    func hasLink(to node: NodeID, format: FormatVersion) -> Bool
    /// False for a node that was removed.
    func isMember(_ node: NodeID) -> Bool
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
    /// Nil unless that bucket has its home in another region.
    func refusal(ofWritesTo bucket: ByteBuffer) -> Failure?

    /// Calls `body` later, unless what is returned is called before.
    @discardableResult
    func schedule(after span: TimeSpan, _ body: @escaping () -> Void) -> () -> Void
    /// Hands a message to one other node or to all, if they read that format. It may be lost.
    func send(_ message: ByteBuffer, on channel: ByteBuffer, to node: NodeID?, format: FormatVersion)
    /// The same for one node of each other region.
    func sendToRegions(_ message: ByteBuffer, on channel: ByteBuffer)
    /// Has the node report all changes and expiries for so long.
    func reportChanges(for span: TimeSpan)
    /// Has the node report every change that its disk stores, and expiries, or ends that.
    func reportStoredChanges(_ isOn: Bool)
    /// Whether every member reads that format, including those that are down.
    func allMembersRead(_ format: FormatVersion) -> Bool

    /// The SHA-1 of a script, in hexadecimal.
    func hash(ofScript body: ByteBuffer) -> String
    /// False after `--scripts off`.
    var runsScripts: Bool { get }
    /// `then` gets the error of a script that does not compile, and else nil; for a library `+` and its functions.
    func compile(_ source: ScriptSource, for user: UserName?, then: @escaping (Reply?) -> Void)
    /// Runs the scripts of a paused execution, at least the first, and then calls `then`.
    func run(_ sequence: ScriptSequence, in execution: Execution, then: @escaping () -> Void)
    /// The scripts that are running now, the oldest first. Only the constants of their sessions may be read.
    var runningScripts: [(session: ScriptSession, elapsed: TimeSpan)] { get }
    /// Stops the scripts that have been running for a while, of the users that `isMeant` chooses. False if there is none.
    func killScripts(where isMeant: (UserName?) -> Bool) -> Bool

    /// Lets go of a value for which there is no memory, rather than keep it for its client.
    func bounded(_ response: ClientResponse) -> ClientResponse
    /// A client waits for another number of values.
    func expect(values: Int, inPlaceOf old: Int)
    /// Counts a command that is over; `response` is that of a plain `GET` or `SET`.
    func record(_ operation: OperationKind, _ response: ClientResponse?, isError: Bool, bytes: Int, took span: TimeSpan)
    /// Tells the operator what no client is left to hear.
    func warn(_ message: String, reason: String)
}

/// What a request counts as in metrics.
package enum OperationKind: Int, CaseIterable, Sendable {
    case put, get, delete, other
}

/// The way to one client: a socket, or a simulated one.
package protocol Connection: AnyObject {
    /// The client's address with its port.
    var remote: String { get }
    /// Its IP address alone.
    var remoteHost: String { get }
    /// Sends the next reply or message.
    func write(_ reply: Reply, _ version: ProtocolVersion)
    /// Sends `-OVERLOADED` so many times.
    func writeOverloaded(times: Int)
    /// Whether a subscriber may get a message behind `bufferedBytes` of others. If not, the connection is closed.
    func admits(_ message: Reply, behind bufferedBytes: Int) -> Bool
    /// Something has changed that may let further commands be read, or the connection end.
    func wake()
    /// Reads no more, and closes when all replies are sent.
    func endAfterReplies()
    /// Does what needs more than the node. Nil where it sees to the reply by itself.
    func run(_ request: ServerRequest) throws -> Reply?
    /// Has a flush in the audit log before it begins; `then` gets why that failed.
    func audit(flushOf buckets: [ByteBuffer], then: @escaping (String?) -> Void)
}

/// A command about the process, its users or its connections.
package enum ServerRequest {
    /// `INFO` with these sections.
    case info([ByteBuffer])
    /// `CONFIG GET` with these patterns.
    case settings([ByteBuffer])
    /// `CONFIG RESETSTAT`.
    case resetStatistics
    /// `ACL` with what follows it.
    case acl([ByteBuffer])
    /// `CLIENT INFO`, `LIST` and `KILL`.
    case clients(Arguments)
    /// A secret has to be checked.
    case login(Login)
    /// The client is nobody again.
    case logOut
}

/// A name and a secret, with what `HELLO` chooses beside them.
package struct Login {
    /// Whom `AUTH` with a password alone means.
    package static let standardUser = ByteBuffer(string: "default")

    package let user: ByteBuffer
    package let secret: ByteBuffer
    /// The version that is spoken afterwards; nil for `AUTH`.
    package var version: ProtocolVersion?
    /// The name of the connection afterwards.
    package var name: ByteBuffer?
}
