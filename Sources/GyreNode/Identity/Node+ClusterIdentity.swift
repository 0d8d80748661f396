public import GyreBase
public import GyreMembership
public import GyreMessages
import GyreRing

/// Determines a node's cluster ID, and which peers it may talk to (docs/internals/membership.md#cluster-identity).
///
/// A peer connection carries messages one way, so only the dialing node compares the IDs. Its shell delivers
/// `NodeInput.welcomed`, and then uses the connection if `mismatch(with:)` returns nil.
extension Node {
    /// The ID of this node's cluster; nil until it has founded or joined one, and in a migrated cluster that has not
    /// received one yet.
    public var clusterID: ClusterID? { self.identity.id }

    /// The name of an unreachable owner whose address is now used by a different node, `peer`; nil if there is none.
    public func missingOwner(at address: PeerAddress, for peer: NodeID) -> String? {
        guard self.ringState.version > 0 else { return nil }
        for owner in self.baseOwners where owner.node != peer && !self.isReachable(owner.node) {
            if let record = self.membership.record(of: owner.node), record.address == address { return record.name }
        }
        return nil
    }

    /// Compares this node's cluster ID with the ID in `welcome`. Returns nil if they are equal or both are missing.
    /// Otherwise nothing may be sent to that peer.
    public func mismatch(with welcome: Welcome) -> ClusterMismatch? {
        switch (self.clusterID, welcome.clusterID) {
        case (nil, nil): nil
        case (let own?, let peer?): own == peer ? nil : .different(own: own, peer: peer)
        case (nil, let peer?): .notAdopted(peer: peer)
        case (let own?, nil):
            .peerHasNone(own: own)
        }
    }

    /// Handles the handshake reply of the node at `address`, and adopts its cluster ID if that is allowed.
    mutating func onWelcome(_ welcome: Welcome, at address: PeerAddress) {
        guard welcome.clusterID != self.clusterID, welcome.node != self.me, !self.draining else { return }
        let ring = self.ringChange.staged
        if self.clusterID == nil, let id = welcome.clusterID {
            let isOwner = ring.base.contains {
                $0.node == welcome.node || self.ringChange.whoActs(for: $0.node) == welcome.node
            }
            if ring.nextClusterID == id || isOwner { return self.adopt(id, listedIn: ring) }
            if ring.version == 0, self.membership.isSeed(address), !self.identity.hasStoredObjects {
                return self.joinAfresh(id)
            }
        }
        if welcome.missingOwner == self.membership.me.name, self.isUnusedAndAlone { self.joinAfresh(welcome.clusterID) }
    }

    /// Adopts the cluster ID of a ring that is about to be stored, if the ring is committed or this node has reached
    /// the final stage, `.moved`.
    mutating func adoptClusterID(of ring: RingState) {
        guard self.clusterID == nil, let id = ring.anyClusterID else { return }
        if ring.clusterID != nil || ring.stage(of: self.me) == .moved { self.adopt(id, listedIn: ring) }
    }

    /// Checks that the ring belongs to this node's cluster.
    func checkIdentityInvariants() throws(InvariantViolation) {
        let ring = self.ringChange.staged
        try require(
            ring.clusterID == nil || ring.clusterID == self.clusterID, "the ring has another cluster ID than the node")
        try require(
            ring.stage(of: self.me) != .moved || ring.nextClusterID == nil || ring.nextClusterID == self.clusterID,
            "the last mark of a change was given before its cluster ID was synced")
    }

    /// Whether the node has no seeds, has never met another node, and stores no client data or settings. This is false
    /// for a node that has lost only its store, which must keep its cluster ID.
    public var isUnusedAndAlone: Bool {
        mutating get {
            !self.membership.hasSeeds && self.membership.members.count == 1 && !self.identity.hasStoredObjects
                && (self.clusterID == nil || self.membership.me.replaces == nil) && self.inFlight == 0
                && self.buckets.staged.records.isEmpty && self.access.spread.staged.records.isEmpty && !self.isLinked
        }
    }

    /// Takes the ID of the cluster that `ring` describes. Peers outside that ring were accepted without an ID check, so
    /// they must connect again.
    private mutating func adopt(_ id: ClusterID, listedIn ring: RingState) {
        let participants = ring.participants
        if ring.version == 0 { self.adoptFoundingFormat(with: participants) }
        self.setClusterID(id, keeping: participants + participants.map(self.ringChange.whoActs))
    }

    /// Takes the ID of another cluster, and discards the members and the ring that this node knew.
    private mutating func joinAfresh(_ id: ClusterID?) {
        // A ring that is still being stored would undo the discard below. Do nothing now; the next dial retries.
        guard self.ringChange.keepsInFlight == 0 else { return }
        // The format changes first, so that a crash cannot leave the founding format together with the new ID.
        if self.clusterID != nil { self.resetFoundingFormat() }
        self.setClusterID(id, keeping: [])
        self.identity.hasYielded = true
        let hadRing = self.ringChange.state != RingState()
        self.ringChange.discardRing()
        self.withMembership { membership, now, out in membership.forgetPeers(at: now, into: &out) }
        if hadRing { self.keepRing(RingState()) }
    }

    private mutating func setClusterID(_ id: ClusterID?, keeping peers: [NodeID]) {
        self.identity.id = id
        self.forgetStrictness()
        self.effects.append(.keepClusterID(id, peers: peers))
        self.withMembership { membership, _, out in membership.noteClusterID(isKnown: id != nil, into: &out) }
    }
}
