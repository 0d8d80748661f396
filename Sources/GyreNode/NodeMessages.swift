public import GyreBase
public import GyreMembership
public import GyreMessages
public import GyreStorage
public import NIOCore

/// Identifies where the reply to a client goes. The shell chooses it, and the node treats it as opaque.
public struct ReplyAddress: Hashable, Sendable {
    public let connection: UInt64
    /// The number of the request on its connection.
    public let request: UInt64

    public init(connection: UInt64, request: UInt64) {
        self.connection = connection
        self.request = request
    }
}

/// A plain get that is part of `NodeInput.readRound`.
public struct RoundGet: Sendable {
    let address: ReplyAddress
    let name: ObjectName

    public init(_ name: ObjectName, for address: ReplyAddress) {
        self.address = address
        self.name = name
    }
}

/// An input to the node's state machine.
public enum NodeInput: Sendable {
    /// A client request. `timeout` is the time remaining until its deadline.
    case client(ReplyAddress, ClientRequest, timeout: TimeSpan)
    /// A traced client request. The messages that it causes carry the trace context to other nodes.
    indirect case tracedClient(ReplyAddress, ClientRequest, timeout: TimeSpan, TraceContext)
    /// Gets of strict keys that take effect at one moment. Each is answered, with `conflict` if it could not take part.
    case readRound([RoundGet])
    /// The shell has delivered all inputs that were ready. It sends this if `Node.hasOpenRounds`.
    case turnEnded
    /// Releases the lock that a locking get acquired.
    case release(RequestID)
    /// Extends the lock that a locking get acquired. It must be sent several times per `NodeOptions.lockLease`.
    case renew(RequestID)
    /// A transaction request from the executor. The input `release` ends the transaction.
    indirect case transaction(ReplyAddress, TransactionRequest)
    /// The executor runs a transaction key by key. The node counts this.
    case notAtomic
    /// A message from a peer.
    case peer(NodeID, PeerMessage)
    /// Several messages from a peer. They have the same effects as if each had been an input of its own.
    case batch(NodeID, [PeerMessage])
    /// The dialed node answered the handshake. `Node.mismatch(with:)` decides whether the connection may be used.
    indirect case welcomed(PeerAddress, Welcome)
    /// The name of a seed resolves to these addresses.
    case seedsResolved([PeerAddress])
    /// A connection to a peer was opened and its handshake accepted.
    case peerUp(NodeID, PeerAddress)
    /// A peer has dialed this node, which is about to answer the handshake.
    case peerAccepted(NodeID)
    /// The node at this address belongs to another cluster, or partitions the ring differently.
    case peerRefused(PeerAddress)
    /// The connection to a peer was lost.
    case peerDown(NodeID)
    /// An input from a link to another region.
    indirect case link(LinkInput)
    /// The reply to a storage request.
    case storage(StorageReply)
    /// The free space on the disk. The shell should send it about once a second.
    case room(DiskRoom)
    /// A timer tick. The shell should send it about every `NodeOptions.tickInterval`.
    case tick
    /// Makes the node report every change and expiry as a `NodeEvent`, for the given duration.
    case notify(TimeSpan)
    /// Turns the events `stored` and `expired` on or off for client-side caching.
    case reportStored(Bool)
    /// An operator has changed settings.
    indirect case tune(Tuning)
    /// The process is about to exit and will send no more requests. The node saves state that is costly to rebuild.
    case rest
    /// A value file that contained records with these tokens is missing.
    case lostValues([Token])
    /// An operator has accepted the loss of the records that the node cannot recover.
    case acceptLoss
    /// Begins a graceful shutdown. The node refuses new requests and finishes those in flight.
    case drain
}

/// An action that the shell performs for the node. Effects must be performed in the order in which they were appended.
///
/// The node acknowledges a write (`reply` with `stored`, or `replicated` with `durable`) only while it handles a report
/// from the local disk or a peer that the write is durable.
///
/// It sends a coordinated update to other replicas only after the local disk has reported it durable. A dot
/// that another node has seen is therefore never lost while its author ID remains in use.
public enum NodeEffect: Sendable {
    /// Answer a client.
    case reply(ReplyAddress, ClientResponse)
    /// Send a message to a peer. Without a connection the message is dropped, and the node's timeouts handle the loss.
    case send(NodeID, PeerMessage)
    /// Perform an action on a link to another region.
    indirect case link(LinkEffect)
    /// Submit a storage request.
    case store(StorageRequest)
    /// Store the members on disk for the next start. If this write is lost, the node learns them again.
    case persist([MemberRecord])
    /// Store in the data directory which node this one replaces (nil for none), before performing any later effect.
    case notePlace(of: NodeID?)
    /// Record in the data directory that opening it requires this format version, before performing any later effect.
    case keepFormat(isCurrent: Bool)
    /// Sync the cluster ID to the data directory and close the connections of all nodes except `peers`, before
    /// performing any later effect.
    indirect case keepClusterID(ClusterID?, peers: [NodeID])
    /// Open a connection to an address, if there is none yet.
    case dial(PeerAddress)
    /// A ring change has reached this step. Only the simulator uses this effect.
    case visit(RingStep)
    /// Report an event, for example in the log.
    case event(NodeEvent)
}

/// An event that the node reports to the shell.
public enum NodeEvent: Hashable, Sendable {
    /// This node's member state became `normal`.
    case normal
    /// A member was seen for the first time or its liveness changed.
    case member(NodeID, Liveness)
    /// The ring changed and now has this many members.
    case ring(hash: UInt64, members: Int)
    /// True: only the reserved space is left on the disk, so puts are refused. False: space is available again.
    case diskFull(Bool)
    /// The health of this node has changed.
    case health(NodeHealth)
    /// The local record of a key is corrupt and is being fetched from the other replicas.
    case corruptRecord(Token)
    /// A corrupt record was rewritten from the other replicas.
    case healed(Token)
    /// The rebuild of a lost disk is complete: every partition was compared with all its other owners.
    case refilled
    /// The node has recovered or given up everything that its store had lost, and has recorded this.
    case gapsClosed
    /// Two different values have the same dot. This must never happen.
    case dotClash(Token)
    /// Another process uses this node's identity.
    case duplicateIdentity(PeerAddress)
    /// The disk was restored from an older copy: peers know of writes by this node that the disk lacks.
    case diskIsBehind
    /// This node has left the cluster. Other nodes store all its data, so the process may exit.
    case left
    /// The last operation in flight has ended after `drain`.
    case drained
    /// A member's clock differs from the others by more than a second. `aheadMilliseconds` is negative if the clock is
    /// behind, and nil once it agrees again.
    case clock(NodeID, name: String, aheadMilliseconds: Int64?)
    /// True: the node cannot tell which clock is right, and refuses time-dependent requests. False: it accepts them
    /// again.
    case clocksDisagree(Bool)
    /// The `strict-redis` setting has changed, or differs from the option that the node was started with.
    case strictRedis(isOn: Bool, overridesOption: Bool)
    /// An upgrade has removed `sloppy=on` from this database or, if it is nil, has turned `strict-redis` on.
    case keptStrict(BucketName?)
    /// The cluster's access mode has changed.
    case accessMode(AccessMode)
    /// A user's permissions or credentials have changed, so the user's connections must be checked again.
    case user(UserName, isEnabled: Bool)
    /// The values of these keys have expired. One owner of each key reports the event.
    case expired([ObjectName])
    /// These tombstones may now be removed. Afterward, no evidence remains that their keys were ever written.
    case collecting([TombstoneMark])
    /// A write from a local client or from another region was acknowledged. This is always reported for lists and
    /// sorted sets, and for all types after `NodeInput.notify`.
    indirect case changed(Change)
    /// The local record of a key has changed and now has this digest. Reported after `NodeInput.reportStored`.
    /// `unindexedExpiry` is the expiry time of a key with siblings, for which there may be no `expired` event.
    case stored(ObjectName, digest: UInt64, unindexedExpiry: WallTime?)
    /// A message for the operator about another region. The values are the region's name and the text.
    indirect case region(String, String)
    /// A region was linked or removed, or an attempt to link one has ended.
    indirect case linkChanged(LinkChange)
    /// A client in another region published this message, which must reach the subscribers of all members.
    indirect case published(channel: ByteBuffer, message: ByteBuffer)
    /// A request took longer than `NodeOptions.slowThreshold`.
    indirect case slow(SlowRequest)
}
