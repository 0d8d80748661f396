public import GyreBase

/// A node's progress through a ring change. Each stage includes the earlier ones.
///
/// The raw values are sent and stored. Never renumber them.
public enum RingStage: UInt8, Hashable, Comparable, Sendable, CaseIterable {
    /// The node writes to the owners of both rings, and all of its earlier writes have finished.
    case knows = 1
    /// For each partition that it gains, the node has all data written before every participant reached `knows`.
    case synced = 2
    /// The node reads from the next ring, and all of its earlier reads have finished.
    case moved = 3

    public static func < (a: Self, b: Self) -> Bool { a.rawValue < b.rawValue }
}

/// The stage that one node has reported for the current ring change.
public struct RingMark: Hashable, Sendable {
    public let node: NodeID
    public var stage: RingStage

    public init(node: NodeID, stage: RingStage) {
        self.node = node
        self.stage = stage
    }
}

/// The current owners, the proposed next owners, and each participant's progress through the change
/// (docs/internals/ring.md).
///
/// Version 0 means that the cluster is still forming. The owners are then derived from the member records, and `base`
/// is empty. Each later version is decided only once, because every owner of the previous version must report a stage
/// (`RingMark`) for its proposal. Safe to use from any thread.
public struct RingState: Hashable, Sendable {
    /// The highest version. Normal increments never reach it, and a forged value stays far from overflow.
    public static let versionMax: UInt64 = 1 << 62

    /// The number of completed ring changes.
    public private(set) var version: UInt64
    /// The current owners, sorted by place. Empty while the version is 0.
    public private(set) var base: [RingMember]
    /// The owners of `version` + 1, sorted by place, or nil if no change is in progress.
    public private(set) var next: [RingMember]?
    /// The stages that nodes have reported for `next`, sorted by node.
    public private(set) var marks: [RingMark]
    /// The number of replicas (N) in `base`, or nil if no change of N has ever been proposed. While it is nil, N comes
    /// from the node's settings, and the handshake ensures that all nodes use the same value.
    public private(set) var replicas: Int?
    /// The number of replicas in `next`, or nil if it does not change.
    public private(set) var nextReplicas: Int?
    /// The ID of the cluster. Nil until a change that proposed one is committed; it never changes after that.
    public private(set) var clusterID: ClusterID?
    /// The proposed cluster ID. It takes effect with `next`, and is set only if the cluster has no ID yet.
    public private(set) var nextClusterID: ClusterID?
    /// Whether the proposal can be canceled. This is part of the proposal, so that all nodes apply the same rules to
    /// it. It is false until the cluster has an ID, and in the proposals of older versions.
    public private(set) var isCancelable: Bool
    /// The request to end the change with `base`. Only a cancelable proposal can have one.
    public private(set) var cancellation: RingCancellation?

    /// Creates the state of a cluster that is still forming.
    public init() { self.init(version: 0, base: [], next: nil, marks: []) }

    /// Sorts the lists. If `next` is nil, the other arguments that describe a change are ignored.
    public init(
        version: UInt64, base: [RingMember], next: [RingMember]?, marks: [RingMark] = [], replicas: Int? = nil,
        nextReplicas: Int? = nil, clusterID: ClusterID? = nil, nextClusterID: ClusterID? = nil,
        isCancelable: Bool = false, cancellation: RingCancellation? = nil
    ) {
        self.isCancelable = isCancelable && next != nil && clusterID != nil
        self.cancellation = self.isCancelable ? cancellation : nil
        self.clusterID = clusterID
        self.nextClusterID = next == nil || clusterID != nil ? nil : nextClusterID
        self.replicas = replicas
        self.nextReplicas = next == nil || replicas == nil || nextReplicas == replicas ? nil : nextReplicas
        self.version = version
        self.base = Self.sorted(base)
        self.next = next.map(Self.sorted)
        self.marks = next == nil ? [] : marks.sorted { $0.node < $1.node }
    }

    private static func sorted(_ members: [RingMember]) -> [RingMember] {
        members.sorted { ($0.place, $0.node) < ($1.place, $1.node) }
    }

    /// The nodes that must report their progress: the owners of both rings, sorted and without duplicates.
    public var participants: [NodeID] { Set((self.base + (self.next ?? [])).map(\.node)).sorted() }

    /// The stage that `node` has reported, or nil if it has reported none.
    public func stage(of node: NodeID) -> RingStage? { self.marks.first { $0.node == node }?.stage }

    /// Whether both states have the same proposal, or neither has one.
    public func hasProposal(of other: RingState) -> Bool { self.proposal == other.proposal }

    /// Whether the change has a cancellation that did not come too late. Once a node that is not excused has moved, the
    /// change continues, because that node never acknowledges the cancellation.
    public var isCanceling: Bool {
        guard let cancellation = self.cancellation else { return false }
        return !self.marks.contains { $0.stage == .moved && !cancellation.excused.contains($0.node) }
    }

    /// The committed cluster ID, or else the proposed cluster ID.
    public var anyClusterID: ClusterID? { self.clusterID ?? self.nextClusterID }

    /// The options for the rings of `base` and `next`. N is `replicas`, or the configured `setting` if that is nil.
    public func options(partitionCount: Int, setting: Int) throws(RingError) -> (base: RingOptions, next: RingOptions) {
        let replicas = self.replicas ?? setting
        return (
            try RingOptions(partitionCount: partitionCount, replicas: replicas),
            try RingOptions(partitionCount: partitionCount, replicas: self.nextReplicas ?? replicas)
        )
    }

    // MARK: - Changes

    /// Sets `replicas` to the configured `setting`, unless it is already set or the cluster is still forming.
    public mutating func keep(replicas setting: Int) {
        if self.version > 0, self.replicas == nil { self.replicas = setting }
    }

    /// Proposes the owners of the next version, unless a proposal already exists. `replicas` is ignored unless the
    /// state records its current N. `clusterID` is ignored if the cluster has an ID.
    public mutating func propose(
        _ owners: [RingMember], replicas: Int? = nil, clusterID: ClusterID? = nil, isCancelable: Bool = false
    ) {
        guard self.next == nil, self.version < Self.versionMax else { return }
        self = RingState(
            version: self.version, base: self.base, next: owners, replicas: self.replicas, nextReplicas: replicas,
            clusterID: self.clusterID, nextClusterID: clusterID, isCancelable: isCancelable)
    }

    /// Records that `node` has reached `stage`. A stage never decreases. Does nothing if no change is in progress.
    public mutating func mark(_ node: NodeID, _ stage: RingStage) {
        guard self.next != nil else { return }
        if let index = self.marks.firstIndex(where: { $0.node == node }) {
            self.marks[index].stage = max(self.marks[index].stage, stage)
        } else {
            let place = self.marks.firstIndex { $0.node > node } ?? self.marks.count
            self.marks.insert(RingMark(node: node, stage: stage), at: place)
        }
    }

    /// Makes `next` the base. Call this only when every participant has reached `moved`.
    public mutating func commit() {
        guard let next = self.next else { return }
        self = RingState(
            version: self.version + 1, base: next, next: nil, replicas: self.nextReplicas ?? self.replicas,
            clusterID: self.anyClusterID)
    }

    /// Applies a move of `node` that `RingProgress` has allowed.
    public mutating func apply(_ move: RingMove, by node: NodeID) {
        switch move {
        case .mark(let stage): self.mark(node, stage)
        case .commit: self.commit()
        case .cancel(let excused): self.add(RingCancellation(excused: excused + (self.cancellation?.excused ?? [])))
        case .markCanceled: self.add(self.cancellation.map { RingCancellation(excused: $0.excused, marks: [node]) })
        case .revert:
            self = RingState(
                version: self.version + 1, base: self.base, next: nil, replicas: self.replicas,
                clusterID: self.clusterID)
        }
    }

    private mutating func add(_ cancellation: RingCancellation?) {
        guard self.isCancelable, let cancellation else { return }
        self.cancellation = self.cancellation?.merged(with: cancellation) ?? cancellation
    }

    // MARK: - Merging

    /// Merges another node's state into this one.
    ///
    /// - The state with the higher version replaces the other.
    /// - If both have the same version and proposal, their marks and cancellations are combined.
    /// - Of two different proposals, a decided one wins, because every participant has accepted it.
    /// - If neither is decided, no node can act on either. They are replaced by their union, with the larger N and the
    ///   larger cluster ID, and the marks start again.
    /// - Two separately founded clusters without IDs have different owners in the same version. The larger cluster's
    ///   state wins, and the nodes of the other cluster join it.
    ///
    /// States with different committed IDs are never merged. A state that records N is never merged with one that does
    /// not. Only the node with the second state knows its N, so it must call `keep` first.
    ///
    /// - Parameter isDecided: `RingProgress.isDecided` for the proposal of a state.
    public mutating func merge(_ other: RingState, isDecided: (RingState) -> Bool) {
        if let mine = self.clusterID, mine != other.anyClusterID { return }
        if self.version > 0, (self.replicas == nil) != (other.replicas == nil) { return }
        if self.version != other.version {
            if self.version < other.version { self = other }
            return
        }
        if self.committed != other.committed {
            if Self.yields(self.committed, to: other.committed) { self = other }
            return
        }
        guard let theirs = other.proposal else { return }
        guard let mine = self.proposal else {
            self = other
            return
        }
        if mine == theirs {
            for mark in other.marks { self.mark(mark.node, mark.stage) }
            self.add(other.cancellation)
        } else if isDecided(other) {
            if !isDecided(self) || Self.yields(mine, to: theirs) { self = other }
        } else if !isDecided(self) {
            let union = Layout(
                owners: Self.union(mine.owners, theirs.owners),
                replicas: [mine.replicas, theirs.replicas].compactMap { $0 }.max(),
                clusterID: [mine.clusterID, theirs.clusterID].compactMap { $0 }.max(),
                isCancelable: mine.isCancelable || theirs.isCancelable)
            if union == theirs { self.marks = other.marks } else if union != mine { self.marks = [] }
            self.next = union.owners
            self.nextReplicas = union.replicas
            self.nextClusterID = union.clusterID
            self.isCancelable = union.isCancelable
        }
    }

    private struct Layout: Equatable {
        let owners: [RingMember]
        let replicas: Int?
        let clusterID: ClusterID?
        var isCancelable = false
    }

    private var committed: Layout { Layout(owners: self.base, replicas: self.replicas, clusterID: self.clusterID) }

    private var proposal: Layout? {
        self.next.map {
            Layout(
                owners: $0, replicas: self.nextReplicas, clusterID: self.nextClusterID, isCancelable: self.isCancelable)
        }
    }

    /// The members of both lists. If a node is in both, the entry that is greater by `isBelow` is kept.
    private static func union(_ a: [RingMember], _ b: [RingMember]) -> [RingMember] {
        var united = a
        for member in b {
            guard let index = united.firstIndex(where: { $0.node == member.node }) else {
                united.append(member)
                continue
            }
            if united[index].isBelow(member) { united[index] = member }
        }
        // If two nodes claim one ring position, the node with the higher ID waits for the following change.
        united = Self.sorted(united)
        var kept: [RingMember] = []
        for member in united where kept.last?.place != member.place { kept.append(member) }
        return kept
    }

    private static func yields(_ a: Layout, to b: Layout) -> Bool {
        if a.owners.count != b.owners.count { return a.owners.count < b.owners.count }
        for (mine, theirs) in zip(a.owners, b.owners) where mine != theirs { return mine.isBelow(theirs) }
        if a.replicas != b.replicas { return (a.replicas ?? 0) < (b.replicas ?? 0) }
        if a.isCancelable != b.isCancelable { return b.isCancelable }
        return (a.clusterID?.rawValue ?? 0) < (b.clusterID?.rawValue ?? 0)
    }
}

extension RingMember {
    /// An arbitrary total order that is the same on all nodes.
    fileprivate func isBelow(_ other: RingMember) -> Bool {
        if self.node != other.node { return self.node < other.node }
        if self.place != other.place { return self.place < other.place }
        if self.weight != other.weight { return self.weight < other.weight }
        return self.zone.utf8.lexicographicallyPrecedes(other.zone.utf8)
    }
}
