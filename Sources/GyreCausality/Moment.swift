public import GyreBase

/// The *cutoff* of a clear: a boundary between the writes that a cluster had made by some time and all later writes
/// (docs/internals/repair.md#clearing-a-bucket).
///
/// For each author that it knows, the moment records a dot that had not been issued yet. Dots only increase, so that
/// author's writes are classified without a clock. Safe to use from any thread.
public struct Moment: Hashable, Sendable {
    /// The maximum number of authors in a moment.
    public static let authorsMax = 65_536
    /// The maximum length of `absent`. It exceeds every W, so further nodes would make no difference.
    public static let absentMax = 256

    /// For each known author, the lowest dot that follows the moment.
    public private(set) var unissued: VersionVector
    /// The time at which the moment was taken.
    public private(set) var date: HybridTime
    /// Whether a value is judged by its origins alone, and an unknown author counts as new. The previous release instead
    /// judges an unknown author by `date`.
    public let isExact: Bool
    /// The nodes that did not answer, and those for which another node had hints. Only an exact moment has any.
    public var absent: [NodeID] = []

    public init(unissued: VersionVector = VersionVector(), date: HybridTime = .zero, isExact: Bool = false) {
        self.unissued = unissued
        self.date = date
        self.isExact = isExact
    }

    /// Adds the dot counters and the absent nodes that another node has reported. Also takes the later timestamp,
    /// unless `isDateFixed`.
    public mutating func merge(_ other: Moment, isDateFixed: Bool = false) {
        self.unissued.merge(other.unissued)
        self.add(absent: other.absent)
        if !isDateFixed { self.date = max(self.date, other.date) }
    }

    public mutating func add(absent nodes: [NodeID]) {
        for node in nodes where self.absent.count < Self.absentMax && !self.absent.contains(node) {
            self.absent.append(node)
        }
    }

    /// Makes the dots that a survey has found precede the moment, except for those of authors that it already knows.
    public mutating func add(surveyed: VersionVector) {
        let unknown = surveyed.entries.filter { self.unissued.counter(of: $0.node) == 0 }
        let next = unknown.map { Dot(node: $0.node, counter: min($0.counter, .max - 1) + 1) }
        self.unissued.merge(VersionVector(sorted: next))
    }

    /// Whether the version's value was created before this moment.
    public func isAfter(_ version: Version) -> Bool {
        self.isExact ? self.isAfter(anyOf: version.origins) : self.isAfter(version.dot, version.time)
    }

    func isAfter(anyOf origins: [Dot]) -> Bool { origins.contains { $0.counter < self.unissued.counter(of: $0.node) } }

    func isAfter(_ dot: Dot, _ time: HybridTime) -> Bool {
        let next = self.unissued.counter(of: dot.node)
        return next > 0 ? dot.counter < next : time <= self.date
    }

    /// The context for a delete that removes the versions of `object` created before this moment, and no later ones.
    ///
    /// It also covers what those versions superseded, so that a stale owner stops returning such values. A context
    /// cannot cover a dot without the earlier dots of the same node. If a version follows the moment, the versions with
    /// higher dots of that node are therefore kept too.
    public func context(of object: Siblings) -> VersionVector {
        var context = object.context
        for version in object.versions where !self.isAfter(version) { context.lower(below: version.dot) }
        return context
    }
}

// MARK: - Bytes

extension Moment {
    /// Appends `unissued` and `date`, and for an exact moment the list `absent`. The kind of the message tells whether
    /// the moment is exact.
    public func encode(into buffer: inout ByteWriter) {
        self.unissued.encode(into: &buffer)
        buffer.writeInteger(self.date.rawValue)
        guard self.isExact else { return }
        buffer.writeVarint(UInt64(self.absent.count))
        for node in self.absent { buffer.writeInteger(node.rawValue) }
    }

    /// Reads what `encode` wrote.
    public init(decoding buffer: inout ByteReader, isExact: Bool) throws(DecodeError) {
        let unissued = try VersionVector(decoding: &buffer, countMax: Self.authorsMax)
        self.init(unissued: unissued, date: HybridTime(rawValue: try buffer.readFixed()), isExact: isExact)
        guard isExact else { return }
        let count = try buffer.readVarint()
        guard count <= UInt64(Self.absentMax) else { throw .tooMany(count: count, countMax: UInt64(Self.absentMax)) }
        for _ in 0..<count { self.absent.append(NodeID(rawValue: try buffer.readFixed())) }
    }
}
