import GyreBase
import GyreData
import NIOCore

/// The cluster mode state of one connection.
struct ClusterSession {
    /// A listing that was refused because the client's map may be outdated.
    struct RefusedListing {
        let mapVersion: UInt64
        /// The number of maps that the node had given to clients at the time of the refusal.
        let mapsGiven: UInt64
        /// When the client must have reloaded its map and repeated the command.
        let deadline: Instant
    }

    /// Whether the node runs with `--resp-cluster on` or `redirect`.
    let isOffered: Bool
    /// The version of the slot map that the client is assumed to know. Initially, the version when it connected.
    var mapVersion: UInt64
    var refusedListing: RefusedListing?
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
///
/// Cluster clients send `SCAN`, `KEYS` and `DBSIZE` to every node that they know. One node answers for the whole
/// database, and the others report no keys. If the pattern has a hash tag, the node with the tag's slot answers.
/// Otherwise the *listing node* does, which has slot 0. It has held slots longest, so a client with an outdated map
/// knows it too (docs/internals/messaging.md#cluster-mode).
///
/// If this node and all holders run with `--resp-cluster redirect`, `Redirection` replaces these rules.
final class ClusterMode {
    /// Client libraries react to this error code by requesting the slot map again.
    static let noQuorum = ReplyError(
        "CLUSTERDOWN this node cannot reach enough nodes for a read quorum; use another node")
    private static let noSlots = ReplyError(
        "CLUSTERDOWN this node has no hash slots because it is starting, stopping or degraded; use another node")
    private static let incompleteMap = ReplyError(
        "CLUSTERDOWN this node cannot reach the node that lists the keys; use another node")
    private static let slotLost = ReplyError(
        "CLUSTERDOWN another node lists these keys now; reload the slot map and try again")
    private static let reloadTimeMax = TimeSpan.seconds(10)

    private unowned let service: RedisService
    /// The nodes that hold slots, listing node first. Empty while this node reaches too few other nodes.
    private(set) var holders: [SlotHolder] = []
    private(set) var map = SlotMap([])
    private(set) var mapDigest: UInt64 = 0
    /// The members for which `map` has homes. Empty if it is not such a map.
    private var members: [NodeID] = []
    /// Nil unless the node runs with `--resp-cluster redirect`, and so do all holders.
    private(set) var redirection: Redirection?
    /// Counts the changes of `map`.
    private var mapVersion: UInt64 = 0
    private var mapsGiven: UInt64 = 0
    /// For each block of slots, the `mapVersion` in which this node last lost it, or 0.
    private var lostInVersion = [UInt64](repeating: 0, count: SlotMap.blockCount)
    /// The `mapVersion` in which this node last gained a block of slots.
    private var gainedInVersion: UInt64 = 0
    /// Whether a peer names a listing node that is not among `holders`.
    private var missesListingNode = false
    /// Whether this node has slots, and a node that has held slots for longer is running a flush.
    private(set) var isOlderNodeFlushing = false
    /// The clients that have sent `CLIENT MAINT_NOTIFICATIONS ON`, by their numbers.
    private var listeners: [UInt64: Client] = [:]
    private var isNotificationDue = false

    init(_ service: RedisService) { self.service = service }

    var newSession: ClusterSession {
        ClusterSession(isOffered: self.service.isClusterNode, mapVersion: self.mapVersion)
    }

    private var localHolder: SlotHolder? { self.holders.first { $0.node == self.service.host.nodeID } }

    /// The configuration epoch that this node reports to cluster clients, or 0 if it has no slots. It changes when the
    /// node gains slots, which makes valkey-glide repeat its scan of the node.
    var localEpoch: UInt64 { self.localHolder.map { $0.since &+ self.gainedInVersion } ?? 0 }

    /// The error to send instead of the map, or nil if clients may use the map. A node that has just started may not
    /// have heard from all others yet.
    var refusal: ReplyError? {
        if self.redirection != nil, !self.holders.isEmpty { return nil }
        guard self.localHolder != nil else { return self.service.lacksQuorum ? Self.noQuorum : Self.noSlots }
        return self.missesListingNode ? Self.incompleteMap : nil
    }

    /// Returns the map for a client, or throws. An error makes the client try the next node, whereas it would adopt an
    /// empty map.
    func giveMap() throws(ReplyError) -> SlotMap {
        if let refusal = self.refusal { throw refusal }
        self.mapsGiven += 1
        return self.map
    }

    /// Recomputes the map. `offers` are the offers of the nodes to which clients may be sent.
    func update(_ offers: [Offer]) {
        let holders = offers.slotHolders
        let named = Set(offers.compactMap(\.listingNode))
        self.missesListingNode = !named.isSubset(of: holders.map(\.node))
        let localIndex = holders.firstIndex { $0.node == self.service.host.nodeID } ?? 0
        let flushing = Set(offers.filter(\.isFlushing).map(\.node))
        self.isOlderNodeFlushing = holders.prefix(localIndex).contains { flushing.contains($0.node) }
        let allRedirect = offers.allSatisfy { $0.clusterRole.since == 0 || $0.mapDigest != nil }
        self.updateMap(holders, hasHomes: allRedirect && !holders.isEmpty)
        guard allRedirect, self.service.clusterSupport == .redirect else {
            self.redirection = nil
            return
        }
        let redirection = self.redirection ?? Redirection(self.service)
        self.redirection = redirection
        redirection.update(self.map, digest: self.mapDigest, members: self.members, offers: offers)
    }

    private func updateMap(_ holders: [SlotHolder], hasHomes: Bool) {
        // A holder can announce itself before this node has learned of its ring.
        let members = hasHomes ? Set(self.service.host.ringMembers + holders.map(\.node)).sorted() : []
        guard holders != self.holders || members != self.members else { return }
        self.holders = holders
        self.members = members
        self.adopt(hasHomes ? SlotMap(holders, homesOf: members) : SlotMap(holders))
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
            if wasLocal, !isLocal { self.lostInVersion[block] = self.mapVersion }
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
        try self.redirection?.checkKeys(of: command, arguments, for: client)
    }

    // MARK: - Listings

    /// Whether the client gets matching keys from this node. It gets all of them unless a `Redirection` applies.
    ///
    /// Throws if the client may not know the node that answers, because an empty reply would then hide keys.
    func listsKeys(matching pattern: ByteBuffer?, for client: Client) throws(ReplyError) -> Bool {
        guard client.state.cluster.isOn else { return true }
        if self.redirection != nil {
            if self.service.lacksQuorum { throw Self.noQuorum }
            // Without holders, no node would report the keys.
            if self.holders.isEmpty { throw Self.noSlots }
            return true
        }
        let block = (pattern.flatMap(Self.slot(ofPattern:)) ?? 0) / SlotMap.slotsPerBlock
        let isLocal = self.map.node(ofBlock: block) == self.service.host.nodeID
        // If this node has slots and merely cannot see the listing node, it must still give empty replies for other
        // nodes' slots, because clients with a complete map send it their listings too.
        if isLocal || self.localHolder == nil, let refusal = self.refusal { throw refusal }
        if isLocal { return true }
        self.noteReload(of: client)
        guard self.lostInVersion[block] > client.state.cluster.mapVersion else { return false }
        self.noteRefusedListing(of: client)
        throw Self.slotLost
    }

    /// Assumes that the client has reloaded the map if any map was requested between its refused listing and the retry.
    /// Clients may load the map on another connection.
    private func noteReload(of client: Client) {
        guard let refused = client.state.cluster.refusedListing, refused.mapsGiven < self.mapsGiven,
            self.service.host.instant <= refused.deadline
        else { return }
        client.state.cluster.mapVersion = refused.mapVersion
        client.state.cluster.refusedListing = nil
    }

    /// Records a refused listing, and closes the connection if refusals continue past the deadline. The first refusal
    /// leaves it open, because valkey-glide retries a scan on a closed connection forever.
    private func noteRefusedListing(of client: Client) {
        let host = self.service.host
        guard let refused = client.state.cluster.refusedListing else {
            client.state.cluster.refusedListing = ClusterSession.RefusedListing(
                mapVersion: self.mapVersion, mapsGiven: self.mapsGiven,
                deadline: host.instant.advanced(by: Self.reloadTimeMax))
            return
        }
        guard host.instant > refused.deadline else { return }
        // After reconnecting, the client counts as knowing the current map. A Sentinel client asks for a new address.
        host.schedule(after: .zero) { client.connection?.endAfterReplies() }
    }

    /// The slot to which clients send a pattern; nil unless it has a hash tag without wildcards.
    private static func slot(ofPattern pattern: ByteBuffer) -> Int? {
        var tag: [UInt8]?
        var isEscaped = false
        for byte in pattern.readableBytesView {
            let isLiteral = isEscaped
            isEscaped = !isLiteral && byte == UInt8(ascii: "\\")
            if isEscaped { continue }
            if tag == nil {
                if byte == UInt8(ascii: "{") { tag = [] }
            } else if byte == UInt8(ascii: "}") {
                guard let tag, !tag.isEmpty else { return nil }
                return ClusterShard.slot(of: ByteBuffer(bytes: tag))
            } else if !isLiteral, "*?[".utf8.contains(byte) {
                return nil
            } else {
                tag?.append(byte)
            }
        }
        return nil
    }

    // MARK: - Notifications

    func addListener(_ client: Client) { self.listeners[client.state.number] = client }

    func removeListener(_ client: Client) { self.listeners[client.state.number] = nil }

    /// Tells listeners that the map has changed. Without `MOVED` replies, a client cannot otherwise learn that a node
    /// has returned.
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
