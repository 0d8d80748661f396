import GyreBase
import GyreRing

/// Reporting of `RingStep`s, at which the simulator can crash a node.
extension Node {
    /// Reports that the node has passed `step`.
    mutating func visit(_ step: RingStep) { self.effects.append(.visit(step)) }

    /// Reports that the node is about to store the result of `move`.
    mutating func visit(_ move: RingMove) {
        switch move {
        case .mark(.knows): self.visit(.knowsMarking)
        case .mark(.synced): self.visit(.syncedMarking)
        case .mark(.moved): self.visit(.movedMarking)
        case .commit: self.visit(.changeCommitted)
        case .cancel: self.visit(.cancellationAdding)
        case .markCanceled: self.visit(.canceledMarking)
        case .revert: self.visit(.changeReverted)
        }
    }

    /// Reports the steps between the previous ring state and the one that has just been stored.
    mutating func visitKept(_ before: RingState, _ state: RingState) {
        if state.version > before.version { return self.visitVersion(before, state) }
        if before.next == nil, state.next != nil {
            self.visit(state.version == 0 ? .foundingKept : .proposalKept)
        }
        if before.stage(of: self.me) != state.stage(of: self.me) {
            switch state.stage(of: self.me) {
            case .knows: self.visit(.knowsKept)
            case .synced: self.visit(.syncedKept)
            case .moved: self.visit(.movedKept)
            case nil: break
            }
        }
        if before.cancellation == nil, state.cancellation != nil { self.visit(.cancellationKept) }
        let hasMarked = [before, state].map { $0.cancellation?.marks.contains(self.me) ?? false }
        if hasMarked == [false, true] { self.visit(.canceledKept) }
        let earlier = RingProgress(before, self.ringChange.roster)
        let progress = RingProgress(state, self.ringChange.roster)
        func isNew(_ stage: RingStage) -> Bool { progress.hasReached(stage) && !earlier.hasReached(stage) }
        if isNew(.knows) { self.visit(.everybodyKnows) }
        if isNew(.synced) { self.visit(.everybodySynced) }
        if isNew(.moved) { self.visit(.everybodyMoved) }
    }

    private mutating func visitVersion(_ before: RingState, _ state: RingState) {
        self.visit(state.version == before.version + 1 ? .commitKept : .newerRingKept)
        let mine = state.base.first { self.ringChange.whoActs(for: $0.node) == self.me }
        let wasOwner = before.base.contains { self.ringChange.whoActs(for: $0.node) == self.me }
        if let mine, !wasOwner {
            self.visit(.joinerInRing)
            if mine.place != self.me { self.visit(.placeTaken) }
        } else if mine == nil, wasOwner {
            self.visit(.leaverOutOfRing)
        }
    }
}
