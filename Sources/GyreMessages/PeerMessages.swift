public import GyreBase
public import GyreCausality
public import GyreMembership
public import NIOCore

/// How a replica answered a write of another coordinator.
public enum ReplicateOutcome: UInt8, Hashable, Sendable {
    // On the wire; never renumber.
    /// The record is on the replica's disk.
    case durable = 1
    /// The replica is overloaded.
    case overloaded = 2
    /// The replica's own record is corrupt and not healed yet.
    case corrupt = 3
    /// The record sent is not canonical.
    case malformed = 4
    /// The node's hint storage is full. Existing hints are never dropped to make room.
    case hintsFull = 5
    /// The proposal was not stored: the replica stores a higher ballot, and has never seen the proposed versions.
    case superseded = 6
    /// The proposal was not stored, because the replica has promised a higher ballot.
    case outbid = 7
    /// The proposal is on the replica's disk, but does not count, because the replica is still being rebuilt.
    case uncounted = 8
    /// The proposal was not stored: the replica stores a higher ballot, and may have had the proposed versions before.
    case overwritten = 9
}

/// What the sender of a record expects from the replica (docs/internals/strict-keys.md).
public enum RecordRole: UInt8, Hashable, Sendable {
    // On the wire; never renumber.
    /// The replica merges the record. All records of buckets that are not strict have this role, and so do hints and
    /// repairs.
    case copy = 0
    /// The replica accepts the record's ballot.
    case proposal = 1
    /// Like `proposal`, but only while the replica still holds the lock under which it promised that ballot.
    case confirmation = 2
    /// Like `confirmation`, but the versions are not new: every owner that granted the lock already stores them.
    case reaffirmation = 3
}

/// How a replica answered a read of another coordinator.
public enum FetchOutcome: Hashable, Sendable {
    /// The canonical record.
    case record(ByteBuffer)
    /// The digest of the canonical record.
    case digest(UInt64)
    /// The replica has no record, not even a tombstone.
    case absent
    /// The replica's record is corrupt.
    case corrupt
    /// The replica is overloaded.
    case overloaded
}

/// A message between nodes. The sender of a request chooses its `tag`, and the answer repeats that tag.
///
/// Messages may be lost, repeated and reordered. Every message is safe to receive twice.
public enum PeerMessage: Hashable, Sendable {
    /// Merge this canonical record and say when it is durable.
    case replicate(
        tag: UInt64, name: ObjectName, record: ByteBuffer, need: DiskNeed = .addition, role: RecordRole = .copy)
    /// The answer to `replicate`.
    case replicated(tag: UInt64, ReplicateOutcome)
    /// Read an object; `whole` asks for the record, otherwise for the digest.
    case fetch(tag: UInt64, name: ObjectName, whole: Bool)
    /// Read the record of an object. For a journal, return only the entries after the mark. Answered by `fetched`.
    case fetchTail(tag: UInt64, name: ObjectName, after: JournalMark)
    /// The answer to `replicate` if a journal tail does not continue the replica's journal. The mark is the end of that
    /// journal.
    case behind(tag: UInt64, JournalMark)
    /// The answer to `fetch`. `promised` is the highest ballot under which another request may have written the key
    /// without this replica.
    case fetched(tag: UInt64, FetchOutcome, promised: WriteBallot = .zero)
    /// Read the digests of up to `digestsMax` objects from memory, all at one moment.
    case fetchDigests(tag: UInt64, names: [ObjectName])
    /// The answer to `fetchDigests`, which may cover only the first names. An absent object has the digest 0, and one
    /// that is not in memory has `UInt64.max`.
    case digests(tag: UInt64, [UInt64])
    /// Coordinate this client operation; it is not forwarded again.
    case forward(tag: UInt64, timeoutMilliseconds: UInt32, ClientRequest)
    /// The answer to `forward`.
    case forwarded(tag: UInt64, ClientResponse)
    /// A message about the lock of an object that is read and then written.
    indirect case lock(LockMessage)
    /// A message about a transaction over several objects.
    indirect case transaction(TransactionID, TransactionMessage)
    /// The sender's clocks. This is the first message of a connection, and is repeated periodically. `others` are the
    /// clocks of other members.
    case clocks(wall: WallTime, hybrid: HybridTime, others: [ClockReading] = [])
    /// A request for the receiver's clocks, or its answer.
    indirect case clockProbe(tag: UInt64, ClockProbe)
    /// A message about the garbage collection of tombstones.
    indirect case tombstones(TombstoneMessage)
    /// A message about regions or the change feed.
    indirect case region(RegionMessage)
    /// Gossip and probes.
    indirect case membership(MembershipMessage)
    /// Store this record as a hint for `target`, which is unreachable. Answered by `replicated` once the hint is
    /// durable.
    indirect case hint(tag: UInt64, target: NodeID, name: ObjectName, record: ByteBuffer)
    /// Read the hint for an object that is stored for `target`. Answered by `fetched`.
    case fetchHint(tag: UInt64, target: NodeID, name: ObjectName, whole: Bool)
    /// One request of an anti-entropy exchange for a partition. `step` is its sequence number within the exchange.
    indirect case exchange(tag: UInt64, step: UInt32, partition: UInt32, ExchangeQuestion)
    /// The answer to the question number `step`.
    indirect case exchanged(tag: UInt64, step: UInt32, ExchangeAnswer)
    /// A message about a repair that an operator requested.
    indirect case repair(RepairMessage)
    /// Report the local state of this object. Answered by `inspected`.
    case inspect(tag: UInt64, name: ObjectName)
    /// The answer to `inspect`.
    indirect case inspected(tag: UInt64, Inspection)
    /// Gossip about bucket properties.
    indirect case buckets(BucketMessage)
    /// The `strict-redis` setting, and which buckets are strict.
    indirect case strictness(StrictnessMessage)
    /// Gossip about users and the access mode.
    indirect case access(AccessMessage)
    /// A message for the receiver's Redis layer.
    indirect case redis(RedisMessage)
    /// The state of the ring and of any ring change.
    indirect case ring(RingMessage)
    /// List a page of the locally stored objects. Answered by `listed`.
    indirect case list(tag: UInt64, ListQuestion)
    /// The answer to `list`.
    indirect case listed(tag: UInt64, ListAnswer)
    /// Read entries of a sorted index. Answered by `indexScanned`.
    indirect case scanIndex(tag: UInt64, IndexQuestion)
    /// The answer to `scanIndex`.
    indirect case indexScanned(tag: UInt64, IndexAnswer)
    /// A message about an attempt at a consistent cut. The coordinator numbers the attempts.
    indirect case cut(attempt: UInt64, CutMessage)
    /// Wraps a message with the trace context of the client request that caused it. The inner message must have a
    /// `tracedTag`, so wrappers are never nested.
    indirect case traced(TraceContext, PeerMessage)

    /// A message with this many bytes of records or values is *long*. It travels over a connection of its own, so it may
    /// overtake earlier messages (docs/internals/wire.md#long-frames).
    public static let longBytes = 4 << 20

    /// The maximum number of names in `fetchDigests`.
    public static let digestsMax = 1_024

    /// The tag of this message if it can be wrapped in `traced`, or else nil. Only the requests that replicate, fetch
    /// or forward a client operation can be traced.
    public var tracedTag: UInt64? {
        switch self {
        case .replicate(let tag, _, _, _, _), .fetch(let tag, _, _), .forward(let tag, _, _), .hint(let tag, _, _, _),
            .fetchHint(let tag, _, _, _), .fetchTail(let tag, _, _):
            tag
        default: nil
        }
    }
}

/// The messages by which a node locks an object at its owners, in order to read and write it atomically.
public enum LockMessage: Hashable, Sendable {
    /// Lock the object for the sender, for at most `milliseconds`. Answered by `waits`, `granted` or `refused`.
    case acquire(tag: UInt64, milliseconds: UInt32, name: ObjectName)
    /// Like `acquire`, but never queued. If the object is free, the answer is `fetched` with the digest. Otherwise it
    /// is `refused` or `waits`.
    case acquireAndRead(tag: UInt64, milliseconds: UInt32, name: ObjectName)
    /// Release the sender's lock. Not answered.
    case release(tag: UInt64, name: ObjectName)
    /// Another request has the lock. `granted` follows later.
    case waits(tag: UInt64)
    /// The object is now locked for the requester.
    case granted(tag: UInt64)
    /// This node cannot grant locks at the moment.
    case refused(tag: UInt64)
    /// Extend the sender's lock. `round` counts the renewals. Not answered if the lock has already ended.
    case renew(tag: UInt64, round: UInt32, name: ObjectName)
    /// The lock has been held without interruption, and is extended for another lease.
    case renewed(tag: UInt64, round: UInt32)
    /// Read a strict key under its lock, and promise a ballot. Answered by `fetched` or `outbid`, or by `refused` or
    /// `waits` if the lock is not available.
    case promise(PromiseRequest)
    /// The ballot was too low; `counter` is the sender's ballot counter. With tag 0, the message only reports the counter.
    case outbid(tag: UInt64, counter: UInt64)
    /// Like `release`, but also cancels the ballot that was promised under the lock. The lock holder sends it if it has
    /// no undecided proposal.
    case withdraw(tag: UInt64, name: ObjectName)
    /// Gives a lower bound for ballots to a node that is fetching a partition. Every new ballot must have a higher
    /// number. Not answered.
    case floor(UInt64)
}

/// A locked read of a strict key, which is the prepare phase of its next write.
public struct PromiseRequest: Hashable, Sendable {
    /// The lock under which the key is read.
    public enum Grant: Hashable, Sendable {
        /// The sender holds the lock under this number.
        case held(UInt64)
        /// The owner grants the lock under the request's tag if it is free, for at most this long.
        case wanted(milliseconds: UInt32)
    }

    /// How much of the record the sender wants.
    public enum Depth: Hashable, Sendable {
        case digest
        case record
        /// The record. For a journal, only the entries after the mark.
        case tail(after: JournalMark)
    }

    /// The sender's number for the request.
    public let tag: UInt64
    public let name: ObjectName
    /// The ballot to promise.
    public var ballot: WriteBallot
    public let grant: Grant
    /// What the answer contains.
    public let depth: Depth
    /// Whether the promise stays in force after the lock ends. Transactions do not need this, because they commit only
    /// while they hold their locks.
    public var isFirm: Bool

    public init(tag: UInt64, name: ObjectName, ballot: WriteBallot, grant: Grant, depth: Depth, isFirm: Bool) {
        self.tag = tag
        self.name = name
        self.ballot = ballot
        self.grant = grant
        self.depth = depth
        self.isFirm = isFirm
    }
}

/// The first frame of every connection, sent by the side that opened it.
public struct Hello: Hashable, Sendable {
    /// The kind of sender.
    public enum Role: Hashable, Sendable {
        /// A client. The name is arbitrary and appears in logs.
        case client(name: String)
        /// A node of the same cluster, with the settings that must agree.
        case peer(node: NodeID, address: PeerAddress, partitionCount: UInt32, replicas: UInt8)
        /// A node of another region, which sends its details in a `LinkHello`.
        case region
    }

    /// The newest protocol version that the sender supports. The reply names the version that is used.
    public var protocolVersion: UInt16
    /// The name of the expected cluster. A client may leave it empty to accept any cluster.
    public var cluster: String
    public var role: Role

    public init(protocolVersion: UInt16, cluster: String, role: Role) {
        self.protocolVersion = protocolVersion
        self.cluster = cluster
        self.role = role
    }
}

/// The answer to `Hello`; a refusal is followed by the end of the connection.
public enum HelloReply: Hashable, Sendable {
    /// The connection is open.
    case welcome(protocolVersion: UInt16, cluster: String, node: NodeID)
    /// Like `welcome`, but also names the sender's region, so that a peer of a different region can close the
    /// connection. It is sent if the node has a region .
    case welcomeInRegion(protocolVersion: UInt16, cluster: String, node: NodeID, region: String)
    /// Like `welcome`, with all fields of `Welcome`.
    case welcomeWithID(Welcome)
    /// The connection is refused. The human-readable reason names the mismatch.
    case refused(reason: String, cause: RefusalCause = .other)
}

/// Why a handshake was refused, as far as the refused side acts on it.
public enum RefusalCause: Hashable, Sendable {
    case other
    /// A `SettingsRefusal`: the refused node has reached a cluster of which it cannot be a member.
    case settings
    case twin(TwinRefusal)
    /// The node cannot use its store, and waits instead of serving.
    case unusableStore
}
