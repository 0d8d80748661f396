import GyreBase
import GyreCausality
import GyreMessages

/// Chooses names for new segments and registries whose owners are available (docs/internals/collections.md#long-lists).
extension Executor {
    /// How many names are tried. If none of them has a quorum, the first is used and the write reports the failure.
    private static let candidatesMax = 64

    /// Returns the family (see `SegmentSweep`) for new segments of the list `name`, which already references the
    /// families in `referenced`.
    ///
    /// Each key has a fixed sequence of families that begins with its token. A family that the list references is
    /// preferred, because the list is already registered there. Otherwise the first family whose registry has a write
    /// quorum is chosen.
    func family(toSeal name: ObjectName, referenced: Set<UInt64>) -> UInt64 {
        let token = name.token.rawValue
        let families = [token] + (1..<Self.candidatesMax).map { StableHash.xxh3(token, seed: UInt64($0)) }
        return families.first { referenced.contains($0) }
            ?? families.first { self.store.hasQuorum(for: SegmentID.registry(of: $0), writes: .standard) }
            ?? token
    }

    /// A random name for a segment, in a partition that has a quorum and, if possible, no slow owner.
    func newSegment(in family: UInt64, writes: QuorumSize) -> SegmentID {
        let first = SegmentID(family: family, number: self.random.next())
        var withSlowOwner: SegmentID?
        for attempt in 0..<Self.candidatesMax {
            let id = attempt == 0 ? first : SegmentID(family: family, number: self.random.next())
            let name = id.name
            guard self.store.hasQuorum(for: name, writes: writes) else { continue }
            guard self.store.hasSlowOwner(name) else { return id }
            withSlowOwner = withSlowOwner ?? id
        }
        return withSlowOwner ?? first
    }
}
