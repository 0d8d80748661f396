import GyreBase
import GyreMembership
import GyreMessages
import GyreRing

/// The result of `gyre cancel`.
package struct Cancellation: Sendable {
    package enum Outcome: String, Sendable {
        /// No change was in progress or requested.
        case nothing
        case canceled
        /// The new owners have already taken over.
        case tooLate = "too_late"
    }

    package var outcome = Outcome.nothing
    /// The names of the joining nodes that were put on hold.
    package var held: [String] = []
    /// The names of the leaving nodes that stay.
    package var staying: [String] = []
    /// The N that the canceled change would have introduced.
    package var replicas: Int?
    /// Whether the change was caused by a removal, a weight or a zone, and is therefore proposed again.
    package var isProposedAgain = false
}

/// Canceling a ring change (docs/internals/ring.md#canceling-a-change).
extension GyreClient {
    private static let cancelPollInterval = Duration.milliseconds(100)

    /// Withdraws the requests to join and to leave, cancels the change in progress, and waits for the outcome.
    package func cancelChange(timeout: Duration) async throws(GyreError) -> Cancellation {
        let rings = try await self.rings()
        try Self.checkCancelable(rings)
        let state = rings.state
        if !state.isCanceling, state.marks.contains(where: { $0.stage == .moved }) {
            return Cancellation(outcome: .tooLate)
        }
        // The requests of a replaced identity have passed to its successor.
        let members = rings.members.filter { record in !rings.members.contains { $0.replaces == record.node } }
        let leavers = members.filter { $0.state == .leaving }
        let staying = leavers.filter { rings.isOwner($0.node) }
        // A joining node that is down must be named too, because it would join again when it returns.
        let held = members.filter { record in
            rings.joiners.contains(record)
                || record.state == .joining && !record.isHeld && state.participants.contains(record.node)
                    && !rings.isOwner(record.node)
        }
        guard state.next != nil || !staying.isEmpty || !held.isEmpty else {
            return Cancellation(outcome: leavers.isEmpty ? .nothing : .tooLate)
        }
        let withdrawal = Withdrawal(state: state, held: held.map(\.node), staying: staying.map(\.node))
        var result = Cancellation(held: held.map(\.name).sorted(), staying: staying.map(\.name).sorted())
        let requesters = (held + staying).sorted { $0.liveness > $1.liveness }
        for (index, record) in requesters.enumerated() {
            do { try await self.asked(.withdraw(record.node)) } catch {
                guard index > 0 else { throw error }
                throw error.after("some requests to join or leave were withdrawn", remedy: "run 'gyre cancel' again")
            }
        }
        let end = try await self.awaitEnd(of: withdrawal, timeout: timeout)
        result.outcome = withdrawal.cameTooLate(end) ? .tooLate : .canceled
        result.replicas = state.nextReplicas
        result.isProposedAgain =
            end.base.members.contains { owner in
                end.members.contains {
                    $0.node == owner.node
                        && ($0.state == .removed || $0.weight != owner.weight || $0.zone != owner.zone)
                }
            } || end.state.next != nil
        return result
    }

    private static func checkCancelable(_ rings: ClusterRings) throws(GyreError) {
        guard rings.state.version > 0 else {
            throw GyreError(.badRequest, "the cluster is still forming, which cannot be canceled")
        }
        guard rings.state.next == nil || rings.state.isCancelable else {
            throw GyreError(.badRequest, RingRequest.uncancelable)
        }
    }

    /// Cancels every change that contains a withdrawn request, until none is left and none can be proposed.
    private func awaitEnd(of withdrawal: Withdrawal, timeout: Duration) async throws(GyreError) -> ClusterRings {
        let deadline = ContinuousClock.now + timeout
        var awaited = "the nodes"
        while ContinuousClock.now < deadline, !Task.isCancelled {
            // A failed request is repeated with the next poll, because a node may be briefly unresponsive.
            if let rings = try? await self.rings() {
                if withdrawal.isAffected(rings) {
                    let participant = rings.base.members.first { rings.status.report(of: $0.node) != nil }
                    let report = try? await self.asked(.cancel(version: rings.state.version), of: participant?.node)
                    let names = report?.waitsFor.map { nodeName($0, among: rings.members) } ?? []
                    if !names.isEmpty { awaited = names.sorted().joined(separator: ", ") }
                } else if withdrawal.isKnownEverywhere(rings) {
                    return rings
                }
            }
            try? await Task.sleep(for: Self.cancelPollInterval)
        }
        throw GyreError(
            .timeout, "the cancellation is not complete, because it is waiting for \(awaited)",
            try: "start or remove any node that is down, and run 'gyre cancel' again", mayHaveHappened: true)
    }
}

/// The requests that one `gyre cancel` has withdrawn.
private struct Withdrawal {
    /// The ring state when the command began.
    let state: RingState
    let held: [NodeID]
    let staying: [NodeID]

    /// Whether the change in progress is the original one, or was proposed before its proposer knew of the withdrawal.
    func isAffected(_ rings: ClusterRings) -> Bool {
        guard let next = rings.next?.members.map(\.node) else { return false }
        if self.state.next != nil, rings.state.version == self.state.version { return true }
        return self.held.contains { next.contains($0) && !rings.isOwner($0) }
            || self.staying.contains { !next.contains($0) && rings.isOwner($0) }
    }

    /// Whether all nodes that answer have the same ring, and know that the requests were withdrawn.
    func isKnownEverywhere(_ rings: ClusterRings) -> Bool {
        guard self.state.next == nil || rings.state.version > self.state.version else { return false }
        return rings.status.reports.allSatisfy { report in
            report.ringEpoch == rings.state.version
                && report.transfers.isRingChanging == (rings.next != nil)
                && report.members.map(\.record).allSatisfy { record in
                    !(self.held.contains(record.node) && record.state == .joining && !record.isHeld)
                        && !(self.staying.contains(record.node) && record.state == .leaving)
                }
        }
    }

    func cameTooLate(_ end: ClusterRings) -> Bool {
        if self.held.contains(where: end.isOwner) || !self.staying.allSatisfy(end.isOwner) { return true }
        if let replicas = self.state.nextReplicas { return end.state.replicas == replicas }
        return self.held.isEmpty && self.staying.isEmpty && end.state.base != self.state.base
    }
}
