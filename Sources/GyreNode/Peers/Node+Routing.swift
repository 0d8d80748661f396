public import GyreBase
import GyreCausality
import GyreMembership
import GyreRing

/// Queries that let the Redis layer send a message only to the nodes that need it.
extension Node {
    /// The owners of a key that can be reached. While the ring changes, these are the owners in both rings.
    public func reachableOwners(of name: ObjectName) -> [NodeID] {
        self.allOwners(of: name.token).filter { self.isReachable($0) }
    }

    /// Changes whenever `reachableOwners(of:)` may have changed for some key.
    public var routingStamp: UInt64 {
        let rings = self.ring.hash &+ 3 &* (self.otherRing?.hash ?? 0)
        return self.peers.reachable.reduce(rings) { $0 &* 0x100_0000_01B3 &+ $1.rawValue }
    }

    /// Whether a peer is connected and alive, and its disk has not stalled.
    public func canReach(_ node: NodeID) -> Bool { self.isReachable(node) }

    /// Whether a peer can be reached and is not slow.
    public func isPrompt(_ node: NodeID) -> Bool { self.isReachable(node) && !self.isAvoided(node) }
}
