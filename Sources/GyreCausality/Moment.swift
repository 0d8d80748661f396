package import GyreBase

/// A boundary between the writes that a cluster had made by some time and all later writes.
///
/// For each node that was asked, the moment records the next dot that the node will issue. Dots only increase, so that
/// node's writes are classified without a clock. Writes of other nodes, such as one that was down, are classified by
/// their timestamps. Safe to use from any thread.
package struct Moment: Hashable, Sendable {
    /// For each node that was asked, the first dot that it had not issued yet.
    package private(set) var unissued: VersionVector
    /// The latest timestamp known to the nodes in `unissued`. It classifies the writes of all other nodes.
    package private(set) var date: HybridTime

    package init(unissued: VersionVector = VersionVector(), date: HybridTime = .zero) {
        self.unissued = unissued
        self.date = date
    }

    /// Adds the dot counters of another node. Also takes the later timestamp, unless `isDateFixed`.
    package mutating func merge(_ other: Moment, isDateFixed: Bool = false) {
        self.unissued.merge(other.unissued)
        if !isDateFixed { self.date = max(self.date, other.date) }
    }

    /// Whether the version was written before this moment.
    package func isAfter(_ version: Version) -> Bool { self.isAfter(version.dot, version.time) }

    func isAfter(_ dot: Dot, _ time: HybridTime) -> Bool {
        let next = self.unissued.counter(of: dot.node)
        return next > 0 ? dot.counter < next : time <= self.date
    }

    /// The context for a delete that removes the versions of `object` written before this moment, and no later ones.
    ///
    /// It also covers what those versions superseded, so that a stale owner stops returning such values. A context
    /// cannot cover a dot without the earlier dots of the same node. If a version's timestamp places it after the
    /// moment, the versions with higher dots of that node are therefore kept too.
    package func context(of object: Siblings) -> VersionVector {
        var context = object.context
        for version in object.versions where !self.isAfter(version) { context.lower(below: version.dot) }
        return context
    }
}

// MARK: - Bytes

extension Moment {
    /// Appends `unissued`, then `date`.
    package func encode(into buffer: inout ByteWriter) {
        self.unissued.encode(into: &buffer)
        buffer.writeInteger(self.date.rawValue)
    }

    /// Reads what `encode` wrote.
    package init(decoding buffer: inout ByteReader) throws(DecodeError) {
        let unissued = try VersionVector(decoding: &buffer)
        self.init(unissued: unissued, date: HybridTime(rawValue: try buffer.readFixed()))
    }
}
