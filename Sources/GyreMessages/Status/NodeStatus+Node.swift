public import GyreBase

/// The subjects of a status that `Node` reports.
extension NodeStatus {
    public struct Disk: Codable, Hashable, Sendable {
        /// False if a degraded node has answered without reading its disk. Its keys, bytes, hints and tombstones are
        /// then unknown.
        public var hasFigures = true
        /// Nil if the store is not on a disk.
        public var room: DiskRoom?
        /// The number of keys in the partition that has the most.
        public var fullestPartitionKeys = 0
        /// Whether the node has refused records that the previous release has placed in an ordered bucket.
        public var refusesOrderedRecords = false
        public var tombstones: UInt64 = 0
        public var tombstonesCollected: UInt64 = 0
        /// The number of nodes that tombstone collection is waiting for.
        public var collectorsMissing: UInt64 = 0
        /// The lookups in Bloom filters, and those of them that have avoided a read.
        public var filterChecks: UInt64 = 0
        public var filterNegatives: UInt64 = 0

        public init() {}
    }

    /// Why the node may lack acknowledged writes. `shortfall` summarizes it.
    public struct Damage: Codable, Hashable, Sendable {
        /// A table or the manifest is damaged.
        public var hasDamagedFile = false
        /// Only the node's process has the contents of a deleted file.
        public var hasUnsavedFile = false
        /// The node is searching its store for the records of a lost file.
        public var isVerifying = false
        /// The Merkle leaves from which the store may have lost records.
        public var gapLeaves: UInt64 = 0
        /// The keys whose records are corrupt and have not been healed.
        public var corruptKeys: UInt64 = 0
        /// An attempt to recover lost records from the other owners has failed.
        public var isHealingBlocked = false
        /// The node has kept a store that is an outdated copy.
        public var isOutdated = false
        /// The node is rebuilding a lost disk.
        public var isRebuilding = false
        /// The node knows that other nodes have writes for it.
        public var isCatchingUp = false
        /// The store cannot be opened, and the node waits for an operator instead of serving.
        public var isUnusable = false

        public init() {}
    }

    public struct Clock: Codable, Hashable, Sendable {
        /// The cluster time, on which timestamps and expiry are based.
        public var clusterTime = WallTime(milliseconds: 0)
        /// How far the node's clock is ahead of the other clocks; negative if it is behind.
        public var aheadMilliseconds: Int64 = 0
        /// The difference between the clocks of the reachable nodes, while the node refuses requests because of it.
        public var disputeMilliseconds: UInt64?

        public init() {}
    }

    public struct Quorums: Codable, Hashable, Sendable {
        /// The N, R and W with which the node was started. Each is nil unless it was set explicitly.
        public var replicasSetting: Int?
        public var readsSetting: Int?
        public var writesSetting: Int?
        /// The number of nodes that the default read and write quorums require.
        public var nodesNeeded = 0
        /// The smallest W of any bucket and member that the node knows.
        public var smallestWrites = 1
        /// The partitions in which the node cannot reach a majority of the owners; 0 if no bucket is strict.
        public var partitionsWithoutMajority = 0

        public init() {}
    }

    public struct Peers: Codable, Hashable, Sendable {
        /// How long the node has considered each dead member dead.
        public var deadMilliseconds: [NodeID: UInt64] = [:]
        /// The members that are not known to be dead, but to which the node cannot send requests.
        public var unreachable: Set<NodeID> = []
        /// The members for which the node has a lasting backlog of writes.
        public var backlogged: Set<NodeID> = []
        /// For each member, the number of partitions in which it has missed writes that no hint covers.
        public var missedPartitions: [NodeID: UInt64] = [:]
        public var slowCount = 0

        public init() {}
    }

    public struct Transactions: Codable, Hashable, Sendable {
        /// The number of transactions that are prepared at the node and not decided.
        public var open = 0
        /// The waits of the oldest of them.
        public var waits: [TransactionWait] = []

        public init() {}
    }

    /// A transaction that cannot be decided without `node`.
    public struct TransactionWait: Codable, Hashable, Sendable {
        /// The number in the transaction's ID.
        public let transaction: UInt64
        public let node: NodeID
        public let milliseconds: UInt64

        public init(transaction: UInt64, node: NodeID, milliseconds: UInt64) {
            self.transaction = transaction
            self.node = node
            self.milliseconds = milliseconds
        }
    }

    /// The data that a ring change or a rebuild moves. `RingReport` explains the first figures.
    public struct Transfers: Codable, Hashable, Sendable {
        public var isRingChanging = false
        public var partitionsGained: UInt64 = 0
        public var partitionsMissing: UInt64 = 0
        public var partitionsForeign: UInt64 = 0
        public var bytesFetched: UInt64 = 0
        public var keysFetched: UInt64 = 0
        public var elapsedMilliseconds: UInt64 = 0
        /// The rate of the fetches in the last 10 seconds.
        public var bytesPerSecond: UInt64 = 0
        /// The time that the fetches still need at that rate; nil if they make no progress.
        public var secondsLeft: UInt64?
        /// The disk space that the fetches lack, while they are paused for that reason.
        public var bytesLacking: UInt64?
        /// The comparisons that the rebuild of a lost disk still needs.
        public var rebuildComparisons: UInt64?
        public var pace = TransferPace()

        public init() {}
    }

    public struct TakeoverWait: Codable, Hashable, Sendable {
        public let obstacle: TakeoverObstacle
        /// The rest of `--replace-after`.
        public let delayMilliseconds: UInt64

        public init(obstacle: TakeoverObstacle, delayMilliseconds: UInt64) {
            self.obstacle = obstacle
            self.delayMilliseconds = delayMilliseconds
        }
    }

    public struct LongContext: Codable, Hashable, Sendable {
        public let entries: UInt64
        /// The key's token. Not every user who sees the status may see the names of keys.
        public let token: Token

        public init(entries: UInt64, token: Token) {
            self.entries = entries
            self.token = token
        }
    }
}
