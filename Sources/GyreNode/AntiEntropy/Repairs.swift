import GyreBase
import GyreMerkle
import GyreMessages
import GyreRing
import NIOCore

/// When partitions are compared: by rounds that nobody asks for, and by repairs that an operator asks for.
extension Node {
    /// Of two owners of a partition one leads their exchange, so that they do not meet in the middle.
    private func leads(_ partition: Int, against peer: NodeID) -> Bool {
        partition.isMultiple(of: 2) == (self.me < peer)
    }

    /// The other owners of a partition with whom this node leads the exchange; none unless it is an owner itself.
    private func peersLed(_ partition: Int) -> [NodeID] {
        guard !self.ring.members.isEmpty else { return [] }
        let owners = self.ring.owners(of: PartitionID(index: partition))
        guard owners.contains(self.me) else { return [] }
        return owners.filter { $0 != self.me && self.leads(partition, against: $0) }
    }

    /// Begins the next exchanges of the rounds that are always going on.
    mutating func continueRounds(random: inout SeededRandom) {
        guard self.options.trees.isOn, self.options.exchange.hasRounds, self.now.instant >= self.healing.roundAt,
            !self.ring.members.isEmpty, !self.draining, !self.healing.mustRebuild
        else {
            return
        }
        let partitions = self.options.partitionCount
        if self.healing.roundAt == .start {
            // Nodes that start together do not compare together.
            self.healing.roundPartition = Int(random.below(UInt64(partitions)))
        }
        let pause = self.options.exchange.interval.nanoseconds / Int64(partitions)
        // Between half and one and a half of the pause, which on average is the pause.
        let jittered = pause / 2 + random.within(0...max(0, pause))
        self.healing.roundAt = self.now.instant.advanced(by: TimeSpan(nanoseconds: max(1, jittered)))
        let remoteCount = self.regions.remotes.reduce(0) { $0 + $1.comparison.active }
        guard self.healing.exchanges.count - remoteCount < self.options.exchange.backgroundMax, !self.mustYield else {
            return
        }
        let partition = self.healing.roundPartition
        self.healing.roundPartition = (partition + 1) % partitions
        // A lost disk is filled by its own comparisons, which its operator reads the count of.
        for peer in self.peersLed(partition) where self.isReachable(peer) && !self.isPeerRebuilding(peer) {
            _ = self.beginExchange(partition, with: peer, for: .round)
        }
    }

    // MARK: - Repairs

    /// Nodes of the first protocol versions use these ids themselves, for rebuilds and changes of the ring.
    private static func isFree(repair id: UInt64) -> Bool { (1...UInt64.max - (1 << 20)).contains(id) }

    /// A client starts a repair on this node.
    mutating func startRepair(_ request: RepairRequest, _ target: ReplyTarget) {
        guard Self.isFree(repair: request.id) else {
            return self.answer(target, .failed(.badRequest("repair ID \(request.id) is reserved; use a different ID")))
        }
        if let partition = request.partition, Int(partition) >= self.options.partitionCount {
            let reason =
                "partition \(partition) does not exist; partitions are numbered 0 to \(self.options.partitionCount - 1)"
            return self.answer(target, .failed(.badRequest(reason)))
        }
        if let node = request.node, !self.ring.members.contains(where: { $0.node == node }) {
            return self.answer(target, .failed(.badRequest("node \(self.nameOf(node)) does not own any partitions")))
        }
        guard self.options.trees.isOn else {
            return self.answer(target, .failed(.badRequest("cannot repair: Merkle trees are disabled on this node")))
        }
        if !self.healing.repairRuns.contains(where: { $0.request.id == request.id }) {
            if self.healing.repairRuns.count >= RepairRun.runsMax { self.healing.repairRuns.removeFirst() }
            let parts = self.ring.members.map { RepairRun.Part(node: $0.node, heardAt: self.now.instant) }
            self.healing.repairRuns.append(RepairRun(request: request, parts: parts, began: self.now.instant))
            for member in self.ring.members where member.node != self.me {
                self.send(member.node, .repair(.start(request)))
            }
            self.joinRepair(request, for: self.me)
        }
        self.answerRepair(request.id, target)
    }

    /// Tells a client how far a repair is.
    mutating func answerRepair(_ id: UInt64, _ target: ReplyTarget) {
        guard let run = self.healing.repairRuns.first(where: { $0.request.id == id }) else {
            let reason =
                "unknown repair ID: the repair was not started on this node, or the node no longer has a record of it"
            return self.answer(target, .failed(.badRequest(reason)))
        }
        let silent = run.parts.filter { !$0.isOver && !self.isReachable($0.node) }
        self.answer(target, .repairing(run.counts, isOver: self.isOver(run), silent: silent.map(\.node)))
    }

    /// Whether every node has done its part, or is waited for no more.
    func isOver(_ run: RepairRun) -> Bool {
        run.parts.allSatisfy { part in
            part.isOver || !self.isReachable(part.node) && self.now.instant.since(part.heardAt) > RepairRun.absence
        }
    }

    /// A client stops a repair.
    mutating func cancelRepair(_ id: UInt64, _ target: ReplyTarget) {
        for member in self.ring.members where member.node != self.me {
            self.send(member.node, .repair(.cancel(id: id)))
        }
        self.leaveRepair(id)
        self.answerRepair(id, target)
    }

    /// Another node says something about a repair.
    mutating func onRepair(from node: NodeID, _ message: RepairMessage) {
        switch message {
        case .start(let request): self.joinRepair(request, for: node)
        case .cancel(let id): self.leaveRepair(id)
        case .missed(let owner, let partition): self.handoff.onMissedWrite(in: Int(partition), by: owner, &self)
        case .counts(let id, let counts, let isOver):
            guard let run = self.healing.repairRuns.firstIndex(where: { $0.request.id == id }),
                let part = self.healing.repairRuns[run].parts.firstIndex(where: { $0.node == node })
            else { return }
            self.healing.repairRuns[run].parts[part] = RepairRun.Part(
                node: node, counts: counts, isOver: isOver, heardAt: self.now.instant)
        }
    }

    private mutating func joinRepair(_ request: RepairRequest, for coordinator: NodeID) {
        if let done = self.healing.repairsDone.first(where: { $0.id == request.id }) {
            let message = RepairMessage.counts(id: done.id, done.counts, isOver: true)
            return self.send(coordinator, .repair(message))
        }
        guard !self.healing.plans.contains(where: { $0.purpose.repair?.id == request.id }),
            self.healing.plans.count < RepairRun.runsMax
        else { return }
        var part = ComparisonPlan(
            purpose: .repair(request), coordinator: coordinator, pairs: [],
            patientUntil: self.now.instant.advanced(by: self.options.exchange.buildPatience))
        part.absenceUntil = self.now.instant.advanced(by: RepairRun.absence)
        let wanted = request.partition.map { Int($0)..<Int($0) + 1 } ?? 0..<self.options.partitionCount
        for partition in wanted.clamped(to: 0..<self.options.partitionCount) {
            for peer in self.peersLed(partition) where request.node.map({ $0 == self.me || $0 == peer }) ?? true {
                part.pairs.append((partition, peer))
            }
        }
        // The last is the first to be compared.
        part.pairs = part.pairs.map { (turn: self.turn($0), pair: $0) }
            .sorted { ($0.turn, $0.pair.partition, $0.pair.peer) > ($1.turn, $1.pair.partition, $1.pair.peer) }
            .map(\.pair)
        part.counts.planned = UInt64(part.pairs.count)
        part.counts.rootsBefore = self.sumOfRoots
        self.countRebuild(into: &part)
        self.healing.plans.append(part)
        self.continueRepairs()
    }

    /// When a comparison's turn comes in a repair of everything, 0 to Q − 1. Comparisons of one partition are far apart, on
    /// whatever nodes they are led: at the same time, two of them would send a third owner the same objects.
    private func turn(_ pair: (partition: Int, peer: NodeID)) -> Int {
        let owners = self.ring.owners(of: PartitionID(index: pair.partition))
        let places = owners.enumerated().filter { $0.element == self.me || $0.element == pair.peer }.map(\.offset)
        let kind = places.reduce(0, +) % max(1, owners.count)
        let distance = self.options.partitionCount / max(1, owners.count)
        return (pair.partition + kind * distance) % self.options.partitionCount
    }

    private mutating func leaveRepair(_ id: UInt64) {
        for run in self.healing.repairRuns.indices where self.healing.repairRuns[run].request.id == id {
            for part in self.healing.repairRuns[run].parts.indices
            where !self.healing.repairRuns[run].parts[part].isOver {
                self.healing.repairRuns[run].parts[part].isOver = true
                self.healing.repairRuns[run].parts[part].heardAt = self.now.instant
            }
        }
        guard let index = self.healing.plans.firstIndex(where: { $0.purpose.repair?.id == id }) else { return }
        // They stay planned: that they were not done is how everybody sees that the repair was stopped.
        self.healing.plans[index].pairs = []
    }

    /// The roots of all owned partitions in one number: equal before and after when nothing changed.
    private var sumOfRoots: UInt64 {
        var sum: UInt64 = 0
        for partition in 0..<self.options.partitionCount {
            sum = sum &+ StableHash.xxh3(self.trees.root(of: partition) ?? 0, seed: UInt64(partition))
        }
        return sum
    }

    /// Begins comparisons of repairs as far as their limit allows, and reports.
    mutating func continueRepairs() {
        self.remindParts()
        guard !self.healing.plans.isEmpty else { return }
        for index in self.healing.plans.indices {
            self.beginPairs(of: index)
            self.report(index)
        }
        for part in self.healing.plans where self.isOver(part) {
            guard let id = part.purpose.repair?.id else { continue }
            if self.healing.repairsDone.count >= RepairRun.runsMax { self.healing.repairsDone.removeFirst() }
            self.healing.repairsDone.append((id, self.countsNow(of: part)))
        }
        let over = self.healing.plans.filter { self.isOver($0) }.map(\.purpose)
        self.healing.plans.removeAll { over.contains($0.purpose) }
    }

    /// Asks nodes again that owe a word about their part of a repair.
    private mutating func remindParts() {
        for run in self.healing.repairRuns.indices {
            for part in self.healing.repairRuns[run].parts.indices {
                let known = self.healing.repairRuns[run].parts[part]
                guard !known.isOver, known.node != self.me, self.isReachable(known.node),
                    self.now.instant.since(known.heardAt) > RepairRun.patience
                else { continue }
                self.healing.repairRuns[run].parts[part].heardAt = self.now.instant
                self.send(known.node, .repair(.start(self.healing.repairRuns[run].request)))
            }
        }
    }

    private mutating func beginPairs(of index: Int) {
        guard self.now.instant >= self.healing.plans[index].retryAt, !self.draining else { return }
        let purpose = self.healing.plans[index].purpose
        let activeMax = purpose.isRingChange ? self.options.ringChange.fetchMax : self.options.exchange.repairMax
        while self.healing.plans[index].active < activeMax, !self.mustYield,
            let pair = self.takePair(of: index)
        {
            if purpose == .rebuild, self.isRebuildPairStale(pair) {
                self.healing.plans[index].counts.planned &-= min(1, self.healing.plans[index].counts.planned)
            } else if !self.isReachable(pair.peer) || purpose.isRingChange && self.isPeerRebuilding(pair.peer) {
                if purpose.isRingChange { self.visit(.comparisonPostponed) }
                if purpose.isVital || self.now.instant < self.healing.plans[index].absenceUntil {
                    return self.postpone(index, pair)
                }
                self.healing.plans[index].counts.failed += 1
            } else if self.beginExchange(pair.partition, with: pair.peer, for: purpose) {
                self.healing.plans[index].active += 1
                if purpose.isRingChange { self.visit(.comparisonBegun) }
            } else if !purpose.isVital, self.trees.isDamaged(pair.partition) {
                self.healing.plans[index].counts.failed += 1
            } else {
                return self.postpone(index, pair)
            }
        }
    }

    /// The next comparison to begin. A ring change compares a partition with one owner at a time, because concurrent
    /// comparisons would each copy all of it.
    private mutating func takePair(of index: Int) -> (partition: Int, peer: NodeID)? {
        let purpose = self.healing.plans[index].purpose
        guard purpose.isRingChange else { return self.healing.plans[index].pairs.popLast() }
        var busy: [Int] = []
        self.healing.exchanges.visit { if $0.purpose == purpose { busy.append($0.partition) } }
        let place = self.healing.plans[index].pairs.lastIndex { !busy.contains($0.partition) }
        guard let place else { return nil }
        return self.healing.plans[index].pairs.remove(at: place)
    }

    /// A tree is not built yet: the comparison is tried again later, as long as patience lasts.
    private mutating func postpone(_ index: Int, _ pair: (partition: Int, peer: NodeID)) {
        if self.now.instant < self.healing.plans[index].patientUntil {
            self.healing.plans[index].pairs.insert(pair, at: 0)
            self.healing.plans[index].retryAt = self.now.instant.advanced(by: ComparisonPlan.retryPause)
        } else {
            self.healing.plans[index].counts.failed += 1
        }
    }

    /// Tells whoever started a repair how far this node's part is.
    private mutating func report(_ index: Int) {
        guard let id = self.healing.plans[index].purpose.repair?.id else { return }
        let isOver = self.isOver(self.healing.plans[index])
        guard isOver || self.now.instant >= self.healing.plans[index].reportAt else { return }
        self.healing.plans[index].reportAt = self.now.instant.advanced(by: .milliseconds(200))
        if isOver { self.healing.plans[index].counts.rootsAfter = self.sumOfRoots }
        let part = self.healing.plans[index]
        let message = RepairMessage.counts(id: id, self.countsNow(of: part), isOver: isOver)
        if part.coordinator == self.me {
            self.onRepair(from: self.me, message)
        } else {
            self.send(part.coordinator, .repair(message))
        }
    }

    /// A record that differs could not be read, so a repair must not count this comparison as done.
    mutating func noteUnreadableRecord(_ exchange: Int) {
        if self.healing.exchanges[exchange].purpose.repair != nil { self.healing.exchanges[exchange].hasLeftOut = true }
    }

    /// An exchange is over, however it ended.
    mutating func onExchangeOver(_ operation: ExchangeOperation, inSync: Bool, failure: ExchangeFailure?) {
        let purpose = operation.purpose
        if case .region(let region, let isDue) = purpose {
            return self.onCompared(operation.partition, with: region, mustRepeat: isDue && failure != nil)
        }
        if purpose == .missedWrites {
            return self.handoff.onMissedWritesCompared(operation, succeeded: failure == nil, &self)
        }
        if purpose.isHandover { return self.noteHandedOver(operation, succeeded: failure == nil) }
        guard let index = self.healing.plans.firstIndex(where: { $0.purpose == purpose }) else { return }
        self.healing.plans[index].active -= 1
        // A repeated comparison finds the keys again that the first one has counted.
        let isRepeat = self.healing.plans[index].repeats[operation.partition]?[operation.peer] != nil
        for part in self.healing.plans.indices
        where part == index || purpose == .rebuild && self.healing.plans[part].countsRebuild {
            self.healing.plans[part].counts.add(
                differing: isRepeat ? 0 : operation.keysDiffering, repaired: operation.keysRepaired,
                bytes: operation.bytes)
        }
        let pair = (operation.partition, operation.peer)
        switch failure {
        case nil where purpose.isVital && operation.hasLeftOut, .notReady: self.postpone(index, pair)
        case nil where operation.hasLeftOut:
            self.healing.plans[index].repeatOrFail(operation.partition, with: operation.peer, at: self.now.instant)
        case nil:
            if purpose == .rebuild { self.noteRebuilt(operation.partition, from: operation.peer) }
            if purpose.isRingChange { self.noteSynced(operation) }
            if purpose.closesFloor { self.noteComparedForFloor(operation) }
            self.healing.plans[index].counts.compared += 1
            if inSync, !isRepeat { self.healing.plans[index].counts.inSync += 1 }
        default:
            if purpose.isRingChange { self.visit(.comparisonFailed) }
            // What was settled stays settled; another attempt goes on from there.
            if self.isReachable(operation.peer) && !operation.wasListingRefused || purpose.isVital {
                self.postpone(index, pair)
            } else {
                self.healing.plans[index].counts.failed += 1
            }
        }
        if purpose.closesFloor, failure != nil, operation.hasBegunListing {
            self.healing.plans[index].retryAt = self.now.instant.advanced(by: OpenFloor.failurePause)
        }
        self.continueRepairs()
    }
}
