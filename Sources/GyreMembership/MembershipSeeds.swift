public import GyreBase

/// The seeds that must be among a cluster's founders, so that nodes with the same seed list cannot found two clusters
/// (docs/internals/ring.md).
public enum SeedRule: Hashable, Sendable {
    /// More than half of the seeds, where this node counts as a seed, and at least `foundersMin` founders in total.
    case majority(foundersMin: Int)
    /// The first seed of the list.
    case first
}

/// Manages the seeds, and decides whether enough of them have answered to found a cluster.
extension Membership {
    /// Whether `address` is one of the seeds.
    public func isSeed(_ address: PeerAddress) -> Bool { self.seeds.contains { $0.address == address } }

    /// Whether `founders`, which include this node, satisfy its seed rule.
    public func includesRequiredSeeds(_ founders: [NodeID]) -> Bool {
        switch self.options.seedRule {
        case nil: return true
        case .first: return self.missingSeeds(among: founders).isEmpty
        case .majority(let foundersMin):
            // Two names of one node count once. A seed that has never answered counts as a separate node.
            let nodes = self.seeds.map(self.node(at:))
            let identified = Set(nodes.compactMap { $0 } + [self.me.node])
            let total = identified.count + nodes.count { $0 == nil }
            return founders.count >= foundersMin && 2 * identified.intersection(founders).count > total
        }
    }

    /// The sorted addresses of the seeds to which `options.seedRule` applies and whose node is not in `nodes`.
    public func missingSeeds(among nodes: [NodeID]) -> [PeerAddress] {
        self.seeds.filter { seed in
            if self.options.seedRule == .first, seed.address != self.firstSeed { return false }
            return !(self.node(at: seed).map(nodes.contains) ?? false)
        }.map(\.address)
    }

    /// This node and the members that are neither dead nor removed.
    public var livingNodes: [NodeID] { self.members.map(\.node).filter(self.isAlive) }

    /// Whether this node stays `joining` because too few of its seeds have answered.
    var isWaitingForSeeds: Bool {
        self.needsSeeds && self.options.formsCluster && self.me.replaces == nil
            && !self.includesRequiredSeeds(self.livingNodes)
    }

    /// Ends the wait for seeds, because the node has learned the ring of a founded cluster.
    public mutating func stopWaitingForSeeds(into effects: inout [MembershipEffect]) {
        guard self.needsSeeds else { return }
        self.needsSeeds = false
        guard self.me.state == .joining, self.hasMet, !self.peers.isEmpty else { return }
        self.becomeNormal()
        self.finish(into: &effects)
    }

    /// Adds the addresses to which the name of a seed resolves now.
    public mutating func addSeeds(_ addresses: [PeerAddress], at now: Instant) {
        for address in addresses where address != self.me.address && !self.isSeed(address) {
            guard self.seeds.count < MembershipOptions.membersMax else { break }
            var seed = Seed(address: address)
            seed.dial.reset(at: now)
            self.seeds.append(seed)
        }
        self.seeds.sort { $0.address < $1.address }
    }

    /// Discards all other members, because this node is joining a cluster to which they may not belong.
    public mutating func forgetPeers(at now: Instant, into effects: inout [MembershipEffect]) {
        self.peers = []
        self.nodes = []
        self.strangers = []
        self.probes = []
        self.relays = []
        self.probeOrder = []
        self.freshCount = 0
        self.suspectCount = 0
        self.removedCount = 0
        for index in self.seeds.indices {
            self.seeds[index].node = nil
            self.seeds[index].dial.reset(at: now)
        }
        self.noteRingChange()
        self.noteLocalChange()
        self.finish(into: &effects)
    }

    /// The node that last answered at a seed, or else the living member with its address.
    private func node(at seed: Seed) -> NodeID? {
        seed.node ?? self.peers.first { $0.record.address == seed.address && self.isAlive($0.record.node) }?.record.node
    }
}
