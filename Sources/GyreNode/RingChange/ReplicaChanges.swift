import GyreBase
import GyreMembership
import GyreMessages
import GyreRing

/// Changing N at an operator's request (docs/internals/ring.md). An owner proposes the change immediately, and it then
/// proceeds like any other ring change.
extension Node {
    /// The value of N that this node sends in a handshake.
    public var handshakeReplicas: UInt8 {
        self.ringState.replicas == nil ? UInt8(self.options.quorum.replicas) : SettingsRefusal.replicasOfRing
    }

    private func change(toReplicas count: Int, of state: RingState) -> ReplicasChange {
        ReplicasChange(to: count, from: self.options.quorum.replicas, state: state, members: self.membership.members)
    }

    /// The error message if N cannot be changed to `count` now; nil if it can.
    func objection(toReplicas count: Int) -> String? {
        self.change(toReplicas: count, of: self.ringChange.staged).objection(
            nodes: (self.wantedOwners ?? self.baseOwners).count,
            silent: self.baseOwners.map(\.node).filter { !self.isReachable($0) })
    }

    /// Proposes `count` as the new N. Answers when the proposal is on disk.
    mutating func changeReplicas(to count: Int, _ target: ReplyTarget, timeout: TimeSpan) {
        if self.isNoMember { return self.answer(target, .failed(.notMember)) }
        let state = self.ringChange.state
        if self.change(toReplicas: count, of: state).isGranted { return self.answer(target, .ring(self.ringReport())) }
        let request = ClientRequest.admin(.ring(.replicas(count)))
        guard self.rank(among: self.baseOwners) != nil else {
            // Forward to an owner, because only an owner can be sure that no later ring version has been decided.
            let owner = self.baseOwners.first { $0.node != self.me && self.isReachable($0.node) }
            guard target.mayForward, let owner else { return self.answer(target, .failed(.notMember)) }
            return self.pass(request, to: owner.node, target, timeout: timeout)
        }
        guard timeout > self.options.tickInterval * 5 else { return self.answer(target, .failed(.timeout)) }
        guard self.early.count < EarlyRequest.countMax else { return self.answer(target, .failed(.overloaded)) }
        let deadline = self.now.instant.advanced(by: min(timeout, self.options.timeoutMost))
        self.early.append(EarlyRequest(target: target, request: request, trace: nil, deadline: deadline))
        guard self.ringChange.staged == state else { return }
        var proposal = state
        proposal.keep(replicas: self.options.quorum.replicas)
        proposal.propose(
            self.wantedOwners ?? self.baseOwners, replicas: count,
            isCancelable: true)
        self.visit(.changeProposed)
        self.keepRing(proposal)
    }
}
