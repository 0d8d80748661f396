package import GyreBase
package import GyreMembership
package import GyreMessages
package import GyreStorage
package import NIOCore

/// Where an answer to a client goes; opaque to the node, chosen by the shell.
package struct ReplyAddress: Hashable, Sendable {
    /// The connection.
    package let connection: UInt64
    /// The request on that connection.
    package let request: UInt64

    /// Joins the two.
    package init(connection: UInt64, request: UInt64) {
        self.connection = connection
        self.request = request
    }
}

/// Everything that can happen to a node.
package enum NodeInput: Sendable {
    /// A client asks; `timeout` is what is left of its deadline.
    case client(ReplyAddress, ClientRequest, timeout: TimeSpan)
    /// The same for a request that somebody traces: what follows from it carries the context to other nodes.
    indirect case tracedClient(ReplyAddress, ClientRequest, timeout: TimeSpan, TraceContext)
    /// Whoever was answered a get that holds its object is done with it.
    case release(RequestID)
    /// Whoever was answered such a get needs its object for longer; wanted several times within `NodeOptions.lockLease`.
    case renew(RequestID)
    /// The executor asks about a transaction; `release` ends one.
    indirect case transaction(ReplyAddress, TransactionRequest)
    /// The executor has run commands as less than one transaction, which is counted.
    case shortfall(TransactionShortfall)
    /// A peer says something.
    case peer(NodeID, PeerMessage)
    /// The node at this address has answered a dial. `Node.mismatch(with:)` then says whether the connection may be used.
    indirect case welcomed(PeerAddress, Welcome)
    /// The name of a seed resolves to these addresses.
    case seedsResolved([PeerAddress])
    /// A connection to a peer was opened and its handshake accepted.
    case peerUp(NodeID, PeerAddress)
    /// A peer has dialed this node, which is about to answer the handshake.
    case peerAccepted(NodeID)
    /// Whoever was dialled there belongs to another cluster, or divides the ring otherwise.
    case peerRefused(PeerAddress)
    /// The connection to a peer was lost.
    case peerDown(NodeID)
    /// Something happens between regions.
    indirect case link(LinkInput)
    /// The disk answers.
    case storage(StorageReply)
    /// The disk will answer an update so once it has synced. Only where the next life takes another name for its dots unless this one stops cleanly.
    case staged(StorageReply)
    /// So much room is left on the disk; wanted about every second.
    case room(DiskRoom)
    /// Time passes; wanted about every `NodeOptions.tickInterval`.
    case tick
    /// Clients want to be notified of all changes and expiries for so long.
    case notify(TimeSpan)
    /// Turns the events `stored` and `expired` on or off for client-side caching.
    case reportStored(Bool)
    /// An operator has changed settings.
    indirect case tune(Tuning)
    /// The process is about to end and nothing more will be asked: write down what is costly to find out again.
    case rest
    /// The process is asked to stop: refuse new requests, finish what is in flight.
    case drain
}

/// Everything a node can do to the world, in order of being appended.
///
/// Durability order: the node appends an acknowledgement (`reply` with `stored`, `replicated` with `durable`) only while
/// it handles the `storage` input that reports the write durable, or the peers' reports of the same; and it sends
/// a coordinated update to other replicas only after its own disk reported it durable or `staged`, so that no dot is ever known
/// elsewhere and forgotten under a name that goes on.
package enum NodeEffect: Sendable {
    /// Answer a client.
    case reply(ReplyAddress, ClientResponse)
    /// Say something to a peer; lost when there is no connection, which the node's deadlines notice.
    case send(NodeID, PeerMessage)
    /// Do something between regions.
    indirect case link(LinkEffect)
    /// Ask the disk.
    case store(StorageRequest)
    /// Keep the members on disk for the next start; lost ones are learned again.
    case persist([MemberRecord])
    /// Keep in the node's identity whose place it has, nil for its own, before anything that follows is carried out.
    case notePlace(of: NodeID?)
    /// Note in the data directory that only programs that read this version may open it, before anything that follows is carried out.
    case keepFormat(FormatVersion)
    /// Sync the cluster ID in the data directory, and close the connections to and from all nodes except `peers`, before anything that
    /// follows is carried out.
    indirect case keepClusterID(ClusterID?, peers: [NodeID])
    /// Open a connection to an address, if there is none yet.
    case dial(PeerAddress)
    /// A point of a change of the ring was passed; of interest to the simulator only.
    case visit(RingStep)
    /// Something an operator may want to read.
    case event(NodeEvent)
}

/// What a node tells its operator.
package enum NodeEvent: Hashable, Sendable {
    /// This node became a normal member.
    case normal
    /// A member was seen for the first time or its liveness changed.
    case member(NodeID, Liveness)
    /// The ring changed; `members` own it now.
    case ring(hash: UInt64, members: Int)
    /// The disk is full but for a reserve, so that puts are refused; or there is room again.
    case diskFull(Bool)
    /// The health of this node has changed.
    case health(NodeHealth)
    /// The local record of a key is corrupt; it is being fetched from the other replicas.
    case corruptRecord(Token)
    /// A corrupt record was rewritten from the other replicas.
    case healed(Token)
    /// A disk that was lost has been made up for: every partition was compared with all its other owners.
    case refilled
    /// One dot was found with two values; must never happen.
    case dotClash(Token)
    /// Another process uses this node's identity.
    case duplicateIdentity(PeerAddress)
    /// The disk was put back from a copy: others remember more of it than it holds.
    case diskIsBehind
    /// This node has left the cluster: all it held is with others, and it may end.
    case left
    /// Nothing is in flight any more, after `drain`.
    case drained
    /// A member's clock differs from the others' by more than a second, so far ahead, or behind where negative; nil when it agrees again.
    case clock(NodeID, name: String, aheadMilliseconds: Int64?)
    /// The node refuses requests that depend on the time, because it cannot tell which clock is right; or it accepts them again.
    case clocksDisagree(Bool)
    /// The `strict-redis` setting has changed, or differs from the option that the node was started with.
    case strictRedis(isOn: Bool, overridesOption: Bool)
    /// This node has turned `strict-redis` on, so that this large collection stays writable when the cluster grows.
    case keptStrict(ObjectName)
    /// The cluster's mode of access is another one.
    case accessMode(AccessMode)
    /// What a user may do, or how it is recognised has changed: who is connected as this user must be looked at again.
    case user(UserName, isEnabled: Bool)
    /// Values under these keys have come to their end; told by one of their owners.
    case expired([ObjectName])
    /// These tombstones may be removed from now on, and then nothing shows that their keys were ever written.
    case collecting([TombstoneMark])
    /// A write of a client of this node, or of another region, was acknowledged. Reported for lists and sorted sets, and after `NodeInput.notify` for all.
    indirect case changed(Change)
    /// The local record of a key has changed, and now has this digest. Reported after `NodeInput.reportStored`.
    /// `unindexedExpiry` is when a key with siblings expires, which no `expired` event may follow.
    case stored(ObjectName, digest: UInt64, unindexedExpiry: WallTime?)
    /// News of another region, for people.
    indirect case region(String, String)
    /// A region was linked or removed, or an attempt to link one has ended.
    indirect case linkChanged(LinkChange)
    /// A client of another region has published this, for the subscribers of all members.
    indirect case published(channel: ByteBuffer, message: ByteBuffer)
    /// A request took longer than `NodeOptions.slowThreshold`.
    indirect case slow(SlowRequest)
}
