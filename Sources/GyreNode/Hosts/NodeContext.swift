import GyreBase
import GyreMembership
import GyreMessages
import GyreRing
import GyreStorage
import NIOCore

/// The parts of the node that every component, such as `HintedHandoff`, may use. Each component's host protocol adds
/// its specific needs.
///
/// Calls are synchronous, so effects keep their order. A call into the host can reenter the component.
protocol NodeContext: ~Copyable {
    var now: Now { get }
    var me: NodeID { get }
    var options: NodeOptions { get }
    var ring: Ring { get }
    var otherRing: Ring? { get }
    var membership: Membership { get }
    var counters: NodeCounters { get set }
    /// Whether the node is shutting down.
    var draining: Bool { get }
    /// Whether the node serves no clients, because it has not joined a cluster or is leaving it.
    var isNoMember: Bool { get }

    func isReachable(_ node: NodeID) -> Bool
    /// Whether an operator has removed `node` from the cluster.
    func isRemoved(_ node: NodeID) -> Bool

    mutating func send(_ node: NodeID, _ message: PeerMessage)
    mutating func answer(_ target: ReplyTarget, _ response: ClientResponse)
    mutating func event(_ event: NodeEvent)
    /// Returns a tag for a storage request. The node passes the reply to the component that handles `work`.
    mutating func diskTag(_ work: DiskWork) -> StorageTag
    mutating func store(_ request: StorageRequest)
}

extension NodeContext where Self: ~Copyable {
    /// Stores a document without waiting for the reply.
    mutating func store(_ bytes: ByteBuffer, as document: StorageRequest.Document) {
        let tag = self.diskTag(.note)
        self.store(.keep(tag, document: document, bytes))
    }
}

extension Node: NodeContext {
    func isRemoved(_ node: NodeID) -> Bool { self.ringChange.isBanned(node) }
}
