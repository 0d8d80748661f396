public import GyreBase

/// The request to end a ring change with the current owners, and the nodes that have acknowledged it
/// (docs/internals/ring.md#canceling-a-change).
public struct RingCancellation: Hashable, Sendable {
    /// The removed and replaced identities whose `moved` marks do not count, sorted.
    public private(set) var excused: [NodeID]
    /// The nodes that have acknowledged the cancellation with exactly this `excused` set, sorted.
    public private(set) var marks: [NodeID]

    public init(excused: [NodeID] = [], marks: [NodeID] = []) {
        self.excused = Set(excused).sorted()
        self.marks = Set(marks).sorted()
    }

    /// Unites the excused sets, and discards marks that were given for a smaller set. A node that gave such a mark may
    /// since have followed the `moved` mark of an identity that it had not excused.
    public func merged(with other: RingCancellation) -> RingCancellation {
        let excused = Set(self.excused + other.excused).sorted()
        return RingCancellation(
            excused: excused, marks: [self, other].filter { $0.excused == excused }.flatMap(\.marks))
    }
}
