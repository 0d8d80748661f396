import GyreBase
import GyreRing

/// The simulated world for `--faults marks`: one ring change, reduced to its states and the real `RingProgress`.
///
/// A whole cluster seldom reaches the orders of events on which these rules depend, such as two removals between two
/// marks. Here a node may learn of any stored state or any failure at any time, and failed identities keep running.
struct MarkWorld {
    /// The ring that a node reads.
    enum Side {
        case base
        case next
    }

    /// One identity.
    struct Member {
        let id: NodeID
        var state = RingState()
        var banned: Set<NodeID> = []
        var substitutes: Set<RingRoster.Substitute> = []
        /// The rings that its reads in flight use. A read lasts until an acknowledgment waits for it.
        var reading: Set<Side> = []
        var hasFailed = false
        /// The identity whose disk this one replaces.
        var predecessor: NodeID?
        /// Whether a new disk has rebuilt a partition, and so coordinates requests.
        var isServing = true
        /// Whether it receives nothing and takes no step for a while.
        var isCutOff = false

        var roster: RingRoster { RingRoster(banned: Array(self.banned), substitutes: Array(self.substitutes)) }
    }

    private static let changesPerSecond = 50
    private static let eventsMax: UInt64 = 400
    private static let invariant = "INV 41"

    let bug: PlantedBug?
    private var random: SeededRandom
    /// The first member never fails.
    private var members: [Member] = []
    /// Every state that was ever stored. Any of them may still be in flight.
    private var sent: [RingState] = []
    private var failuresLeft: UInt64
    private var removed: [NodeID] = []
    private var substitutes: [RingRoster.Substitute] = []
    private var outcomes: Set<[RingMember]> = []
    private var synced: Set<NodeID> = []
    /// Whether the member records of new disks spread. Otherwise only the nodes that rebuild them know of them.
    private let spreadsSubstitutes: Bool
    private let stable: RingState
    private var marks: [CoverageMark] = []

    /// Runs many changes, each with its own nodes and order of events.
    static func run(_ options: SimulationOptions) -> SimulationResult {
        var hash = TraceHash()
        var marks: [CoverageMark: UInt64] = [:]
        var events: UInt64 = 0
        var violation: Violation?
        for index in 0..<UInt64(options.virtualSeconds * Self.changesPerSecond) where violation == nil {
            var world = MarkWorld(
                bug: options.plantedBug, random: SeededRandom(seed: options.seed).split("marks", index: index))
            do { events += try world.play() } catch { violation = error }
            hash.record(UInt64(world.sent.count))
            for mark in Set(world.marks) { marks[mark, default: 0] += 1 }
        }
        return SimulationResult(
            seed: options.seed, traceHash: hash, events: events, virtualSeconds: options.virtualSeconds,
            plan: "faults=marks", violation: violation, marks: marks, steps: [:], stepsCrashed: [])
    }

    private init(bug: PlantedBug?, random: SeededRandom) {
        var random = random
        let nodes = (1...UInt64(random.within(3...5))).map { NodeID(rawValue: $0) }
        let shuffled = nodes.shuffled(using: &random).map { RingMember(node: $0, weight: 1, zone: "") }
        // A node joins, another one leaves, or both.
        let kind = random.below(3)
        let base = kind == 0 ? shuffled : Array(shuffled.dropFirst())
        let next = kind == 1 ? shuffled : Array(shuffled.dropLast())
        self.bug = bug
        self.failuresLeft = min(2, random.below(4))
        self.spreadsSubstitutes = random.chance(1, in: 2)
        self.random = random
        self.stable = RingState(version: 1, base: base, next: nil, clusterID: ClusterID(rawValue: 1))
        self.members = nodes.map { Member(id: $0, state: self.stable, reading: [.base]) }
        self.propose(next, by: shuffled[1].node)
        // A rival proposal without one of the owners. Without failures, the two meet in their union.
        if self.failuresLeft == 0, self.random.chance(1, in: 2) {
            self.propose(shuffled.filter { $0 != shuffled[1] }, by: shuffled[kind == 0 ? 0 : 2].node)
        }
    }

    private mutating func propose(_ owners: [RingMember], by node: NodeID) {
        guard let index = self.members.firstIndex(where: { $0.id == node }) else { return }
        self.members[index].state.propose(owners, isCancelable: self.bug != .newDiskInheritsMarks)
        self.sent.append(self.members[index].state)
    }

    /// Plays random events, and then lets the running nodes end the change. Returns the number of events.
    private mutating func play() throws(Violation) -> UInt64 {
        let count = 1 + self.random.below(Self.eventsMax)
        // Each change has its own rates, so that some have long stretches without one kind of event.
        let cancelOdds = [UInt64(15), 50, 200][Int(self.random.below(3))]
        let failureOdds = [UInt64(15), 50, 200][Int(self.random.below(3))]
        let newsOdds = [UInt64(4), 12, 40][Int(self.random.below(3))]
        let recentMost = [UInt64(2), 5, 50][Int(self.random.below(3))]
        // In half of the changes, nothing goes wrong until a node has moved, and that node is the first to fail.
        var isCalm = self.random.chance(1, in: 2)
        var remaining = count
        while remaining > 0 {
            let index = Int(self.random.below(UInt64(self.members.count)))
            if !isCalm { remaining -= 1 }
            if isCalm, self.members[index].state.stage(of: self.members[index].id) == .moved || !self.outcomes.isEmpty {
                isCalm = false
                self.fail(index)
                if self.random.chance(1, in: 2) { self.fail(Int(self.random.below(UInt64(self.members.count)))) }
            } else if self.members[index].isCutOff {
                self.members[index].isCutOff = !self.random.chance(1, in: 50)
            } else if !isCalm, self.random.chance(1, in: failureOdds) {
                self.fail(index)
            } else if !isCalm, self.random.chance(1, in: cancelOdds) {
                let member = self.members[index]
                self.make(RingProgress(member.state, member.roster).cancellation(by: member.id), at: index)
            } else if self.random.chance(1, in: newsOdds) {
                self.hearOfFailure(at: index)
            } else if self.random.chance(1, in: 2) {
                let age = self.random.below(min(recentMost, UInt64(self.sent.count)))
                let other = self.members[Int(self.random.below(UInt64(self.members.count)))]
                let isCurrent = self.random.chance(1, in: 3)
                self.learn(isCurrent ? other.state : self.sent[self.sent.count - 1 - Int(age)], at: index)
            } else {
                self.step(index)
            }
            try self.check()
        }
        try self.finish()
        return count
    }

    // MARK: - Events

    private mutating func fail(_ index: Int) {
        guard self.failuresLeft > 0, index > 0, !self.members[index].hasFailed else { return }
        self.failuresLeft -= 1
        self.members[index].hasFailed = true
        self.members[index].isCutOff = self.random.chance(1, in: 2)
        let old = self.members[index].id
        guard self.bug == .newDiskInheritsMarks || self.random.chance(1, in: 2) else { return self.removed.append(old) }
        let substitute = RingRoster.Substitute(old: old, new: NodeID(rawValue: UInt64(self.members.count + 1)))
        self.substitutes.append(substitute)
        self.members.append(
            Member(id: substitute.new, substitutes: Set(self.substitutes), predecessor: old, isServing: false))
    }

    private mutating func hearOfFailure(at index: Int) {
        if !self.members[index].isServing { return self.rebuild(index) }
        if !self.spreadsSubstitutes {
            self.members[index].banned.formUnion(self.removed)
        } else if self.random.chance(1, in: 2), let node = self.removed.randomElement(using: &self.random) {
            self.members[index].banned.insert(node)
        } else if let substitute = self.substitutes.randomElement(using: &self.random) {
            self.members[index].substitutes.insert(substitute)
        }
        self.updateReads(at: index)
    }

    /// A new disk compares a partition with another owner, which then knows it and has sent it the ring state. The old
    /// identity is removed afterward.
    private mutating func rebuild(_ index: Int) {
        guard !self.members[index].hasFailed, let old = self.members[index].predecessor else { return }
        self.members[0].substitutes.formUnion(self.members[index].substitutes)
        self.updateReads(at: 0)
        self.members[index].isServing = true
        self.learn(self.members[0].state, at: index)
        self.removed.append(old)
        // The new disk may hear one more state before it is cut off.
        self.learn(self.members[Int(self.random.below(UInt64(self.members.count)))].state, at: index)
        self.members[index].isCutOff = self.random.chance(1, in: 2)
    }

    private mutating func learn(_ state: RingState, at index: Int) {
        let member = self.members[index]
        var merged = member.state
        merged.merge(state) { RingProgress($0, member.roster).isDecided }
        self.store(merged, at: index)
    }

    private mutating func step(_ index: Int) {
        let member = self.members[index]
        guard !member.banned.contains(member.id) else { return }
        self.make(self.move(of: member), at: index)
    }

    private mutating func make(_ move: RingMove?, at index: Int) {
        guard let move else { return }
        let member = self.members[index]
        if move.isAcknowledgment, self.bug != .markEarly || move != .markCanceled { self.members[index].reading = [] }
        if move == .mark(.synced) { self.synced.insert(member.id) }
        if move == .revert {
            self.marks.append(member.state.cancellation?.excused.isEmpty ?? true ? .changeCanceled : .canceledByLoss)
        }
        if move == .commit, member.state.cancellation != nil { self.marks.append(.canceledTooLate) }
        var state = member.state
        state.apply(move, by: member.id)
        self.store(state, at: index)
    }

    private mutating func store(_ state: RingState, at index: Int) {
        let state = self.withKeptMarks(state, after: self.members[index].state)
        if state != self.members[index].state {
            self.members[index].state = state
            self.sent.append(state)
            if state.version > self.stable.version { self.outcomes.insert(state.base) }
        }
        self.updateReads(at: index)
    }

    private mutating func updateReads(at index: Int) {
        let member = self.members[index]
        guard member.isServing, member.state.version == self.stable.version, let side = self.side(of: member) else {
            return
        }
        self.members[index].reading.insert(side)
    }

    // MARK: - Invariants

    private func check() throws(Violation) {
        guard self.outcomes.count <= 1 else { throw Violation(Self.invariant, "one version has two rings") }
        for member in self.members where !member.hasFailed {
            if let outcome = self.outcomes.first, member.reading.contains(outcome == self.stable.base ? .next : .base),
                !self.hasUnion
            {
                throw Violation(Self.invariant, "node \(member.id) reads a ring that no longer receives all writes")
            }
            if member.isServing, member.state == self.stable, !self.synced.isEmpty, member.predecessor != nil {
                throw Violation(Self.invariant, "node \(member.id) writes only to the old ring after a node has synced")
            }
            guard member.reading.contains(.next) else { continue }
            let roster = RingRoster(substitutes: self.substitutes)
            for owner in member.state.next ?? []
            where !roster.chain(from: owner.node).contains(where: self.synced.contains) {
                throw Violation(Self.invariant, "node \(member.id) reads from \(owner.node), which has never synced")
            }
        }
    }

    /// Whether two proposals have been united into one that keeps the old owners, so that both rings are the same.
    private var hasUnion: Bool { self.sent.contains { $0.next == self.stable.base } }

    /// The change must end if the running nodes exchange all that they know, and the failed ones stay silent.
    private mutating func finish() throws(Violation) {
        let running = self.members.indices.filter { !self.members[$0].hasFailed }
        for index in running {
            self.members[index].banned = Set(self.removed)
            self.members[index].substitutes = Set(self.substitutes)
        }
        // If the proposer has failed, its proposal may be lost.
        if running.allSatisfy({ self.members[$0].state.next == nil }), self.outcomes.isEmpty { return }
        var count = -1
        while count != self.sent.count {
            count = self.sent.count
            for index in running {
                for other in running { self.learn(self.members[other].state, at: index) }
                self.step(index)
                try self.check()
            }
        }
        guard running.allSatisfy({ self.members[$0].state.next == nil }) else {
            throw Violation(Self.invariant, "the change never ends: \(self.members[0].state)")
        }
    }
}
