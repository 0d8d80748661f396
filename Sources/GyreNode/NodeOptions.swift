public import GyreBase
public import GyreCausality
public import GyreMembership
public import GyreMessages

/// An invalid node setting. The message names the value and the limit.
public enum NodeOptionsError: Error, Equatable, Sendable, CustomStringConvertible {
    /// A setting is outside its range.
    case outOfRange(setting: StaticString, value: Int, least: Int, most: Int)

    /// The setting, its range and the rejected value.
    public var description: String {
        switch self {
        case .outOfRange(let setting, let value, let least, let most):
            "\(setting) must be between \(least) and \(most), not \(value)"
        }
    }

    public static func == (a: Self, b: Self) -> Bool {
        switch (a, b) {
        case (.outOfRange(let s, let v, let l, let m), .outOfRange(let t, let w, let k, let n)):
            s.description == t.description && v == w && l == k && m == n
        }
    }
}

/// The settings of a node, including the limits that the core enforces.
public struct NodeOptions: Sendable {
    /// N, R and W.
    public var quorum: Quorum
    /// The cluster's name, 1 to 64 bytes.
    public var cluster: String
    /// The number of partitions (Q in the Dynamo paper). It must be a power of two.
    public var partitionCount = 1_024
    /// The largest value that a client may put. Older disk formats have a lower limit.
    public var valueBytesMax = 32 << 20
    /// A collection larger than this is stored as a journal.
    public var wholeBytesMax = 2 << 10
    /// The limits of collections in strict buckets without linked regions.
    public var strictCollectionLimits = CollectionLimits.large
    /// The maximum number of client and peer operations in flight. Further ones are refused as overloaded.
    public var inFlightMax = 16_384
    /// The limit on bytes waiting for the disk, so that a stalled disk cannot exhaust memory. It applies separately to
    /// records from other coordinators and to local puts that have timed out. Further writes are refused as overloaded.
    public var recordBytesMax = 256 << 20
    /// The memory for the rows and the gets of all queries. One row is always allowed, whatever its size.
    public var queryBytesMax = 64 << 20
    /// The longest timeout that a request may specify.
    public var timeoutMost = TimeSpan.seconds(60)
    /// A coordinated request that takes at least this long is reported in an event. Nil disables the reports.
    public var slowThreshold: TimeSpan?
    /// How often the shell should send `NodeInput.tick`.
    public var tickInterval = TimeSpan.milliseconds(10)
    /// How often the membership protocol runs its timers.
    public var membershipTickInterval = TimeSpan.milliseconds(50)
    /// The number of dot counters that are reserved on disk at a time.
    public var leaseBlock: UInt64 = 1 << 17
    /// The minimum time before a slow read is hedged, that is, sent to an additional replica.
    public var hedgeDelayLeast = TimeSpan.milliseconds(10)
    /// How long a member must be dead before a node that is waiting to join replaces it. Nil disables automatic
    /// replacement.
    public var replaceAfter: TimeSpan? = .seconds(600)
    /// The number of finished writes remembered for deduplication. Writes that ended within twice `resendMost` are
    /// remembered even above this limit.
    public var requestLogMax = 16_384
    /// How long a finished write is remembered.
    public var requestLogAge = TimeSpan.seconds(10)
    /// The longest delay before a forwarded write is resent. A forwarded request is resent once, after half its
    /// timeout, but a write must be resent while its coordinator still recognizes it as a duplicate.
    public var resendMost = TimeSpan.milliseconds(500)
    /// How long a node may write an object after reading it under a lock.
    public var lockLease = TimeSpan.milliseconds(1_500)
    /// How long a restarted node waits before it grants locks. This exceeds the lock lease of every software version,
    /// so that earlier lock holders can finish their writes.
    public var lockFarewell = TimeSpan.milliseconds(2_200)
    /// The maximum number of corrupt records that are healed (rewritten from other replicas) concurrently.
    public var healsMax = 64
    /// How long an attempt to heal a corrupt record waits for all other replicas.
    public var healTimeout = TimeSpan.seconds(2)
    /// Whether fallback nodes replace unreachable owners (sloppy quorum, Dynamo §4.6).
    public var isSloppy = true
    /// Whether a client's write below a majority is refused in a strict bucket. The simulator turns this off to stand for
    /// a node that has not learned yet that the bucket is strict.
    public var refusesWeakWrites = true
    /// The `--strict-redis` option; nil if it is not set. It applies only until the cluster has stored a choice.
    public var isRedisStrict: Bool?
    /// The maximum number of writes that still wait for replicas after their client was answered. Above it, a write
    /// stops waiting and stores hints for those replicas.
    public var answeredMax = 4_096
    /// The maximum total size of the records of answered writes that still wait for replicas.
    public var answeredBytesMax = 64 << 20
    /// How long a write waits for the other replicas if its client timed out before the local disk had stored it.
    public var lateWriteTimeout = TimeSpan.seconds(1)
    /// The speed of exchanges, ring changes and hint delivery, as a percentage of their configured rates. It must be
    /// within `paces`.
    public internal(set) var pace = 100
    /// Whether this node keeps its cluster from adopting a newer format, so that a rollback stays possible.
    public var holdsFormat = false
    /// How hints are delivered.
    public var handoff = HandoffOptions()
    /// The settings of the Merkle trees.
    public var trees = TreeOptions()
    /// How partitions are compared with other owners.
    public var exchange = ExchangeOptions()
    /// How often the node gossips the hashes of the bucket table and the user table to a random peer.
    public var spreadInterval = TimeSpan.seconds(10)
    /// The minimum access mode that this node enforces, regardless of the cluster's mode.
    public var leastAccess = AccessMode.off
    /// Whether users may authenticate with a certificate. If so, a user can log in without having a secret.
    public var takesCertificates = false
    /// The settings for the garbage collection of deleted and expired objects.
    public var deletion = DeletionOptions()
    /// The settings of the region and the change log.
    public var regions = RegionOptions()
    /// How the ring is changed.
    public var ringChange = RingChangeOptions()
    /// How members find each other and notice failures.
    public var membership = MembershipOptions()
    /// Whether the only seed is a DNS name that may stand for several nodes. More than N/2 nodes must then found the
    /// cluster.
    public var hasSharedSeedName = false

    /// Creates options with default values for all other settings.
    public init(quorum: Quorum, cluster: String) {
        self.quorum = quorum
        self.cluster = cluster
    }

    /// Checks that the settings are within their ranges.
    public func validate() throws(NodeOptionsError) {
        try Self.check("value bytes", self.valueBytesMax, 1, 64 << 20)
        try Self.check("in flight", self.inFlightMax, 16, 1 << 20)
        try Self.check("request log", self.requestLogMax, 1, 1 << 20)
        try Self.check("lease block", Int(clamping: self.leaseBlock), 16, 1 << 32)
        try Self.check("cluster name bytes", self.cluster.utf8.count, 1, 64)
    }

    private static func check(
        _ setting: StaticString, _ value: Int, _ least: Int, _ most: Int
    ) throws(NodeOptionsError) {
        if value < least || value > most {
            throw .outOfRange(setting: setting, value: value, least: least, most: most)
        }
    }
}

/// Event counts since the node started. Status and metrics read them.
public struct NodeCounters: Sendable, Equatable {
    /// Puts and deletes coordinated here that were stored.
    public var writesStored: UInt64 = 0
    /// Puts and deletes coordinated here that fewer than W replicas acknowledged.
    public var writesUnknown: UInt64 = 0
    /// Gets coordinated here that were answered.
    public var readsAnswered: UInt64 = 0
    /// Operations refused because too few replicas could be reached.
    public var unavailable: UInt64 = 0
    /// Writes from local clients and copies from other nodes that were refused because a disk was full.
    public var diskFull: UInt64 = 0
    /// Operations refused because a limit was reached.
    public var overloaded: UInt64 = 0
    /// Operations that ran out of time.
    public var timeouts: UInt64 = 0
    /// Locked writes made while most owners of the key were considered dead, so that the lock may not have been
    /// exclusive.
    public var lockedByFew: UInt64 = 0
    /// Operations forwarded to an owner.
    public var forwards: UInt64 = 0
    /// Records sent to stale replicas after a get.
    public var readRepairs: UInt64 = 0
    /// Extra replicas asked because one was slow.
    public var hedges: UInt64 = 0
    /// Forwarded reads that were also sent to a second owner.
    public var forwardHedges: UInt64 = 0
    /// How often a peer was found to be slow.
    public var slowPeersFound: UInt64 = 0
    /// Repeated writes that were answered from the request log.
    public var deduplicated: UInt64 = 0
    /// Corrupt records found on the local disk.
    public var corruptRecords: UInt64 = 0
    /// Corrupt records rewritten from other replicas.
    public var healed: UInt64 = 0
    /// Invalid messages received from peers.
    public var malformedMessages: UInt64 = 0
    /// Writes that this node made durable for other coordinators.
    public var replicaWrites: UInt64 = 0
    /// Reads that this node answered for other coordinators.
    public var replicaReads: UInt64 = 0
    /// Fallbacks asked to replace an owner that failed during a write.
    public var fallbacks: UInt64 = 0
    /// Hints made durable here.
    public var hintsKept: UInt64 = 0
    /// Hints refused because the size limit for stored hints was reached.
    public var hintsRefused: UInt64 = 0
    /// Merkle leaves that were found to be wrong and were rebuilt.
    public var leavesCorrected: UInt64 = 0
    /// Merkle tree checkpoints that could not be read.
    public var checkpointsRefused: UInt64 = 0
    /// Objects read by scans of the store.
    public var objectsScanned: UInt64 = 0
    /// Objects whose expired versions were removed.
    public var versionsCollected: UInt64 = 0
    /// Tombstones that were garbage-collected on this node.
    public var tombstonesCollected: UInt64 = 0
    /// Exchanges led by this node that completed.
    public var exchangesDone: UInt64 = 0
    /// Completed exchanges that found no differences.
    public var exchangesInSync: UInt64 = 0
    /// Exchanges led by this node that failed.
    public var exchangesFailed: UInt64 = 0
    /// Bytes sent and received in exchanges led by this node.
    public var exchangeBytes: UInt64 = 0
    /// Objects repaired by exchanges that this node led.
    public var keysRepaired: UInt64 = 0
    /// Objects removed from this node after their new owners had stored them.
    public var objectsRemoved: UInt64 = 0
    /// Hints that were stored by their owner and then removed from this node.
    public var hintsDelivered: UInt64 = 0
    /// Transactions coordinated here that were committed.
    public var transactionsCommitted: UInt64 = 0
    /// Transactions whose outcome this node has decided in a recovery.
    public var transactionsRecovered: UInt64 = 0
    /// Transactions that ran key by key.
    public var transactionsNotAtomic: UInt64 = 0
    /// Open transactions that plain reads and writes have stopped waiting for.
    public var transactionsBypassed: UInt64 = 0
    /// Batches of `SET`s of strict keys that had to lock their key before the write.
    public var strictLockedSets: UInt64 = 0
    /// Gets of strict keys that took the lock, because the owners differed or were changing.
    public var strictLockedReads: UInt64 = 0
    /// Records of strict keys that were stored again before a locked read returned them, because the owners differed.
    public var strictConfirmations: UInt64 = 0
    /// Hints and repairs of strict keys that were checked with the other owners before they were stored.
    public var strictVerifications: UInt64 = 0

    public init() {}

    /// The name and value of each counter, in a fixed order.
    public var named: [(name: String, value: UInt64)] {
        [
            ("checkpoints_refused", self.checkpointsRefused), ("corrupt_records", self.corruptRecords),
            ("deduplicated", self.deduplicated), ("disk_full_refusals", self.diskFull),
            ("exchange_bytes", self.exchangeBytes),
            ("exchanges_done", self.exchangesDone), ("exchanges_failed", self.exchangesFailed),
            ("exchanges_in_sync", self.exchangesInSync),
            ("forward_hedges", self.forwardHedges),
            ("forwards", self.forwards), ("healed", self.healed), ("hedges", self.hedges),
            ("held_by_few", self.lockedByFew),
            ("hints_delivered", self.hintsDelivered), ("hints_kept", self.hintsKept),
            ("hints_refused", self.hintsRefused), ("keys_repaired", self.keysRepaired),
            ("leaves_corrected", self.leavesCorrected), ("objects_scanned", self.objectsScanned),
            ("malformed_messages", self.malformedMessages), ("objects_removed", self.objectsRemoved),
            ("overloaded", self.overloaded),
            ("read_repairs", self.readRepairs), ("reads_answered", self.readsAnswered),
            ("replica_reads", self.replicaReads), ("replica_writes", self.replicaWrites),
            ("slow_peers_found", self.slowPeersFound),
            ("stand_ins", self.fallbacks),
            ("strict_confirmations", self.strictConfirmations),
            ("strict_locked_reads", self.strictLockedReads),
            ("strict_locked_sets", self.strictLockedSets),
            ("strict_verifications", self.strictVerifications),
            ("timeouts", self.timeouts), ("tombstones_collected", self.tombstonesCollected),
            ("transactions_bypassed", self.transactionsBypassed),
            ("transactions_committed", self.transactionsCommitted),
            ("transactions_not_atomic", self.transactionsNotAtomic),
            ("transactions_recovered", self.transactionsRecovered),
            ("unavailable", self.unavailable),
            ("versions_collected", self.versionsCollected), ("writes_stored", self.writesStored),
            ("writes_unknown", self.writesUnknown),
        ]
    }
}
