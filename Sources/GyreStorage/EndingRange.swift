public import GyreBase
import GyreCausality

/// The sort key of the *endings index*, which lists tombstones and objects that have an expiry.
///
/// A live object without an expiry is not indexed, so garbage collection never scans it.
public struct Ending: Hashable, Comparable, Sendable {
    // On disk; never renumber.
    /// Zero for a tombstone, otherwise the earliest expiry among the versions, in milliseconds.
    public let rawValue: UInt64

    /// The sort key of tombstones, and of records whose siblings tombstone collection must merge into one.
    public static let deleted = Ending(rawValue: 0)
    /// The lowest sort key of an object with an expiry.
    public static let firstExpiry = Ending(rawValue: 1)

    public init(rawValue: UInt64) { self.rawValue = rawValue }

    /// The sort key of `record`, or nil if it is not indexed.
    public init?(of record: ObjectRecord) {
        if record.versionCount == 0 || record.versionCount > 1 && Siblings.awaitJoin(record.body) {
            self = .deleted
        } else if record.hasExpiry, let expiry = Siblings.earliestExpiry(of: record.body) {
            self.rawValue = expiry.milliseconds
        } else {
            return nil
        }
    }

    /// The sort key of a hash whose fields have all expired at this time. These entries follow all others, and an object
    /// can have one in addition to its ordinary entry.
    public init(fieldsEnd: UInt64) { self.rawValue = fieldsEnd | 1 << 63 }

    /// The additional sort key of `record`, or nil unless it is a hash in which all fields expire.
    public init?(ofFieldsIn record: ObjectRecord) {
        guard record.mayHaveIndexedMetadata, let end = Siblings.fieldsEnd(of: record.body) else { return nil }
        self.init(fieldsEnd: end)
    }

    /// Tombstones sort first, followed by expiries in time order.
    public static func < (a: Self, b: Self) -> Bool { a.rawValue < b.rawValue }
}

/// A position in the endings index. Without a name, it is the position of the first object with that ending.
public struct EndingPlace: Hashable, Sendable {
    public let ending: Ending
    public let name: ObjectName?

    public init(_ ending: Ending, _ name: ObjectName? = nil) {
        self.ending = ending
        self.name = name
    }

    /// Whether the given object sorts at or after this position.
    public func isReached(by name: ObjectName, _ ending: Ending) -> Bool {
        ending > self.ending || ending == self.ending && self.name.map { $0 <= name } ?? true
    }
}

/// A query of the endings index.
///
/// The reply reflects all earlier writes, and contains nothing that a power failure could undo. A page may be shorter
/// than `countMax` without being the last (`ObjectPage.isComplete`). Repeating the query, or continuing after the last
/// entry, then makes progress.
public enum EndingRange: Sendable {
    /// Tombstones in storage order, starting at a token, and after the object `after` if it is given.
    case tombstones(from: Token, after: ObjectName? = nil, countMax: Int)
    /// Objects with a version that expired by `before`, in order of expiry, starting at `from`.
    case expired(from: EndingPlace? = nil, before: WallTime, countMax: Int)
    /// Like `expired`, but for counting. It uses only the index, so no record is read and nothing is synced.
    case passed(from: EndingPlace, before: WallTime, countMax: Int)

    /// The maximum number of entries in the reply.
    public var countMax: Int {
        switch self {
        case .tombstones(_, _, let countMax), .expired(_, _, let countMax), .passed(_, _, let countMax): countMax
        }
    }

    /// Whether the query lists tombstones, which are returned in storage order.
    public var isOfTombstones: Bool {
        if case .tombstones = self { true } else { false }
    }

    /// The part of each record that the reply includes.
    public var shape: ListShape { self.isOfTombstones ? .brief : .digests }

    /// Whether the query matches the object `name` with this `ending`.
    public func contains(_ name: ObjectName, _ ending: Ending) -> Bool {
        switch self {
        case .tombstones(let token, let after, _):
            ending == .deleted && name.token >= token && after.map { $0 < name } ?? true
        case .expired(let place, let moment, _):
            ending != .deleted && ending.rawValue <= moment.milliseconds && place?.isReached(by: name, ending) ?? true
        case .passed(let place, let moment, _):
            ending.rawValue <= moment.milliseconds && place.isReached(by: name, ending)
        }
    }
}
