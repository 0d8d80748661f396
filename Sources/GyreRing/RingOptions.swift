public import GyreBase

/// One of the Q equal slices of the token space (Dynamo §6.2, strategy 3).
public struct PartitionID: Hashable, Comparable, Sendable, CustomStringConvertible {
    /// The slice, clockwise from token zero: 0 to Q − 1.
    public let index: Int

    public init(index: Int) { self.index = index }

    /// The index in decimal.
    public var description: String { String(self.index) }

    /// Clockwise order, starting at token zero.
    public static func < (a: Self, b: Self) -> Bool { a.index < b.index }
}

/// The properties of a node that determine which partitions it owns.
public struct RingMember: Hashable, Sendable {
    /// The highest weight.
    public static let weightMax = 1_000

    public let node: NodeID
    /// The ID from which the virtual nodes are computed: the node's own ID, or the ID of the node that it replaced.
    public let place: NodeID
    /// The node's relative share of the data, from 1 to 1,000.
    public let weight: Int
    /// The node's failure domain. Replicas are placed in distinct zones where possible.
    public let zone: String

    /// Does not validate the values. `Ring.init` does.
    public init(node: NodeID, place: NodeID? = nil, weight: Int = 1, zone: String = "") {
        self.node = node
        self.place = place ?? node
        self.weight = weight
        self.zone = zone
    }
}

/// The settings on which all nodes must agree to compute the same placement. Q is fixed when the cluster is created. N
/// can be changed by a ring change.
public struct RingOptions: Hashable, Sendable {
    /// The range of `partitionCount`.
    public static let partitionCountRange = 8...65_536
    /// The range of `replicas`.
    public static let replicasRange = 1...7

    /// Q, the number of partitions. It is a power of two.
    public let partitionCount: Int
    /// N, the number of owners of a partition.
    public let replicas: Int

    /// Throws if either value is invalid.
    public init(partitionCount: Int = 1_024, replicas: Int = 3) throws(RingError) {
        guard RingOptions.partitionCountRange.contains(partitionCount), partitionCount.nonzeroBitCount == 1 else {
            throw .invalidPartitionCount(partitionCount, allowed: RingOptions.partitionCountRange)
        }
        guard RingOptions.replicasRange.contains(replicas) else {
            throw .invalidReplicas(replicas, allowed: RingOptions.replicasRange)
        }
        self.partitionCount = partitionCount
        self.replicas = replicas
    }

    /// The effective R or W for N = `replicas`: `setting` capped at N, or a majority if there is no setting.
    public static func quorumSize(setting: Int?, replicas: Int) -> Int { min(setting ?? replicas / 2 + 1, replicas) }

    /// Whether a node that reaches this many owners may take over from a dead one. It needs a majority, or the other
    /// one of two, so that it is not merely on the small side of a network partition.
    public static func allowsTakeover(reachable: Int, of owners: Int) -> Bool {
        reachable * 2 > owners || reachable == 1 && owners == 2
    }
}

/// An invalid ring configuration. The payload has the rejected value and its limit.
public enum RingError: Error, Hashable, Sendable {
    /// The partition count is out of range or not a power of two.
    case invalidPartitionCount(Int, allowed: ClosedRange<Int>)
    /// The number of replicas is out of range.
    case invalidReplicas(Int, allowed: ClosedRange<Int>)
    /// A weight outside 1 to `weightMax`.
    case invalidWeight(Int, node: NodeID, weightMax: Int)
    /// Two members have the same `node` or the same `place`.
    case duplicateMember(NodeID)
    /// More members than a ring may have.
    case tooManyMembers(Int, countMax: Int)
}
