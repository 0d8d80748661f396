package import GyreBase
package import GyreCausality
package import GyreMembership
package import NIOCore

/// One member as a node sees it.
package struct MemberView: Hashable, Sendable {
    /// The member's record, liveness included.
    package var record: MemberRecord
    /// The number of partition replicas that the member owns.
    package var ownedSlots: UInt64

    package init(record: MemberRecord, ownedSlots: UInt64) {
        self.record = record
        self.ownedSlots = ownedSlots
    }
}

/// The response to `status`: the state of the cluster as one node sees it.
package struct StatusReport: Hashable, Sendable {
    /// The answering node.
    package var me: NodeID
    /// The cluster's name.
    package var cluster: String
    /// All members, sorted by node.
    package var members: [MemberView]
    /// Partitions of the ring, Q.
    package var partitionCount: UInt32
    /// Replicas of a key, N.
    package var replicas: UInt8
    /// Counts the changes of the ring this node has seen.
    package var ringEpoch: UInt64
    /// The stable hash of the placement; equal on all nodes that agree.
    package var ringHash: UInt64
    /// The number of objects that the answering node stores.
    package var keys: UInt64
    /// Bytes on the answering node's disk.
    package var diskBytes: UInt64
    /// The hints that the answering node stores for other nodes.
    package var hints: [Backlog]
    /// The operational counters of the answering node, sorted by name.
    package var counters: [Counter]

    /// The cluster ID of the answering node; nil if it has none.
    package var clusterID: ClusterID? {
        self.counters.first { $0.name.hasPrefix(Self.clusterIDPrefix) }
            .flatMap { ClusterID(hexadecimal: $0.name.dropFirst(Self.clusterIDPrefix.count)) }
    }

    /// Whether `keys`, `diskBytes` and `hints` are known.
    package var hasDiskFigures: Bool { !self.counters.contains { $0.name == Self.figuresMissing } }

    /// The prefix of a counter whose name ends with the cluster ID and whose value is 1. The ID is not the counter's
    /// value, because counters become JSON numbers, and many JSON parsers round 64-bit integers.
    package static let clusterIDPrefix = "cluster_id_"
    /// The counter that is 1 while another process uses the answering node's identity, and for one minute afterwards.
    package static let identityInUse = "identity_in_use_elsewhere"
    /// The counter of milliseconds by which the node's clock is ahead of the other clocks.
    package static let clockAhead = "clock_ahead_ms"
    /// The counter of milliseconds by which the node's clock is behind the other clocks.
    package static let clockBehind = "clock_behind_ms"
    /// The counter that is 1 while no majority of the members' clocks has confirmed the node's time.
    package static let clockUnconfirmed = "clock_unconfirmed"
    /// The counter that holds the difference between the clocks of the reachable nodes, in milliseconds. It is reported
    /// while the node refuses requests because of that difference.
    package static let clockDispute = "clock_dispute_ms"
    /// The prefix of a counter whose name ends with a node ID. It counts the partitions in which that node has missed
    /// writes that no hint covers.
    package static let missedPartitions = "missed_partitions_"
    /// The counter that holds the cluster time in milliseconds since 1970. Timestamps and expiry are based on this
    /// time.
    package static let clusterClock = "cluster_clock_ms"
    /// The counter that is present if the node belongs to a region.
    package static let hasRegion = "has_region"
    /// The counter of free bytes on the answering node's disk.
    package static let diskFree = "disk_free_bytes"
    /// The counter that holds the size of the answering node's disk in bytes.
    package static let diskSize = "disk_size_bytes"
    /// The counter that is nonzero if other machines can reach an unprotected node: 1 for no encryption, 2 for no
    /// authentication, 3 for neither.
    package static let openToOthers = "open_to_others"
    /// The counter that is present if the Redis user `default` exists while authentication is off.
    package static let defaultUserIgnored = "default_user_ignored"
    /// The counter that holds the expiry time of the node's certificate, in milliseconds since 1970.
    package static let certificateEnd = "certificate_expires_ms"
    /// The counter that holds when the certificate or one of its CAs was due for renewal, in milliseconds since 1970.
    package static let certificateDue = "certificate_renewal_due_ms"
    /// The counter that holds the expiry time of a CA, if it is the CA that is due for renewal.
    package static let authorityEnd = "certificate_authority_expires_ms"
    /// The counter of failed attempts to load renewed certificate files.
    package static let certificateFailures = "certificate_renewals_failed"
    /// The prefix of a counter whose name ends with a node ID. It holds how many milliseconds that node has been
    /// considered dead.
    package static let deadMilliseconds = "dead_milliseconds_"
    /// The counter that is 1 if a degraded node answered without reading its disk. `keys`, `diskBytes` and `hints` are
    /// then unknown.
    package static let figuresMissing = "disk_figures_missing"
    /// The counter that is 1 if the node has found a damaged file in its store.
    package static let storeDamaged = "store_damaged"
    /// The counter of Merkle leaves from which the node's store may have lost records. This and the next four counters
    /// are omitted if they are 0.
    package static let gapLeaves = "gap_leaves"
    /// The counter of keys whose records are corrupt and have not been healed.
    package static let corruptKeys = "corrupt_keys"
    /// The counter that is 1 while the node searches its store for the records of a lost file.
    package static let storeVerifying = "store_verifying"
    /// The counter that is 1 if an attempt to recover lost records from the other owners has failed.
    package static let healingBlocked = "healing_blocked"
    /// The counter that is 1 if the node has kept a store that is an outdated copy.
    package static let storeOutdated = "store_outdated"
    /// The counter that is 1 while the node is degraded and directs its clients to other nodes.
    package static let shedsClients = "sheds_clients"
    /// The counter that holds the number of nodes that the default read and write quorums require.
    package static let quorumNodes = "quorum_nodes"
    /// The counter of partitions for which the node cannot reach a majority of the owners. It is absent if no bucket is
    /// strict.
    package static let partitionsWithoutMajority = "partitions_without_majority"
    /// The counter that holds the number of entries in the longest causal context that the node has recently written.
    /// It is omitted if that number is below 512.
    package static let longContextEntries = "long_context_entries"
    /// The counter that holds the token of the key with that longest context. Only `DamageReport` names the key,
    /// because not every user who sees the status may see key names.
    package static let longContextToken = "long_context_token"
    /// The counter that is 1 while the answering node knows of a ring change in progress.
    package static let ringChanging = "ring_changing"
    /// The counter of transactions that are prepared at the answering node and not decided.
    package static let transactionsOpen = "transactions_open"
    /// The prefix of a counter whose name ends with a transaction ID, `_` and a node ID. It holds how many milliseconds
    /// the transaction has waited for that node, which is one of its `Parties.deciders`.
    package static let transactionWaits = "transaction_waits_"

    /// The hints that are stored for one node.
    package struct Backlog: Hashable, Sendable {
        /// The node that the hints are for.
        package var target: NodeID
        package var count: UInt64
        /// Bytes of keys and records.
        package var bytes: UInt64
        /// The age of the oldest hint in milliseconds. It shows how far the target lags on hinted writes.
        package var ageMilliseconds: UInt64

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
        /// The current value. Counts of events start at zero when the node starts.
        package var value: UInt64

        package init(name: String, value: UInt64) {
            self.name = name
            self.value = value
        }
    }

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

/// The response to `locate`.
package struct LocationReport: Hashable, Sendable {
    /// The key's token.
    package var token: Token
    /// The partition that contains the token.
    package var partition: UInt32
    /// The primaries, in preference order.
    package var owners: [NodeID]

    package init(token: Token, partition: UInt32, owners: [NodeID]) {
        self.token = token
        self.partition = partition
        self.owners = owners
    }
}

/// A node's response to a client request.
package enum ClientResponse: Hashable, Sendable {
    /// A put or delete is durable on `acks` distinct nodes, at least `needed`.
    case stored(context: VersionVector, acks: UInt8, needed: UInt8)
    /// The key has a value. `record` is an encoded `Siblings` with at least one version that has not expired.
    case found(record: ByteBuffer)
    /// The key has no live value. The context covers the deleted versions.
    case notFound(context: VersionVector)
    /// The answer to `status`.
    indirect case status(StatusReport)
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
    package var refusesAppending: Bool {
        switch self {
        case .failed(.unavailable), .failed(.clocksDisagree): true
        case .failed(let failure): failure.isRetryableConflict
        default: false
        }
    }
}
