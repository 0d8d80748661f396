import GyreBase
import GyreExecutor
import GyreMessages
import NIOCore

/// The value of `--resp-cluster`.
public enum ClusterSupport: String, Sendable {
    case off
    /// The node answers Redis Cluster clients, and redirects the keys outside its slots.
    case redirect
}

/// The startup settings that a node reports to Redis clients.
public struct SentinelSettings: Sendable {
    let cluster: String
    let address: RedisAddress?
    let syncs: Bool
    let clusterSupport: ClusterSupport

    /// `address` is nil for a node without a Redis port; `syncs` stands for `--durability always`.
    public init(cluster: String, address: RedisAddress?, syncs: Bool, clusterSupport: ClusterSupport) {
        self.cluster = cluster
        self.address = address
        self.syncs = syncs
        self.clusterSupport = clusterSupport
    }

    var isClusterNode: Bool { self.clusterSupport != .off }
}

/// Tracks which nodes accept Redis clients, and notifies subscribers when their node changes. It does nothing until
/// `settings` is set.
///
/// Each node sends its `Offer` when it changes, and with every heartbeat ("beat"). A peer's silence is counted in this
/// node's own beats instead of in time, so that a paused node does not consider all others dead. In a large cluster, a
/// node repeats its offer only to a few peers in turn, and membership decides whether it is silent.
final class Sentinel {
    /// The longest time for which clients are still sent to a silent node.
    static var downAfter: TimeSpan { Self.beat * Int64(Self.beatsUntilDown) }
    private static let beat = TimeSpan.milliseconds(500)
    /// A peer stops counting toward the quorum after `beatsUntilDoubt` silent beats, and counts as down after
    /// `beatsUntilDown`. An isolated node thus loses its quorum before it considers its peers down, and does not
    /// redirect their clients to itself.
    private static let (beatsUntilDoubt, beatsUntilDown) = (4, 6)
    /// How many beats a node must serve before it takes clients from other nodes. A node that fails at every start thus
    /// gets no clients.
    private static let beatsUntilOpen = 6

    private unowned let service: RedisService
    var settings: SentinelSettings?
    /// Whether any client of the cluster has sent `SENTINEL`. Until then, switch messages are not delivered to patterns
    /// such as `*`, whose applications would not expect them.
    var isAsked = false
    /// Whether the node has withdrawn its offer for a planned stop, although it still serves its clients.
    var isAboutToStop = false
    /// The nodes to which clients may be sent, including this one. Empty while this node hears from too few others.
    private(set) var offers: [Offer] = []
    /// The offers on which the last notification of subscribers was based. Once set, this is never empty.
    private var announced: [Offer] = []
    private var localOffer: Offer?
    private var peers: [NodeID: (offer: Offer, silentBeats: Int)] = [:]
    /// The members that may have acknowledged a write for this node, and are not known to fsync before they
    /// acknowledge.
    private var unsynced: Set<NodeID> = []
    private var servedBeats = 0
    /// Whether the node was paused for so long that its peers may have reassigned its slots.
    private var hasMissedBeats = false
    private var beatAt = Instant.start
    private var rotation: Rotation
    private var rotateAt = Instant.start

    init(_ service: RedisService) {
        self.service = service
        self.rotation = Rotation(after: service.host.nodeID)
    }

    /// The service names under which clients can look up their node.
    var names: [String] { (self.settings.map { [$0.cluster] } ?? []).filter { $0 != "mymaster" } + ["mymaster"] }
    /// How many nodes, this one included, may acknowledge a write that is not synced.
    var unsyncedCount: Int { self.unsynced.count + (self.settings?.syncs ?? false ? 0 : 1) }
    /// The number of nodes heard from recently, including this one.
    var heardCount: Int {
        1 + self.service.host.peerCount - self.peers.values.count { $0.silentBeats >= Self.beatsUntilDoubt }
    }
    /// Whether this node hears from enough nodes for a read quorum.
    var isInTouch: Bool {
        let host = self.service.host
        // In a large cluster, also check `isIsolated`, which is set before membership declares any peer dead.
        return self.heardCount >= host.nodesNeeded && !(self.service.isLargeCluster && host.isIsolated)
    }

    // MARK: - Inputs

    func onTick() {
        let host = self.service.host
        guard self.settings != nil, host.instant >= self.beatAt else { return }
        self.hasMissedBeats = host.instant.since(self.beatAt) >= Self.beat * Int64(Self.beatsUntilDoubt)
        self.beatAt = host.instant.advanced(by: Self.beat)
        self.peers = self.peers.mapValues { peer in
            guard !peer.offer.beats else { return (peer.offer, peer.silentBeats + 1) }
            return (peer.offer, host.canReach(peer.offer.node) ? 0 : Self.beatsUntilDown)
        }
        self.unsynced = self.unsynced.filter(host.isMember)
        self.servedBeats += 1
        let previous = self.localOffer
        self.review()
        self.hasMissedBeats = false
        // A changed offer has already been sent to all peers by `review`.
        if self.localOffer == previous { self.repeatOffer() }
    }

    private func repeatOffer() {
        guard self.localOffer?.beats == false else { return self.send(to: nil) }
        let now = self.service.host.instant
        guard now >= self.rotateAt else { return }
        self.rotateAt = now.advanced(by: .seconds(1))
        for node in self.rotation.next(among: self.service.linkedPeers) { self.send(to: node) }
    }

    func onPeerUp(_ node: NodeID) {
        guard self.settings != nil else { return }
        if self.peers[node] == nil { self.unsynced.insert(node) }
        self.review()
        // In a large cluster, ask for the peer's offer, because any that arrived before the link opened was dropped.
        self.send(to: node, wantsReply: self.service.isLargeCluster)
    }

    func onPeerDown(_ node: NodeID) {
        self.peers[node] = nil
        self.review()
    }

    func receive(_ message: ByteBuffer, from node: NodeID) {
        // A message from a killed node may arrive after its link has closed.
        guard self.service.host.hasLink(to: node),
            let (offer, wantsReply) = Offer.decode(message, from: node)
        else { return }
        let old = self.peers.updateValue((offer, 0), forKey: node)
        if offer.syncs { self.unsynced.remove(node) } else { self.unsynced.insert(node) }
        if offer.isAsked { self.isAsked = true }
        if old?.offer != offer || old?.silentBeats ?? 0 >= Self.beatsUntilDoubt { self.review() }
        // Answer a peer's first offer too, because it drops offers that arrive before its side of the link is open.
        if old == nil || wantsReply { self.send(to: node) }
    }

    // MARK: - Decisions

    /// Recomputes the offers, and notifies the peers and subscribers that a change affects.
    func review() {
        guard let settings = self.settings else { return }
        let host = self.service.host
        let isInTouch = self.isInTouch
        let isStopping = host.isStopping || self.isAboutToStop
        let canServe = isInTouch && settings.address != nil && host.servesClients && !isStopping
        let serves = canServe && !host.shedsClients
        if !serves { self.servedBeats = 0 }
        let isOpen = self.servedBeats >= Self.beatsUntilOpen && host.isNormalMember
        var localOffer = Offer(
            node: host.nodeID, standing: isOpen ? .open : serves ? .reserve : .closed,
            address: settings.address ?? RedisAddress(host: "", port: 0), syncs: settings.syncs, isAsked: self.isAsked,
            beats: !self.service.isLargeCluster,
            clusterRole: settings.isClusterNode ? self.clusterRole(serves: serves, isOpen: isOpen) : .standalone)
        let all = self.peers.values.filter { $0.silentBeats < Self.beatsUntilDown }.map(\.offer) + [localOffer]
        self.offers = all.filter { isInTouch && $0.standing != .closed }.sorted { $0.node.rawValue < $1.node.rawValue }
        // If no other node is available, offer this degraded one, which still serves some requests.
        if canServe, self.offers.isEmpty { self.offers = [localOffer] }
        if settings.isClusterNode {
            self.service.lacksQuorum = !isInTouch
            self.service.clusterMode.update(self.offers)
            localOffer.mapDigest = self.service.clusterMode.mapDigest
        }
        if localOffer != self.localOffer {
            self.localOffer = localOffer
            self.send(to: nil)
        }
        // A node without a quorum redirects its clients to the other nodes that it last knew to be available.
        self.announce(isInTouch ? self.offers : self.announced.filter { $0.node != localOffer.node })
    }

    private func clusterRole(serves: Bool, isOpen: Bool) -> Offer.ClusterRole {
        let host = self.service.host
        guard serves, host.isNormalMember else { return .withoutSlots }
        let currentRole = self.localOffer?.clusterRole ?? .withoutSlots
        // After a pause, clients may have loaded a map without this node, so it takes its slots with a new epoch.
        if currentRole.since != 0, !self.hasMissedBeats { return currentRole }
        let offers = self.peers.values.map(\.offer)
        // When the whole cluster starts, clients need not wait until the first node is open.
        let isNeeded =
            offers.count >= host.peerCount && !offers.contains { $0.standing == .open && $0.clusterRole.since != 0 }
        guard isOpen || isNeeded else { return .withoutSlots }
        // Choose a later time than any peer's, because clients expect a new epoch to be the highest.
        let latest = offers.map(\.clusterRole.since).max() ?? 0
        return .holdsSlots(since: max(host.clusterTime.milliseconds, min(latest, .max - 1) + 1))
    }

    private func send(to node: NodeID?, wantsReply: Bool = false) {
        guard let localOffer = self.localOffer else { return }
        self.service.send(.offer(localOffer.encoded(wantsReply: wantsReply)), to: node)
    }

    private func announce(_ offers: [Offer]) {
        guard !offers.isEmpty, offers != self.announced else { return }
        let (before, names) = (self.announced, self.names)
        self.announced = offers
        self.service.subscriptions.tell(on: SentinelChannels.switchMaster, byPatterns: self.isAsked) { client in
            let host = client.connection?.remoteHost ?? ""
            guard let old = before.choice(for: host)?.address, let new = offers.choice(for: host)?.address, old != new
            else { return [] }
            return names.map { ByteBuffer(string: "\($0) \(old.host) \(old.port) \(new.host) \(new.port)") }
        }
    }
}
