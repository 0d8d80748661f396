import GyreBase
import GyreMembership
import GyreMessages
public import GyreRing
import GyreStorage
import NIOCore

/// The current ring, and the protocol that changes it (docs/internals/ring.md).
///
/// A node stores its acknowledgment of a `RingStage` before it announces it, so a crash never revokes an
/// acknowledgment. A ring state comes into force only after it is on disk.
extension Node {
    /// The ring state that is in force, including any change in progress.
    public var ringState: RingState { self.ringChange.state }

    /// Whether a ring change is in progress.
    public var isRingChanging: Bool { self.ringChange.state.next != nil }

    /// Whether the cluster has formed, and no ring change is in progress or needed.
    public var isRingSettled: Bool {
        self.ringState.version > 0 && self.ringState.next == nil && self.wantedOwners == nil
    }

    /// Whether this node no longer stores any partition that it does not own.
    public var hasHandedOver: Bool {
        self.ringChange.handovers.isEmpty && self.ringChange.cleanCount >= self.options.partitionCount
    }

    /// Whether this node was removed from the cluster.
    var isBanned: Bool { self.membership.me.state == .removed }

    /// Whether this node is leaving and no longer owns any partitions.
    var isOut: Bool {
        self.membership.me.state == .leaving && self.ringChange.state.version > 0
            && !self.baseOwners.contains { $0.node == self.me }
    }

    /// The current owners, with each replaced node mapped to its replacement.
    public var ringOwners: [RingMember] { self.baseOwners }

    /// Whether this node owns the partition of `token` in neither ring.
    func isForeign(_ token: Token) -> Bool {
        guard self.ringChange.state.version > 0, !self.ring.members.isEmpty else { return false }
        let partition = self.ring.partition(of: token)
        if self.ring.owners(of: partition).contains(self.me) { return false }
        return !(self.otherRing?.owners(of: partition).contains(self.me) ?? false)
    }

    /// The owners of a token's partition in both rings, without duplicates.
    func allOwners(of token: Token) -> [NodeID] {
        let partition = self.ring.partition(of: token)
        var owners = Array(self.ring.owners(of: partition))
        guard let other = self.otherRing else { return owners }
        for node in other.owners(of: partition) where !owners.contains(node) { owners.append(node) }
        return owners
    }

    // MARK: - The rings in force

    /// Updates the rings after a member has joined, left, been removed or replaced another.
    mutating func onMembersChanged() {
        let members = self.membership.members
        let before = self.ringChange.roster
        self.ringChange.roster = RingRoster(
            banned: members.filter { $0.state == .removed }.map(\.node),
            substitutes: members.compactMap { record in
                record.replaces.map { RingRoster.Substitute(old: $0, new: record.node) }
            })
        if self.ringChange.banned != before.banned { self.visit(.removalHeard) }
        self.rebuildRings()
        // A new disk must learn of the stages that this node has acknowledged without waiting for it.
        for record in members where self.peers.connected.contains(record.node) {
            guard let old = record.replaces, before.whoActs(for: old) == old else { continue }
            self.tellRing(to: record.node, wantsRest: false)
        }
    }

    /// Whether this node serves reads in the ring that it uses. A lost disk's replacement may not.
    public var readsItsRing: Bool { !self.repairs.mustRebuild && self.ringChange.unusableReplicas != .all }

    /// Whether the local replica of this token must not be used. See `RingChangeState.unusableReplicas`.
    func isUnusableInChange(_ token: Token) -> Bool {
        let base = self.ringChange.baseRing
        switch self.ringChange.unusableReplicas {
        case nil: return false
        case .gained: return !base.owners(of: base.partition(of: token)).contains(self.me)
        case .all: return true
        }
    }

    /// The current owners, from the ring state or, while the cluster forms, from the member records.
    var baseOwners: [RingMember] {
        let state = self.ringChange.state
        if state.version > 0 { return self.ringChange.acting(state.base) }
        guard self.ringChange.isConfirmed else { return [] }
        // A node that arrives after the founders have agreed is not a founder. It joins once the cluster has formed.
        if let initialMembers = state.next, self.isFormationAgreed { return self.ringChange.acting(initialMembers) }
        return self.formingOwners
    }

    /// Recomputes both rings, and chooses the one that reads use.
    mutating func rebuildRings() {
        let state = self.ringChange.state
        // Members were validated on arrival, so building a ring should not fail. If it does, keep the old ring.
        let settings = self.options.quorum
        guard let options = try? state.options(partitionCount: self.options.partitionCount, setting: settings.replicas),
            let base = self.ring(of: self.baseOwners, options.base, known: self.ringChange.baseRing)
        else { return }
        var next: Ring?
        if let owners = state.next {
            next = self.ring(of: self.ringChange.acting(owners), options.next, known: self.ringChange.nextRing)
            guard next != nil else { return }
        }
        self.ringChange.baseRing = base
        self.ringChange.nextRing = next
        var reads = base
        var other = next
        let progress = self.ringChange.progress
        let isUnusable = progress.mayBeLeftBehind(self.me) || self.mayBeMistakenForOwner(base)
        self.ringChange.unusableReplicas =
            isUnusable ? .all : progress.lacksGainedPartitions(self.me) ? .gained : nil
        if let next, progress.readsNext(at: self.me) {
            reads = next
            other = base
        }
        // If both rings have the same placement, one is enough.
        if other?.hash == reads.hash { other = nil }
        if state.replicas != nil {
            self.ringChange.quorums = Quorums(
                read: Quorum(settings, in: reads.options), other: Quorum(settings, in: (other ?? reads).options))
        }
        guard reads != self.ring || other != self.otherRing else { return }
        let isNews = reads != self.ring
        self.ring = reads
        self.otherRing = other
        self.clocks.cluster.setVoters(reads.members.map(\.node))
        self.ringChange.generation += 1
        self.ringChange.cleanCount = 0
        if isNews, self.hasOtherRing { self.visit(state.isCanceling ? .readsReturned : .readsMoved) }
        if isNews { self.event(.ring(hash: reads.hash, members: reads.members.count)) }
    }

    private func ring(of owners: [RingMember], _ options: RingOptions, known: Ring?) -> Ring? {
        if let known, known.options == options, known.members == owners.sorted(by: { $0.place < $1.place }) {
            return known
        }
        return try? Ring(members: owners, options: options)
    }

    // MARK: - Exchanging ring states

    /// Handles a ring message from another node.
    mutating func onRing(from node: NodeID, _ message: RingMessage) {
        switch message {
        case .digest(let hash):
            guard hash != self.ringChange.state.hash else {
                self.ringChange.versions[node] = self.ringChange.state.version
                return
            }
            self.tellRing(to: node, wantsRest: true)
        case .state(let theirs, let wantsRest):
            self.ringChange.versions[node] = theirs.version
            if theirs.version == 0, self.ringChange.state.version == 0, !self.ringChange.isConfirmed,
                self.mayForm(with: theirs)
            {
                self.ringChange.isConfirmed = true
                self.visit(.clusterFormed)
                self.rebuildRings()
            }
            self.learn(theirs)
            if wantsRest, self.ringChange.state != theirs { self.tellRing(to: node, wantsRest: false) }
        }
    }

    /// Merges a ring state and stores the result.
    ///
    /// The node that makes an acknowledgment or a proposal announces it to all peers. If the peers relayed it too, a
    /// change would cost n³ messages. A new version is always announced, because a leaving node waits to hear it from
    /// every peer.
    ///
    /// - Parameter isOwn: whether `theirs` is a proposal of this node.
    mutating func learn(_ theirs: RingState, isOwn: Bool = false) {
        var merged = self.ringChange.staged
        let keeper = self.ringChange
        if theirs.replicas != nil { merged.keep(replicas: self.options.quorum.replicas) }
        merged.merge(theirs) { RingProgress($0, keeper.roster).isDecided }
        guard merged != self.ringChange.staged else { return }
        if merged.version > self.ringChange.staged.version { self.visit(.newerRingLearned) }
        if self.ringChange.staged.next == nil, merged.next != nil { self.visit(.proposalLearned) }
        if merged.version == keeper.staged.version, keeper.staged.next != nil, !merged.hasProposal(of: keeper.staged) {
            self.visit(.proposalsUnited)
        }
        let isUnion = !merged.hasProposal(of: keeper.staged) && !merged.hasProposal(of: theirs)
        self.keepRing(merged, isNews: isOwn || isUnion || merged.version != keeper.staged.version)
    }

    /// Stores a state. With `isNews`, it is then sent to all connected peers.
    mutating func keepRing(_ state: RingState, isNews: Bool = true) {
        self.adoptClusterID(of: state)
        self.ringChange.staged = state
        self.ringChange.keepsInFlight += 1
        let tag = self.diskTag(.ring(.kept(state, isNews: isNews)))
        self.store(.keep(tag, document: .ring, state.document))
    }

    /// Handles the disk's reply to a request for the ring state or a handover.
    mutating func onRingWork(_ work: RingWork, _ outcome: StorageOutcome) {
        switch work {
        case .kept(let state, let isNews): self.onRingKept(state, isNews: isNews)
        case .takeover(let work): self.onTakeoverWork(work)
        case .listForRemoval(let partition): self.onHandoverList(partition, outcome)
        case .remove(let partition, let objects): self.onHandoverRemoved(partition, objects, outcome)
        }
    }

    /// A state has been stored and comes into force. With `isNews`, the next tick sends it to all connected peers.
    private mutating func onRingKept(_ state: RingState, isNews: Bool) {
        self.ringChange.keepsInFlight -= 1
        let before = self.ringChange.state
        self.ringChange.state = state
        if isNews { self.ringChange.isNews = true }
        if before.version != state.version || !state.hasProposal(of: before) || state.isCanceling {
            self.abandonFetches()
        }
        self.visitKept(before, state)
        self.rebuildRings()
        if state.version > 0 {
            self.withMembership { membership, _, out in membership.stopWaitingForSeeds(into: &out) }
        }
        self.noteMetOwners()
    }

    /// Applies the stored ring at startup. This restores the cluster ID if `identity.json` was lost.
    mutating func resumeInRing() {
        let state = self.ringChange.state
        self.adoptClusterID(of: state)
        if self.ringChange.isLost, let id = self.clusterID {
            let me = self.membership.me
            let owner = RingMember(node: me.node, place: me.node, weight: me.weight, zone: me.zone)
            self.keepRing(RingState(version: 1, base: [owner], next: nil, clusterID: id))
        }
        // This founder restarted during formation. Its cluster ID bars it from forming a new cluster, but not this one.
        if state.version == 0, self.clusterID != nil, state.nextClusterID == self.clusterID {
            self.ringChange.isConfirmed = true
        }
        if state.version > 0 {
            self.withMembership { membership, _, out in membership.stopWaitingForSeeds(into: &out) }
        }
    }

    /// Sends the stored ring state to a peer.
    mutating func tellRing(to node: NodeID, wantsRest: Bool) {
        self.send(node, .ring(.state(self.ringChange.state, wantsRest: wantsRest)))
    }

    /// Advances ring gossip, ring changes, handovers and leaving. Called on every tick.
    mutating func continueRing(random: inout SeededRandom) {
        if self.isBanned {
            self.answerEarly()
            return self.endBanned()
        }
        if self.ringChange.state.version == 0, !self.ringChange.isConfirmed {
            self.confirmAlone()
            if self.ringChange.isConfirmed { self.rebuildRings() }
        }
        self.spreadRing(random: &random)
        self.continueSync()
        self.watchFetches()
        self.continueChange()
        self.publishBucketWrites()
        self.continueTakeover()
        self.proposeChangeIfDue(random: &random)
        self.continueHandovers()
        self.finishLeaving()
        self.answerEarly()
    }

    private mutating func spreadRing(random: inout SeededRandom) {
        if self.ringChange.isNews {
            self.ringChange.isNews = false
            for node in self.peers.connected { self.tellRing(to: node, wantsRest: false) }
        } else if self.ringChange.state.version == 0, !self.ringChange.isConfirmed {
            guard self.now.instant >= self.ringChange.askAt else { return }
            self.ringChange.askAt = self.now.instant.advanced(by: self.options.ringChange.askInterval)
            for node in self.peers.connected { self.tellRing(to: node, wantsRest: true) }
        } else if self.now.instant >= self.ringChange.gossipAt, !self.peers.connected.isEmpty {
            self.ringChange.gossipAt = self.now.instant.advanced(by: self.options.ringChange.gossipInterval)
            let peer = self.peers.connected[Int(random.below(UInt64(self.peers.connected.count)))]
            self.send(peer, .ring(.digest(self.ringChange.state.hash)))
        }
    }

    // MARK: - Stages of a change

    /// Makes this node's next move in the change, if it is ready for it.
    private mutating func continueChange() {
        let state = self.ringChange.state
        if self.ringChange.staged == state, self.isChangeUnwanted { self.cancelChange() }
        guard let next = state.next, self.ringChange.staged == state,
            let move = self.ringChange.progress.move(of: self.me, isSynced: self.isSynced),
            !move.isAcknowledgment || self.mayMark(next)
        else { return }
        self.make(move)
    }

    /// Stores the result of a move, which is then sent to all connected peers.
    mutating func make(_ move: RingMove) {
        var state = self.ringChange.staged
        state.apply(move, by: self.me)
        guard state != self.ringChange.staged, !self.isTakeoverPending else { return }
        self.visit(move)
        self.keepRing(state)
    }

    /// Cancels the change in progress. Does nothing until its proposal is decided.
    mutating func cancelChange() {
        let progress = RingProgress(self.ringChange.staged, self.ringChange.roster)
        if let move = progress.cancellation(by: self.me) { self.make(move) }
    }

    /// Whether this node may acknowledge a stage. Its operations under earlier rings must have ended, and no handover
    /// may be removing objects.
    private func mayMark(_ next: [RingMember]) -> Bool {
        if self.ringChange.handovers.contains(where: \.isRemoving) { return false }
        if self.ringChange.state.version == 0, !self.isFormationAgreed {
            guard self.ringChange.isConfirmed else { return false }
            let known = next.map { self.ringChange.whoActs(for: $0.node) }
            guard self.initialMembers.allSatisfy({ known.contains($0.node) }) else { return false }
            guard self.membership.includesRequiredSeeds(known) else { return false }
        }
        return !self.usesEarlierRing
    }

    // MARK: - Proposing changes

    /// The owners that the member records call for; nil if the ring already matches them.
    var wantedOwners: [RingMember]? {
        let base = self.baseOwners
        let known = Dictionary(base.map { ($0.node, $0.place) }, uniquingKeysWith: { first, _ in first })
        let given = Set(known.values)
        var wanted: [RingMember] = []
        var newcomers: [RingMember] = []
        for (record, place) in RingPlaces.owners(of: self.membership.members) where record.state == .normal {
            if let place = known[record.node] {
                wanted.append(RingMember(node: record.node, place: place, weight: record.weight, zone: record.zone))
            } else if self.isReachable(record.node), !record.isHeld {
                // Only reachable nodes are added, so that an absent one cannot block the change. A node that lost its
                // disk returns to its old position, unless another node has taken it.
                let isGiven = place != record.node && given.contains(place)
                let own = record.placeTaken ?? (isGiven ? record.node : place)
                newcomers.append(RingMember(node: record.node, place: own, weight: record.weight, zone: record.zone))
            }
        }
        // A node that wants another node's position waits until that node is gone.
        var taken = Set(wanted.map(\.place))
        for member in newcomers where taken.insert(member.place).inserted { wanted.append(member) }
        wanted.sort { $0.place < $1.place }
        guard !wanted.isEmpty, wanted != base.sorted(by: { $0.place < $1.place }) else { return nil }
        return wanted
    }

    private mutating func proposeChangeIfDue(random: inout SeededRandom) {
        let state = self.ringChange.state
        guard self.ringChange.staged == state, !self.draining else { return }
        if state.version == 0 { return self.continueForming(random: &random) }
        // With a thousand members, this check is too expensive to run on every tick.
        guard self.now.instant >= self.ringChange.lookAt else { return }
        self.ringChange.lookAt = self.now.instant.advanced(by: self.options.ringChange.lookInterval)
        let needsID = state.clusterID == nil && self.knowsAllOwners
        // A cluster that predates cluster IDs gets one through a change that keeps its owners.
        guard state.next == nil, let wanted = self.wantedOwners ?? (needsID ? state.base : nil), !self.isTakeoverPending
        else {
            self.ringChange.pendingOwners = []
            return
        }
        guard let rank = self.rank(among: self.baseOwners), self.hasWaited(for: wanted, rank) else { return }
        var proposal = state
        proposal.propose(
            wanted, clusterID: needsID ? self.clusterID ?? ClusterID(drawing: &random) : nil,
            isCancelable: true)
        self.visit(.changeProposed)
        self.keepRing(proposal)
    }

    /// This node's index among `owners`, sorted by ID; nil if it is not an owner or if any owner is unreachable.
    func rank(among owners: [RingMember]) -> Int? {
        let acting = owners.map(\.node).filter { !self.ringChange.isBanned($0) }.sorted()
        guard acting.allSatisfy({ self.isReachable($0) }) else { return nil }
        return acting.firstIndex(of: self.me)
    }

    mutating func hasWaited(for pendingOwners: [RingMember], _ rank: Int, least: TimeSpan? = nil) -> Bool {
        if self.ringChange.pendingOwners != pendingOwners {
            self.ringChange.pendingOwners = pendingOwners
            self.ringChange.pendingSince = self.now.instant
            return false
        }
        let settle = least ?? self.options.ringChange.settleDelay
        let rankDelay = self.options.ringChange.proposalDelay * Int64(rank)
        return self.now.instant.since(self.ringChange.pendingSince).nanoseconds >= settle.nanoseconds
            + rankDelay.nanoseconds
    }
}
