package import GyreBase
package import GyreCausality
package import GyreMembership
package import NIOCore

/// One member as a node sees it.
package struct MemberView: Hashable, Sendable {
    /// The member's record, liveness included.
    package var record: MemberRecord
    /// Slots of the ring the member owns: one a partition and replica.
    package var ownedSlots: UInt64

    /// Joins the two.
    package init(record: MemberRecord, ownedSlots: UInt64) {
        self.record = record
        self.ownedSlots = ownedSlots
    }
}

/// What `status` answers: the cluster in the eyes of one node.
package struct StatusReport: Hashable, Sendable {
    /// The answering node.
    package var me: NodeID
    /// The cluster's name.
    package var cluster: String
    /// All members, by node.
    package var members: [MemberView]
    /// Partitions of the ring, Q.
    package var partitionCount: UInt32
    /// Replicas of a key, N.
    package var replicas: UInt8
    /// Counts the changes of the ring this node has seen.
    package var ringEpoch: UInt64
    /// The stable hash of the placement; equal on all nodes that agree.
    package var ringHash: UInt64
    /// Objects the answering node holds.
    package var keys: UInt64
    /// Bytes on the answering node's disk.
    package var diskBytes: UInt64
    /// What the answering node keeps for others.
    package var hints: [Backlog]
    /// Operational counters of the answering node, by name, sorted.
    package var counters: [Counter]

    /// The cluster ID of the answering node; nil if it has none.
    package var clusterID: ClusterID? {
        self.counters.first { $0.name.hasPrefix(Self.clusterIDPrefix) }
            .flatMap { ClusterID(hexadecimal: $0.name.dropFirst(Self.clusterIDPrefix.count)) }
    }

    /// Whether `keys`, `diskBytes` and `hints` are known.
    package var hasDiskFigures: Bool { !self.counters.contains { $0.name == Self.figuresMissing } }

    /// Followed by the cluster ID, a counter that is 1. The ID is in the name because counters become JSON numbers, which many
    /// readers cannot hold at 64 bits.
    package static let clusterIDPrefix = "cluster_id_"
    /// The counter that is 1 while another process shows itself under the answering node's identity, and for a minute after.
    package static let identityInUse = "identity_in_use_elsewhere"
    /// The counters that say how far the node's clock is ahead of the others', or behind, in milliseconds.
    package static let clockAhead = "clock_ahead_ms"
    /// See `clockAhead`.
    package static let clockBehind = "clock_behind_ms"
    /// The counter that is 1 while no majority of the members' clocks has confirmed the node's time.
    package static let clockUnconfirmed = "clock_unconfirmed"
    /// The counter that says how far the reachable clocks are apart, in milliseconds, while the node refuses requests for that reason.
    package static let clockDispute = "clock_dispute_ms"
    /// Followed by a NodeID, the counter of partitions in which that member has missed writes that no hint covers.
    package static let missedPartitions = "missed_partitions_"
    /// The counter that says what the cluster's clocks show, in milliseconds since 1970: what values are dated and live by.
    package static let clusterClock = "cluster_clock_ms"
    /// The counter that is present if the node belongs to a region.
    package static let hasRegion = "has_region"
    /// The counters of what is left on the disk of the answering node, and of its size.
    package static let diskFree = "disk_free_bytes"
    /// See `diskFree`.
    package static let diskSize = "disk_size_bytes"
    /// The counter that is not 0 where others than this machine can reach the node: 1 without encryption, 2 without users, 3 without both.
    package static let openToOthers = "open_to_others"
    /// The counter that says when the node's certificate ends, in milliseconds since 1970.
    package static let certificateEnd = "certificate_expires_ms"
    /// The counter that says when it or one of its CAs should have been renewed, in the same way.
    package static let certificateDue = "certificate_renewal_due_ms"
    /// The counter that says when that CA ends, if it is one.
    package static let authorityEnd = "certificate_authority_expires_ms"
    /// The counter that says how often renewed files of a certificate could not be used.
    package static let certificateFailures = "certificate_renewals_failed"
    /// With a NodeID behind it, the counter that says for how many milliseconds the node has held that member dead.
    package static let deadMilliseconds = "dead_milliseconds_"
    /// The counter that is 1 if a degraded node answered without its disk. `keys`, `diskBytes` and `hints` are then unknown.
    package static let figuresMissing = "disk_figures_missing"
    /// The counter that is 1 if the node has found a damaged file in its store.
    package static let storeDamaged = "store_damaged"
    /// The counter that is 1 while the node is degraded and directs its clients to other nodes.
    package static let shedsClients = "sheds_clients"
    /// The counter of the nodes that the default read and write quorums require.
    package static let quorumNodes = "quorum_nodes"
    /// The counter of partitions in which the node reaches no majority of the owners. It is absent without strict buckets.
    package static let partitionsWithoutMajority = "partitions_without_majority"
    /// The counter of entries in the longest context that the node has recently written. It is absent below 512.
    package static let longContextEntries = "long_context_entries"
    /// The token of that context's key. The status is also shown to users who may not see the names of keys.
    package static let longContextToken = "long_context_token"
    /// The counter that is 1 while the answering node knows of a change of the ring that is not over.
    package static let ringChanging = "ring_changing"
    /// The counter of transactions that are prepared at the answering node and not decided.
    package static let transactionsOpen = "transactions_open"
    /// With a transaction, `_` and a NodeID behind it, the counter that says for how many milliseconds the transaction has waited for that decider.
    package static let transactionWaits = "transaction_waits_"
    /// The counter that is 1 while transactions are not atomic because of a member's program or disk format.
    package static let transactionsOff = "transactions_off"

    /// Hints kept for one node.
    package struct Backlog: Hashable, Sendable {
        /// Whom they are for.
        package var target: NodeID
        /// How many.
        package var count: UInt64
        /// Bytes of keys and records.
        package var bytes: UInt64
        /// How long ago the first of them was kept, in milliseconds: no write that the target lacks is older.
        package var ageMilliseconds: UInt64

        /// Joins the parts.
        package init(target: NodeID, count: UInt64, bytes: UInt64, ageMilliseconds: UInt64) {
            self.target = target
            self.count = count
            self.bytes = bytes
            self.ageMilliseconds = ageMilliseconds
        }
    }

    /// A named counter.
    package struct Counter: Hashable, Sendable {
        /// Lower-case words joined by underscores.
        package var name: String
        /// The count since the start.
        package var value: UInt64

        /// Joins the two.
        package init(name: String, value: UInt64) {
            self.name = name
            self.value = value
        }
    }

    /// Joins the parts.
    package init(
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

/// What `locate` answers.
package struct LocationReport: Hashable, Sendable {
    /// The key's token.
    package var token: Token
    /// The partition it lies in.
    package var partition: UInt32
    /// The primaries, in preference order.
    package var owners: [NodeID]

    /// Joins the parts.
    package init(token: Token, partition: UInt32, owners: [NodeID]) {
        self.token = token
        self.partition = partition
        self.owners = owners
    }
}

/// Anything a node can answer a client.
package enum ClientResponse: Hashable, Sendable {
    /// A put or delete is durable on `acks` distinct nodes, at least `needed`.
    case stored(context: VersionVector, acks: UInt8, needed: UInt8)
    /// Canonical `Siblings` bytes with at least one version that has not expired.
    case found(record: ByteBuffer)
    /// No live sibling; the context covers what was deleted.
    case notFound(context: VersionVector)
    /// The answer to `status`.
    indirect case status(StatusReport)
    /// The answer to `locate`.
    indirect case location(LocationReport)
    /// The answer to `explain`.
    indirect case explained(ExplainReport)
    /// The answer to `repair` and `repairCounts`; `isOver` when nothing of it goes on any more. `silent` are nodes that take part and
    /// cannot be reached.
    indirect case repairing(RepairCounts, isOver: Bool, silent: [NodeID])
    /// The answer to `bucketList`, `bucketShow` (one bucket) and `bucketSet` (the one bucket, as it is durable now).
    indirect case buckets(BucketReport)
    /// The answer to `ring`.
    indirect case ring(RingReport)
    /// The answer to `list`.
    indirect case listed(ListedNames)
    /// The answer to `compare`.
    indirect case compared(ExchangeAnswer)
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
    /// It did not succeed.
    case failed(Failure)
}

extension ClientResponse {
    /// Whether a put that appends to a journal has done nothing, where one of the whole value could succeed.
    package var refusesAppending: Bool {
        switch self {
        case .failed(.unavailable), .failed(.clocksDisagree): true
        case .failed(let failure): failure.isRetryableConflict
        default: false
        }
    }
}
