package import GyreBase
package import GyreCausality
package import GyreMembership
package import NIOCore

/// How a replica answered a write of another coordinator.
package enum ReplicateOutcome: UInt8, Hashable, Sendable {
    // On the wire; never renumber.
    /// It is on the replica's disk.
    case durable = 1
    /// The replica is at a limit.
    case overloaded = 2
    /// The replica's own record is corrupt and not healed yet.
    case corrupt = 3
    /// The record sent is not canonical.
    case malformed = 4
    /// The hints kept there have reached their limit; none is dropped to make room.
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
package enum RecordRole: UInt8, Hashable, Sendable {
    // On the wire; never renumber.
    /// To merge it. All records of buckets that are not strict have this role, and so do hints and repairs.
    case copy = 0
    /// To accept its ballot.
    case proposal = 1
    /// To accept its ballot, but only while the lock stands to which the replica has promised that ballot.
    case confirmation = 2
    /// A confirmation of versions that all owners of the lock already store. Since `FormatVersion.openPromises`.
    case reaffirmation = 3
}

/// How a replica answered a read of another coordinator.
package enum FetchOutcome: Hashable, Sendable {
    /// The canonical record.
    case record(ByteBuffer)
    /// The digest of the canonical record.
    case digest(UInt64)
    /// Nothing is held, not even a tombstone.
    case absent
    /// The replica's record is corrupt.
    case corrupt
    /// The replica is at a limit.
    case overloaded
}

/// Everything nodes say to each other. `tag` is the sender's own number; the answer carries it back.
///
/// Messages may be lost, repeated and reordered; every one of them is safe to receive twice.
package enum PeerMessage: Hashable, Sendable {
    /// Merge this canonical record and say when it is durable.
    case replicate(
        tag: UInt64, name: ObjectName, record: ByteBuffer, need: DiskNeed = .addition, role: RecordRole = .copy)
    /// The answer to `replicate`.
    case replicated(tag: UInt64, ReplicateOutcome)
    /// Read an object; `whole` asks for the record, otherwise for the digest.
    case fetch(tag: UInt64, name: ObjectName, whole: Bool)
    /// Read the record of an object, but of a journal only what lies behind the mark; answered by `fetched`.
    case fetchTail(tag: UInt64, name: ObjectName, after: JournalMark)
    /// The answer to `replicate` with a tail that does not go on from what the replica holds, which is this much.
    case behind(tag: UInt64, JournalMark)
    /// The answer to `fetch`. `promised` is the highest ballot under which another request may have written the key
    /// without this replica. Since `FormatVersion.openPromises`.
    case fetched(tag: UInt64, FetchOutcome, promised: WriteBallot = .zero)
    /// Coordinate this client operation; it is not forwarded again.
    case forward(tag: UInt64, timeoutMilliseconds: UInt32, ClientRequest)
    /// The answer to `forward`.
    case forwarded(tag: UInt64, ClientResponse)
    /// About holding an object while it is read and then written.
    indirect case lock(LockMessage)
    /// About a transaction over several objects.
    indirect case transaction(TransactionID, TransactionMessage)
    /// What the sender's clocks show: the first message of a connection, and again from time to time.
    /// `others` are the clocks of other members, since `FormatVersion.safeguards`.
    case clocks(wall: WallTime, hybrid: HybridTime, others: [ClockReading] = [])
    /// A request for the receiver's clocks, or its answer. Requires `FormatVersion.openPromises`.
    indirect case clockProbe(tag: UInt64, ClockProbe)
    /// About collecting what is left of deleted objects.
    indirect case tombstones(TombstoneMessage)
    /// About regions and the change feed.
    indirect case region(RegionMessage)
    /// Gossip and probes.
    case membership(MembershipMessage)
    /// Keep this canonical record for `target`, which cannot be reached, and say when it is durable; answered by `replicated`.
    case hint(tag: UInt64, target: NodeID, name: ObjectName, record: ByteBuffer)
    /// Read what is kept of an object for `target`; answered by `fetched`.
    case fetchHint(tag: UInt64, target: NodeID, name: ObjectName, whole: Bool)
    /// A question of an exchange about one partition; `step` counts the questions of the exchange.
    indirect case exchange(tag: UInt64, step: UInt32, partition: UInt32, ExchangeQuestion)
    /// The answer to the question number `step`.
    indirect case exchanged(tag: UInt64, step: UInt32, ExchangeAnswer)
    /// About a repair that an operator asked for.
    indirect case repair(RepairMessage)
    /// What do you know about this object? Answered by `inspected`.
    case inspect(tag: UInt64, name: ObjectName)
    /// The answer to `inspect`.
    indirect case inspected(tag: UInt64, Inspection)
    /// What buckets do differently.
    case buckets(BucketMessage)
    /// The `strict-redis` setting, and which buckets are strict.
    indirect case strictness(StrictnessMessage)
    /// Who may do what.
    indirect case access(AccessMessage)
    /// A client has published this; for the receiver's own subscribers.
    case published(channel: ByteBuffer, message: ByteBuffer)
    /// Who owns ranges, and how a change of that goes.
    indirect case ring(RingMessage)
    /// Which objects do you hold? Answered by `listed`.
    indirect case list(tag: UInt64, ListQuestion)
    /// The answer to `list`.
    indirect case listed(tag: UInt64, ListAnswer)
    /// About an attempt at a consistent cut, which its coordinator has numbered.
    indirect case cut(attempt: UInt64, CutMessage)
    /// A question that has a `tracedTag`, asked on behalf of a request that somebody traces; never one inside another.
    indirect case traced(TraceContext, PeerMessage)

    /// A message with this many bytes of records or values is *long*. It travels over a connection of its own, so it may
    /// overtake earlier messages (docs/internals/wire.md#long-frames).
    package static let longBytes = 4 << 20

    /// The tag of a question that a trace may follow to other nodes: those that puts, gets and their forwards ask.
    package var tracedTag: UInt64? {
        switch self {
        case .replicate(let tag, _, _, _, _), .fetch(let tag, _, _), .forward(let tag, _, _), .hint(let tag, _, _, _),
            .fetchHint(let tag, _, _, _), .fetchTail(let tag, _, _):
            tag
        default: nil
        }
    }
}

/// What a node asks of an owner of an object that it reads and then writes as one step.
package enum LockMessage: Hashable, Sendable {
    /// Hold the object for the sender, for at most so long: answered by `waits`, `granted` or `refused`.
    case acquire(tag: UInt64, milliseconds: UInt32, name: ObjectName)
    /// The same if the object is free, answered by `fetched` with the digest. Otherwise by `refused`, or by `waits` without a place in line.
    case acquireAndRead(tag: UInt64, milliseconds: UInt32, name: ObjectName)
    /// The sender needs it no longer; not answered.
    case release(tag: UInt64, name: ObjectName)
    /// Somebody else holds the object: `granted` comes later.
    case waits(tag: UInt64)
    /// The object is held for the one who asked.
    case granted(tag: UInt64)
    /// This node cannot hold anything now.
    case refused(tag: UInt64)
    /// Go on holding the object for the sender. `round` counts its renewals. Not answered where the claim has ended.
    case renew(tag: UInt64, round: UInt32, name: ObjectName)
    /// The object has been held without a break, and is held for another lease.
    case renewed(tag: UInt64, round: UInt32)
    /// Read a strict key under its lock, and promise a ballot. Answered by `fetched` or `outbid`, or as `acquireAndRead` is.
    case promise(PromiseRequest)
    /// The ballot was too low; `counter` is the sender's ballot counter. With tag 0, the message only reports the counter.
    case outbid(tag: UInt64, counter: UInt64)
    /// The same as `release`, from a holder that has no undecided proposal. It ends the promise too.
    case withdraw(tag: UInt64, name: ObjectName)
    /// To a node that fills a partition: every new ballot must have a higher number than this. Not answered.
    case floor(UInt64)
}

/// A locked read of a strict key, which is the prepare phase of its next write.
package struct PromiseRequest: Hashable, Sendable {
    /// The lock under which the key is read.
    package enum Grant: Hashable, Sendable {
        /// The sender holds the lock under this number.
        case held(UInt64)
        /// The owner grants the lock under the request's tag if it is free, for at most this long.
        case wanted(milliseconds: UInt32)
    }

    /// How much of the record the sender wants.
    package enum Depth: Hashable, Sendable {
        case digest
        case record
        /// The record, but of a journal only the entries after the mark.
        case tail(after: JournalMark)
    }

    /// The sender's number for the request.
    package let tag: UInt64
    /// The key.
    package let name: ObjectName
    /// The ballot to promise.
    package var ballot: WriteBallot
    /// The lock.
    package let grant: Grant
    /// What the answer contains.
    package let depth: Depth
    /// Whether the promise outlives the lock. A transaction needs no such promise, because it commits only under its locks.
    package var isFirm: Bool

    /// Joins the parts.
    package init(tag: UInt64, name: ObjectName, ballot: WriteBallot, grant: Grant, depth: Depth, isFirm: Bool) {
        self.tag = tag
        self.name = name
        self.ballot = ballot
        self.grant = grant
        self.depth = depth
        self.isFirm = isFirm
    }
}

/// The first frame of every connection, from the side that dialled.
package struct Hello: Hashable, Sendable {
    /// Who is speaking.
    package enum Role: Hashable, Sendable {
        /// A client; any name, for logs.
        case client(name: String)
        /// A node of the same cluster, with the settings that must agree.
        case peer(node: NodeID, address: PeerAddress, partitionCount: UInt32, replicas: UInt8)
        /// A node of another region, which says more in a `LinkHello`.
        case region
    }

    /// The newest protocol version the speaker knows; the answer names the one used.
    package var protocolVersion: UInt16
    /// The cluster meant; a client may leave it empty to accept any.
    package var cluster: String
    /// Who is speaking.
    package var role: Role

    /// Joins the parts.
    package init(protocolVersion: UInt16, cluster: String, role: Role) {
        self.protocolVersion = protocolVersion
        self.cluster = cluster
        self.role = role
    }
}

/// The answer to `Hello`; a refusal is followed by the end of the connection.
package enum HelloReply: Hashable, Sendable {
    /// The connection is open.
    case welcome(protocolVersion: UInt16, cluster: String, node: NodeID)
    /// The same from a node with a region, to a peer that speaks `FormatVersion.regions`. One of another region closes it.
    case welcomeInRegion(protocolVersion: UInt16, cluster: String, node: NodeID, region: String)
    /// The same with the fields that `FormatVersion.clusterIdentity` added.
    case welcomeWithID(Welcome)
    /// It is not; the reason is for people and names what differs.
    case refused(reason: String)
}
