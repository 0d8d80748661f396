public import GyreBase

/// One node's view of the cluster's members and their liveness, maintained with the SWIM protocol.
///
/// This is a pure state machine. Each input takes the time and a random number generator, and appends work for the
/// shell to `effects`. It is not shared between threads. Sources: SWIM (Das, Gupta, Motivala, DSN 2002) and Lifeguard
/// (Dadgar, Phillips, Currey, DSN-W 2018).
///
/// Differences from SWIM:
///
/// - With up to `probeAllMax + 1` nodes, every peer is probed in each period. Larger clusters probe a fixed number.
/// - The direct ping is repeated together with the indirect pings.
/// - Messages use the peer connections, and a lost connection counts as a failed probe.
/// - Full states are exchanged at first contact and then periodically.
/// - Updates are gossiped without waiting for the next probe.
/// - Dead members are pinged and dialled indefinitely, because an outage rarely means a departure.
/// - `dead` applies to one incarnation only, so a node can return with the same ID.
///
/// Differences from Lifeguard:
///
/// - Accusations are separate messages, because a record has no field for the accusers.
/// - log₁₀ n is estimated from the bit length of n.
/// - A process that was paused ignores the timeouts that expired during the pause.
/// - A suspect gets more time if it is heard from, even indirectly.
/// - The accusers of a suspect ping it until it refutes the suspicion.
public struct Membership: Sendable {
    /// The maximum number of pings in flight on behalf of other members.
    public static let relaysMax = 256

    /// This node's own `MemberRecord`. Its liveness is always `alive`.
    public internal(set) var me: MemberRecord
    /// Incremented when a member starts or stops owning partitions, or when an owner's weight or zone changes.
    ///
    /// The counter is local to this node. Two nodes compare their rings by `Ring.hash`.
    public internal(set) var ringVersion: UInt64 = 1
    /// The number of received member records that were rejected for exceeding a limit.
    public internal(set) var recordsRefused: UInt64 = 0

    let options: MembershipOptions
    /// All other members, sorted by node ID. `nodes` lists their IDs in the same order, for binary search.
    var peers: [Peer] = []
    var nodes: [NodeID] = []
    var seeds: [Seed]
    /// The first seed as it was given, which may be this node.
    let firstSeed: PeerAddress?
    /// Whether `options.seedRule` still applies, which it does until the node learns of a founded cluster.
    var needsSeeds: Bool
    var strangers: [Stranger] = []
    var probes: [Probe] = []
    var relays: [Relay] = []
    var probeOrder: [NodeID] = []
    var sequence: UInt64 = 0
    var myNewsLeft = 0
    /// The number of peers whose record is still being gossiped (`newsLeft` > 0). `suspectCount` counts suspects.
    var freshCount = 0
    var suspectCount = 0
    /// The number of removed peers. Their records are kept, but they are neither probed nor waited for.
    var removedCount = 0
    /// The number of peers that are not removed, including dead ones.
    var livingCount: Int { self.peers.count - self.removedCount }
    var localHealth: LocalHealth
    /// The earliest time at which an answered probe may lower the local health score again.
    var healthEasesAt = Instant.start
    /// The highest lease number on the local disk. `me` contains the number that was last published.
    var leaseCeiling: UInt64 = 0
    /// The numbers between the disk's last published one and the first that this incarnation published after it. A member
    /// that remembers one of them has seen a later state of the disk.
    var skippedLeases: Range<UInt64>?
    /// The startup check that the disk was not restored from a copy, or nil if the check is not running.
    public internal(set) var confirmation: DiskConfirmation?
    /// Whether any peer has sent its full state (all its member records) since this node started.
    public internal(set) var hasMet = false
    /// The earliest time for the next dial of another address that claims this node's ID.
    var claimDialAt = Instant.start
    /// How often a received record of this node had a different address and had to be superseded. An earlier
    /// incarnation can explain a few such records. More suggest another process with the same ID.
    var foreignClaims = 0

    let startedAt: Instant
    var joinDeadline: Instant
    var lastTick: Instant?
    var probeAt = Instant.start
    var gossipAt = Instant.start
    var stateAt = Instant.start
    /// A token bucket that limits requests for full states. `stateTokenAt` is the time of the next refill.
    var stateTokens = MembershipOptions.stateRequestsMax
    var stateTokenAt = Instant.start
    /// The earliest time at which a peer's timer may be due. The peers are not scanned before then.
    var scanAt = Instant.start
    var isStopped = false
    /// Whether to ban the node that this node has replaced.
    var retiresReplaced = false
    var ringChangePending = false
    var normalPending = false
    var persistPending = false

    /// Starts a new incarnation of the node.
    ///
    /// - Parameters:
    ///   - me: the node as configured. Its versions, and a state that owns partitions, are restored from `known`.
    ///   - seeds: the addresses of other members. The node's own address is ignored.
    ///   - known: the records that the last `persist` stored. Invalid records are ignored.
    ///   - options: validated by the caller.
    public init(
        me: MemberRecord,
        seeds: [PeerAddress],
        known: [MemberRecord],
        options: MembershipOptions,
        now: Instant
    ) {
        self.me = me
        self.me.liveness = .alive
        self.options = options
        self.localHealth = LocalHealth(scoreMax: options.isLifeguardOn ? options.localHealthMax : 0)
        self.startedAt = now
        self.joinDeadline = now.advanced(by: options.joinGrace)
        self.seeds = Array(Set(seeds)).sorted().filter { $0 != me.address }.map { Seed(address: $0) }
        self.firstSeed = seeds.first
        self.needsSeeds = options.seedRule != nil
        for record in known.prefix(MembershipOptions.membersMax) {
            guard var valid = try? record.validated() else { continue }
            if valid.node == me.node {
                self.succeedIncarnation(valid)
            } else {
                // The timer of a suspicion does not survive a restart.
                if valid.liveness == .suspect { valid.liveness = .alive }
                // Forget the peer's stored lease number, because this disk may be a restored copy too.
                valid.note(leased: nil)
                var peer = Peer(record: valid)
                if valid.liveness == .dead { peer.deadSince = now }
                self.insert(peer)
            }
        }
        if self.me.state == .joining, options.formsCluster, self.seeds.isEmpty,
            self.peers.allSatisfy({ $0.record.state == .removed })
        {
            self.becomeNormal()
        }
        self.normalPending = self.me.state.ownsRanges
        self.ringChangePending = self.me.state.ownsRanges || self.peers.contains { $0.record.state.ownsRanges }
        for index in self.peers.indices { self.peers[index].dial.reset(at: now) }
        for index in self.seeds.indices { self.seeds[index].dial.reset(at: now) }
    }

    /// Runs all periodic work. Call this about every 50 ms.
    public mutating func tick(
        at now: Instant,
        random: inout SeededRandom,
        into effects: inout [MembershipEffect]
    ) {
        guard !self.isStopped else { return }
        self.noteTick(at: now, random: &random)
        if self.me.state == .joining, now >= self.joinDeadline, self.mayBecomeNormal { self.becomeNormal() }
        if self.me.state != .removed {
            self.dialSeeds(at: now, random: &random, into: &effects)
            self.probe(at: now, random: &random, into: &effects)
            if now >= self.scanAt {
                self.scanAt = .distantFuture
                self.dialWhoIsMissing(at: now, random: &random, into: &effects)
                self.askForStates(at: now, random: &random, into: &effects)
                self.watchSuspects(at: now, into: &effects)
            }
            self.spreadNews(at: now, random: &random, into: &effects)
        }
        self.finish(into: &effects)
    }

    /// Handles a successful dial of `address`, whose handshake identified `node`.
    public mutating func onPeerUp(
        _ node: NodeID,
        address: PeerAddress,
        at now: Instant,
        random: inout SeededRandom,
        into effects: inout [MembershipEffect]
    ) {
        guard !self.isStopped else { return }
        defer { self.finish(into: &effects) }
        if node == self.me.node {
            self.seeds.removeAll { $0.address == address }
            effects.append(.duplicateIdentity(address))
            if self.seeds.isEmpty, self.peers.isEmpty, self.me.state == .joining, self.options.formsCluster,
                !self.isWaitingForSeeds
            {
                self.becomeNormal()
            }
            return
        }
        for index in self.seeds.indices where self.seeds[index].address == address {
            self.seeds[index].node = node
            self.seeds[index].refuses = false
        }
        self.scanAt = .start
        let again = now.advanced(by: self.options.probeInterval)
        self.strangers.removeAll { $0.node == node || $0.address == address }
        if let index = self.index(of: node) {
            guard self.peers[index].record.state != .removed else {
                effects.append(.send(to: node, .state([self.peers[index].record])))
                return
            }
            self.peers[index].link = address
            guard self.me.state == .joining || self.mayAskForState(at: now) else {
                // The ping introduces this node. The other records follow through gossip and later state exchanges.
                let news = self.peers[index].record.liveness == .alive ? [] : [self.peers[index].record]
                effects.append(.send(to: node, .ping(sequence: self.nextSequence(), gossip: [self.me] + news)))
                return
            }
            self.peers[index].askAt = again
        } else {
            self.strangers.append(Stranger(node: node, address: address, askAt: again))
        }
        if self.me.state == .joining {
            // A seed has answered, so extend the deadline for the state exchange, up to a limit.
            let last = self.startedAt.advanced(
                by: TimeSpan(nanoseconds: self.options.joinGrace.nanoseconds &* 5))
            self.joinDeadline = max(self.joinDeadline, min(last, now.advanced(by: self.options.joinGrace)))
        }
        effects.append(.send(to: node, .stateRequest(self.members)))
    }

    /// Records that the node at `address` belongs to another cluster or has different ring settings.
    ///
    /// A refusal shows that the seed is running. This node must then not form a cluster alone, because it would
    /// acknowledge writes outside the cluster that the operator intended.
    public mutating func onRefused(by address: PeerAddress) {
        for index in self.seeds.indices where self.seeds[index].address == address { self.seeds[index].refuses = true }
    }

    /// Handles the loss of the last inbound or outbound connection to `node`. This does not prove a failure, so the
    /// node is only suspected and dialled again.
    public mutating func onPeerDown(
        _ node: NodeID,
        at now: Instant,
        random: inout SeededRandom,
        into effects: inout [MembershipEffect]
    ) {
        guard !self.isStopped else { return }
        defer { self.finish(into: &effects) }
        self.strangers.removeAll { $0.node == node }
        for index in self.seeds.indices where self.seeds[index].node == node {
            self.seeds[index].dial.reset(at: now)
        }
        guard let index = self.index(of: node) else { return }
        self.peers[index].link = nil
        self.peers[index].askAt = .distantFuture
        self.peers[index].dial.reset(at: now)
        self.scanAt = .start
        self.suspect(index, at: now, into: &effects)
        self.askOthers(about: node, sequence: self.nextSequence(), random: &random, into: &effects)
    }

    /// Handles a message from `node`, which the handshake has identified.
    public mutating func onMessage(
        _ message: MembershipMessage,
        from node: NodeID,
        at now: Instant,
        random: inout SeededRandom,
        into effects: inout [MembershipEffect]
    ) {
        guard !self.isStopped, node != self.me.node else { return }
        defer { self.finish(into: &effects) }
        if let index = self.index(of: node) {
            if self.peers[index].record.state == .removed {
                // The sender may not know yet that it is banned.
                if message.asks { effects.append(.send(to: node, .state([self.peers[index].record]))) }
                return
            }
            self.noteSignOfLife(index, at: now)
        }
        switch message {
        case .ping(let sequence, let gossip):
            self.absorb(gossip, from: node, at: now, into: &effects)
            effects.append(.send(to: node, .ack(sequence: sequence, gossip: self.takeNews(for: node))))
            if self.index(of: node) == nil { effects.append(.send(to: node, .stateRequest(self.members))) }
        case .ack(let sequence, let gossip):
            self.absorb(gossip, from: node, at: now, into: &effects)
            self.noteAck(sequence, at: now, into: &effects)
        case .pingRequest(let sequence, let target, let gossip):
            self.absorb(gossip, from: node, at: now, into: &effects)
            self.relay(sequence, from: node, to: target, at: now, into: &effects)
        case .nack(let sequence): self.noteNack(sequence)
        case .accusations(let accusations): self.absorb(accusations, at: now, into: &effects)
        case .stateRequest(let records):
            self.absorb(records, from: node, at: now, into: &effects)
            effects.append(.send(to: node, .state(self.members)))
            self.noteExchange(with: node, into: &effects)
        case .state(let records):
            self.absorb(records, from: node, at: now, into: &effects)
            self.noteExchange(with: node, into: &effects)
        }
    }

    /// Announces to every peer that this node is stopping, so that they mark it dead at once. Only `noteLease` may be
    /// called afterwards.
    public mutating func stop(into effects: inout [MembershipEffect]) {
        guard !self.isStopped else { return }
        self.finish(into: &effects)
        self.isStopped = true
        self.sayFarewell(into: &effects)
    }

    func sayFarewell(into effects: inout [MembershipEffect]) {
        var farewell = self.me
        farewell.liveness = .dead
        for peer in self.peers where peer.record.liveness != .dead && peer.record.state != .removed {
            effects.append(.send(to: peer.record.node, .state([farewell])))
        }
    }

    /// Whether the node may leave the `joining` state. It must not form a cluster alone if it replaces another node, is
    /// configured to join, or was refused by a seed, because a cluster then already exists.
    private var mayBecomeNormal: Bool {
        let isFree = self.me.replaces == nil && self.options.formsCluster && !self.seeds.contains { $0.refuses }
        return (isFree || !self.peers.isEmpty) && !self.isWaitingForSeeds
    }

    /// Emits each pending effect once, at the end of an input.
    mutating func finish(into effects: inout [MembershipEffect]) {
        precondition(self.nodes.count == self.peers.count, "\(self.nodes.count) nodes, \(self.peers.count) peers")
        if self.persistPending { self.followDisks(into: &effects) }
        if self.ringChangePending { effects.append(.ringChanged) }
        if self.normalPending { effects.append(.becameNormal) }
        if self.persistPending { effects.append(.persist) }
        self.ringChangePending = false
        self.normalPending = false
        self.persistPending = false
    }
}
