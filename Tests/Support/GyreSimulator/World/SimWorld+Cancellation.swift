import GyreBase
import GyreMembership
import GyreMessages
import GyreNode
import GyreRing
import GyreWire
import NIOCore

/// The cancellations of one run, and the outcomes of its ring changes.
struct SimCancellations {
    /// One version of the ring of one cluster.
    struct Version: Hashable {
        let cluster: ClusterID
        let number: UInt64
    }

    /// The random stream for the operator who cancels.
    var random: SeededRandom
    /// The steps at which an operator has canceled.
    var steps: [RingStep] = []
    /// The first state that any node has stored for each version.
    var outcomes: [Version: RingState] = [:]
}

extension SimulationPlan {
    /// The steps that few runs reach. They are always armed.
    private static let rareSteps: [RingStep] = [
        .clusterFormed, .foundingProposed, .foundingKept, .proposalsUnited, .standInForNewOwner, .comparisonPostponed,
        .leaverOutOfRing, .leaverRemoved, .placeTaken, .handoverSpoilt,
    ]

    /// Draws the steps at which an operator cancels, in half of the runs with ring changes.
    mutating func drawCancellations(_ options: SimulationOptions) {
        var random = SeededRandom(seed: options.seed).split("cancellations")
        guard self.faults.contains(.membership) || self.faults.contains(.replicas) else { return }
        if let bug = options.plantedBug { return self.sharpenRingChanges(for: bug) }
        guard random.chance(1, in: 2) else { return }
        let steps = RingStep.allCases.shuffled(using: &random)
        // A cancellation at an early step keeps the change from reaching the later ones, so most runs have only a few.
        let count = random.chance(1, in: 4) ? steps.count : 1 + Int(random.below(12))
        self.cancelingSteps = steps.prefix(count) + Self.rareSteps
    }

    /// Tunes the plan to expose an injected bug. Two of them do harm only to a write within a few milliseconds of a
    /// mark, and only if no other owner has that write.
    private mutating func sharpenRingChanges(for bug: PlantedBug) {
        if bug == .cancelAfterSwitch || bug == .dropFetched { self.cancelingSteps = [.syncedKept, .everybodySynced] }
        guard bug == .nextOnly || bug == .compareEarly else { return }
        self.replicas = 1
        self.reads = 1
        self.writes = 1
        self.isSloppy = false
        self.isGentle = false
        self.thinkTime = .milliseconds(15)
        self.links.reorderPerMille = 100
        self.links.reorderDelayMost = .milliseconds(400)
    }
}

/// Operators cancel ring changes, and every change has one outcome.
extension SimWorld {
    /// Cancels as `gyre cancel` does, if the plan says so for this step. Each step is used once in a run.
    func cancel(at step: RingStep) {
        guard self.injectsFaults, self.plan.cancelingSteps.contains(step),
            self.options.plantedBug != nil || !self.cancellations.steps.contains(step)
        else { return }
        self.cancellations.steps.append(step)
        let withdraws = self.cancellations.random.chance(1, in: 2)
        for machine in self.members {
            guard let incarnation = machine.incarnation else { continue }
            let isOwner = incarnation.node.ringOwners.contains { $0.node == machine.id }
            let isLeaving = incarnation.node.membership.me.state == .leaving
            if withdraws, incarnation.node.isFormed, isOwner == isLeaving, !incarnation.node.membership.me.isHeld {
                self.submit(.once(machine.index, .withdraw(machine.id)), after: .zero)
                // Other requests are repeated anyway.
                if !isOwner, !machine.isHeld { self.submit(.admit(machine.index), after: .seconds(2)) }
            }
            if self.cancellations.random.chance(1, in: 2) {
                self.submit(.once(machine.index, .cancel(version: incarnation.node.ringState.version)), after: .zero)
            }
        }
    }

    /// Counts how a change has ended, and checks a ring that a node has stored.
    func noteOutcome(_ step: RingStep, at index: Int) throws(Violation) {
        guard let state = self.nodes[index].incarnation?.node.ringState else { return }
        switch step {
        case .changeReverted:
            self.mark(state.cancellation?.excused.isEmpty ?? true ? .changeCanceled : .canceledByLoss)
            if state.nextReplicas != nil { self.mark(.replicasCanceled) }
            if self.isCurrent(state) { try self.checkOverlap(at: index) }
        case .changeCommitted: if state.cancellation != nil { self.mark(.canceledTooLate) }
        case .readsMoved:
            if state.isCancelable, state.nextReplicas == nil, self.isCurrent(state) { try self.checkOverlap(at: index) }
        case .commitKept, .newerRingKept: try self.checkOutcome(state)
        default: break
        }
    }

    /// Whether no node has a later version. A node that owns nothing may restart with a state that is long outdated.
    private func isCurrent(_ state: RingState) -> Bool {
        !self.cancellations.outcomes.keys.contains { $0.cluster == state.clusterID && $0.number > state.version }
    }

    /// INV 41: a version has one ring, and no participant of a cancelable change still reads the other one.
    private func checkOutcome(_ state: RingState) throws(Violation) {
        guard let cluster = state.clusterID else { return }
        let version = SimCancellations.Version(cluster: cluster, number: state.version)
        let first = self.cancellations.outcomes[version] ?? state
        self.cancellations.outcomes[version] = first
        guard first.base == state.base else {
            throw Violation("INV 41", "version \(state.version) of the ring has two sets of owners")
        }
        for machine in self.members where !machine.isRolledBack {
            guard let incarnation = machine.incarnation else { continue }
            let earlier = incarnation.node.ringState
            guard earlier.clusterID == cluster, earlier.version + 1 == state.version, earlier.isCancelable,
                incarnation.node.readsItsRing, incarnation.node.ring.members.contains(where: { $0.node == machine.id })
            else { continue }
            let ring = incarnation.node.ring
            guard ring.members.map(\.place) == state.base.map(\.place),
                state.replicas ?? ring.options.replicas == ring.options.replicas
            else {
                throw Violation(
                    "INV 41", "node \(machine.index) reads a ring that version \(state.version) no longer writes to")
            }
        }
    }

    // MARK: - Injected bugs

    /// The injected bugs `cancelAfterSwitch` and `compareEarly`: sends a node a ring state that no node has stored.
    func forgeRing(after step: RingStep, at index: Int) {
        guard let bug = self.options.plantedBug, var state = self.nodes[index].incarnation?.node.ringState,
            state.isCancelable,
            let peer = self.members.first(where: { self.connections.number(at: index, to: $0.index) != 0 })
        else { return }
        if bug == .cancelAfterSwitch, step == .readsMoved {
            state.apply(.revert, by: self.nodes[index].id)
        } else if bug == .compareEarly, step == .proposalKept {
            for node in state.participants { state.mark(node, .knows) }
        } else {
            return
        }
        self.inject(.ring(.state(state, wantsRest: false)), from: peer.index, to: index)
    }

    /// The injected bugs `nextOnly` and `dropFetched`: answers a message without delivering it. Returns false for any
    /// other message.
    func answersForOldOwner(_ message: PeerMessage, from: Int, to: Int) -> Bool {
        guard let bug = self.options.plantedBug, let incarnation = self.nodes[from].incarnation else {
            return false
        }
        let state = incarnation.node.ringState
        switch message {
        case .replicate(let tag, let name, _, _, _) where bug == .nextOnly:
            guard incarnation.node.ring.members == state.next, !self.owners(of: name, at: from).contains(to) else {
                return false
            }
            self.inject(.replicated(tag: tag, .durable), from: to, to: from)
        case .exchange(let tag, let step, _, .root) where bug == .dropFetched:
            guard state.next == nil, incarnation.node.membership.me.isHeld else { return false }
            self.inject(.exchanged(tag: tag, step: step, .same), from: to, to: from)
        default: return false
        }
        return true
    }

    /// Delivers a frame that `from` has not sent.
    func inject(_ message: PeerMessage, from: Int, to: Int) {
        var bytes = ByteBuffer()
        try? FrameEncoder.encode(message, into: &bytes)
        let connection = self.connections.number(at: to, to: from)
        guard connection != 0 else { return }
        self.queue.schedule(.frame(from: from, to: to, connection: connection, bytes), after: .milliseconds(1))
    }
}
