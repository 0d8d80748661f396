public import GyreBase
import NIOCore

/// The siblings (*heads*) of a key, evaluated at a given time by the merge rules
/// (docs/internals/causality.md#merging). Gets, listings, writes, flushes and restores all use this type.
public struct Heads {
    struct Head {
        let version: Version
        let kind: Collection.Kind?
        let lifetime: Lifetime
        /// The version's own expiry in milliseconds, or `UInt64.max` if it has none.
        let end: UInt64
        let counter: Counter
        /// False if the head is deleted, outdated or expired.
        var isLive: Bool

        init(_ version: Version) {
            (self.version, self.kind, self.lifetime) = (version, version.collectionKind, Lifetime(version))
            self.end = version.retirement?.expiry ?? version.expiry?.milliseconds ?? .max
            self.counter =
                self.kind == nil
                ? Counter(version) : version.metadata.control(.tally).flatMap(Counter.init(encoded:)) ?? Counter()
            // A collection that an early release has deleted is recognizable only by its expiry.
            let isOldEnd =
                self.kind != nil && self.end == Counter.endDate(version.time).milliseconds
                && !version.metadata.has(.lifetime)
            self.isLive = !version.metadata.isEnding && !isOldEnd
        }

        func isEnded(by set: Counter.Base) -> Bool {
            guard let base = self.counter.base, base.time >= self.lifetime.date else {
                return self.lifetime.date < set.time
            }
            return base.dot != set.dot
        }

        func isCovered(byLifetimeOf other: Head) -> Bool {
            other.lifetime.born.wall.milliseconds < self.end
                && max(self.lifetime.born, self.lifetime.date).wall.milliseconds < other.end
        }
    }

    private(set) var all: [Head]
    /// The joined counters of all siblings. The increments of siblings that are not live count as removed.
    private(set) var counter = Counter()
    /// The winning collection type, or nil for a string.
    private(set) var kind: Collection.Kind?
    /// The combined timestamps of the live siblings, or nil if the key does not exist. `end` is their combined expiry.
    private(set) var lifetime: Lifetime?
    private(set) var end = UInt64.max

    /// Evaluates `versions`, whose values may be omitted. With `keepsSiblings`, a `SET` whose value has been deleted
    /// does not replace concurrent writes.
    public init(_ versions: [Version], at now: WallTime, keepsSiblings: Bool = false) {
        self.all = (versions.count > 1 ? Self.withoutDeleted(versions) : versions).map(Head.init)
        let livingBase = keepsSiblings && self.all.count > 1 ? self.latestLivingBase : nil
        if self.all.count > 1 { self.endOutdated(after: keepsSiblings ? livingBase : self.latestBase) }
        let standing = self.all.count > 1 ? self.all.filter(\.isLive) : []
        for index in self.all.indices {
            var giver = (
                given: self.all[index].lifetime.given, end: self.all[index].end,
                isEnded: self.all[index].version.isEnded
            )
            for other in standing
            where (other.lifetime.given, other.end) > (giver.given, giver.end)
                && self.all[index].isCovered(byLifetimeOf: other)
            {
                giver = (other.lifetime.given, other.end, other.version.isEnded)
            }
            if giver.isEnded || giver.end <= now.milliseconds { self.all[index].isLive = false }
            var counter = self.all[index].counter
            if !self.all[index].isLive { counter.forget() }
            self.counter.join(counter)
            guard self.all[index].isLive else { continue }
            let headLifetime = self.all[index].lifetime
            var lifetime = self.lifetime ?? headLifetime
            (lifetime.date, lifetime.born) = (
                max(lifetime.date, headLifetime.date), min(lifetime.born, headLifetime.born)
            )
            if self.lifetime == nil || (giver.given, giver.end) > (lifetime.given, self.end) {
                (lifetime.given, self.end) = (giver.given, giver.end)
            }
            (self.lifetime, self.kind) = (lifetime, self.all[index].kind)
        }
        guard self.all.count > 1, self.kind == nil else { return }
        if let livingBase, self.counter.base?.dot != livingBase.dot,
            self.all.contains(where: { $0.isLive && $0.counter.base == livingBase })
        {
            self.counter.base = livingBase
        }
        if self.counter.value == nil, self.carrier == nil { self.counter.forgetBase() }
        if self.counter.livingBase == nil, !self.counter.hasIncrements { self.lifetime = nil }
    }

    /// Omits the versions that a delete marker has seen. A ballot can keep such a version in the record if the delete
    /// was coordinated without a ballot, by a node that did not have the version yet.
    private static func withoutDeleted(_ versions: [Version]) -> [Version] {
        var remaining = versions
        for marker in versions where marker.metadata.isEnding {
            guard var field = marker.metadata.control(.seen).map(ByteReader.init),
                let seen = try? VersionVector(decoding: &field)
            else { continue }
            remaining.removeAll { seen.covers($0.dot) && !$0.metadata.isEnding }
        }
        return remaining
    }

    private var latestBase: Counter.Base? { self.all.compactMap(\.counter.base).max { $1.isLater(than: $0) } }

    /// The latest `SET` whose value a live sibling still has, and no other one has deleted.
    private var latestLivingBase: Counter.Base? {
        let deleted = self.all.compactMap(\.counter.base).filter(\.isOver).map(\.dot)
        return self.all.filter(\.isLive).compactMap(\.counter.livingBase).filter { !deleted.contains($0.dot) }
            .max { $1.isLater(than: $0) }
    }

    /// Marks siblings as dead if they precede `set`, or differ in type from the latest live sibling.
    private mutating func endOutdated(after set: Counter.Base?) {
        if let set {
            for index in self.all.indices where self.all[index].isEnded(by: set) { self.all[index].isLive = false }
        }
        let latest = self.all.filter(\.isLive).max {
            ($0.lifetime.date, $0.version.dot) < ($1.lifetime.date, $1.version.dot)
        }
        for index in self.all.indices where self.all[index].kind != latest?.kind { self.all[index].isLive = false }
        // Counters and HyperLogLogs are different types, although both can start as the string of a `SET`.
        for (index, head) in self.all.enumerated()
        where head.lifetime.isHyperLogLog != latest?.lifetime.isHyperLogLog && head.counter.hasIncrements {
            self.all[index].isLive = false
        }
    }

    /// Whether the visible value is a HyperLogLog to which elements were added.
    var isHyperLogLog: Bool {
        self.all.contains { $0.lifetime.isHyperLogLog && $0.isLive && $0.counter.counts(in: self.counter) }
    }

    /// The join of the HyperLogLogs that have an addition which no delete had seen. Nil if the values were omitted.
    private var hyperLogLog: HyperLogLog? {
        var joined: HyperLogLog?
        for head in self.all where head.isLive && head.counter.counts(in: self.counter) {
            guard let value = head.version.withoutStringJournal?.value else { continue }
            if let sketch = try? HyperLogLog(value), joined?.join(sketch) == nil { joined = sketch }
        }
        return joined
    }

    /// A live sibling that still stores the value and metadata of the winning `SET`, or nil if there is none.
    var carrier: Version? {
        self.counter.livingBase.flatMap { base in
            self.all.first {
                $0.isLive && $0.counter.base?.dot == base.dot && $0.version.retirement?.isStripped != true
            }?.version
        }
    }

    /// Whether the key exists. A collection with siblings may still turn out to be empty when it is joined.
    public var exists: Bool { self.lifetime != nil }

    /// Whether the key is a single string that was never incremented.
    public var isPlain: Bool { self.all.count == 1 && self.kind == nil && !self.counter.hasIncrements }

    /// The latest timestamp in any sibling. A new write must be later.
    public var latest: HybridTime? {
        self.all.lazy.map { max($0.version.time, $0.lifetime.date, $0.lifetime.given, $0.counter.base?.time ?? .zero) }
            .max()
    }

    /// Whether the key has existed since before `moment`.
    public func predates(_ moment: Moment) -> Bool {
        guard let lifetime = self.lifetime else { return false }
        if moment.isExact { return moment.isAfter(anyOf: self.origins) }
        return self.all.contains { $0.isLive && moment.isAfter($0.version) }
            || self.counter.livingBase.map { moment.isAfter($0.dot, $0.time) } ?? (lifetime.born <= moment.date)
    }

    /// The merged version that a reader sees. If `hiddenNumbers` is set, a collection's value includes its
    /// `HiddenNumbers`, which only a reader that writes the collection back needs.
    func shown(hiddenNumbers: Bool = false) -> Version? {
        guard self.exists,
            let latest = self.all.filter(\.isLive).map(\.version).max(by: { ($0.time, $0.dot) < ($1.time, $1.dot) })
        else { return nil }
        guard self.all.count > 1 else { return latest }
        // Return an undecodable journal unchanged, so that the reader reports it as corrupt.
        guard let source = (self.carrier ?? latest).withoutStringJournal else { return self.carrier ?? latest }
        var (metadata, value) = (source.metadata.with([]), source.value)
        if let kind = self.kind {
            // An empty value makes the reader report corruption instead of overwriting the siblings.
            guard let members = self.collection(kind) else {
                return latest.with(metadata: metadata, value: ByteBuffer())
            }
            guard !members.isEmpty else { return nil }
            value = hiddenNumbers ? members.encodedWithHidden : members.encoded
        } else if self.isHyperLogLog {
            value = self.hyperLogLog?.encoded ?? value
        } else if let sum = self.counter.value {
            value = ByteBuffer(string: String(sum))
            if self.counter.hasIncrements {
                metadata = metadata.with([(.tally, self.counter.encoded), (.summed, ByteBuffer())])
            }
        }
        return Version(
            dot: latest.dot, time: latest.time, expiry: self.end == .max ? nil : WallTime(milliseconds: self.end),
            metadata: metadata, value: value)
    }

    /// The join of all siblings as collections of this kind, or nil if a live sibling cannot be decoded.
    func collection(_ kind: Collection.Kind) -> Collection? {
        var joined: Collection?
        for head in self.all {
            var members = Collection(kind)
            if let headMembers = Collection(head.version) {
                members =
                    headMembers.kind == kind
                    ? headMembers : Collection(kind, members: [], seen: headMembers.seen, dots: headMembers.dots)
            } else if head.isLive, head.kind == kind {
                return nil
            }
            if var field = head.version.metadata.control(.seen).map(ByteReader.init),
                let seen = try? VersionVector(decoding: &field)
            {
                members.see(seen)
            }
            if !head.isLive { members.removeAll() }
            if joined?.joinWithNumbers(members) == nil { joined = members }
        }
        return joined
    }
}

extension Siblings {
    /// A record with the same context, in which the siblings are merged into the one version that a reader sees, if
    /// any.
    public func merged(at now: WallTime, hiddenNumbers: Bool = false, keepsSiblings: Bool = false) -> Siblings {
        let shown = Heads(self.versions, at: now, keepsSiblings: keepsSiblings).shown(hiddenNumbers: hiddenNumbers)
        return Siblings(context: self.context, sorted: shown.map { [$0] } ?? [])
    }
}
