package import GyreBase

/// How far one node has come with a change of the ring; each stage includes the ones before it.
///
/// On the wire and on disk: never renumber.
package enum RingStage: UInt8, Hashable, Comparable, Sendable, CaseIterable {
    /// It writes to the owners of both rings, and every write that it began otherwise is over.
    case knows = 1
    /// It holds all that was written before everybody knew, of every partition that it gains.
    case synced = 2
    /// It reads from the next ring, and every read that it began otherwise is over.
    case moved = 3

    /// Earlier first.
    package static func < (a: Self, b: Self) -> Bool { a.rawValue < b.rawValue }
}

/// The word of one node about the change that goes on.
package struct RingMark: Hashable, Sendable {
    /// Whose word it is.
    package let node: NodeID
    /// How far the node has come.
    package var stage: RingStage

    /// Joins the two.
    package init(node: NodeID, stage: RingStage) {
        self.node = node
        self.stage = stage
    }
}

/// Who owns ranges by now, who shall next, and how far every node concerned has come
/// (docs/internals/ring.md).
///
/// Version 0 means that the cluster is still forming: then the owners follow from the member records, and `base` is empty.
/// A later version is decided once, because its proposal needs the word of every owner of the version before.
/// Pure value; safe from any thread.
package struct RingState: Hashable, Sendable {
    /// The highest version: out of reach when it rises by one, far from overflow when forged.
    package static let versionMax: UInt64 = 1 << 62

    /// Counts the changes that are over.
    package private(set) var version: UInt64
    /// The owners, sorted by place; nobody while the version is 0.
    package private(set) var base: [RingMember]
    /// The owners of `version` + 1, sorted by place; nil when no change goes on.
    package private(set) var next: [RingMember]?
    /// What nodes have said about `next`, sorted by node.
    package private(set) var marks: [RingMark]
    /// N of `base`. Nil until somebody proposes to change it: so long it is a setting, which the handshake keeps equal on all nodes.
    package private(set) var replicas: Int?
    /// N of `next`, where that is another one.
    package private(set) var nextReplicas: Int?
    /// The ID of the cluster. Nil until a change that proposed one is committed; it never changes after that.
    package private(set) var clusterID: ClusterID?
    /// The ID that `next` gives to a cluster that has none.
    package private(set) var nextClusterID: ClusterID?

    /// A cluster that is forming.
    package init() { self.init(version: 0, base: [], next: nil, marks: []) }

    /// A state as it is; lists are sorted, and what belongs to a change is left out without `next`.
    package init(
        version: UInt64, base: [RingMember], next: [RingMember]?, marks: [RingMark] = [], replicas: Int? = nil,
        nextReplicas: Int? = nil, clusterID: ClusterID? = nil, nextClusterID: ClusterID? = nil
    ) {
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

    /// Everybody whose word the change needs: the owners of both rings, sorted, each once.
    package var participants: [NodeID] {
        var nodes = self.base.map(\.node)
        for member in self.next ?? [] where !nodes.contains(member.node) { nodes.append(member.node) }
        return nodes.sorted()
    }

    /// What `node` has said about the change; nil for nothing.
    package func stage(of node: NodeID) -> RingStage? { self.marks.first { $0.node == node }?.stage }

    /// Whether both propose the same, or nothing.
    package func hasProposal(of other: RingState) -> Bool {
        self.next == other.next && self.nextReplicas == other.nextReplicas && self.nextClusterID == other.nextClusterID
    }

    /// The committed ID, or else the proposed one.
    package var anyClusterID: ClusterID? { self.clusterID ?? self.nextClusterID }

    /// What the rings of `base` and of `next` are computed with, where N is `setting` unless the state says it.
    package func options(partitionCount: Int, setting: Int) throws(RingError) -> (base: RingOptions, next: RingOptions)
    {
        let replicas = self.replicas ?? setting
        return (
            try RingOptions(partitionCount: partitionCount, replicas: replicas),
            try RingOptions(partitionCount: partitionCount, replicas: self.nextReplicas ?? replicas)
        )
    }

    // MARK: - Changes

    /// From now on the state says what N is: `setting`, unless it says so already. A cluster that is forming has no N to keep.
    package mutating func keep(replicas setting: Int) {
        if self.version > 0, self.replicas == nil { self.replicas = setting }
    }

    /// Proposes the owners of the next version; only where none are proposed. Another N needs a state that says its own.
    /// `clusterID` is ignored if the cluster has an ID.
    package mutating func propose(_ owners: [RingMember], replicas: Int? = nil, clusterID: ClusterID? = nil) {
        guard self.next == nil, self.version < Self.versionMax else { return }
        self = RingState(
            version: self.version, base: self.base, next: owners, replicas: self.replicas, nextReplicas: replicas,
            clusterID: self.clusterID, nextClusterID: clusterID)
    }

    /// Notes the word of `node`, which never goes back; only while a change goes on.
    package mutating func mark(_ node: NodeID, _ stage: RingStage) {
        guard self.next != nil else { return }
        if let index = self.marks.firstIndex(where: { $0.node == node }) {
            self.marks[index].stage = max(self.marks[index].stage, stage)
        } else {
            let place = self.marks.firstIndex { $0.node > node } ?? self.marks.count
            self.marks.insert(RingMark(node: node, stage: stage), at: place)
        }
    }

    /// Makes `next` the base; only right when everybody has moved.
    package mutating func commit() {
        guard let next = self.next else { return }
        self = RingState(
            version: self.version + 1, base: next, next: nil, replicas: self.nextReplicas ?? self.replicas,
            clusterID: self.anyClusterID)
    }

    // MARK: - Merging

    /// Takes in what another node knows.
    ///
    /// The newer version wins as a whole. Within one version, marks of one proposal are united; of two proposals one that
    /// `isDecided` wins, because everybody has said a word for it; of two that are not, nobody can act on either, so
    /// both become their union, with the larger N and the larger cluster ID, and marks begin anew. Two clusters without IDs that were founded apart have
    /// different owners in one version: the larger one wins as a whole, and the nodes of the other join it. States with different committed IDs are never merged.
    ///
    /// A state that does not say its N is never merged with one that does: only its own node knows what it means, and has to `keep` that first.
    ///
    /// - Parameter isDecided: whether every participant has said `knows` or more about the proposal of a state.
    package mutating func merge(_ other: RingState, isDecided: (RingState) -> Bool) {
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
        } else if isDecided(other) {
            if !isDecided(self) || Self.yields(mine, to: theirs) { self = other }
        } else if !isDecided(self) {
            let union = Layout(
                owners: Self.union(mine.owners, theirs.owners),
                replicas: [mine.replicas, theirs.replicas].compactMap { $0 }.max(),
                clusterID: [mine.clusterID, theirs.clusterID].compactMap { $0 }.max())
            if union == theirs { self.marks = other.marks } else if union != mine { self.marks = [] }
            self.next = union.owners
            self.nextReplicas = union.replicas
            self.nextClusterID = union.clusterID
        }
    }

    private struct Layout: Equatable {
        let owners: [RingMember]
        let replicas: Int?
        let clusterID: ClusterID?
    }

    private var committed: Layout { Layout(owners: self.base, replicas: self.replicas, clusterID: self.clusterID) }

    private var proposal: Layout? {
        self.next.map { Layout(owners: $0, replicas: self.nextReplicas, clusterID: self.nextClusterID) }
    }

    /// Members of either list; of two accounts of one node the greater one, in an order that all nodes share.
    private static func union(_ a: [RingMember], _ b: [RingMember]) -> [RingMember] {
        var united = a
        for member in b {
            guard let index = united.firstIndex(where: { $0.node == member.node }) else {
                united.append(member)
                continue
            }
            if united[index].isBelow(member) { united[index] = member }
        }
        // Two nodes for one place: the one with the higher identity waits for the change after this one.
        united = Self.sorted(united)
        var kept: [RingMember] = []
        for member in united where kept.last?.place != member.place { kept.append(member) }
        return kept
    }

    private static func yields(_ a: Layout, to b: Layout) -> Bool {
        if a.owners.count != b.owners.count { return a.owners.count < b.owners.count }
        for (mine, theirs) in zip(a.owners, b.owners) where mine != theirs { return mine.isBelow(theirs) }
        if a.replicas != b.replicas { return (a.replicas ?? 0) < (b.replicas ?? 0) }
        return (a.clusterID?.rawValue ?? 0) < (b.clusterID?.rawValue ?? 0)
    }
}

extension RingMember {
    /// Any total order that all nodes share.
    fileprivate func isBelow(_ other: RingMember) -> Bool {
        if self.node != other.node { return self.node < other.node }
        if self.place != other.place { return self.place < other.place }
        if self.weight != other.weight { return self.weight < other.weight }
        return self.zone.utf8.lexicographicallyPrecedes(other.zone.utf8)
    }
}
