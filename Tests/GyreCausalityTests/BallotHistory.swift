import GyreBase
import GyreCausality
import NIOCore
import Testing

/// A record with ballots as plain sets, which docs/internals/causality.md defines the merge on.
struct BallotModel: Equatable {
    struct Proposal: Equatable {
        var ballot: WriteBallot
        var pinned: Set<Dot>
    }

    var context = VersionVector()
    var unmarked: Set<Dot> = []
    var proposals: [ClusterID: Proposal] = [:]

    var visible: Set<Dot> { self.proposals.values.reduce(self.unmarked) { $0.union($1.pinned) } }

    mutating func remove(_ seen: Seen) {
        let superseded = self.visible.filter { seen.covers($0) }
        self.unmarked.subtract(superseded)
        for cluster in self.proposals.keys { self.proposals[cluster]?.pinned.subtract(superseded) }
        if case .given(let context) = seen { self.context.merge(context) }
    }

    mutating func merge(_ other: BallotModel) {
        let common = self.unmarked.intersection(other.unmarked)
        let onlyMine = self.unmarked.filter { !other.context.covers($0) }
        let onlyTheirs = other.unmarked.filter { !self.context.covers($0) }
        self.unmarked = common.union(onlyMine).union(onlyTheirs)
        self.context.merge(other.context)
        self.proposals.merge(other.proposals) { mine, theirs in
            guard mine.ballot == theirs.ballot else { return mine.ballot > theirs.ballot ? mine : theirs }
            return Proposal(ballot: mine.ballot, pinned: mine.pinned.intersection(theirs.pinned))
        }
    }
}

extension BallotModel {
    init(_ siblings: Siblings) {
        self.context = siblings.context
        self.unmarked = Set(siblings.versions.map(\.dot).filter { !siblings.ballots.marks($0) })
        for entry in siblings.ballots.entries {
            self.proposals[entry.cluster] = Proposal(ballot: entry.ballot, pinned: Set(entry.pinned))
        }
    }
}

/// Random writes and merges on four replicas in two clusters. Each step is applied to the record and to its model.
struct BallotHistory {
    struct Replica {
        var siblings = Siblings()
        var model = BallotModel()
    }

    let clusters: [ClusterID]
    var random: SeededRandom
    private(set) var replicas = [Replica](repeating: Replica(), count: 4)
    private var counter: UInt64 = 0
    /// Whether expired versions are retired.
    private let retires: Bool
    /// Whether all writes are plain `SET`s of one cluster, as for most strict keys.
    private let isPlain: Bool

    init(seed: UInt64, retires: Bool = true, isPlain: Bool = false) throws {
        self.clusters = try [0xE1, 0xF2].map { (id: UInt64) in try #require(ClusterID(rawValue: id)) }
        self.random = SeededRandom(seed: seed)
        self.retires = retires
        self.isPlain = isPlain
    }

    /// Changes one replica, and returns it.
    mutating func step() -> Replica {
        let index = Int(self.random.below(4))
        let other = self.replicas[Int(self.random.below(4))]
        let cluster = self.clusters[self.isPlain ? 0 : index / 3]
        let node = NodeID(rawValue: UInt64(index + 1))
        let seen = self.isPlain ? .overwrite : self.nextSeen(given: other.siblings.context)
        var replica = self.replicas[index]
        switch self.random.below(self.isPlain ? 8 : 13) {
        case 0..<4:
            replica.siblings.merge(other.siblings)
            replica.model.merge(other.model)
        case 4..<8:
            let dot = self.put(into: &replica, at: node, seen)
            self.propose(&replica, in: cluster, adding: dot)
        case 8..<10:
            let dot = self.put(into: &replica, at: node, seen)
            replica.model.unmarked.insert(dot)
        case 10:
            replica.siblings.delete(seen: seen)
            replica.model.remove(seen)
        case 11 where !replica.siblings.isEmpty:
            self.propose(&replica, in: cluster, adding: nil)
        case 12 where self.retires:
            let now = WallTime(milliseconds: self.counter)
            replica.siblings = replica.siblings.retiringExpired(at: now, datedSince: nil)
        default: break
        }
        self.replicas[index] = replica
        return replica
    }

    /// A version that is later than all earlier ones. Every third one expires.
    mutating func nextVersion(at node: NodeID) -> Version {
        self.counter += 1
        return Version(
            dot: Dot(node: node, counter: self.counter),
            time: HybridTime(wall: WallTime(milliseconds: self.counter), logical: 0),
            expiry: self.counter.isMultiple(of: 3) ? WallTime(milliseconds: self.counter + 1) : nil,
            metadata: .none, value: ByteBuffer(string: "\(self.counter)"))
    }

    mutating func nextSeen(given context: VersionVector) -> Seen {
        [Seen.overwrite, .overwrite, .blind, .given(context)][Int(self.random.below(4))]
    }

    private mutating func put(into replica: inout Replica, at node: NodeID, _ seen: Seen) -> Dot {
        let version = self.nextVersion(at: node)
        replica.siblings.put(version, seen: seen)
        replica.model.remove(seen)
        replica.model.context.record(version.dot)
        return version.dot
    }

    /// The ballot is unique and exceeds that of the replica, but other replicas may have higher ones.
    private mutating func propose(_ replica: inout Replica, in cluster: ClusterID, adding dot: Dot?) {
        self.counter += 1
        let number = replica.siblings.ballots[cluster].number + 1 + self.random.below(3)
        let ballot = WriteBallot(number: number, proposer: self.counter)
        replica.siblings.propose(ballot, of: cluster, adding: dot)
        let pinned = replica.model.visible.union(dot.map { [$0] } ?? [])
        replica.model.proposals[cluster] = BallotModel.Proposal(ballot: ballot, pinned: pinned)
    }
}
