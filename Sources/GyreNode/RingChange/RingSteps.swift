import GyreBase
import GyreRing

/// Reporting of `RingStep`s, at which the simulator can crash a node.
extension Node {
    /// Reports that the node has passed `step`.
    mutating func visit(_ step: RingStep) { self.effects.append(.visit(step)) }

    /// Reports that the node is about to acknowledge `stage`.
    mutating func visitMark(_ stage: RingStage) {
        switch stage {
        case .knows: self.visit(.knowsMarking)
        case .synced: self.visit(.syncedMarking)
        case .moved: self.visit(.movedMarking)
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
        func isNew(_ stage: RingStage) -> Bool {
            self.ringChange.hasReached(stage, state) && !self.ringChange.hasReached(stage, before)
        }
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
