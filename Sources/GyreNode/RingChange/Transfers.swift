import GyreBase
import GyreMembership
import GyreMerkle
import GyreMessages
import GyreRing
import GyreStorage
import NIOCore

/// Fetching what a change of the ring gives this node, and handing over what it takes.
///
/// A partition is fetched by comparing it with each of its owners of before, after everybody writes to both rings: what was
/// acknowledged earlier is on their disks, and what comes later is written here as well. The objects that are here already are the
/// progress: after a crash the comparisons begin again, and what is equal costs next to nothing.
extension Node {
    /// Whether all that the change gives this node is here.
    var isSynced: Bool {
        guard let sync = self.ringChange.sync, sync.plan == self.syncPlan else { return false }
        return sync.waiting.isEmpty
    }

    private var syncPlan: RingSync.Plan? {
        guard let next = self.ringChange.nextRing else { return nil }
        return RingSync.Plan(
            version: self.ringChange.state.version, from: self.ringChange.baseRing.hash, to: next.hash,
            banned: self.ringChange.banned, substitutes: self.ringChange.substitutes, leavers: self.awaitedLeavers)
    }

    /// Plans the comparisons, once everybody knows, and anew when what they were planned for has changed.
    mutating func continueSync() {
        let state = self.ringChange.state
        guard state.next != nil, state.stage(of: self.me) == .knows, self.ringChange.hasReached(.knows, state),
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
        for index in 0..<self.options.partitionCount {
            let partition = PartitionID(index: index)
            guard !base.members.isEmpty else { break }
            let before = base.owners(of: partition)
            // With another N an owner that stays compares as well: a write that it has missed may be on owners that go, and that nobody replaces.
            let gaining = next.owners(of: partition).filter { state.nextReplicas != nil || !before.contains($0) }
            gainedByAll += gaining.count
            guard gaining.contains(self.me) else { continue }
            sync.gained += 1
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
        sync.planned = part.pairs.count
        self.ringChange.sync = sync
        self.visit(part.pairs.isEmpty ? .syncPlannedEmpty : .syncPlanned)
        if !part.pairs.isEmpty { self.repairs.add(part) }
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

    /// Whether a node that lost its disk is not whole yet: what it lacks may be what this node needs.
    func isPeerRebuilding(_ node: NodeID) -> Bool {
        guard let old = self.membership.record(of: node)?.replaces else { return false }
        if let record = self.membership.record(of: old) { return record.state != .removed }
        // It is banned when its replacement is whole, but nobody can ban an identity that went before anybody heard of it.
        return self.ringChange.state.base.contains { $0.node == old }
    }

    // MARK: - Handing over

    /// Looks for partitions that are here and belong to others, and brings those that were found further.
    mutating func continueHandovers() {
        let state = self.ringChange.state
        guard state.version > 0, self.options.trees.isOn, !self.ring.members.isEmpty, !self.draining else { return }
        guard state.next == nil, self.ringChange.staged == state else {
            // The owners are about to be others.
            self.ringChange.handovers.removeAll { !$0.isRemoving }
            self.ringChange.cleanCount = 0
            return
        }
        // Another node may own the place of one that lost its disk without any change of the ring.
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
            // An owner that is banned leaves the ring with the next change; until then this copy is worth something.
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

    /// A comparison with an owner is over; all that is here is on its disk when nothing failed.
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
        // In its place among the writes, so that whatever it shows was told of before it.
        range.isOrdered = true
        let tag = self.diskTag(.ring(.listForRemoval(partition: partition)))
        self.store(.list(tag, range))
    }

    /// Where the removal of a partition goes on; nil when it must not, because something came in between.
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

    /// The disk has listed a page of what is to be removed.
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
                // Once more from the start, for what could not be removed or has come since.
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
            self.trees.applyRemoval(of: object.name, digest: object.digest)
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

    /// Whether this node is about to be no member any more, or is none already.
    package var isDeparting: Bool { self.ringChange.isEmptied || self.isBanned }

    /// While this is on, a node that leaves puts off its last step, from which on it refuses requests.
    package mutating func waitForClients(_ waits: Bool) { self.ringChange.waitsForClients = waits }

    /// A node that wants to leave, owns nothing and holds nothing any more is removed by its own word.
    mutating func finishLeaving() {
        let state = self.ringChange.state
        guard self.membership.me.state == .leaving, state.version > 0, state.next == nil,
            self.ringChange.staged == state, !self.baseOwners.contains(where: { $0.node == self.me }),
            self.hasHandedOver, !self.handoff.hasHints, self.hasServedReaders
        else { return }
        self.ringChange.isEmptied = true
        guard !self.ringChange.waitsForClients else { return }
        // Whom the others have banned gets no more answers from them, so what clients asked must be over before that.
        self.ringChange.isClosed = true
        guard self.inFlight == 0, !self.hasWaitingClients, self.transactions.parts.isEmpty else { return }
        guard self.now.instant >= self.ringChange.farewellAt, !self.peers.connected.isEmpty else { return }
        self.ringChange.farewellAt = self.now.instant.advanced(by: .milliseconds(200))
        // Whoever's disk is slow still asks this node for its part of a write, and would take the ban for a loss.
        let late = self.peers.connected.filter {
            !self.ringChange.isBanned($0) && self.ringChange.versions[$0, default: 0] < state.version
        }
        guard late.isEmpty else {
            for node in late { self.tellRing(to: node, wantsRest: true) }
            return
        }
        // The others ban it first: only what they have heard can no longer be forgotten.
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

    /// How long a witness must have known of the ban: longer than its disk should take to keep it, which nobody tells here.
    private static let keepingTime = TimeSpan.seconds(1)
    /// How long a banned node waits for a witness, at most, after it might have ended.
    private static let witnessTimeout = TimeSpan.seconds(60)

    /// The most nodes dialled at once to tell them.
    private static let farewellDialsMax = 16

    /// Another node says what it knows: if that is the ban, and still is a while later in the same life, nobody can forget it any more
    /// by a crash of that one. Who is banned as well ends too, and is no witness.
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
    /// it tells another node. Any other node was removed by an operator, and its list of owners may be out of date.
    private var isRemovalConfirmed: Bool {
        let witnesses = self.ringChange.confirmedWitnesses
        let owners = self.baseOwners.map(\.node)
        let remaining = owners.filter { !self.ringChange.isBanned($0) }
        if owners.contains(self.me) || remaining.isEmpty { return !witnesses.isEmpty }
        return remaining.count(where: witnesses.contains) > remaining.count / 2
    }

    /// A removed node exits once the other nodes have had time to store its removal.
    mutating func endBanned() {
        guard let end = self.ringChange.endAt else {
            self.visit(.leaverRemoved)
            self.ringChange.endAt = self.now.instant.advanced(by: .seconds(2))
            return
        }
        let isWitnessed = self.isRemovalConfirmed || self.now.instant >= end.advanced(by: Self.witnessTimeout)
        guard self.now.instant >= end, isWitnessed else {
            // One peer that has heard may stop before it tells the others, or keeps it, and nobody else would ever know.
            guard self.now.instant >= self.ringChange.farewellAt else { return }
            self.ringChange.farewellAt = self.now.instant.advanced(by: .milliseconds(200))
            for node in self.peers.connected {
                self.send(node, .membership(.stateRequest([self.membership.me])))
            }
            // Whoever knows of the ban has no reason to look for this node.
            let missing = self.membership.members
                .filter { $0.state != .removed && !self.peers.connected.contains($0.node) }
            for member in missing.prefix(Self.farewellDialsMax) { self.effects.append(.dial(member.address)) }
            return
        }
        self.ringChange.endAt = .distantFuture
        self.event(.left)
    }
}
