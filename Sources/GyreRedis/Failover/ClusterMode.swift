import GyreBase
import GyreData

/// What cluster mode means for one connection. Pure value.
struct ClusterSession {
    /// Whether the node runs with `--resp-cluster on`.
    let isOffered: Bool
    /// `ClusterMode.demotions` when the connection was opened.
    let demotions: Int
    /// Whether the client has sent `GYRE.STANDALONE`.
    var isStandalone = false
    /// Whether the client has asked for a push message when the slot map changes.
    var wantsNotifications = false

    /// Whether the client is assumed to send commands about a whole database to every node.
    var isOn: Bool { self.isOffered && !self.isStandalone }

    mutating func reset() {
        self.isStandalone = false
        self.wantsNotifications = false
    }
}

/// The node's view of the slot map for Redis Cluster clients, which `Sentinel` derives from the offers.
///
/// Cluster clients send `SCAN`, `KEYS` and `DBSIZE` to every node that they know. The *listing node* answers for the
/// whole database, and the others report no keys. It is the node that has held slots longest, so a client with an
/// outdated map knows it too (docs/internals/cluster-mode.md).
final class ClusterMode {
    /// Client libraries react to this error code by requesting the slot map again.
    static let noQuorum = ReplyError(
        "CLUSTERDOWN this node cannot reach enough nodes for a read quorum; use another node")
    private static let noSlots = ReplyError(
        "CLUSTERDOWN this node has no hash slots because it is starting, stopping or degraded; use another node")
    private static let demoted = ReplyError(
        "CLUSTERDOWN another node lists the keys now; reload the slot map and try again")

    private unowned let service: RedisService
    /// The listing node comes first. Empty while this node reaches too few others to know.
    private(set) var holders: [SlotHolder] = []
    /// How often another node has replaced this one as the listing node.
    private var demotions = 0
    private var wasListingNode = false
    private var cachedMap: SlotMap?
    /// The clients that have sent `CLIENT MAINT_NOTIFICATIONS ON`, by their numbers.
    private var listeners: [UInt64: Client] = [:]
    private var isNotificationDue = false

    init(_ service: RedisService) { self.service = service }

    var newSession: ClusterSession { ClusterSession(isOffered: self.service.isClusterNode, demotions: self.demotions) }

    var map: SlotMap {
        let map = self.cachedMap ?? SlotMap(self.holders)
        self.cachedMap = map
        return map
    }

    /// The configuration epoch of a node, or 0 if it has no slots. It changes when the node becomes the listing node,
    /// which makes valkey-glide repeat its scan of that node.
    func epoch(of node: NodeID) -> UInt64 {
        guard let index = self.holders.firstIndex(where: { $0.node == node }) else { return 0 }
        return self.holders[index].since &* 2 &+ (index == 0 ? 1 : 0)
    }

    func update(_ holders: [SlotHolder]) {
        guard holders != self.holders else { return }
        self.holders = holders
        self.cachedMap = nil
        guard let listingNode = holders.first?.node else { return }
        let isListingNode = listingNode == self.service.host.nodeID
        if self.wasListingNode, !isListingNode { self.demotions += 1 }
        self.wasListingNode = isListingNode
        guard !self.listeners.isEmpty, !self.isNotificationDue else { return }
        self.isNotificationDue = true
        // The map can change while a command is being run.
        self.service.host.schedule(after: .zero) { self.notify() }
    }

    /// Whether the client gets the keys of the whole database from this node, or none.
    ///
    /// Throws if the client may not know the listing node, because an empty reply would then hide keys.
    func listsKeys(for client: Client) throws(ReplyError) -> Bool {
        guard client.state.cluster.isOn else { return true }
        guard let index = self.holders.firstIndex(where: { $0.node == self.service.host.nodeID }) else {
            throw self.service.lacksQuorum ? Self.noQuorum : Self.noSlots
        }
        guard index == 0 || client.state.cluster.demotions == self.demotions else {
            // Sentinel clients ask for a new address only when they reconnect.
            self.service.host.schedule(after: .zero) { client.connection?.endAfterReplies() }
            throw Self.demoted
        }
        return index == 0
    }

    // MARK: - Notifications

    func addListener(_ client: Client) { self.listeners[client.state.number] = client }

    func removeListener(_ client: Client) { self.listeners[client.state.number] = nil }

    /// Without `MOVED` replies, this is the only way to tell a client that a node has returned.
    private func notify() {
        self.isNotificationDue = false
        // Clients ignore a number that they have seen, so all nodes use the same number for the same map.
        let digest = self.holders.reduce(UInt64(0)) { StableHash.xxh3($1.node.rawValue, $1.since, seed: $0) }
        // The list of migrated slots is empty: no data has moved, so a client has no reason to reconnect.
        let message = Reply.push([.text("SMIGRATED"), .count(digest >> 11), .array([])])
        for (_, client) in self.listeners.sorted(by: { $0.key < $1.key }) {
            guard client.state.cluster.wantsNotifications, client.state.version == .three,
                client.connection?.admits(message, behind: client.heldBytes) ?? false
            else { continue }
            client.confirm(message)
        }
    }
}
