import GyreBase
import GyreMembership
import GyreMerkle
import GyreMessages
import GyreRing
import GyreStorage
import NIOCore

/// Fetching the partitions that this node gains in a ring change, and handing over those that it loses.
///
/// A partition is fetched by comparing it with each previous owner, after all nodes have begun to write to both rings.
/// Earlier acknowledged writes are on those owners' disks, and later writes reach this node directly. No progress is
/// stored. After a crash the comparisons begin again, which is cheap for data that is already equal.
extension Node {
    /// Whether this node has fetched all partitions that it gains in the change.
    var isSynced: Bool {
        guard let sync = self.ringChange.sync, sync.plan == self.syncPlan else { return false }
        // Equal Merkle roots do not prove that a record is readable, and the owners that depart may have the only
        // intact copy.
        return sync.waiting.isEmpty && !(self.reducesCopies && (self.trees.isSurveying || self.gaps.hasCorruptKeys))
    }

    /// Whether the change leaves each partition with fewer owners, because N is lowered or a node leaves without a
    /// successor.
    private var reducesCopies: Bool {
        guard let next = self.ringChange.nextRing else { return false }
        let base = self.ringChange.baseRing
        let present = base.members.count { !self.ringChange.isBanned($0.node) }
        return next.ownersPerPartition < min(base.ownersPerPartition, present)
    }

    /// Whether the owners that keep a partition fetch it too, because a write that they missed may exist mainly on the
    /// owners that lose it.
    var allOwnersFetch: Bool { self.ringChange.state.nextReplicas != nil || self.reducesCopies }

    private var syncPlan: RingSync.Plan? {
        guard let next = self.ringChange.nextRing else { return nil }
        return RingSync.Plan(
            version: self.ringChange.state.version, from: self.ringChange.baseRing.hash, to: next.hash,
            roster: self.ringChange.roster, leavers: self.awaitedLeavers)
    }

    /// Plans the comparisons once all participants have reached `knows`, and again whenever `syncPlan` changes.
    mutating func continueSync() {
        let state = self.ringChange.state
        guard state.stage(of: self.me) == .knows, !state.isCanceling, self.ringChange.progress.hasReached(.knows),
            self.options.trees.isOn, let plan = self.syncPlan, self.ringChange.sync?.plan != plan,
            let next = self.ringChange.nextRing
        else { return }
        self.repairs.abandonPlans { $0.isRingChange }
        self.ringChange.syncNumber += 1
        let purpose = ExchangePurpose.ringChange(plan: self.ringChange.syncNumber)
        let base = self.ringChange.baseRing
        var sync = RingSync(plan: plan, purpose: purpose, waiting: [:], began: self.now.instant)
        var part = ComparisonPlan(
            purpose: purpose, coordinator: self.me, pairs: [], retryUntil: .distantFuture)
        let holders = self.possibleHolders
        var fromOthers: [Int: [NodeID]] = [:]
        var gainedByAll = 0
        let allOwnersFetch = self.allOwnersFetch
        let reducesCopies = self.reducesCopies
        for index in 0..<self.options.partitionCount {
            let partition = PartitionID(index: index)
            guard !base.members.isEmpty else { break }
            let before = base.owners(of: partition)
            let gaining = next.owners(of: partition).filter { allOwnersFetch || !before.contains($0) }
            gainedByAll += gaining.count
            guard gaining.contains(self.me) else { continue }
            sync.gained += 1
            if reducesCopies { self.trees.survey(.all, of: index) }
            let sources = before.filter { $0 != self.me && !self.ringChange.isBanned($0) }
            if !sources.isEmpty { sync.waiting[index] = sources }
            let others = self.hasRemovedOwner(partition) ? holders.filter { !before.contains($0) } : []
            if !others.isEmpty { fromOthers[index] = others }
        }
        // Pairs are taken from the end, so the previous owners come first.
        part.pairs = ComparisonPlan.pairs(fromOthers, ownersMost: fromOthers.isEmpty ? 0 : holders.count)
        part.pairs += ComparisonPlan.pairs(sync.waiting, ownersMost: base.ownersPerPartition)
        sync.waiting.merge(fromOthers, uniquingKeysWith: +)
        sync.pace(share: Double(sync.gained) / Double(max(1, gainedByAll)), options: self.options.ringChange)
        part.counts.planned = UInt64(part.pairs.count)
        sync.isGrowing = next.enlargesShare(of: self.me, from: base, isDead: self.ringChange.isBanned)
        sync.planned = part.pairs.count
        self.ringChange.sync = sync
        self.visit(part.pairs.isEmpty ? .syncPlannedEmpty : .syncPlanned)
        if !part.pairs.isEmpty { self.repairs.add(part) }
    }

    /// Stops fetching, because the change has ended or is being canceled. Fetched data stays until it is handed over.
    mutating func abandonFetches() {
        guard self.ringChange.sync.take() != nil else { return }
        self.repairs.abandonPlans { $0.isRingChange }
        self.exchanges.abortFetches(&self)
    }

    /// A partition was compared with one of the nodes that it is fetched from.
    mutating func noteSynced(_ operation: ExchangeOperation) {
        self.visit(.comparisonDone)
        guard let sync = self.ringChange.sync, sync.purpose == operation.purpose,
            var sources = sync.waiting[operation.partition]
        else { return }
        sources.removeAll { $0 == operation.peer }
        if !operation.isFetchOnly { self.ringChange.sync?.begun.insert(operation.partition) }
        self.ringChange.sync?.waiting[operation.partition] = sources.isEmpty ? nil : sources
        self.ringChange.sync?.bytes += operation.bytes
        self.ringChange.sync?.keys += operation.keysRepaired
        if sources.isEmpty { self.visit(.partitionSynced) }
    }

    /// Whether a node that lost its disk is still rebuilding it. It may then lack records that this node needs.
    func isPeerRebuilding(_ node: NodeID) -> Bool {
        guard let new = self.membership.record(of: node), let old = new.replaces else { return false }
        if new.isTakingOver { return true }
        if let record = self.membership.record(of: old) { return record.state != .removed }
        // A finished rebuild marks the old ID's member record as removed. If there is no such record, assume that the
        // rebuild continues while the ring has the old ID.
        return self.ringChange.state.base.contains { $0.node == old }
    }

    // MARK: - Handing over

    /// Finds local partitions that belong to other nodes, and advances their handovers.
    mutating func continueHandovers() {
        let state = self.ringChange.state
        guard state.version > 0, self.options.trees.isOn, !self.ring.members.isEmpty, !self.draining else { return }
        guard state.next == nil, self.ringChange.staged == state else {
            // Cancel the handovers, because the owners are about to change.
            self.ringChange.handovers.removeAll { !$0.isRemoving }
            self.ringChange.cleanCount = 0
            return
        }
        // A lost disk's replacement changes the owners without a ring change, so compare generations.
        let generation = self.ringChange.generation
        self.ringChange.handovers.removeAll { $0.generation != generation && !$0.isRemoving }
        self.findForeignPartitions()
        for index in self.ringChange.handovers.indices { self.continueHandover(index) }
    }

    private mutating func findForeignPartitions() {
        let partitions = self.options.partitionCount
        for _ in 0..<min(64, partitions) {
            guard self.ringChange.handovers.count < self.options.ringChange.handoversMax else { return }
            let index = self.ringChange.handoverCursor
            self.ringChange.handoverCursor = (index + 1) % partitions
            let owners = self.ring.owners(of: PartitionID(index: index))
            if owners.slot(of: self.me) != nil {
                self.ringChange.cleanCount += 1
                continue
            }
            guard let root = self.trees.root(of: index) else {
                self.ringChange.cleanCount = 0
                continue
            }
            if root == 0 {
                self.ringChange.cleanCount += 1
                continue
            }
            self.ringChange.cleanCount = 0
            // If an owner was removed, keep this copy until the next ring change has replaced that owner.
            guard owners.allSatisfy({ !self.ringChange.isBanned($0) }),
                !self.ringChange.handovers.contains(where: { $0.partition == index })
            else { continue }
            self.visit(.foreignPartitionFound)
            self.ringChange.handovers.append(
                Handover(partition: index, waiting: Array(owners), generation: self.ringChange.generation))
        }
    }

    private mutating func continueHandover(_ index: Int) {
        let handover = self.ringChange.handovers[index]
        guard !handover.isRemoving, !handover.isComparing, self.now.instant >= handover.retryAt else { return }
        if handover.isSpoilt {
            self.visit(.handoverSpoilt)
            self.ringChange.handovers[index].isSpoilt = false
            self.ringChange.handovers[index].removedUpTo = nil
            self.ringChange.handovers[index].waiting = Array(
                self.ring.owners(of: PartitionID(index: handover.partition)))
            return
        }
        guard let peer = handover.waiting.first else {
            if handover.removedUpTo == nil { self.visit(.handoverVerified) }
            return self.listForRemoval(index)
        }
        guard self.isReachable(peer), !self.isPeerRebuilding(peer), !self.mustYield,
            self.beginExchange(
                handover.partition, with: peer, for: .handover(generation: handover.generation))
        else {
            self.ringChange.handovers[index].retryAt = self.now.instant.advanced(by: .milliseconds(200))
            return
        }
        self.visit(.handoverBegun)
        self.ringChange.handovers[index].isComparing = true
    }

    /// Records the end of a handover's comparison. If it succeeded, the owner has all local records on its disk.
    mutating func noteHandedOver(_ operation: ExchangeOperation, succeeded: Bool) {
        self.visit(succeeded ? .handoverCompared : .handoverFailed)
        guard
            let index = self.ringChange.handovers.firstIndex(where: {
                $0.partition == operation.partition && .handover(generation: $0.generation) == operation.purpose
            })
        else { return }
        self.ringChange.handovers[index].isComparing = false
        if succeeded {
            self.ringChange.handovers[index].waiting.removeAll { $0 == operation.peer }
        } else {
            self.ringChange.handovers[index].retryAt = self.now.instant.advanced(by: .milliseconds(500))
        }
    }

    private mutating func listForRemoval(_ index: Int) {
        self.ringChange.handovers[index].isRemoving = true
        self.ringChange.handovers[index].pageAt = self.now.instant
        let partition = self.ringChange.handovers[index].partition
        let tokens = self.trees.shape.tokens(of: partition)
        var range = ObjectRange(first: tokens.lowerBound, last: tokens.upperBound)
        range.after = self.ringChange.handovers[index].removedUpTo
        range.countMax = self.options.ringChange.removeMax
        range.readBytesMax = ExchangeOptions.listedBytesMax
        // Queue the listing behind pending writes, so that any write that it shows has already set `isSpoilt`.
        range.isOrdered = true
        let tag = self.diskTag(.ring(.listForRemoval(partition: partition)))
        self.store(.list(tag, range))
    }

    /// The index of the handover that is removing a partition. If the ring or the local copy has changed, abandons the
    /// handover and returns nil.
    private mutating func removal(of partition: Int) -> Int? {
        guard let index = self.ringChange.handovers.firstIndex(where: { $0.partition == partition && $0.isRemoving })
        else { return nil }
        let isStable = self.ringChange.state.next == nil && self.ringChange.staged == self.ringChange.state
        if self.ringChange.handovers[index].isSpoilt || !isStable
            || self.ringChange.handovers[index].generation != self.ringChange.generation
        {
            self.ringChange.handovers.remove(at: index)
            return nil
        }
        return index
    }

    /// Handles a listed page of a handed-over partition, and removes its objects.
    mutating func onHandoverList(_ partition: Int, _ outcome: StorageOutcome) {
        guard let index = self.removal(of: partition) else { return }
        guard case .listed(let page) = outcome else {
            self.ringChange.handovers[index].isRemoving = false
            self.ringChange.handovers[index].retryAt = self.now.instant.advanced(by: Self.failedScanDelay)
            return
        }
        self.visit(.removalListed)
        if page.entries.isEmpty {
            guard self.ringChange.handovers[index].removedUpTo == nil else {
                // List again from the start, to find objects that could not be removed or have arrived since.
                self.ringChange.handovers[index].removedUpTo = nil
                return self.listForRemoval(index)
            }
            self.visit(.partitionHandedOver)
            self.trees.noteEmptied(partition)
            self.usage.table.set(partition)
            self.ringChange.handovers.remove(at: index)
            return
        }
        let objects = page.entries.map { (name: $0.name, digest: $0.digest) }
        self.visit(.removalAsked)
        let tag = self.diskTag(.ring(.remove(partition: partition, objects)))
        self.store(.remove(tag, objects))
    }

    /// The disk has removed a page.
    mutating func onHandoverRemoved(
        _ partition: Int, _ objects: [(name: ObjectName, digest: RecordDigest?)], _ outcome: StorageOutcome
    ) {
        guard case .removed(let gone) = outcome else { return }
        self.visit(.removalDone)
        self.usage.table.forget(partition)
        for (object, isGone) in zip(objects, gone) where isGone {
            self.counters.objectsRemoved += 1
            self.noteRemoval(of: object.name, digest: object.digest)
        }
        guard let index = self.removal(of: partition) else { return }
        self.ringChange.handovers[index].removedUpTo = objects.last?.name
        guard self.draining || self.ring.members.contains(where: { $0.node == self.me }) else {
            return self.listForRemoval(index)
        }
        let began = self.ringChange.handovers[index].pageAt
        self.ringChange.handovers[index].isRemoving = false
        self.ringChange.handovers[index].retryAt = self.now.rest(self.options.ringChange.removeRest, since: began)
    }

    // MARK: - Leaving

    /// Whether this node has been removed, or is leaving and has handed over everything.
    public var isDeparting: Bool { self.ringChange.isEmptied || self.isBanned }

    /// While `waits` is true, a leaving node delays its last step, after which it would refuse requests.
    public mutating func waitForClients(_ waits: Bool) { self.ringChange.waitsForClients = waits }

    /// Asks the peers to mark this leaving node as removed, once it owns and stores nothing.
    mutating func finishLeaving() {
        let state = self.ringChange.state
        guard self.membership.me.state == .leaving, state.version > 0, state.next == nil,
            self.ringChange.staged == state, !self.baseOwners.contains(where: { $0.node == self.me }),
            self.hasHandedOver, !self.handoff.hasHints, self.hasServedReaders
        else { return }
        self.ringChange.isEmptied = true
        guard !self.ringChange.waitsForClients else { return }
        // Peers do not answer a removed node, so all client requests must end first.
        self.ringChange.isClosed = true
        guard self.inFlight == 0, !self.hasWaitingClients, self.transactions.parts.isEmpty else { return }
        guard self.now.instant >= self.ringChange.farewellAt, !self.peers.connected.isEmpty else { return }
        self.ringChange.farewellAt = self.now.instant.advanced(by: .milliseconds(200))
        // A peer with a slow disk may still use the old ring, and would mistake the removal for a lost replica.
        let late = self.peers.connected.filter {
            !self.ringChange.isBanned($0) && self.ringChange.versions[$0, default: 0] < state.version
        }
        guard late.isEmpty else {
            for node in late { self.tellRing(to: node, wantsRest: true) }
            return
        }
        // The peers record the removal first, because a removal known only to this node could be lost.
        self.visit(.leaverHandedOver)
        let owners = self.baseOwners.map(\.node).filter { !self.ringChange.isBanned($0) }
        guard self.buckets.isKept(by: owners) else {
            for node in self.peers.connected { self.send(node, .buckets(self.buckets.everything(wantsRest: true))) }
            return
        }
        guard self.access.spread.isKept(by: owners) else {
            for node in self.peers.connected {
                self.send(node, .access(self.access.spread.everything(wantsRest: true)))
            }
            return
        }
        var gone = self.membership.me
        gone.state = .removed
        for node in self.peers.connected { self.send(node, .membership(.stateRequest([gone]))) }
    }

    /// How long a witness (a peer that knows of this node's removal) must have known of it. Witnesses do not report
    /// when they have stored the removal, so this allows enough time for their disks.
    private static let keepingTime = TimeSpan.seconds(1)
    /// The maximum time that a removed node delays its exit to wait for witnesses.
    private static let witnessTimeout = TimeSpan.seconds(60)

    /// The maximum number of nodes that are dialed at once to tell them of the removal.
    private static let farewellDialsMax = 16

    /// Counts `node` as a witness if its message shows that it knows of this node's removal.
    ///
    /// A witness is confirmed if it still knows after `keepingTime` without a restart, because a crash can then no
    /// longer erase the removal. A removed node is about to exit too, so it is not a witness.
    mutating func noteWitness(_ node: NodeID, _ message: MembershipMessage) {
        guard !self.ringChange.isBanned(node), case .state(let records) = message,
            records.contains(where: { $0.node == self.me && $0.state == .removed })
        else { return }
        let since = self.ringChange.witnesses[node, default: self.now.instant]
        self.ringChange.witnesses[node] = since
        if self.now.instant.since(since) >= Self.keepingTime { self.ringChange.confirmedWitnesses.insert(node) }
    }

    /// Whether enough nodes have stored this node's removal for it to exit.
    ///
    /// A node that has left the ring needs a majority of the owners, because a single witness can lose its disk before
    /// it tells another node. A node that an operator removed needs only one witness, because its list of owners may be
    /// out of date.
    private var isRemovalConfirmed: Bool {
        let witnesses = self.ringChange.confirmedWitnesses
        let owners = self.baseOwners.map(\.node)
        let remaining = owners.filter { !self.ringChange.isBanned($0) }
        if owners.contains(self.me) || remaining.isEmpty { return !witnesses.isEmpty }
        return remaining.count(where: witnesses.contains) > remaining.count / 2
    }

    /// Lets this removed node exit once the other nodes have had time to store its removal.
    mutating func endBanned() {
        guard let end = self.ringChange.endAt else {
            self.visit(.leaverRemoved)
            self.ringChange.endAt = self.now.instant.advanced(by: .seconds(2))
            return
        }
        let isWitnessed = self.isRemovalConfirmed || self.now.instant >= end.advanced(by: Self.witnessTimeout)
        guard self.now.instant >= end, isWitnessed else {
            // Keep announcing the removal. A single peer could crash before it stores it or passes it on.
            guard self.now.instant >= self.ringChange.farewellAt else { return }
            self.ringChange.farewellAt = self.now.instant.advanced(by: .milliseconds(200))
            for node in self.peers.connected {
                self.send(node, .membership(.stateRequest([self.membership.me])))
            }
            // Peers that know of the removal no longer dial this node, so dial them.
            let missing = self.membership.members
                .filter { $0.state != .removed && !self.peers.connected.contains($0.node) }
            for member in missing.prefix(Self.farewellDialsMax) { self.effects.append(.dial(member.address)) }
            return
        }
        self.ringChange.endAt = .distantFuture
        self.event(.left)
    }
}
