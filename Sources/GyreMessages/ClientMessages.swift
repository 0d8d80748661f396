public import GyreBase
public import GyreCausality
public import GyreMembership
public import NIOCore

/// One member as a node sees it.
public struct MemberView: Hashable, Sendable {
    /// The member's record, liveness included.
    public var record: MemberRecord
    /// The number of partition replicas that the member owns.
    public var ownedSlots: UInt64

    public init(record: MemberRecord, ownedSlots: UInt64) {
        self.record = record
        self.ownedSlots = ownedSlots
    }
}

/// The response to `status`: the state of the cluster as one node sees it.
public struct NodeStatus: Hashable, Sendable {
    /// The answering node.
    public var me: NodeID
    /// The cluster's name.
    public var cluster: String
    /// All members, sorted by node.
    public var members: [MemberView]
    /// Partitions of the ring, Q.
    public var partitionCount: UInt32
    /// Replicas of a key, N.
    public var replicas: UInt8
    /// Counts the changes of the ring this node has seen.
    public var ringEpoch: UInt64
    /// The stable hash of the placement; equal on all nodes that agree.
    public var ringHash: UInt64
    /// The number of objects that the answering node stores.
    public var keys: UInt64
    /// Bytes on the answering node's disk.
    public var diskBytes: UInt64
    /// The hints that the answering node stores for other nodes.
    public var hints: [Backlog]
    /// The operational counters of the answering node, sorted by name.
    public var counters: [Counter]

    /// The cluster ID of the answering node; nil if it has none.
    public var clusterID: ClusterID? {
        self.counters.first { $0.name.hasPrefix(Self.clusterIDPrefix) }
            .flatMap { ClusterID(hexadecimal: $0.name.dropFirst(Self.clusterIDPrefix.count)) }
    }

    /// Whether `keys`, `diskBytes` and `hints` are known.
    public var hasDiskFigures: Bool { !self.counters.contains { $0.name == Self.figuresMissing } }

    /// The prefix of a counter whose name ends with the cluster ID and whose value is 1. The ID is not the counter's
    /// value, because counters become JSON numbers, and many JSON parsers round 64-bit integers.
    public static let clusterIDPrefix = "cluster_id_"
    /// The counter that is 1 while another process uses the answering node's identity, and for one minute afterwards.
    public static let identityInUse = "identity_in_use_elsewhere"
    /// The counter of milliseconds by which the node's clock is ahead of the other clocks.
    public static let clockAhead = "clock_ahead_ms"
    /// The counter of milliseconds by which the node's clock is behind the other clocks.
    public static let clockBehind = "clock_behind_ms"
    /// The counter that is 1 while no majority of the members' clocks has confirmed the node's time.
    public static let clockUnconfirmed = "clock_unconfirmed"
    /// The counter that holds the difference between the clocks of the reachable nodes, in milliseconds. It is reported
    /// while the node refuses requests because of that difference.
    public static let clockDispute = "clock_dispute_ms"
    /// The prefix of a counter whose name ends with a node ID. It counts the partitions in which that node has missed
    /// writes that no hint covers.
    public static let missedPartitions = "missed_partitions_"
    /// The counter that holds the cluster time in milliseconds since 1970. Timestamps and expiry are based on this
    /// time.
    public static let clusterClock = "cluster_clock_ms"
    /// The counter that is present if the node belongs to a region.
    public static let hasRegion = "has_region"
    /// The counter of free bytes on the answering node's disk.
    public static let diskFree = "disk_free_bytes"
    /// The counter that holds the size of the answering node's disk in bytes.
    public static let diskSize = "disk_size_bytes"
    /// The counter that is nonzero if other machines can reach an unprotected node: 1 for no encryption, 2 for no
    /// authentication, 3 for neither.
    public static let openToOthers = "open_to_others"
    /// The counter that is present if the Redis user `default` exists while authentication is off.
    public static let defaultUserIgnored = "default_user_ignored"
    /// The counter that holds the expiry time of the node's certificate, in milliseconds since 1970.
    public static let certificateEnd = "certificate_expires_ms"
    /// The counter that holds when the certificate or one of its CAs was due for renewal, in milliseconds since 1970.
    public static let certificateDue = "certificate_renewal_due_ms"
    /// The counter that holds the expiry time of a CA, if it is the CA that is due for renewal.
    public static let authorityEnd = "certificate_authority_expires_ms"
    /// The counter of failed attempts to load renewed certificate files.
    public static let certificateFailures = "certificate_renewals_failed"
    /// The prefix of a counter whose name ends with a node ID. It holds how many milliseconds that node has been
    /// considered dead.
    public static let deadMilliseconds = "dead_milliseconds_"
    /// The counter that is 1 if a degraded node answered without reading its disk. `keys`, `diskBytes` and `hints` are
    /// then unknown.
    public static let figuresMissing = "disk_figures_missing"
    /// The counter that is 1 if the node has found a damaged file in its store.
    public static let storeDamaged = "store_damaged"
    /// The counter of Merkle leaves from which the node's store may have lost records. This and the next four counters
    /// are omitted if they are 0.
    public static let gapLeaves = "gap_leaves"
    /// The counter of keys whose records are corrupt and have not been healed.
    public static let corruptKeys = "corrupt_keys"
    /// The counter that is 1 while the node searches its store for the records of a lost file.
    public static let storeVerifying = "store_verifying"
    /// The counter that is 1 if an attempt to recover lost records from the other owners has failed.
    public static let healingBlocked = "healing_blocked"
    /// The counter that is 1 if the node has kept a store that is an outdated copy.
    public static let storeOutdated = "store_outdated"
    /// The counter that is 1 while the node is degraded and directs its clients to other nodes.
    public static let shedsClients = "sheds_clients"
    /// The counter that holds the number of nodes that the default read and write quorums require.
    public static let quorumNodes = "quorum_nodes"
    /// The counter of partitions for which the node cannot reach a majority of the owners. It is absent if no bucket is
    /// strict.
    public static let partitionsWithoutMajority = "partitions_without_majority"
    /// The counter that holds the number of entries in the longest causal context that the node has recently written.
    /// It is omitted if that number is below 512.
    public static let longContextEntries = "long_context_entries"
    /// The counter that holds the token of the key with that longest context. Only `DamageReport` names the key,
    /// because not every user who sees the status may see key names.
    public static let longContextToken = "long_context_token"
    /// The counter that is 1 while the answering node knows of a ring change in progress.
    public static let ringChanging = "ring_changing"
    /// The counter of transactions that are prepared at the answering node and not decided.
    public static let transactionsOpen = "transactions_open"
    /// The prefix of a counter whose name ends with a transaction ID, `_` and a node ID. It holds how many milliseconds
    /// the transaction has waited for that node, which is one of its `Parties.deciders`.
    public static let transactionWaits = "transaction_waits_"

    /// The hints that are stored for one node.
    public struct Backlog: Hashable, Sendable {
        /// The node that the hints are for.
        public var target: NodeID
        public var count: UInt64
        /// Bytes of keys and records.
        public var bytes: UInt64
        /// The age of the oldest hint in milliseconds. It shows how far the target lags on hinted writes.
        public var ageMilliseconds: UInt64

        public init(target: NodeID, count: UInt64, bytes: UInt64, ageMilliseconds: UInt64) {
            self.target = target
            self.count = count
            self.bytes = bytes
            self.ageMilliseconds = ageMilliseconds
        }
    }

    /// A named counter.
    public struct Counter: Hashable, Sendable {
        /// Lower-case words joined by underscores.
        public var name: String
        /// The current value. Counts of events start at zero when the node starts.
        public var value: UInt64

        public init(name: String, value: UInt64) {
            self.name = name
            self.value = value
        }
    }

    public init(
        me: NodeID, cluster: String, members: [MemberView], partitionCount: UInt32, replicas: UInt8,
        ringEpoch: UInt64, ringHash: UInt64, keys: UInt64, diskBytes: UInt64, hints: [Backlog] = [],
        counters: [Counter]
    ) {
        self.hints = hints
        self.me = me
        self.cluster = cluster
        self.members = members
        self.partitionCount = partitionCount
        self.replicas = replicas
        self.ringEpoch = ringEpoch
        self.ringHash = ringHash
        self.keys = keys
        self.diskBytes = diskBytes
        self.counters = counters
    }
}

/// The response to `locate`.
public struct LocationReport: Hashable, Sendable {
    /// The key's token.
    public var token: Token
    /// The partition that contains the token.
    public var partition: UInt32
    /// The primaries, in preference order.
    public var owners: [NodeID]

    public init(token: Token, partition: UInt32, owners: [NodeID]) {
        self.token = token
        self.partition = partition
        self.owners = owners
    }
}

/// A node's response to a client request.
public enum ClientResponse: Hashable, Sendable {
    /// A put or delete is durable on `acks` distinct nodes, at least `needed`.
    case stored(context: VersionVector, acks: UInt8, needed: UInt8)
    /// The key has a value. `record` is an encoded `Siblings` with at least one version that has not expired.
    case found(record: ByteBuffer)
    /// The key has no live value. The context covers the deleted versions.
    case notFound(context: VersionVector)
    /// The answer to `status`.
    indirect case status(NodeStatus)
    /// The answer to `locate`.
    indirect case location(LocationReport)
    /// The answer to `explain`.
    indirect case explained(ExplainReport)
    /// The answer to `repair` and `repairCounts`. `isOver` is true if the repair has ended. `silent` lists the
    /// participating nodes that cannot be reached.
    indirect case repairing(RepairCounts, isOver: Bool, silent: [NodeID])
    /// The answer to `bucketList`, `bucketShow` and `bucketSet`. After `bucketSet`, it shows the bucket as stored on
    /// disk.
    indirect case buckets(BucketReport)
    /// The answer to `ring`.
    indirect case ring(RingReport)
    /// The answer to `list`.
    indirect case listed(ListedNames)
    /// The answer to `cut`.
    indirect case cut(CutResponse)
    /// The answer to `moment`.
    indirect case moment(Moment)
    /// The answer to `clear`.
    case cleared(ClearedKeys)
    /// The answer to `access`.
    indirect case access(AccessReport)
    /// The answer to `inquire`, as JSON.
    indirect case inquired(ByteBuffer)
    /// The answer to `operate`.
    indirect case operated(KeyOutcome)
    /// The request failed.
    case failed(Failure)
}

extension ClientResponse {
    /// Whether this response rejects an append to a journal in a way that lets the caller fall back to a put of the
    /// whole value. The append had no effect.
    public var refusesAppending: Bool {
        switch self {
        case .failed(.unavailable), .failed(.clocksDisagree): true
        case .failed(let failure): failure.isRetryableConflict
        default: false
        }
    }
}
