public import GyreBase
import NIOCore

/// One replica's record of one key: a dotted version vector set (Almeida et al., "Scalable and accurate causality
/// tracking for eventually consistent stores", DAIS 2014).
///
/// `context` covers every write that the replica has seen for the key. `versions` are the seen writes that have not
/// been superseded. They are sorted by dot, have unique dots, and are covered by the context. Replicas that have seen
/// the same writes have equal values and equal encodings.
///
/// Unlike in the paper, dots are explicit and counters are node-wide. The context is therefore a plain vector, and a
/// version's position in the list has no meaning. Safe to use from any thread.
public struct Siblings: Hashable, Sendable {
    /// The causal context, which covers the current versions too. A client receives it with a read and returns it with
    /// its next put.
    public private(set) var context: VersionVector
    /// The concurrent values, sorted by dot. A record with a context but no versions is a tombstone.
    public private(set) var versions: [Version]
    /// The ballots of a strict key; empty for all others.
    public internal(set) var ballots = Ballots()

    /// The limit on siblings for client writes. It does not apply to merges and repairs.
    public static let siblingsMax = 100
    /// The most bytes that a restore or an import stores under one key: the largest record that still fits into a frame.
    public static let restoredBytesMax = 255 << 20

    /// A key that was never written.
    public init() {
        self.context = VersionVector()
        self.versions = []
    }

    /// The caller must ensure that `versions` are sorted by dot and covered by `context`.
    public init(context: VersionVector, sorted versions: [Version]) {
        self.context = context
        self.versions = versions
        self.checkInvariants()
    }

    /// The ballots must pin only versions that are in `versions`.
    init(context: VersionVector, sorted versions: [Version], ballots: Ballots) {
        self.context = context
        self.versions = versions
        self.ballots = ballots
        self.checkInvariants()
    }

    /// A copy with the same context and ballots. `versions` must be a subset of the current versions, possibly
    /// converted.
    public func with(versions: [Version]) -> Siblings {
        var ballots = self.ballots
        ballots.retain(versions)
        return Siblings(context: self.context, sorted: versions, ballots: ballots)
    }

    /// A validating initializer for checkers and tests. Returns nil if the arguments break an invariant.
    public init?(context: VersionVector, versions: [Version]) {
        guard versions.allSatisfy({ context.covers($0.dot) }),
            zip(versions, versions.dropFirst()).allSatisfy({ $0.dot < $1.dot })
        else { return nil }
        self.init(context: context, sorted: versions)
    }

    /// True when the key was never written.
    public var isEmpty: Bool { self.context.isEmpty && self.versions.isEmpty }

    /// True when the key was written and every value of it was deleted.
    public var isTombstone: Bool { !self.context.isEmpty && self.versions.isEmpty }

    /// Whether `dot` is newer than every dot of its node in the context, as `put` requires.
    ///
    /// If this is false for a newly issued dot, the key's context was forged or the node's disk was rolled back. The
    /// coordinator must then refuse the put.
    public func isFresh(_ dot: Dot) -> Bool { dot.counter > self.context.counter(of: dot.node) }

    /// Adds `version`, whose dot the coordinator has just issued, and removes the versions that its writer had seen.
    ///
    /// The dot must satisfy `isFresh`. A client's context that already covers this dot can only be forged. The
    /// coordinator's entry in the context is then lowered to this dot, so that it cannot hide later puts.
    public mutating func put(_ version: Version, seen: Seen) {
        precondition(self.isFresh(version.dot), "dot \(version.dot) put again")
        self.remove(seen: seen)
        self.context.reset(to: version.dot)
        var index = self.versions.count
        while index > 0, self.versions[index - 1].dot > version.dot { index -= 1 }
        self.versions.insert(version, at: index)
        self.checkInvariants()
    }

    /// Removes the versions that the writer had seen. A delete needs no dot. Concurrent puts are not covered, and
    /// remain.
    public mutating func delete(seen: Seen) {
        self.remove(seen: seen)
        self.checkInvariants()
    }

    /// A copy without the versions that have expired at `wall`, with the same context. If `date` is given, expired
    /// versions written before it are kept.
    public func hidingExpired(at wall: WallTime, datedSince date: WallTime? = nil) -> Siblings {
        func isHidden(_ version: Version) -> Bool { version.isExpired(at: wall, datedSince: date) }
        guard self.versions.contains(where: isHidden) else { return self }
        var copy = self
        copy.versions.removeAll(where: isHidden)
        copy.ballots.retain(copy.versions)
        return copy
    }

    /// Reduces the siblings that a read has returned to one value, or to none if they cancel each other out.
    ///
    /// Among plain values, the latest hybrid time wins, and the greater dot breaks a tie. The result keeps the whole
    /// context, so the reader's next put supersedes all siblings.
    public func showingLatest() -> Siblings {
        guard self.versions.count > 1, let latest = self.versions.max(by: { ($0.time, $0.dot) < ($1.time, $1.dot) })
        else { return self }
        return self.followsRules ? self.merged(at: .ended, keepsSiblings: true) : self.with(versions: [latest])
    }

    /// A copy with empty values. The context, dots, timestamps and metadata are kept.
    public func withoutValues() -> Siblings {
        var shown = self
        shown.versions = self.versions.map {
            Version(dot: $0.dot, time: $0.time, expiry: $0.expiry, metadata: $0.metadata, value: ByteBuffer())
        }
        return shown
    }

    /// A copy with only what a merge and `Heads` need. It has no values and no client metadata.
    public func heads() -> Siblings {
        var shown = self
        shown.versions = self.versions.map {
            Version(dot: $0.dot, time: $0.time, expiry: $0.expiry, metadata: $0.metadata.head, value: ByteBuffer())
        }
        return shown
    }

    /// The context to return to the writer of `dot` when the response contains no values.
    ///
    /// The whole context would cover siblings that the writer has never seen, and its next put would silently remove
    /// them. This context covers no current value except `dot`, and always covers the context that the writer gave.
    ///
    /// It omits `dot` too if the same coordinator issued an older sibling, because one entry cannot cover the later dot
    /// without the earlier one. The writer's next put then leaves an extra sibling, which loses no data.
    public func contextAfterPut(of dot: Dot) -> VersionVector {
        var result = self.context
        for version in self.versions where version.dot != dot && !version.isEnded { result.lower(below: version.dot) }
        return result
    }

    /// The context to return after a delete. It excludes the remaining siblings, which the writer has never seen.
    public func contextAfterDelete() -> VersionVector {
        var result = self.context
        for version in self.versions where !version.isEnded { result.lower(below: version.dot) }
        return result
    }

    private mutating func remove(seen: Seen) {
        switch seen {
        case .given(let context):
            self.versions.removeAll { context.covers($0.dot) }
            self.context.merge(context)
        case .overwrite:
            self.versions.removeAll(keepingCapacity: true)
        case .blind:
            break
        }
        if !self.ballots.isEmpty { self.ballots.retain(self.versions) }
    }

    private func checkInvariants() {
        invariant(self.versions.allSatisfy { self.context.covers($0.dot) }, "a live version is outside the context")
        invariant(zip(self.versions, self.versions.dropFirst()).allSatisfy { $0.dot < $1.dot }, "versions unsorted")
        invariant(
            self.ballots.entries.allSatisfy { Set($0.pinned).isSubset(of: self.versions.lazy.map(\.dot)) },
            "a ballot pins a version that the record does not have")
    }
}

// MARK: - Merge

/// The result of merging two records.
public struct MergeOutcome: Hashable, Sendable {
    /// The record changed, so the replica must write it.
    public var changed = false
    /// The two sides had different values for one dot. Dots must be unique, so this must be reported.
    public var clashed = false

    /// Neither changed nor clashed.
    public static let unchanged = MergeOutcome()

    public init(changed: Bool = false, clashed: Bool = false) {
        self.changed = changed
        self.clashed = clashed
    }
}

extension Siblings {
    /// Merges another replica's record into this one. A version is kept if both have it, or if one has it and the
    /// other's context does not cover it. The contexts are joined. The merge is commutative, associative and
    /// idempotent.
    ///
    /// If one dot has two values, which should never happen, the greater encoding wins so that all replicas still
    /// agree. Does not allocate if `other` contains nothing new.
    @discardableResult
    public mutating func merge(_ other: Siblings) -> MergeOutcome {
        if other.context.isEmpty { return .unchanged }
        if self.context.isEmpty {
            self = other
            return MergeOutcome(changed: true)
        }
        if !self.ballots.isEmpty || !other.ballots.isEmpty { return self.mergeWithBallots(other) }
        if self.context.descends(from: other.context) { return self.dropSuperseded(by: other) }
        if other.context.descends(from: self.context) {
            var result = other
            let outcome = result.dropSuperseded(by: self)
            self = result
            return MergeOutcome(changed: true, clashed: outcome.clashed)
        }
        // Each side first drops the versions that the other has superseded. The result is the union of the rest.
        var news = other
        let outcome = self.dropSuperseded(by: other)
        news.dropSuperseded(by: self)
        self.context.merge(other.context)
        self.versions = Self.united(self.versions, news.versions)
        self.checkInvariants()
        return MergeOutcome(changed: true, clashed: outcome.clashed)
    }

    /// Removes the versions that `other` has seen and no longer has, and resolves clashes. Both lists are sorted, so
    /// one pass suffices.
    @discardableResult
    private mutating func dropSuperseded(by other: Siblings) -> MergeOutcome {
        var outcome = MergeOutcome()
        var kept = 0
        var cursor = 0
        for index in self.versions.indices {
            let dot = self.versions[index].dot
            while cursor < other.versions.count, other.versions[cursor].dot < dot { cursor += 1 }
            if cursor < other.versions.count, other.versions[cursor].dot == dot {
                self.versions[index].reconcile(with: other.versions[cursor], &outcome)
            } else if other.context.covers(dot) {
                outcome.changed = true
                continue
            }
            if kept != index { self.versions.swapAt(kept, index) }
            kept += 1
        }
        if kept < self.versions.count { self.versions.removeLast(self.versions.count - kept) }
        return outcome
    }

    /// The union of both lists, sorted by dot. If a dot is in both, the version from `a` is used.
    static func united(_ a: [Version], _ b: [Version]) -> [Version] {
        if b.isEmpty { return a }
        if a.isEmpty { return b }
        var result: [Version] = []
        result.reserveCapacity(a.count + b.count)
        var i = 0
        var j = 0
        while i < a.count, j < b.count {
            if a[i].dot == b[j].dot {
                result.append(a[i])
                i += 1
                j += 1
            } else if a[i].dot < b[j].dot {
                result.append(a[i])
                i += 1
            } else {
                result.append(b[j])
                j += 1
            }
        }
        result.append(contentsOf: a[i...])
        result.append(contentsOf: b[j...])
        return result
    }
}

extension Version {
    /// Chooses between two copies of a version with the same dot. A retired copy (`isEnded`) wins over the original.
    /// Any other difference is reported as a clash.
    mutating func reconcile(with other: Version, _ outcome: inout MergeOutcome) {
        if self.isEnded == other.isEnded {
            guard self != other else { return }
            outcome.clashed = true
            guard self.contentPrecedes(other) else { return }
        } else if self.isEnded {
            return
        }
        self = other
        outcome.changed = true
    }
}
