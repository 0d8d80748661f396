import GyreBase
import GyreCausality
import GyreMembership
import GyreMessages
import GyreNode
import GyreRing
import GyreStorage
import NIOCore

/// A cluster change that a simulated operator keeps requesting until it is complete.
enum OperatorRequest: Hashable {
    /// The machine hands over its data and leaves.
    case leave(Int)
    /// The dead node is permanently removed.
    case remove(NodeID)
    /// The machine replaces another node, which is dead or will leave.
    case takePlace(Int, of: NodeID, isDead: Bool)
    /// N changes to this value.
    case replicas(Int)
    /// The machine takes over from a dead node without a ring change.
    case takeOver(Int, of: NodeID)
    /// The machine, which a cancellation has put on hold, joins after all.
    case admit(Int)
    /// The machine receives this request, which is not repeated.
    case once(Int, RingRequest)
}

/// Nodes join, leave, and are removed or replaced while clients keep working.
extension SimWorld {
    /// The interval at which operators repeat their requests.
    static let operatorPause = TimeSpan.milliseconds(700)
    /// The reserved connection number for responses to operators.
    static let operatorConnection = UInt64.max

    /// The machines that are in the cluster, including those that are joining or leaving.
    var members: [SimNode] { self.nodes.filter { $0.role == .member } }

    /// The first running member. Its view represents the cluster once all nodes agree.
    var witness: SimNode? { self.nodes.first { $0.role == .member && $0.incarnation != nil } }

    private var leaving: [Int] {
        self.operatorRequests.compactMap { request in
            switch request {
            case .leave(let index): index
            case .remove, .replicas, .takeOver, .admit, .once: nil
            case .takePlace(_, let old, _): self.nodes.firstIndex { $0.id == old }
            }
        }
    }

    /// Starts a random membership change.
    func changeMembership() throws(Violation) {
        let leaving = self.leaving
        let staying = self.members.filter { !leaving.contains($0.index) }
        let most = self.plan.everyReplicas.max() ?? 1
        let least = max(2, self.plan.reads(at: most), self.plan.writes(at: most))
        let mayShrink = staying.count > least
        let victim = staying.isEmpty ? nil : staying[Int(self.faultRandom.below(UInt64(staying.count)))]
        switch self.faultRandom.below(self.plan.isGentle ? 3 : 5) {
        case 0, 1:
            try self.join()
            // Two nodes that start together may find each other before they find the cluster.
            if self.plan.isGentle, self.faultRandom.chance(1, in: 2) { try self.join() }
        case 2: if mayShrink, let victim { self.submit(.leave(victim.index)) }
        case 3: if mayShrink, let victim, self.mayLose(victim) { try self.remove(victim) }
        default: if staying.count >= least, let victim { try self.replace(victim) }
        }
    }

    /// Whether this machine may lose its disk. As with other disk faults, a run may lose only one.
    private func mayLose(_ machine: SimNode) -> Bool {
        !self.plan.hasSingleCopies && !self.hasLostDisk && (self.victim == nil || self.victim == machine.index)
    }

    /// Starts a spare machine. Returns nil if none is left.
    @discardableResult
    func join(isHeld: Bool = false) throws(Violation) -> SimNode? {
        guard let spare = self.nodes.first(where: { $0.role == .spare }) else { return nil }
        spare.role = .member
        spare.isHeld = isHeld
        self.mark(.joined)
        try self.start(spare.index)
        return spare
    }

    /// Destroys a node and its disk, and has an operator remove it.
    func remove(_ machine: SimNode) throws(Violation) {
        let old = machine.id
        try self.bury(machine)
        self.mark(.removedDead)
        self.submit(.remove(old))
    }

    private func bury(_ machine: SimNode) throws(Violation) {
        try self.loseDisk(of: machine.index)
        machine.role = .gone
    }

    /// Replaces a node, which may be dead or running, with a new one.
    func replace(_ machine: SimNode) throws(Violation) {
        let isDead = self.mayLose(machine) && self.faultRandom.chance(1, in: 2)
        let old = machine.id
        guard let newcomer = try self.join(isHeld: true) else { return }
        if isDead { try self.bury(machine) }
        self.mark(.replaced)
        let takesOver = isDead && self.cancellations.random.chance(1, in: 2)
        self.submit(
            takesOver ? .takeOver(newcomer.index, of: old) : .takePlace(newcomer.index, of: old, isDead: isDead))
    }

    /// Schedules an operator's request, unless it is already pending.
    func submit(_ request: OperatorRequest, after span: TimeSpan? = nil) {
        guard !self.operatorRequests.contains(request) else { return }
        self.operatorRequests.append(request)
        self.queue.schedule(.operatorSpeaks(request), after: span ?? .milliseconds(self.faultRandom.within(1...200)))
    }

    /// Sends an operator's request, and repeats it until the change is complete.
    func onOperator(_ request: OperatorRequest) throws(Violation) {
        guard self.operatorRequests.contains(request) else { return }
        guard !self.isDone(request) else {
            self.operatorRequests.removeAll { $0 == request }
            return try self.conclude(request)
        }
        self.queue.schedule(.operatorSpeaks(request), after: Self.operatorPause)
        let up = self.members.filter { $0.incarnation != nil }
        guard !up.isEmpty else { return }
        let asked = up[Int(self.random.below(UInt64(up.count)))].index
        for ringRequest in self.requests(of: request) { try self.operate(ringRequest, at: asked) }
    }

    private func operate(_ request: RingRequest, at index: Int) throws(Violation) {
        let address = ReplyAddress(connection: Self.operatorConnection, request: 0)
        try self.feed(index, .client(address, .admin(.ring(request)), timeout: Self.requestTimeout))
    }

    /// Takes the last step of a request that is no longer repeated.
    private func conclude(_ request: OperatorRequest) throws(Violation) {
        switch request {
        case .once(let index, let request): try self.operate(request, at: index)
        case .takeOver(let index, let old):
            if self.nodes[index].replaces == old, self.nodes[index].role == .member { return self.mark(.tookOver) }
            // The conditions for a takeover may never hold, for example if the dead node was not an owner.
            self.submit(.takePlace(index, of: old, isDead: true))
        case .leave, .remove, .takePlace, .replicas, .admit: break
        }
    }

    private func requests(of request: OperatorRequest) -> [RingRequest] {
        switch request {
        case .leave(let index): return [.leave(self.nodes[index].id, isForced: true)]
        case .remove(let node): return [.remove(node, isForced: true)]
        case .replicas(let count): return [.replicas(count)]
        case .takeOver(let index, let old): return [.takeOver(self.nodes[index].id, of: old)]
        case .admit(let index): return [.join(self.nodes[index].id)]
        case .once: return []
        case .takePlace(let index, let old, let isDead):
            let newcomer = self.nodes[index]
            let farewell: RingRequest = isDead ? .remove(old, isForced: true) : .leave(old, isForced: true)
            // If the new node is gone too, a dead node must still be removed.
            if newcomer.role == .gone { return isDead ? [farewell] : [] }
            guard let incarnation = newcomer.incarnation, incarnation.node.ringState.version > 0,
                newcomer.replaces != old
            else { return [] }
            if incarnation.node.ringOwners.contains(where: { $0.node == newcomer.id }) { return [farewell] }
            guard incarnation.node.ringOwners.contains(where: { $0.node == old }) else {
                // If the old node's place no longer exists or has been taken, the new node joins normally.
                return isDead ? [.join(newcomer.id), farewell] : [.join(newcomer.id)]
            }
            return [incarnation.node.membership.me.placeTaken == nil ? .takePlace(newcomer.id, of: old) : farewell]
        }
    }

    private func isDone(_ request: OperatorRequest) -> Bool {
        switch request {
        case .leave(let index): self.nodes[index].role == .gone
        case .remove(let node): self.isBannedEverywhere(node)
        // Give up when the clients stop, because the cluster may now have too few nodes for this N.
        case .replicas(let count): !self.isServing || self.witness?.incarnation?.node.quorum.replicas == count
        case .takeOver(let index, let old):
            self.nodes[index].role == .gone
                || (self.nodes[index].replaces == old ? self.isBannedEverywhere(old) : !self.isServing)
        case .admit(let index): self.nodes[index].role == .gone || self.isOwner(self.nodes[index].id)
        case .once: true
        case .takePlace(let index, let old, let isDead):
            if self.nodes[index].role == .gone {
                !isDead || self.isBannedEverywhere(old)
            } else {
                self.isOwner(self.nodes[index].id)
                    && (isDead
                        ? self.isBannedEverywhere(old) : !self.nodes.contains { $0.id == old && $0.role != .gone })
            }
        }
    }

    /// Whether the node is an owner in a formed ring.
    private func isOwner(_ node: NodeID) -> Bool {
        guard let incarnation = self.witness?.incarnation, incarnation.node.ringState.version > 0 else { return false }
        return incarnation.node.ringOwners.contains { $0.node == node }
    }

    /// Whether every member considers the node removed or does not know it. A node that no member has heard of need not
    /// and cannot be removed.
    private func isBannedEverywhere(_ node: NodeID) -> Bool {
        self.members.allSatisfy { machine in
            guard let incarnation = machine.incarnation else { return false }
            return incarnation.node.membership.record(of: node).map { $0.state == .removed } ?? true
        }
    }

    /// Handles a node that has left. Its disk is discarded, so other nodes must have all the acknowledged data that it
    /// stored.
    func onLeft(_ index: Int) throws(Violation) {
        let machine = self.nodes[index]
        guard machine.role == .member else { return }
        machine.role = .gone
        self.mark(.left)
        try self.stop(index, losingPower: false)
        try self.loseBuckets(of: index, hasLeft: true)
        try self.loseAccess(of: index, hasLeft: true)
        for key in self.workload.names.indices {
            let name = self.workload.names[key]
            let known = machine.disk.knowledge(name)
            let others = self.nodes.filter { $0.index != index }.flatMap { $0.disk.knowledge(name) }
            let lost = try self.oracle.onRecordLost(key: key, at: index, lost: known, others: others)
            if let write = lost.first {
                throw Violation("INV 1", "node \(index) left with the only copy of acknowledged write \(write)")
            }
        }
        self.oracle.onDiskLost(node: index)
        self.operatorRequests.removeAll { $0 == .leave(index) }
    }

    /// Records that a node has reached a ring change step, and may crash it there. Returns true if it crashed.
    func onStep(_ step: RingStep, at index: Int) throws(Violation) -> Bool {
        self.steps[step, default: 0] += 1
        self.rivalProposal(step, at: index)
        try self.noteOutcome(step, at: index)
        self.cancel(at: step)
        self.forgeRing(after: step, at: index)
        guard self.injectsFaults, self.plan.armedSteps.contains(step), !self.stepsCrashed.contains(step),
            self.nodes[index].role == .member, self.faultRandom.chance(1, in: 2)
        else { return false }
        self.stepsCrashed.append(step)
        self.mark(.crashedInChange)
        try self.stop(index, losingPower: self.faultRandom.chance(1, in: 2))
        self.queue.schedule(.start(node: index), after: .milliseconds(self.faultRandom.within(1...3_000)))
        return true
    }

    /// INV 2: when an owner garbage-collects a tombstone, no member may still store a write that the tombstone deleted.
    private func checkCollection(of name: ObjectName, at index: Int) throws(Violation) {
        self.mark(.tombstoneCollected)
        let others = self.members.filter { $0.index != index }
            .map { (node: $0.index, records: $0.disk.knowledge(name)) }
        try self.oracle.onCollected(at: index, name: name, others: others)
    }

    /// INV 9: when a node removes a record that it no longer owns, every owner has that record on disk.
    func checkRemoval(_ request: StorageRequest, _ outcome: StorageOutcome, at index: Int) throws(Violation) {
        guard case .remove(_, let objects) = request, case .removed(let gone) = outcome else { return }
        for (object, isGone) in zip(objects, gone) where isGone {
            let owners = self.owners(of: object.name, at: index)
            if owners.contains(index) {
                try self.checkCollection(of: object.name, at: index)
                continue
            }
            self.mark(.rangeRemoved)
            if let key = self.oracle.index(of: object.name) { self.handedOver[key, default: 0] += 1 }
            // Skip a record that was already corrupt at the anti-entropy comparison, because it could not be sent to
            // the owners.
            guard object.digest != nil else { continue }
            let receivers = owners.filter { $0 != index }
            guard !receivers.isEmpty else {
                throw Violation("INV 9", "node \(index) removed data that has no other owner")
            }
            try self.oracle.checkRemoval(
                at: index, name: object.name,
                // Ignore corruption after the comparison. It is not the node's fault, and the other owners have the
                // record too.
                receivers: receivers.filter { self.salvages.losers[object.name]?.contains($0) != true }.map {
                    ($0, self.nodes[$0].disk.madeSafe(object.name))
                })
        }
    }
}
