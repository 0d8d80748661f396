import GyreBase
import GyreMerkle
import GyreMessages
import GyreRing
import GyreStorage
import NIOCore

/// What `Repairs` needs from its node.
protocol RepairHost: NodeContext, ~Copyable {
    var forest: MerkleForest { get }
    /// Whether exchanges must pause in favor of clients.
    var mustYield: Bool { get }
    /// The number of exchanges that this node leads within its region.
    var localExchangeCount: Int { get }
    var removedNodes: [NodeID] { get }
    /// Whether a ring change makes even the owners that keep a partition fetch it.
    var allOwnersFetch: Bool { get }
    /// Whether the comparisons of a ring change must wait for disk space.
    var isFetchPaused: Bool { get }

    func isTreeDamaged(_ partition: Int) -> Bool
    func isPeerRebuilding(_ node: NodeID) -> Bool
    func nameOf(_ node: NodeID) -> String
    /// The owners of a partition before the ring change.
    func baseOwners(of partition: Int) -> ArraySlice<NodeID>
    func visitExchanges(_ body: (borrowing ExchangeOperation) -> Void)

    /// Begins an exchange. Returns false if the local tree of the partition is not built yet.
    mutating func beginExchange(_ partition: Int, with peer: NodeID, for purpose: ExchangePurpose) -> Bool
    /// Reports a successful comparison to the mechanism that planned it.
    mutating func noteCompared(_ operation: ExchangeOperation)
    mutating func onMissedWrite(in partition: Int, by owner: NodeID)
    /// Removes the identity that this node had before it lost its disk.
    mutating func retireReplaced()
    mutating func visit(_ step: RingStep)
}

/// Decides when partitions are compared: in periodic rounds, in an operator's repair, to rebuild a lost disk, and in the
/// plans of other mechanisms (docs/internals/repair.md).
final class Repairs<Host: RepairHost & ~Copyable> {
    /// When the periodic rounds continue, and with which partition.
    private var roundAt = Instant.start
    private var roundPartition = 0
    private var plans: [ComparisonPlan] = []
    /// The repairs that were started on this node.
    private var runs: [RepairRun] = []
    /// The final counts of this node's work in recent repairs, kept in case a coordinator has missed the report.
    private var finishedParts: [(id: UInt64, counts: RepairCounts)] = []
    /// Whether this node replaces a lost disk, and does not have all its data yet.
    private(set) var mustRebuild: Bool
    /// Whether the rebuild belongs to a takeover. No partition then counts as rebuilt before `endRebuild` is called.
    private(set) var isProvisional = false
    /// The progress of the lost disk's rebuild; nil until the ring is known.
    private var rebuild: Rebuild?

    init(mustRebuild: Bool) { self.mustRebuild = mustRebuild }

    // MARK: - Queries

    /// Whether the local replica of a partition may still lack acknowledged writes.
    func isRebuilding(_ partition: Int) -> Bool {
        guard self.mustRebuild else { return false }
        return self.isProvisional || self.rebuild.map { $0.waiting[partition] != nil } ?? true
    }

    /// Whether the rebuild has compared every partition with all its owners, and has no exchange in flight.
    var hasComparedAll: Bool {
        self.rebuild.map { $0.ground != nil && $0.waiting.isEmpty } ?? false && self.counts(of: .rebuild) == nil
    }

    /// Whether the rebuild has compared a partition with any owner.
    func hasBegunRebuilding(_ partition: Int) -> Bool { self.rebuild?.compared[partition] != nil }

    /// The number of comparisons that the rebuild still needs; nil if there is no rebuild, or it is not planned yet.
    var rebuildComparisonsLeft: Int? { self.rebuild?.waiting.values.reduce(0) { $0 + $1.count } }

    /// The progress of a plan; nil if it has ended or was never made.
    func counts(of purpose: ExchangePurpose) -> RepairCounts? { self.plans.first { $0.purpose == purpose }?.counts }

    func checkInvariants() throws(InvariantViolation) {
        try require(self.mustRebuild || self.rebuild == nil, "a complete disk is being rebuilt")
        try require(self.mustRebuild || !self.isProvisional, "a takeover has no rebuild")
        try require(self.runs.count <= RepairRun.runsMax, "too many repairs are remembered")
        try require(self.finishedParts.count <= RepairRun.runsMax, "too many finished repairs are remembered")
    }

    // MARK: - Commands

    /// Adds a plan, whose comparisons begin with the next tick.
    func add(_ plan: ComparisonPlan) { self.plans.append(plan) }

    /// Abandons plans. Their exchanges in flight run to their end.
    func abandonPlans(where matches: (ExchangePurpose) -> Bool) { self.plans.removeAll { matches($0.purpose) } }

    func beginTakeover() {
        self.mustRebuild = true
        self.isProvisional = true
    }

    /// Repeats all comparisons of the rebuild.
    func compareAgain() {
        self.rebuild = Rebuild(ground: nil, compared: self.rebuild?.compared.mapValues { _ in [] } ?? [:])
    }

    func abandonRebuild() {
        self.mustRebuild = false
        self.isProvisional = false
        self.rebuild = nil
        self.abandonPlans { $0 == .rebuild }
    }

    /// Cancels the pause between rounds after the configured interval has changed.
    func endPause(at now: Instant) { self.roundAt = min(self.roundAt, now) }

    /// Continues the periodic rounds, the rebuild and all plans. Called on every tick.
    func onTick(random: inout SeededRandom, _ host: inout Host) {
        self.continueRounds(random: &random, &host)
        self.continueRebuild(&host)
        self.continuePlans(&host)
    }

    // MARK: - Periodic rounds

    /// Whether this node leads the exchange with `peer`. Exactly one of two owners does, so the work is not duplicated.
    private func leads(_ partition: Int, against peer: NodeID, _ host: borrowing Host) -> Bool {
        partition.isMultiple(of: 2) == (host.me < peer)
    }

    /// The other owners of a partition with which this node leads the exchange. Empty if this node is not an owner.
    private func peersLed(_ partition: Int, _ host: borrowing Host) -> [NodeID] {
        guard !host.ring.members.isEmpty else { return [] }
        let owners = host.ring.owners(of: PartitionID(index: partition))
        guard owners.contains(host.me) else { return [] }
        return owners.filter { $0 != host.me && self.leads(partition, against: $0, host) }
    }

    /// Begins the next periodic exchanges, if they are due.
    private func continueRounds(random: inout SeededRandom, _ host: inout Host) {
        guard host.options.trees.isOn, host.options.exchange.hasRounds, host.now.instant >= self.roundAt,
            !host.ring.members.isEmpty, !host.draining, !self.mustRebuild
        else {
            return
        }
        let partitions = host.options.partitionCount
        if self.roundAt == .start {
            // Start at a random partition, so that nodes that start together do not compare the same partitions.
            self.roundPartition = Int(random.below(UInt64(partitions)))
        }
        let pause = host.options.exchange.interval.nanoseconds / Int64(partitions)
        // Jitter the pause by ±50%, which preserves its mean.
        let jittered = pause / 2 + random.within(0...max(0, pause))
        self.roundAt = host.now.instant.advanced(by: TimeSpan(nanoseconds: max(1, jittered)))
        guard host.localExchangeCount < host.options.exchange.backgroundMax, !host.mustYield else {
            return
        }
        let partition = self.roundPartition
        self.roundPartition = (partition + 1) % partitions
        // Skip a peer that is rebuilding its disk. Keys restored by this exchange would be missing from its rebuild
        // counts.
        for peer in self.peersLed(partition, host) where host.isReachable(peer) && !host.isPeerRebuilding(peer) {
            _ = host.beginExchange(partition, with: peer, for: .round)
        }
    }

    // MARK: - Repairs

    /// Whether a repair may use this ID. 0 and the highest IDs are reserved.
    private static func isFree(repair id: UInt64) -> Bool { (1...UInt64.max - (1 << 20)).contains(id) }

    /// Starts a client's repair, with this node as its coordinator.
    func start(_ request: RepairRequest, _ target: ReplyTarget, _ host: inout Host) {
        guard Self.isFree(repair: request.id) else {
            return host.answer(target, .failed(.badRequest("repair ID \(request.id) is reserved; use a different ID")))
        }
        if let partition = request.partition, Int(partition) >= host.options.partitionCount {
            let reason =
                "partition \(partition) does not exist; partitions are numbered 0 to \(host.options.partitionCount - 1)"
            return host.answer(target, .failed(.badRequest(reason)))
        }
        if let bucket = request.bucket, bucket.readableBytes > ObjectName.bucketBytesMax {
            let reason = "a bucket name must be at most \(ObjectName.bucketBytesMax) bytes long"
            return host.answer(target, .failed(.badRequest(reason)))
        }
        if let node = request.node, !host.ring.members.contains(where: { $0.node == node }) {
            return host.answer(target, .failed(.badRequest("node \(host.nameOf(node)) does not own any partitions")))
        }
        guard host.options.trees.isOn else {
            return host.answer(target, .failed(.badRequest("cannot repair: Merkle trees are disabled on this node")))
        }
        if !self.runs.contains(where: { $0.request.id == request.id }) {
            if self.runs.count >= RepairRun.runsMax { self.runs.removeFirst() }
            let parts = host.ring.members.map { RepairRun.Part(node: $0.node, heardAt: host.now.instant) }
            self.runs.append(RepairRun(request: request, parts: parts, began: host.now.instant))
            for member in host.ring.members where member.node != host.me {
                host.send(member.node, .repair(.start(request)))
            }
            self.joinRepair(request, for: host.me, &host)
        }
        self.answerProgress(request.id, target, &host)
    }

    /// Reports the progress of a repair to a client.
    func answerProgress(_ id: UInt64, _ target: ReplyTarget, _ host: inout Host) {
        guard let run = self.runs.first(where: { $0.request.id == id }) else {
            let reason =
                "unknown repair ID: the repair was not started on this node, or the node no longer has a record of it"
            return host.answer(target, .failed(.badRequest(reason)))
        }
        let silent = run.parts.filter { !$0.isOver && !host.isReachable($0.node) }
        host.answer(target, .repairing(run.counts, isOver: self.isOver(run, host), silent: silent.map(\.node)))
    }

    /// Whether every node has either finished its part or been unreachable for too long.
    private func isOver(_ run: RepairRun, _ host: borrowing Host) -> Bool {
        run.parts.allSatisfy { part in
            part.isOver || !host.isReachable(part.node) && host.now.instant.since(part.heardAt) > RepairRun.absence
        }
    }

    /// Cancels a repair on all nodes, at a client's request.
    func cancel(_ id: UInt64, _ target: ReplyTarget, _ host: inout Host) {
        for member in host.ring.members where member.node != host.me {
            host.send(member.node, .repair(.cancel(id: id)))
        }
        self.leaveRepair(id, &host)
        self.answerProgress(id, target, &host)
    }

    /// Handles a repair message from another node.
    func onMessage(from node: NodeID, _ message: RepairMessage, _ host: inout Host) {
        switch message {
        case .start(let request): self.joinRepair(request, for: node, &host)
        case .cancel(let id): self.leaveRepair(id, &host)
        case .askGaps, .gaps, .storedLease, .finalLease, .memberLeases, .backlogs: break
        case .missed(let owner, let partition): host.onMissedWrite(in: Int(partition), by: owner)
        case .counts(let id, let counts, let isOver):
            guard let run = self.runs.firstIndex(where: { $0.request.id == id }),
                let part = self.runs[run].parts.firstIndex(where: { $0.node == node })
            else { return }
            self.runs[run].parts[part] = RepairRun.Part(
                node: node, counts: counts, isOver: isOver, heardAt: host.now.instant)
        }
    }

    private func joinRepair(_ request: RepairRequest, for coordinator: NodeID, _ host: inout Host) {
        if let done = self.finishedParts.first(where: { $0.id == request.id }) {
            let message = RepairMessage.counts(id: done.id, done.counts, isOver: true)
            return host.send(coordinator, .repair(message))
        }
        guard !self.plans.contains(where: { $0.purpose.repair?.id == request.id }),
            self.plans.count < RepairRun.runsMax
        else { return }
        var part = ComparisonPlan(
            purpose: .repair(request), coordinator: coordinator, pairs: [],
            retryUntil: host.now.instant.advanced(by: host.options.exchange.buildTimeout))
        part.absenceUntil = host.now.instant.advanced(by: RepairRun.absence)
        let wanted = request.partition.map { Int($0)..<Int($0) + 1 } ?? 0..<host.options.partitionCount
        for partition in wanted.clamped(to: 0..<host.options.partitionCount) {
            for peer in self.peersLed(partition, host) where request.node.map({ $0 == host.me || $0 == peer }) ?? true {
                part.pairs.append((partition, peer))
            }
        }
        // Sort in descending order, because comparisons are taken from the end.
        part.pairs = part.pairs.map { (turn: self.turn($0, host), pair: $0) }
            .sorted { ($0.turn, $0.pair.partition, $0.pair.peer) > ($1.turn, $1.pair.partition, $1.pair.peer) }
            .map(\.pair)
        part.counts.planned = UInt64(part.pairs.count)
        part.counts.rootsBefore = self.sumOfRoots(host)
        self.countRebuild(into: &part, host)
        self.plans.append(part)
        self.continuePlans(&host)
    }

    /// The position of a comparison in a full repair, from 0 to the partition count − 1.
    ///
    /// Comparisons of the same partition are placed far apart, whichever nodes lead them. If two ran concurrently, both
    /// would send the same objects to a third owner.
    private func turn(_ pair: (partition: Int, peer: NodeID), _ host: borrowing Host) -> Int {
        let owners = host.ring.owners(of: PartitionID(index: pair.partition))
        let places = owners.enumerated().filter { $0.element == host.me || $0.element == pair.peer }.map(\.offset)
        let kind = places.reduce(0, +) % max(1, owners.count)
        let distance = host.options.partitionCount / max(1, owners.count)
        return (pair.partition + kind * distance) % host.options.partitionCount
    }

    private func leaveRepair(_ id: UInt64, _ host: inout Host) {
        for run in self.runs.indices where self.runs[run].request.id == id {
            for part in self.runs[run].parts.indices
            where !self.runs[run].parts[part].isOver {
                self.runs[run].parts[part].isOver = true
                self.runs[run].parts[part].heardAt = host.now.instant
            }
        }
        guard let index = self.plans.firstIndex(where: { $0.purpose.repair?.id == id }) else { return }
        // `counts.planned` is left unchanged, so the unfinished comparisons show that the repair was canceled.
        self.plans[index].pairs = []
    }

    /// A hash of the Merkle roots of all local partitions. It shows whether anything changed during a repair.
    private func sumOfRoots(_ host: borrowing Host) -> UInt64 {
        var sum: UInt64 = 0
        for partition in 0..<host.options.partitionCount {
            sum = sum &+ StableHash.xxh3(host.forest.root(of: partition) ?? 0, seed: UInt64(partition))
        }
        return sum
    }

    /// Begins planned comparisons up to the concurrency limit, reports progress, and removes finished plans.
    private func continuePlans(_ host: inout Host) {
        self.remindParts(&host)
        guard !self.plans.isEmpty else { return }
        for index in self.plans.indices {
            self.beginPairs(of: index, &host)
            self.report(index, &host)
        }
        for part in self.plans where self.isFinished(part, host) {
            guard let id = part.purpose.repair?.id else { continue }
            if self.finishedParts.count >= RepairRun.runsMax { self.finishedParts.removeFirst() }
            self.finishedParts.append((id, self.countsNow(of: part, host)))
        }
        let over = self.plans.filter { self.isFinished($0, host) }.map(\.purpose)
        self.plans.removeAll { over.contains($0.purpose) }
    }

    /// Resends the start request to nodes whose progress report is overdue.
    private func remindParts(_ host: inout Host) {
        for run in self.runs.indices {
            for part in self.runs[run].parts.indices {
                let known = self.runs[run].parts[part]
                guard !known.isOver, known.node != host.me, host.isReachable(known.node),
                    host.now.instant.since(known.heardAt) > RepairRun.reminderInterval
                else { continue }
                self.runs[run].parts[part].heardAt = host.now.instant
                host.send(known.node, .repair(.start(self.runs[run].request)))
            }
        }
    }

    private func beginPairs(of index: Int, _ host: inout Host) {
        guard host.now.instant >= self.plans[index].retryAt, !host.draining else { return }
        let purpose = self.plans[index].purpose
        if purpose.isRingChange, host.isFetchPaused { return }
        let activeMax = purpose.isRingChange ? host.options.ringChange.fetchMax : host.options.exchange.repairMax
        while self.plans[index].active < activeMax, !host.mustYield,
            let pair = self.takePair(of: index, &host)
        {
            if purpose == .rebuild, self.isRebuildPairStale(pair) {
                self.plans[index].counts.planned &-= min(1, self.plans[index].counts.planned)
            } else if !host.isReachable(pair.peer) || purpose.isRingChange && host.isPeerRebuilding(pair.peer) {
                if purpose.isRingChange { host.visit(.comparisonPostponed) }
                if purpose.isVital || host.now.instant < self.plans[index].absenceUntil {
                    return self.postpone(index, pair, &host)
                }
                self.plans[index].counts.failed += 1
            } else if host.beginExchange(pair.partition, with: pair.peer, for: purpose) {
                self.plans[index].active += 1
                if purpose.isRingChange { host.visit(.comparisonBegun) }
            } else if !purpose.isVital, host.isTreeDamaged(pair.partition) {
                self.plans[index].counts.failed += 1
            } else {
                return self.postpone(index, pair, &host)
            }
        }
    }

    /// The next comparison to begin. A ring change compares a partition with one owner at a time, because concurrent
    /// comparisons would each copy all of it.
    private func takePair(of index: Int, _ host: inout Host) -> (partition: Int, peer: NodeID)? {
        let purpose = self.plans[index].purpose
        guard purpose.isRingChange else { return self.plans[index].pairs.popLast() }
        var busy: [Int] = []
        host.visitExchanges { if $0.purpose == purpose { busy.append($0.partition) } }
        let place = self.plans[index].pairs.lastIndex { !busy.contains($0.partition) }
        guard let place else { return nil }
        return self.plans[index].pairs.remove(at: place)
    }

    /// Requeues a comparison that cannot run now. After the plan's `retryUntil`, counts it as failed instead.
    private func postpone(_ index: Int, _ pair: (partition: Int, peer: NodeID), _ host: inout Host) {
        if host.now.instant < self.plans[index].retryUntil {
            self.plans[index].pairs.insert(pair, at: 0)
            self.plans[index].retryAt = host.now.instant.advanced(by: ComparisonPlan.retryPause)
        } else {
            self.plans[index].counts.failed += 1
        }
    }

    /// Reports the progress of this node's part to the repair's coordinator.
    private func report(_ index: Int, _ host: inout Host) {
        guard let id = self.plans[index].purpose.repair?.id else { return }
        let isOver = self.isFinished(self.plans[index], host)
        guard isOver || host.now.instant >= self.plans[index].reportAt else { return }
        self.plans[index].reportAt = host.now.instant.advanced(by: .milliseconds(200))
        if isOver { self.plans[index].counts.rootsAfter = self.sumOfRoots(host) }
        let part = self.plans[index]
        let message = RepairMessage.counts(id: id, self.countsNow(of: part, host), isOver: isOver)
        if part.coordinator == host.me {
            self.onMessage(from: host.me, message, &host)
        } else {
            host.send(part.coordinator, .repair(message))
        }
    }

    /// Updates the plan of an exchange that has succeeded or failed.
    func onExchangeOver(_ operation: ExchangeOperation, inSync: Bool, failure: ExchangeFailure?, _ host: inout Host) {
        let purpose = operation.purpose
        guard let index = self.plans.firstIndex(where: { $0.purpose == purpose }) else { return }
        self.plans[index].active -= 1
        // A repeated comparison finds the same keys again, so they must not be counted twice.
        let isRepeat = self.plans[index].repeats[operation.partition]?[operation.peer] != nil
        for part in self.plans.indices
        where part == index || purpose == .rebuild && self.plans[part].countsRebuild {
            self.plans[part].counts.add(
                differing: isRepeat ? 0 : operation.keysDiffering, repaired: operation.keysRepaired,
                bytes: operation.bytes)
        }
        let pair = (operation.partition, operation.peer)
        switch failure {
        case nil where purpose.isVital && operation.hasLeftOut, .notReady: self.postpone(index, pair, &host)
        case nil where operation.hasLeftOut:
            self.plans[index].repeatOrFail(operation.partition, with: operation.peer, at: host.now.instant)
        case nil:
            if purpose == .rebuild { self.noteRebuilt(operation.partition, from: operation.peer, &host) }
            host.noteCompared(operation)
            self.plans[index].counts.compared += 1
            if inSync, !isRepeat { self.plans[index].counts.inSync += 1 }
        default:
            if purpose.isRingChange { host.visit(.comparisonFailed) }
            // Differences that were already settled stay settled, so a retry only has the rest to do.
            if host.isReachable(operation.peer) && !operation.wasListingRefused || purpose.isVital {
                self.postpone(index, pair, &host)
            } else {
                self.plans[index].counts.failed += 1
            }
        }
        if purpose.closesFloor, failure != nil, operation.hasBegunListing {
            self.plans[index].retryAt = host.now.instant.advanced(by: OpenFloor.failurePause)
        }
        self.continuePlans(&host)
    }

    /// The running repairs that this node coordinates, followed by its own part of each running repair.
    func repairsUnderWay(_ host: borrowing Host) -> [RepairUnderWay] {
        var repairs: [RepairUnderWay] = []
        for run in self.runs where !self.isOver(run, host) {
            repairs.append(
                RepairUnderWay(request: run.request, coordinator: host.me, counts: run.counts, began: run.began))
        }
        for plan in self.plans {
            guard let request = plan.purpose.repair else { continue }
            repairs.append(
                RepairUnderWay(request: request, coordinator: plan.coordinator, counts: plan.counts, began: nil))
        }
        return repairs
    }

    /// A repair that was started on this node, and how long it took or has taken so far.
    func coordinatedRepair(_ id: UInt64, _ host: borrowing Host) -> (request: RepairRequest, duration: TimeSpan)? {
        guard let run = self.runs.first(where: { $0.request.id == id }) else { return nil }
        return (run.request, (self.isOver(run, host) ? run.ended : host.now.instant).since(run.began))
    }

    // MARK: - The rebuild of a lost disk

    /// Plans the rebuild once the ring is known, and again whenever the ring changes or a node is removed. A peer of
    /// the old plan may be gone permanently, after handing over its data or losing it.
    private func continueRebuild(_ host: inout Host) {
        guard self.mustRebuild, !host.ring.members.isEmpty else { return }
        // If the old node was about to leave the ring, its successor has nothing to rebuild.
        guard self.isProvisional || host.ring.members.contains(where: { $0.node == host.me }) else { return }
        let ground = Rebuild.Ground(ring: host.ring.hash, banned: host.removedNodes)
        guard self.rebuild?.ground != ground else { return }
        var rebuild = Rebuild(ground: ground, compared: self.rebuild?.compared ?? [:])
        for partition in 0..<host.options.partitionCount {
            let owners = host.ring.owners(of: PartitionID(index: partition))
            guard owners.contains(host.me) else { continue }
            // A former owner may still store records that it has not handed over yet.
            var before = self.rebuild?.waiting[partition] ?? []
            if host.allOwnersFetch {
                // The lost disk may have fetched records for the next ring. Only the owners in the old ring may still
                // have them.
                let base = host.baseOwners(of: partition)
                before += base.filter { !before.contains($0) }
            }
            let compared = rebuild.compared[partition] ?? []
            let others = (owners + before.filter { !owners.contains($0) }).filter {
                $0 != host.me && !compared.contains($0) && !host.isRemoved($0)
            }
            if !others.isEmpty { rebuild.waiting[partition] = others }
        }
        self.rebuild = rebuild
        self.planRebuild(rebuild.waiting, &host)
        self.endRebuildIfComplete(&host)
    }

    private func planRebuild(_ waiting: [Int: [NodeID]], _ host: inout Host) {
        let index: Int
        if let known = self.plans.firstIndex(where: { $0.purpose == .rebuild }) {
            index = known
        } else {
            index = self.plans.count
            self.plans.append(
                ComparisonPlan(purpose: .rebuild, coordinator: host.me, pairs: [], retryUntil: .distantFuture))
        }
        let ownersMost = waiting.values.map(\.count).max() ?? 0
        self.plans[index].pairs = ComparisonPlan.pairs(waiting, ownersMost: ownersMost)
        let counts = self.plans[index].counts
        self.plans[index].counts.planned =
            counts.compared + counts.failed + UInt64(self.plans[index].pairs.count)
    }

    /// Whether a rebuild comparison is no longer needed, because an earlier plan did it or its peer was removed.
    private func isRebuildPairStale(_ pair: (partition: Int, peer: NodeID)) -> Bool {
        !(self.rebuild?.waiting[pair.partition]?.contains(pair.peer) ?? false)
    }

    /// Records that the rebuild has compared a partition with one of its owners.
    private func noteRebuilt(_ partition: Int, from peer: NodeID, _ host: inout Host) {
        self.rebuild?.compared[partition, default: []].append(peer)
        guard var others = self.rebuild?.waiting[partition] else { return }
        others.removeAll { $0 == peer }
        self.rebuild?.waiting[partition] = others.isEmpty ? nil : others
        self.endRebuildIfComplete(&host)
    }

    /// Makes a full repair include the keys that this node's rebuild restores, both before and during the repair.
    ///
    /// An operator who repairs lost keys wants to know how many were restored, whichever comparison restored them. The
    /// number of comparisons excludes those of the rebuild, because the repair makes its own.
    private func countRebuild(into part: inout ComparisonPlan, _ host: borrowing Host) {
        guard let request = part.purpose.repair, self.mustRebuild, !request.isDry, request.bucket == nil,
            request.partition == nil,
            request.node == nil || request.node == host.me
        else { return }
        part.countsRebuild = true
        guard let rebuild = self.plans.first(where: { $0.purpose == .rebuild })?.counts else { return }
        part.counts.add(
            differing: rebuild.keysDiffering, repaired: rebuild.keysRepaired, bytes: rebuild.bytesSent)
    }

    /// Whether this node's part of a plan is finished. A part that counts the rebuild also waits until `retryUntil` for
    /// the rebuild's comparisons with reachable peers.
    private func isFinished(_ part: ComparisonPlan, _ host: borrowing Host) -> Bool {
        guard part.isOver, part.countsRebuild, self.mustRebuild, host.now.instant < part.retryUntil,
            let rebuild = self.plans.first(where: { $0.purpose == .rebuild })
        else { return part.isOver }
        return rebuild.active == 0 && !rebuild.pairs.contains { host.isReachable($0.peer) }
    }

    /// Returns the counts of `part`. With `countsRebuild`, they include the rebuild's comparisons that are in flight.
    private func countsNow(of part: ComparisonPlan, _ host: borrowing Host) -> RepairCounts {
        var counts = part.counts
        guard part.countsRebuild else { return counts }
        host.visitExchanges { if $0.purpose == .rebuild { counts.add($0) } }
        return counts
    }

    private func endRebuildIfComplete(_ host: inout Host) {
        guard let rebuild = self.rebuild, rebuild.waiting.isEmpty, self.mustRebuild, !self.isProvisional else { return }
        self.endRebuild(&host)
    }

    /// Ends the rebuild. A takeover must have stored its end first.
    func endRebuild(_ host: inout Host) {
        let isStored = self.isProvisional
        self.mustRebuild = false
        self.isProvisional = false
        self.rebuild = nil
        host.retireReplaced()
        if !isStored { host.store(Rebuild.endDocument, as: .refilled) }
        host.event(.refilled)
    }
}
