public import GyreBase
import NIOCore

extension VersionMetadata {
    private static let ruleFields = [ControlField.tally, .summed, .addition, .end, .lifetime, .seen, .retired]
        .reduce(0) { $0 | $1.bit }

    /// Whether the value is a counter or a collection, or has replaced or deleted one. Such a version follows the
    /// merge rules (`Heads`) in every bucket.
    public var followsRules: Bool {
        self.summary.controls & Self.ruleFields != 0 || self.summary.collectionKind != nil
    }
}

extension Version {
    /// Whether the version is a value that a client has put, even if it has replaced a counter or a collection.
    public var isPlain: Bool {
        self.collectionKind == nil && !self.isSum && !self.metadata.isEnding && !self.metadata.has(.addition)
    }

    /// A delete marker that removes what this version has replaced.
    fileprivate var asDeleteMarker: Version {
        let metadata = self.metadata.replacing([.end], by: [(.end, ByteBuffer())])
        return Version(dot: self.dot, time: self.time, expiry: .ended, metadata: metadata, value: self.value)
    }
}

/// The rules of a bucket with `conflicts=siblings` (docs/internals/causality.md#buckets-that-keep-siblings).
extension Siblings {
    /// Whether any version is a counter or a collection, or has replaced or deleted one.
    public var followsRules: Bool { self.versions.contains(where: \.metadata.followsRules) }

    /// The versions of one kind can be merged into one value.
    private enum Kind: Equatable {
        case collection(Collection.Kind)
        /// A counter that builds on the put with this dot, or on none. Concurrent puts stay siblings even then.
        case counter(base: Dot?)
    }

    /// The kind of each version; nil for a plain value or a delete marker.
    private var kinds: [Kind?] {
        let bases = self.versions.map { $0.isPlain ? nil : Counter($0).base }
        return zip(self.versions, bases).map { version, base in
            guard !version.isPlain, !version.metadata.isEnding else { return nil }
            if let kind = version.collectionKind { return .collection(kind) }
            let isDeleted = bases.contains { $0?.dot == base?.dot && $0?.isOver == true }
            return .counter(base: isDeleted ? nil : base?.dot)
        }
    }

    /// The siblings that a reader sees: each plain value, and one merged value for each kind of the others.
    public func kept(at now: WallTime) -> Siblings {
        guard self.versions.count > 1, self.followsRules else { return self.hidingExpired(at: now) }
        var kept = self.versions.filter { $0.isPlain && !$0.isExpired(at: now) }
        let kinds = self.kinds
        let hasConflict = !kept.isEmpty || !Self.areAlike(kinds)
        for (place, kind) in kinds.enumerated() where kind != nil && !kinds[..<place].contains(kind) {
            let versions = zip(self.versions, kinds).map { $1 == kind ? $0 : $0.asDeleteMarker }
            let heads = Heads(versions, at: now, keepsSiblings: true)
            // A put does not record the base of the counter that it has replaced, but only the increments.
            if case .counter = kind, hasConflict, !heads.counter.hasIncrements { continue }
            if let merged = heads.shown() { kept.append(merged) }
        }
        return self.with(versions: kept.sorted { $0.dot < $1.dot })
    }

    /// Whether one version can replace the siblings without hiding any of them.
    public var isJoinable: Bool { !self.versions.contains { $0.isPlain && !$0.isEnded } && Self.areAlike(self.kinds) }

    private static func areAlike(_ kinds: [Kind?]) -> Bool {
        let first = kinds.first { $0 != nil } ?? nil
        return kinds.allSatisfy { $0 == nil || $0 == first }
    }

    /// Whether a delete must leave a marker, so that a concurrent change cannot bring the deleted data back. Any integer
    /// can be the base of a concurrent increment.
    public func needsDeleteMarker(seen: Seen) -> Bool {
        self.versions.contains { seen.covers($0.dot) && ($0.metadata.followsRules || Counter.number($0.value) != nil) }
    }

    /// A copy without the expired plain values that no later merge needs. Unlike under `lww`, they hide no sibling.
    public func withoutExpiredPlainValues(at wall: WallTime, datedSince date: WallTime? = nil) -> Siblings {
        self.with(
            versions: self.versions.filter { $0.metadata.followsRules || !$0.isExpired(at: wall, datedSince: date) })
    }

    /// Removes the expired plain values, and retires the other expired versions. Beside siblings that garbage collection
    /// cannot join, nothing would ever remove a retired version, so it is removed too.
    public func collectingExpired(at wall: WallTime, datedSince date: WallTime?) -> Siblings {
        let retired = self.withoutExpiredPlainValues(at: wall, datedSince: date)
            .retiringExpired(at: wall, datedSince: date)
        return retired.isJoinable ? retired : self.hidingExpired(at: wall, datedSince: date)
    }
}
