public import GyreBase
import GyreMembership
import GyreMerkle
import GyreMessages
import GyreRing
import NIOCore

/// Operator requests about the ring.
extension Node {
    /// Executes a ring request, forwards it to the node that it concerns, or rejects it with a reason.
    mutating func onRingRequest(_ request: RingRequest, _ target: ReplyTarget, timeout: TimeSpan) {
        if let subject = request.subject, subject != self.me {
            return self.pass(request, to: subject, target, timeout: timeout)
        }
        if self.deferIfSuspect(request, target, timeout: timeout) { return }
        if let reason = self.objection(to: request) {
            return self.answer(target, .failed(.badRequest(reason)))
        }
        switch request {
        case .report: break
        case .replicas(let count): return self.changeReplicas(to: count, target, timeout: timeout)
        case .join:
            // A node that already has a position in the ring, such as that of a replaced node, keeps it.
            if !self.baseOwners.contains(where: { $0.node == self.me }) {
                self.withMembership { membership, _, out in membership.stopWaiting(into: &out) }
            }
        case .leave:
            self.visit(.leaveAsked)
            self.withMembership { membership, _, out in membership.leave(into: &out) }
        case .remove(let node, _):
            self.visit(.memberRemoved)
            self.withMembership { membership, now, out in
                _ = membership.remove(node, at: now, into: &out)
            }
        case .takePlace(_, let old):
            self.visit(.placeAsked)
            let place = self.place(of: old) ?? old
            self.withMembership { membership, _, out in membership.takePlace(place, into: &out) }
        case .withdraw: self.withdrawRequest()
        case .cancel(let version): if self.ringChange.staged.version == version { self.cancelChange() }
        case .takeOver(_, let old): if self.membership.me.replaces != old { self.takeOver(old) }
        }
        // Peers must know of a request before it is acknowledged, so that it survives the loss of this node's store.
        // A peer must also know that this node waits for its position before that peer is asked to leave.
        if request.subject != nil { self.announceLocalRecord() }
        self.answer(target, .ring(self.ringReport()))
    }

    /// Sends this node's member record to all connected peers, which is faster than gossip.
    mutating func announceLocalRecord() {
        for node in self.peers.connected { self.send(node, .membership(.state([self.membership.me]))) }
    }

    /// Makes this node want the role that it has in the current ring.
    private mutating func withdrawRequest() {
        let isOwner = self.baseOwners.contains { $0.node == self.me }
        if isOwner {
            self.withMembership { membership, _, out in membership.stay(into: &out) }
        } else if self.membership.me.state != .leaving {
            self.withMembership { membership, _, out in membership.hold(into: &out) }
        }
    }

    /// Whether the change in progress carries out a request that this node has withdrawn. Its proposer may have been
    /// unreachable while `gyre cancel` ran, so the node has to cancel such a change itself.
    var isChangeUnwanted: Bool {
        guard self.ringState.isCancelable, !self.ringState.isCanceling, self.ringState.stage(of: self.me) == .knows,
            let next = self.ringChange.nextRing
        else { return false }
        let isOwner = self.baseOwners.contains { $0.node == self.me }
        let isFutureOwner = next.members.contains { $0.node == self.me }
        return isOwner
            ? !isFutureOwner && self.membership.me.state == .normal : isFutureOwner && self.membership.me.isHeld
    }

    private mutating func pass(_ request: RingRequest, to subject: NodeID, _ target: ReplyTarget, timeout: TimeSpan) {
        guard self.isReachable(subject), target.mayForward else {
            let reason =
                self.membership.record(of: subject) == nil
                ? "node \(subject) is not a member of the cluster"
                : "\(self.nameOf(subject)) cannot be reached; start it, "
                    + "or remove it with 'gyre remove \(self.argument(for: subject))'"
            return self.answer(target, .failed(.badRequest(reason)))
        }
        self.pass(.admin(.ring(request)), to: subject, target, timeout: timeout)
    }

    private func place(of owner: NodeID) -> NodeID? { self.baseOwners.first { $0.node == owner }?.place }

    /// Whether a reachable node is waiting to take the ring position of `owner`.
    private func hasSuccessor(_ owner: NodeID) -> Bool {
        guard let place = self.place(of: owner) else { return false }
        return self.membership.members.contains {
            $0.node != owner && $0.state == .normal && $0.placeTaken == place && self.isReachable($0.node)
        }
    }

    func nameOf(_ node: NodeID) -> String { self.membership.record(of: node)?.name ?? node.description }

    /// How a command line refers to a member: by its name, or by its node ID if the name is ambiguous.
    private func argument(for node: NodeID) -> String {
        let name = self.nameOf(node)
        let isUnique = self.membership.members.count { $0.name == name && $0.state != .removed } == 1
        return isUnique ? name : node.description
    }

    /// The command line that starts another node, for error messages.
    private var start: String { Self.start(seed: self.membership.me) }

    private static func start(seed: MemberRecord) -> String {
        "gyre serve --name NAME --data DIR --listen HOST:PORT --seed \(seed.address)"
    }

    /// The error message for `gyre leave` or `gyre remove` (`verb`) if fewer than N nodes would remain; otherwise nil.
    /// Joining nodes count as remaining.
    private func tooFew(without node: NodeID, _ owners: [RingMember], _ verb: String) -> String? {
        let left = owners.count { owner in
            owner.node != node && self.membership.record(of: owner.node)?.state != .leaving
        }
        let waiting = self.membership.members.filter { record in
            record.state == .normal && self.isReachable(record.node) && !owners.contains { $0.node == record.node }
        }
        let (replicas, joining) = (self.ringState.nextReplicas ?? self.quorum.replicas, waiting.count { !$0.isHeld })
        guard owners.contains(where: { $0.node == node }), left + joining < replicas else { return nil }
        let argument = self.argument(for: node)
        let held = waiting.first(where: \.isHeld).map {
            "To replace it with the node that is on hold, run: "
                + "gyre replace \(argument) --with \(self.argument(for: $0.node))"
        }
        let nodes = left + joining == 1 ? "1 node" : "\(left + joining) nodes"
        let needed = replicas == 1 ? "1 replica" : "\(replicas) replicas"
        let other = self.membership.members.first {
            $0.node != node && $0.state == .normal && self.isReachable($0.node)
        }
        let seed = (node == self.me ? other : nil) ?? self.membership.me
        return "only \(nodes) would remain, but every key needs \(needed). "
            + (held ?? "Start another node first: \(Self.start(seed: seed))")
            + ". To proceed anyway, run: gyre \(verb) \(argument) --force"
    }

    /// Returns the error message if `node` is the last owner, which cannot leave even by force. Otherwise returns nil.
    private func noneLeft(without node: NodeID, _ owners: [RingMember]) -> String? {
        let isAlone = owners.allSatisfy { owner in
            owner.node == node || self.membership.record(of: owner.node)?.state == .leaving
        }
        guard owners.contains(where: { $0.node == node }), isAlone, !self.hasSuccessor(node) else { return nil }
        return "no other node would remain to take over its data. Start another node first: \(self.start)"
    }

    /// Returns an error message that says that `node` is running, and advises `gyre leave` or explains why that would
    /// fail.
    private func stillRunning(_ node: NodeID, _ owners: [RingMember]) -> String {
        let name = self.nameOf(node)
        if self.membership.record(of: node)?.state != .leaving,
            let reason = self.noneLeft(without: node, owners) ?? self.tooFew(without: node, owners, "leave")
        {
            return "\(name) is still running and cannot leave: \(reason)"
        }
        return "\(name) is still running. To hand over its data first, run 'gyre leave \(self.argument(for: node))'"
    }

    /// The partitions that have no known copy without `node`; nil when there are none.
    func lastCopies(of node: NodeID) -> LastCopies? {
        guard self.isFormed else { return nil }
        return LastCopies(
            of: [node], base: self.ringChange.baseRing, next: self.ringChange.nextRing, state: self.ringChange.state,
            members: self.membership.members, isUp: { self.isReachable($0) })
    }

    private func objection(to request: RingRequest) -> String? {
        let owners = self.baseOwners.filter { !self.ringChange.isBanned($0.node) }
        switch request {
        case .report: return nil
        case .replicas(let count): return self.objection(toReplicas: count)
        case .join:
            if self.isBanned {
                return "\(self.nameOf(self.me)) was removed and cannot rejoin; start it with a new data directory: "
                    + self.start
            }
            if self.membership.me.state == .leaving {
                return "\(self.nameOf(self.me)) is leaving. While it is still an owner, 'gyre cancel' keeps it in the "
                    + "cluster. After it has left, start it with a new data directory: \(self.start)"
            }
            return nil
        case .leave(let node, let isForced):
            switch self.membership.me.state {
            case .leaving: return nil
            case .removed: return "\(self.nameOf(node)) has already been removed"
            case .joining, .normal: break
            }
            if let reason = self.noneLeft(without: node, owners) {
                return "\(self.nameOf(node)) cannot leave: \(reason)"
            }
            if isForced { return nil }
            return self.refusal(of: "gyre leave \(self.argument(for: node))", removing: [])
                ?? self.tooFew(without: node, owners, "leave")
        case .remove(let node, let isForced):
            return self.objection(toRemoving: node, isForced: isForced, owners: owners)
        case .takePlace(_, let old): return self.objection(toReplacing: old)
        case .takeOver(_, let old):
            if self.membership.me.replaces == old { return nil }
            return self.objection(toReplacing: old) ?? self.objection(toTakingOver: old)
        case .withdraw, .cancel:
            guard self.isFormed else { return "the cluster is still forming, which cannot be canceled" }
            return self.ringState.next == nil || self.ringState.isCancelable ? nil : RingRequest.uncancelable
        }
    }

    private func objection(toReplacing old: NodeID) -> String? {
        if self.isBanned { return "\(self.nameOf(self.me)) was removed and cannot replace another node" }
        let isOwner = self.baseOwners.contains { $0.node == self.me }
        // A node that has lost its store while it was on hold has no position to rebuild, so it is still free.
        if self.repairs.mustRebuild, let first = self.membership.me.replaces, isOwner || self.repairs.isProvisional {
            return "\(self.nameOf(self.me)) is already replacing \(self.nameOf(first)); "
                + "start another node with: \(self.start) --hold"
        }
        if isOwner {
            return
                "\(self.nameOf(self.me)) already owns partitions, so it cannot replace another node; "
                + "start a new node with: \(self.start) --hold"
        }
        guard let place = self.place(of: old) else {
            return "\(self.nameOf(old)) does not own any partitions, so it cannot be replaced"
        }
        // Refuse if this node is already replacing a node that is gone or leaving. That node's position would be
        // left empty, and the cluster would shrink.
        if let first = self.baseOwners.first(where: { $0.place == self.membership.me.placeTaken }),
            first.place != place, self.membership.record(of: first.node)?.state != .normal
        {
            return "\(self.nameOf(self.me)) is already replacing \(self.nameOf(first.node)); "
                + "start another node with: \(self.start) --hold"
        }
        let rival = self.membership.members.first {
            $0.node != self.me && $0.state != .removed && $0.node != old && $0.placeTaken == place
                && self.ringChange.whoActs(for: $0.node) == $0.node
        }
        return rival.map { "\($0.name) is already replacing \(self.nameOf(old))" }
    }

    private func objection(toRemoving node: NodeID, isForced: Bool, owners: [RingMember]) -> String? {
        if node == self.me {
            let other = self.membership.members.first { $0.node != node && self.isReachable($0.node) }
            return self.stillRunning(node, owners)
                + (other.map {
                    ". To remove it now and lose any data that exists only on that node, send the request "
                        + "to another node: "
                        + "gyre remove \(self.argument(for: node)) --force --node \($0.address)"
                } ?? "")
        }
        guard let record = self.membership.record(of: node) else {
            return "node \(node) is not a member of the cluster"
        }
        if record.state == .removed || isForced { return nil }
        if self.isReachable(node) {
            return self.stillRunning(node, owners)
                + ". To remove it now and lose any data that exists only on that node, "
                + "run 'gyre remove \(self.argument(for: node)) --force'"
        }
        // Other nodes take the removal of the old identity as proof that the rebuild is complete.
        let successor = self.ringChange.whoActs(for: node)
        if successor != node, self.isReachable(successor) {
            return
                "\(self.nameOf(successor)) is rebuilding the data of \(self.nameOf(node)), and removes that identity "
                + "when it has finished; 'gyre status' shows what the rebuild is waiting for"
        }
        let command = "gyre remove \(self.argument(for: node))"
        if let lost = self.lastCopies(of: node) { return lost.refusal(of: command) }
        guard record.liveness == .dead else {
            return "\(self.nameOf(node)) cannot be reached, but is not yet known to be down; "
                + "try again when 'gyre status' shows it as down"
        }
        return self.refusal(of: command, removing: [node]) ?? self.tooFew(without: node, owners, "remove")
    }

    /// The nodes that the current ring change is waiting for at its present stage.
    public var ringWaitsFor: [NodeID] {
        let progress = self.ringChange.progress
        let isFetching = !self.ringState.isCanceling && progress.hasReached(.knows) && !progress.hasReached(.synced)
        return progress.awaited + (isFetching ? self.awaitedLeavers.filter { !self.isReachable($0) } : [])
    }

    /// The ring state and the progress of this node's transfers.
    func ringReport() -> RingReport {
        var report = RingReport(state: self.ringChange.state, waitsFor: self.ringWaitsFor)
        if let sync = self.ringChange.sync {
            report.partitionsGained = UInt64(sync.gained)
            report.partitionsMissing = UInt64(sync.waiting.count)
            let underWay = self.repairs.counts(of: sync.purpose)
            report.bytesFetched = max(sync.bytes, underWay?.bytesSent ?? 0)
            report.keysFetched = max(sync.keys, underWay?.keysRepaired ?? 0)
            report.elapsedMilliseconds = UInt64(max(0, self.now.instant.since(sync.began).wholeMilliseconds))
        }
        report.partitionsForeign = UInt64(self.foreignPartitions)
        return report
    }

    /// A member's record as the status report shows it. A normal member that owns no partitions yet is shown as
    /// joining.
    func shown(_ record: MemberRecord) -> MemberRecord {
        guard record.state == .normal,
            !self.isFormed || !self.baseOwners.contains(where: { $0.node == record.node })
        else { return record }
        var shown = record
        shown.state = .joining
        return shown
    }

    /// The number of partitions that this node stores but does not own. This visits every partition.
    private var foreignPartitions: Int {
        guard self.ringChange.state.version > 0, !self.ring.members.isEmpty else { return 0 }
        return (0..<self.options.partitionCount).count { index in
            !self.ring.owners(of: PartitionID(index: index)).contains(self.me)
                && !(self.otherRing?.owners(of: PartitionID(index: index)).contains(self.me) ?? false)
                && (self.trees.root(of: index) ?? 0) != 0
        }
    }
}
