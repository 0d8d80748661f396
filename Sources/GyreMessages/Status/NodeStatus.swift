public import GyreBase
public import GyreMembership

/// One member as a node sees it.
public struct MemberView: Codable, Hashable, Sendable {
    /// The member's record, liveness included.
    public var record: MemberRecord
    /// The number of partition replicas that the member owns.
    public var ownedSlots: UInt64

    public init(record: MemberRecord, ownedSlots: UInt64) {
        self.record = record
        self.ownedSlots = ownedSlots
    }
}

/// The state of a node, and of the cluster as that node sees it.
///
/// Each subject has a structure, which the mechanism that owns the subject fills in. An optional is nil if it does not
/// apply to the node.
public struct NodeStatus: Codable, Hashable, Sendable {
    /// The answering node.
    public var me: NodeID
    /// The cluster's name.
    public var cluster: String
    /// Nil until the node has founded or joined a cluster.
    public var clusterID: ClusterID?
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

    public var disk = Disk()
    public var damage = Damage()
    public var clock = Clock()
    public var quorums = Quorums()
    public var strictness = StrictnessFigures()
    public var peers = Peers()
    public var transactions = Transactions()
    public var transfers = Transfers()
    /// Set while the node waits to join beside a dead owner that has another name.
    public var takeover: TakeoverWait?
    /// The longest causal context that the node has recently written, if it approaches the limit.
    public var longContext: LongContext?
    public var collections = Collections()
    public var process = Process()
    public var security = Security()

    /// Counts of events since the node started, by name. They are only displayed, and no decision may depend on one.
    public var counters: [String: UInt64] = [:]

    /// The hints that are stored for one node.
    public struct Backlog: Codable, Hashable, Sendable {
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

    public init(
        me: NodeID, cluster: String, members: [MemberView], partitionCount: UInt32, replicas: UInt8,
        ringEpoch: UInt64, ringHash: UInt64, keys: UInt64, diskBytes: UInt64, hints: [Backlog] = []
    ) {
        self.me = me
        self.cluster = cluster
        self.members = members
        self.partitionCount = partitionCount
        self.replicas = replicas
        self.ringEpoch = ringEpoch
        self.ringHash = ringHash
        self.keys = keys
        self.diskBytes = diskBytes
        self.hints = hints
    }
}
