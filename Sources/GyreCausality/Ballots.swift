public import GyreBase

/// The ballots of one record (docs/internals/strict-keys.md). A ballot *pins* the versions that were proposed under it.
///
/// A *marked* version is kept only while a ballot pins it, so a higher ballot can drop it. An *unmarked* version is
/// kept until a write supersedes it, even if no ballot pins it.
public struct Ballots: Hashable, Sendable {
    /// The highest ballot of one cluster.
    public struct Entry: Hashable, Sendable {
        /// The cluster that issued the ballot.
        public let cluster: ClusterID
        public let ballot: WriteBallot
        /// The versions that were proposed under the ballot and have not been superseded, sorted.
        public internal(set) var pinned: SmallArray<Dot>
    }

    /// The maximum number of clusters in one record.
    public static let clustersMax = 1_024

    /// Sorted by cluster.
    public internal(set) var entries: [Entry] = []
    /// The pinned versions that are unmarked, sorted. A version that is not pinned is always unmarked.
    var unmarked: [Dot] = []

    /// Whether the record has no ballot.
    public var isEmpty: Bool { self.entries.isEmpty }

    /// The highest ballot of `cluster`; zero if there is none.
    public subscript(cluster: ClusterID) -> WriteBallot {
        self.entries.first { $0.cluster == cluster }?.ballot ?? .zero
    }

    /// Whether a higher ballot can drop the version.
    public func marks(_ dot: Dot) -> Bool { self.pins(dot) && !self.unmarked.contains(dot) }

    /// Whether a higher ballot of `cluster` can drop the version.
    public func marks(_ dot: Dot, in cluster: ClusterID) -> Bool {
        self.marks(dot) && self.entries.contains { $0.cluster == cluster && $0.pinned.contains(dot) }
    }

    func pins(_ dot: Dot) -> Bool { self.entries.contains { $0.pinned.contains(dot) } }

    /// Removes the dots of versions that are no longer in `versions`.
    mutating func retain(_ versions: [Version]) {
        func isGone(_ dot: Dot) -> Bool { !versions.contains { $0.dot == dot } }
        for index in self.entries.indices { self.entries[index].pinned.removeAll(where: isGone) }
        if !self.unmarked.isEmpty { self.unmarked.removeAll(where: isGone) }
    }

    /// Adds `entry`, replacing any existing entry of the same cluster.
    mutating func set(_ entry: Entry) {
        let index = self.entries.firstIndex { $0.cluster >= entry.cluster } ?? self.entries.count
        if index < self.entries.count, self.entries[index].cluster == entry.cluster {
            self.entries[index] = entry
        } else {
            self.entries.insert(entry, at: index)
        }
    }

    /// Keeps the higher ballot of each cluster, with its pinned versions. If the ballots are equal, only the versions
    /// that both sides pin stay pinned.
    func joiningEntries(of other: Ballots) -> Ballots {
        var joined = Ballots(entries: self.entries)
        for var theirs in other.entries {
            if let mine = self.entries.first(where: { $0.cluster == theirs.cluster }) {
                if mine.ballot > theirs.ballot { continue }
                if mine.ballot == theirs.ballot { theirs.pinned.removeAll { !mine.pinned.contains($0) } }
            }
            joined.set(theirs)
        }
        return joined
    }
}

extension Siblings {
    /// Proposes all versions under a ballot that is higher than the cluster's current one. `new` is the version that the
    /// ballot's own write has added, which becomes marked.
    public mutating func propose(_ ballot: WriteBallot, of cluster: ClusterID, adding new: Dot? = nil) {
        precondition(ballot > self.ballots[cluster], "the ballot of a record must not fall")
        var unmarked: [Dot] = []
        for version in self.versions where version.dot != new && !self.ballots.marks(version.dot) {
            unmarked.append(version.dot)
        }
        self.ballots.unmarked = unmarked
        self.ballots.set(
            Ballots.Entry(cluster: cluster, ballot: ballot, pinned: SmallArray(self.versions.lazy.map(\.dot))))
    }

    /// Whether all versions are marked and no other cluster pins one, so that a higher ballot of `cluster` can drop
    /// them all. Superseding them then loses nothing, even if the superseding write is later dropped itself.
    public func dependsOnly(on cluster: ClusterID) -> Bool {
        self.ballots.entries.allSatisfy { $0.cluster == cluster || $0.pinned.isEmpty }
            && self.versions.allSatisfy { self.ballots.marks($0.dot) }
    }

    /// Whether this record and `other` have the same ballots and versions. Contexts are not compared, because one may
    /// also cover writes that a ballot has dropped.
    public func agrees(with other: Siblings) -> Bool {
        self.ballots == other.ballots && self.versions.elementsEqual(other.versions) { $0.dot == $1.dot }
    }

    /// Whether a merge with `other` would keep the version of `other` that has this dot.
    public func adopts(_ dot: Dot, from other: Siblings) -> Bool {
        self.keepsUnmarked(dot, with: other) || self.ballots.joiningEntries(of: other.ballots).pins(dot)
    }

    /// The merge of two records of which at least one has ballots.
    mutating func mergeWithBallots(_ other: Siblings) -> MergeOutcome {
        var outcome = MergeOutcome()
        var ballots = self.ballots.joiningEntries(of: other.ballots)
        var versions: [Version] = []
        for var version in Self.united(self.versions, other.versions) {
            let isPinned = ballots.pins(version.dot)
            let isUnmarked = self.keepsUnmarked(version.dot, with: other)
            guard isPinned || isUnmarked else { continue }
            if isPinned, isUnmarked { ballots.unmarked.append(version.dot) }
            if let theirs = other.versions.first(where: { $0.dot == version.dot }) {
                version.reconcile(with: theirs, &outcome)
            }
            versions.append(version)
        }
        var context = self.context
        context.merge(other.context)
        let merged = Siblings(context: context, sorted: versions, ballots: ballots)
        if context != self.context || !merged.agrees(with: self) { outcome.changed = true }
        self = merged
        return outcome
    }

    /// Applies the ordinary merge rule to an unmarked version. The version is kept if both sides have it, or if one
    /// side has it and the other has not seen it.
    private func keepsUnmarked(_ dot: Dot, with other: Siblings) -> Bool {
        let isMine = self.hasUnmarked(dot)
        let isTheirs = other.hasUnmarked(dot)
        return isMine ? isTheirs || !other.context.covers(dot) : isTheirs && !self.context.covers(dot)
    }

    private func hasUnmarked(_ dot: Dot) -> Bool {
        self.versions.contains { $0.dot == dot } && !self.ballots.marks(dot)
    }
}
