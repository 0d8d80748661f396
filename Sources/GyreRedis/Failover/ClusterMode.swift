import GyreBase
import GyreExecutor
import NIOCore

/// The cluster mode state of one connection.
struct ClusterSession {
    /// Whether the node runs with `--resp-cluster redirect`.
    let isOffered: Bool
    /// Until this time, the client is redirected even if the nodes disagree on the map (see `Redirection`).
    var redirectedUntil = Instant.start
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

/// The node's view of the slot map for Redis Cluster clients, which `Sentinel` derives from each node's `Offer`.
final class ClusterMode {
    /// Client libraries react to this error code by requesting the slot map again.
    static let noQuorum = ReplyError(
        "CLUSTERDOWN this node cannot reach enough nodes for a read quorum; use another node")
    private static let noSlots = ReplyError(
        "CLUSTERDOWN this node has no hash slots because it is starting, stopping or degraded; use another node")

    private unowned let service: RedisService
    /// The nodes that hold slots, the oldest first. Empty while this node reaches too few other nodes.
    private(set) var holders: [SlotHolder] = []
    private(set) var map = SlotMap()
    private(set) var mapDigest: UInt64 = 0
    /// The members for which `map` has homes.
    private var members: [NodeID] = []
    let redirection: Redirection
    /// Counts the changes of `map`.
    private var mapVersion: UInt64 = 0
    /// The `mapVersion` in which this node last gained a block of slots.
    private var gainedInVersion: UInt64 = 0
    /// The clients that have sent `CLIENT MAINT_NOTIFICATIONS ON`, by their numbers.
    private var listeners: [UInt64: Client] = [:]
    private var isNotificationDue = false

    init(_ service: RedisService) {
        self.service = service
        self.redirection = Redirection(service)
    }

    var newSession: ClusterSession { ClusterSession(isOffered: self.service.isClusterNode) }

    private var localHolder: SlotHolder? { self.holders.first { $0.node == self.service.host.nodeID } }

    /// The configuration epoch that this node reports to cluster clients, or 0 if it has no slots. It changes when the
    /// node gains slots, which makes valkey-glide repeat its scan of the node.
    var localEpoch: UInt64 { self.localHolder.map { $0.since &+ self.gainedInVersion } ?? 0 }

    /// The error to send instead of the map or a listing, or nil if the map covers all slots.
    var refusal: ReplyError? {
        if self.service.lacksQuorum { return Self.noQuorum }
        return self.holders.isEmpty ? Self.noSlots : nil
    }

    /// Returns the map for a client, or throws. An error makes the client try the next node, whereas it would adopt an
    /// empty map.
    func giveMap() throws(ReplyError) -> SlotMap {
        if let refusal = self.refusal { throw refusal }
        return self.map
    }

    /// Recomputes the map. `offers` are the offers of the nodes to which clients may be sent.
    func update(_ offers: [Offer]) {
        self.updateMap(offers.slotHolders)
        self.redirection.update(self.map, digest: self.mapDigest, members: self.members, offers: offers)
    }

    private func updateMap(_ holders: [SlotHolder]) {
        // A holder can announce itself before this node has learned of its ring.
        let members = holders.isEmpty ? [] : Set(self.service.host.ringMembers + holders.map(\.node)).sorted()
        guard holders != self.holders || members != self.members else { return }
        self.holders = holders
        self.members = members
        self.adopt(holders.isEmpty ? SlotMap() : SlotMap(holders, homesOf: members))
        guard !holders.isEmpty, !self.listeners.isEmpty, !self.isNotificationDue else { return }
        self.isNotificationDue = true
        // Defer the notification, because this may be called in the middle of a command.
        self.service.host.schedule(after: .zero) { self.notify() }
    }

    private func adopt(_ map: SlotMap) {
        let localNode = self.service.host.nodeID
        self.mapVersion += 1
        for block in 0..<SlotMap.blockCount {
            let wasLocal = self.map.node(ofBlock: block) == localNode
            let isLocal = map.node(ofBlock: block) == localNode
            if isLocal, !wasLocal { self.gainedInVersion = self.mapVersion }
        }
        self.map = map
        self.mapDigest = map.digest
    }

    /// The redirection that applies to a client, if any.
    func redirection(for client: Client) -> Redirection? { client.state.cluster.isOn ? self.redirection : nil }

    /// Throws if a cluster client must not run a command with keys on this node.
    func checkKeys(of command: Command, _ arguments: Arguments, for client: Client) throws(ReplyError) {
        if self.service.lacksQuorum { throw Self.noQuorum }
        try self.redirection.checkKeys(of: command, arguments, for: client)
    }

    /// The redirection that restricts a client's listing or flush, if any. Throws if no node would cover the other keys.
    func redirection(forListingBy client: Client) throws(ReplyError) -> Redirection? {
        if client.state.cluster.isOn, let refusal = self.refusal { throw refusal }
        return self.redirection(for: client)
    }

    // MARK: - Notifications

    func addListener(_ client: Client) { self.listeners[client.state.number] = client }

    func removeListener(_ client: Client) { self.listeners[client.state.number] = nil }

    /// Tells listeners that the map has changed. A client otherwise learns of a returning node only from a `MOVED` reply.
    private func notify() {
        self.isNotificationDue = false
        // Clients ignore a notification whose number they have seen, so all nodes derive the number from the map.
        let digest = self.holders.reduce(UInt64(0)) { StableHash.xxh3($1.node.rawValue, $1.since, seed: $0) }
        // The list of migrated slots is empty: no data has moved, so a client has no reason to reconnect.
        let message = Reply.push([.text("SMIGRATED"), .count(digest >> 11), .array([])])
        for (_, client) in self.listeners.sorted(by: { $0.key < $1.key }) {
            guard client.state.cluster.wantsNotifications, client.state.version == .three,
                client.connection?.admits(message, behind: client.bufferedBytes) ?? false
            else { continue }
            client.confirm(message)
        }
    }
}
