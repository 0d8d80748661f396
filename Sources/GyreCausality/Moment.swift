package import GyreBase

/// Parts what had been written in a cluster by some time from what is written later.
///
/// Of each node that was asked it knows where its dots go on: they only count up, so no clock decides about what that node writes. What
/// anybody else has written, such as a node that was down, is told apart by its date. Pure value; safe from any thread.
package struct Moment: Hashable, Sendable {
    /// By author, the first dot that had not been issued.
    package private(set) var unissued: VersionVector
    /// The latest date that was known to those who were asked.
    package private(set) var date: HybridTime

    /// Joins the two.
    package init(unissued: VersionVector = VersionVector(), date: HybridTime = .zero) {
        self.unissued = unissued
        self.date = date
    }

    /// Takes in where the dots of another node go on, and, unless the date is fixed, what that node knows of dates.
    package mutating func merge(_ other: Moment, isDateFixed: Bool = false) {
        self.unissued.merge(other.unissued)
        if !isDateFixed { self.date = max(self.date, other.date) }
    }

    /// Whether the version had been written by then.
    package func isAfter(_ version: Version) -> Bool { self.isAfter(version.dot, version.time) }

    func isAfter(_ dot: Dot, _ time: HybridTime) -> Bool {
        let next = self.unissued.counter(of: dot.node)
        return next > 0 ? dot.counter < next : time <= self.date
    }

    /// What a delete must have seen to remove what an object showed by then, and nothing that it shows since.
    ///
    /// That is more than the versions that go: an owner that has only heard of what they replaced must not go on showing that. An entry covers
    /// all earlier dots of its author. Where a later version is among them, as a date allows, the old one stays.
    package func context(of object: Siblings) -> VersionVector {
        var context = object.context
        for version in object.versions where !self.isAfter(version) { context.lower(below: version.dot) }
        return context
    }
}

// MARK: - Bytes

extension Moment {
    /// Appends the dots, then the date.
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
