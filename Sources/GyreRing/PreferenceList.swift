public import GyreBase

/// One entry of a preference list.
public enum Slot: Hashable, Sendable {
    /// An owner of the partition.
    case primary(NodeID)
    /// A node that takes a hint for an owner that cannot be reached (sloppy quorum, Dynamo §4.6).
    case fallback(NodeID, asFallbackFor: NodeID)

    /// The node that receives the requests for this slot.
    public var node: NodeID {
        switch self {
        case .primary(let node): node
        case .fallback(let node, asFallbackFor: _): node
        }
    }
}

/// The nodes that a key's requests go to, in order of preference (Dynamo §4.3).
public struct PreferenceList: Hashable, Sendable {
    /// The partition that the key is in.
    public let partition: PartitionID
    /// One slot for each owner, in the order of `Ring.owners(of:)`. A slot names the owner or its fallback node.
    public let slots: [Slot]
    /// Unreachable owners for which no healthy fallback node is left. They have no slot.
    public let unreachable: [NodeID]
}
