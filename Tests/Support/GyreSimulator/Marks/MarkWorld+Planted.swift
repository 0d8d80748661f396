import GyreBase
import GyreRing

/// Applies the rules to a member. An injected bug falsifies the state that the rules see, or the move that they choose.
extension MarkWorld {
    /// The ring that a member reads; nil if it must not read.
    func side(of member: Member) -> Side? {
        let progress = self.progress(of: member)
        if progress.mayBeLeftBehind(member.id) { return nil }
        return progress.readsNext(at: member.id) ? .next : .base
    }

    func move(of member: Member) -> RingMove? {
        let move = self.progress(of: member).move(of: member.id, isSynced: true)
        if self.bug == .noAutomaticCancel, member.state.cancellation == nil, case .cancel = move { return nil }
        if self.bug == .veto, move == .markCanceled, member.state.stage(of: member.id) == .knows { return .revert }
        // These bugs show a node the `moved` marks of others, which must not let it commit.
        if move == .commit, self.bug == .newDiskSwitchesFirst || self.bug == .newDiskFollowsOne {
            return RingProgress(member.state, member.roster).move(of: member.id, isSynced: true)
        }
        return move
    }

    private func progress(of member: Member) -> RingProgress {
        var state = member.state
        let moved = state.marks.filter { $0.stage == .moved }.map(\.node)
        let isSynced = RingProgress(state, member.roster).hasReached(.synced)
        switch self.bug {
        case .followExcused where !moved.isEmpty && state.cancellation != nil:
            state = state.with(cancellation: nil)
            // The member must not add the hidden cancellation again.
            for node in state.participants where !member.roster.isGone(node) && node != member.id {
                state.mark(node, .synced)
            }
        case .cancelAlwaysWins where state.cancellation != nil,
            .neverYield where state.cancellation != nil && !moved.contains(member.id):
            state = state.with(marks: state.marks.map { RingMark(node: $0.node, stage: min($0.stage, .synced)) })
        case .excuseUnsynced:
            for node in state.participants where member.banned.contains(node) { state.mark(node, .synced) }
        case .newDiskSwitchesFirst where member.predecessor != nil && isSynced && !state.isCanceling,
            .newDiskFollowsOne
        where member.predecessor != nil && isSynced && !state.isCanceling
            && moved.contains { !member.roster.isGone($0) }:
            for node in state.participants where !member.roster.isGone(node) { state.mark(node, .moved) }
        default: break
        }
        return RingProgress(state, member.roster)
    }

    /// The injected bug `keepMarks`: restores the acknowledgments that a larger excused set has discarded.
    func withKeptMarks(_ state: RingState, after earlier: RingState) -> RingState {
        guard self.bug == .keepMarks, let now = state.cancellation, let before = earlier.cancellation else {
            return state
        }
        return state.with(cancellation: RingCancellation(excused: now.excused, marks: now.marks + before.marks))
    }
}

extension RingState {
    fileprivate func with(marks: [RingMark]) -> RingState { self.with(marks: marks, cancellation: self.cancellation) }

    fileprivate func with(cancellation: RingCancellation?) -> RingState {
        self.with(marks: self.marks, cancellation: cancellation)
    }

    private func with(marks: [RingMark], cancellation: RingCancellation?) -> RingState {
        RingState(
            version: self.version, base: self.base, next: self.next, marks: marks, clusterID: self.clusterID,
            isCancelable: self.isCancelable, cancellation: cancellation)
    }
}
