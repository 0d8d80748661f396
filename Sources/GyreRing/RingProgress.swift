public import GyreBase

/// What one node adds to a ring state.
public enum RingMove: Hashable, Sendable {
    /// Acknowledges a stage.
    case mark(RingStage)
    /// Makes the next owners the current ones.
    case commit
    /// Adds the cancellation, or extends its excused set.
    case cancel(excusing: [NodeID])
    /// Acknowledges the cancellation.
    case markCanceled
    /// Ends the change with the current owners.
    case revert

    /// Whether the node must first finish the operations that it began under an earlier ring.
    public var isAcknowledgment: Bool {
        switch self {
        case .mark, .markCanceled: true
        case .commit, .cancel, .revert: false
        }
    }
}

/// The rules of a ring change: which ring a node reads, which nodes it waits for, and what it does next
/// (docs/internals/ring.md#ring-changes).
///
/// A *new disk* is a node that has replaced a participant, and that the state does not name. A proposal that is not
/// cancelable follows the rules of older versions, which treat a new disk and its predecessor as one node.
public struct RingProgress: Sendable {
    private let state: RingState
    private let roster: RingRoster
    /// The participants that the state names; empty if no change is in progress.
    private let named: [NodeID]

    public init(_ state: RingState, _ roster: RingRoster) {
        self.state = state
        self.roster = roster
        self.named = state.next == nil ? [] : state.participants
    }

    // MARK: - The participants

    /// The named participants, and any other node that has acknowledged a stage. A mark thus makes a new disk known to
    /// nodes that do not have its member record yet.
    private var identities: [NodeID] {
        guard self.state.isCancelable else { return self.named }
        return Set(self.named + self.state.marks.map(\.node)).sorted()
    }

    /// The nodes that must act, sorted.
    private var actors: [NodeID] {
        Set(self.identities.map(self.roster.whoActs)).filter { !self.roster.isBanned($0) }.sorted()
    }

    /// Whether `node` takes part in the change.
    public func concerns(_ node: NodeID) -> Bool { self.identities.contains { self.roster.whoActs(for: $0) == node } }

    private func isNewDisk(_ node: NodeID) -> Bool {
        self.state.isCancelable && !self.named.contains(node) && self.concerns(node)
    }

    /// The new disks that have not acknowledged the proposal. No named participant acknowledges a stage before them,
    /// so its marks always spread together with theirs.
    private var unmarkedDisks: [NodeID] {
        guard self.state.isCancelable else { return [] }
        return self.actors.filter { self.state.stage(of: $0) == nil && !self.named.contains($0) }
    }

    private func has(_ stage: RingStage, _ node: NodeID) -> Bool {
        self.state.stage(of: node).map { $0 >= stage } ?? false
    }

    // MARK: - Stages

    /// Whether a change is in progress, and all of its participants have reached `stage`.
    public func hasReached(_ stage: RingStage) -> Bool { self.state.next != nil && self.laggards(stage).isEmpty }

    /// Whether no other proposal can win. Only a decided proposal can have a cancellation.
    public var isDecided: Bool { self.state.cancellation != nil || self.hasReached(.knows) }

    /// The participants that have not reached `stage`.
    private func laggards(_ stage: RingStage) -> [NodeID] {
        if self.state.isCancelable, stage == .moved { return self.actors.filter { !self.has(.moved, $0) } }
        var late: [NodeID] = []
        for node in self.named where !self.has(stage, node) {
            let chain = self.roster.chain(from: node)
            guard let acting = chain.last, !chain.contains(where: { self.has(stage, $0) }) else { continue }
            // A future owner that was removed before it synced would own partitions without having their data.
            let isNeeded = self.state.isCancelable && stage == .synced && self.isFutureOwner(node)
            if (isNeeded || !self.roster.isBanned(acting)) && !late.contains(acting) { late.append(acting) }
        }
        return late
    }

    private func isFutureOwner(_ node: NodeID) -> Bool { self.state.next?.contains { $0.node == node } ?? false }

    /// The nodes that have yet to acknowledge the cancellation. An identity is skipped only if it is excused and gone.
    private var cancellationLaggards: [NodeID] {
        guard let cancellation = self.state.cancellation else { return [] }
        return Set(self.identities.flatMap(self.roster.chain)).sorted().filter { node in
            !cancellation.marks.contains(node) && !(cancellation.excused.contains(node) && self.roster.isGone(node))
        }
    }

    /// The nodes that the change or its cancellation is waiting for.
    public var awaited: [NodeID] {
        if self.state.isCanceling { return self.cancellationLaggards }
        let unmarked = self.unmarkedDisks
        guard unmarked.isEmpty else { return unmarked }
        return RingStage.allCases.lazy.map(self.laggards).first { !$0.isEmpty } ?? []
    }

    // MARK: - Reads

    /// Whether `node` reads from the next ring.
    public func readsNext(at node: NodeID) -> Bool {
        guard self.state.isCancelable else { return self.hasReached(.synced) }
        if self.state.isCanceling { return false }
        if self.has(.moved, node) { return true }
        guard self.hasReached(.synced) else { return false }
        // Nodes that do not know of a new disk could end the change without it. They cannot cancel it once they have
        // moved.
        return !self.isNewDisk(node) || self.named.allSatisfy { self.roster.isGone($0) || self.has(.moved, $0) }
    }

    /// Whether `node` is a new disk that must not read at all. Its predecessor may have acknowledged `moved`, so nodes
    /// that do not know of the new disk may already have stopped writing to the ring that it would read.
    public func mayBeLeftBehind(_ node: NodeID) -> Bool {
        guard self.isNewDisk(node), !self.readsNext(at: node) else { return false }
        return self.state.marks.contains { mark in
            mark.stage >= .synced && mark.node != node && self.roster.whoActs(for: mark.node) == node
        }
    }

    /// Whether `node` is a new disk that lacks the partitions that it gains. Other nodes may already read them, because
    /// they count the `synced` mark of its predecessor.
    public func lacksGainedPartitions(_ node: NodeID) -> Bool { self.isNewDisk(node) && !self.has(.synced, node) }

    // MARK: - Moves

    /// The move by which `node` cancels the change; nil if it cannot do so now.
    public func cancellation(by node: NodeID) -> RingMove? {
        guard self.state.isCancelable, self.concerns(node), self.isDecided else { return nil }
        return .cancel(excusing: self.identities.flatMap(self.roster.chain).filter(self.roster.isGone))
    }

    /// The next move of `node`; nil if it has to wait.
    ///
    /// - Parameter isSynced: whether the node has fetched all partitions that it gains.
    public func move(of node: NodeID, isSynced: Bool) -> RingMove? {
        guard self.state.next != nil else { return nil }
        if case .cancel(let gone)? = self.cancellation(by: node), self.mustExcuse(gone) {
            return .cancel(excusing: gone)
        }
        if self.state.isCanceling {
            let late = self.cancellationLaggards
            if late.isEmpty { return .revert }
            return late.contains(node) && self.concerns(node) ? .markCanceled : nil
        }
        if self.hasReached(.moved) { return .commit }
        guard self.concerns(node) else { return nil }
        let stage = self.state.stage(of: node)
        guard self.unmarkedDisks.isEmpty || self.unmarkedDisks.contains(node) else { return nil }
        switch stage {
        case nil: return .mark(.knows)
        case .knows: return isSynced && self.hasReached(.knows) ? .mark(.synced) : nil
        case .synced: return self.readsNext(at: node) ? .mark(.moved) : nil
        case .moved: return nil
        }
    }

    /// Whether the cancellation must be added or extended, given the identities that are `gone`.
    private func mustExcuse(_ gone: [NodeID]) -> Bool {
        if let cancellation = self.state.cancellation { return !gone.allSatisfy(cancellation.excused.contains) }
        // The `synced` mark of a future owner that is gone may never arrive.
        return gone.contains(where: self.isFutureOwner)
            && !self.state.marks.contains { $0.stage == .moved && !gone.contains($0.node) }
    }
}
